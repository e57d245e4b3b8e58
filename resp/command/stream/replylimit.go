package stream

import (
	"cmp"
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

// replyLimit applies MAXCOUNT and MAXSIZE, which cover all streams of a read. The entry that reaches MAXSIZE is the last one.
// The planner of cross-shard reads cuts a reply at the same entry.
type replyLimit struct {
	maxCount, maxSize int64 // 0 is no limit
	entries           int64 // in the reply so far
	begin             int   // of the reply in its writer
}

// parseLimit reads the argument of an option at argv[i]. It replies with any error.
func parseLimit(c *command.Ctx, i int, option string, limit *int64) (ok bool) {
	*limit, ok = c.Int(i)
	if ok && *limit < 1 {
		c.Fail(resp.Errorf("ERR %s must be a positive integer", option))
		return false
	}
	return ok
}

func (l *replyLimit) reached(w *resp.Writer) bool {
	return l.entries > 0 && (l.entries == l.maxCount || l.maxSize > 0 && int64(w.Len()-l.begin) >= l.maxSize)
}

// streamCount returns the most entries that the next stream may contribute.
func (r *readCall) streamCount() int64 {
	return min(cmp.Or(r.count, math.MaxInt64), cmp.Or(r.limit.maxCount, math.MaxInt64)-r.limit.entries)
}

// admit reports whether a stream that has contributed n entries may add another, and counts it.
func (r *readCall) admit(w *resp.Writer, n int) bool {
	if n > 0 && (int64(n) == r.count || r.limit.reached(w)) {
		return false
	}
	r.limit.entries++
	return true
}

func xpeekgroup(c *command.Ctx) { (&readCall{dryRun: true}).run(c, true) }

// peek writes the reply of give, but delivers nothing.
func (r *readCall) peek(c *command.Ctx, key []byte, a after) bool {
	w, ed := c.Out, editGroup(c, key, r.group) // Claimable maintains an index
	begin := w.Len()
	putKey(w, key)
	mark, n := w.Defer(), 0
	if a.fresh {
		n = r.peekNew(&ed)
	} else if o, exists := ed.g.Find(r.consumer); exists {
		from, _ := a.id.Next()
		for it := ed.g.Walk(from, o); it.Next() && r.admit(w, n); n++ {
			putHistoryEntry(w, ed.s, it.Pending.ID)
		}
	}
	w.EndArray(mark, n)
	if a.fresh && n == 0 {
		w.Truncate(begin)
		return false
	}
	return true
}

func (r *readCall) peekNew(ed *groupEdit) (n int) {
	w, now := ed.c.Out, ed.c.Txn.Now()
	if r.claims {
		due, _ := ed.g.Claimable(now, r.minIdle, r.streamCount())
		n = r.putDue(ed, due)
	}
	from, more := ed.g.Last.Next()
	for it := ed.s.Range(from, value.StreamMaxID, false); more && it.Next() && r.admit(w, n); n++ {
		r.putNew(w, &it)
	}
	return n
}

// putDue writes as many of the claimable entries as the limits admit, and returns their number.
func (r *readCall) putDue(ed *groupEdit, due []value.StreamPending) (n int) {
	for ; n < len(due) && r.admit(ed.c.Out, n); n++ {
		p := due[n]
		it := ed.s.Range(p.ID, p.ID, false)
		it.Next()
		putClaimed(ed.c.Out, &it, max(ed.c.Txn.Now()-p.Time, 0), p.Count)
	}
	return n
}

// putNew writes an entry that was not pending.
func (r *readCall) putNew(w *resp.Writer, it *value.StreamIter) {
	if r.claims {
		putClaimed(w, it, 0, 0)
	} else {
		putEntry(w, it)
	}
}

// putHistoryEntry writes an entry of a consumer's history, and reports whether the stream still has it.
func putHistoryEntry(w *resp.Writer, s *value.StreamLog, id value.StreamID) bool {
	if putOne(w, s, id) {
		return true
	}
	w.Array(2)
	putID(w, id)
	w.NullArray()
	return false
}
