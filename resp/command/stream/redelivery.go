package stream

import (
	"math"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

// nackCall is a parsed XNACK.
type nackCall struct {
	ids           []value.StreamID
	deliveries    int64 // the count to set; -1 keeps it
	silent, force bool
}

func (r *nackCall) parse(c *command.Ctx) (ok bool) {
	r.deliveries = -1
	switch mode := c.Argv[3]; {
	case command.Is(mode, "SILENT"):
		r.silent = true
	case command.Is(mode, "FATAL"):
		r.deliveries = math.MaxInt64
	case !command.Is(mode, "FAIL"):
		c.Fail("ERR mode must be SILENT, FAIL, or FATAL")
		return false
	}
	first, count := 0, int64(0)
	for i := 4; i < len(c.Argv); i++ {
		switch word, more := c.Argv[i], i+1 < len(c.Argv); {
		case more && command.Is(word, "IDS"):
			count, ok = value.ParseInt(c.Argv[i+1])
			if !ok || count < 1 || count > math.MaxInt32 {
				c.Fail("ERR numids must be a positive integer")
				return false
			}
			first = i + 2
			if count > int64(len(c.Argv)-first) {
				c.Fail("ERR number of IDs doesn't match numids")
				return false
			}
			i += 1 + int(count)
		case more && command.Is(word, "RETRYCOUNT"):
			i++
			r.deliveries, ok = c.Int(i)
			if !ok {
				return false
			}
			if r.deliveries < 0 {
				c.Fail("ERR Invalid RETRYCOUNT value, must be >= 0")
				return false
			}
		case command.Is(word, "FORCE"):
			r.force = true
		default:
			c.Fail(resp.Errorf("ERR Unrecognized XNACK option '%s'", word))
			return false
		}
	}
	if count == 0 {
		c.Fail("ERR syntax error, expected IDS keyword")
		return false
	}
	r.ids = make([]value.StreamID, count)
	for i := range r.ids {
		r.ids[i], ok = strictID(c, first+i)
		if !ok {
			return false
		}
	}
	return true
}

// xnack propagates each entry with its resulting count, a form that release 0.1.0 turns into an equivalent XCLAIM.
func xnack(c *command.Ctx) {
	key, group := c.Argv[1], c.Argv[2]
	s, found, ok := open(c, key)
	if !ok {
		return
	}
	if !found || s.Group(group) == nil {
		c.Fail(resp.ErrNoKeyOrGroup(key, group))
		return
	}
	var r nackCall
	if !r.parse(c) {
		return
	}
	if g := s.Group(group); !mayOrderPending(c, g) || r.force && !mayForce(c, s, g, r.ids) {
		c.Fail(command.ErrClientState)
		return
	}
	ed, released := editGroup(c, key, group), int64(0)
	for _, id := range r.ids {
		p, pending := ed.g.Get(id)
		switch {
		case !pending && (!r.force || !ed.s.Has(id)):
			continue
		case r.deliveries >= 0:
			p.Count = uint64(r.deliveries)
		case r.silent && p.Count > 0:
			p.Count--
		}
		ed.g.Release(id, p.Count)
		released++
		c.PropagateAs([]byte("XNACK"), key, group, []byte("FAIL"), []byte("IDS"), []byte("1"), id.Append(nil),
			wordRetryCount, appendInt(nil, int64(p.Count)), wordForce)
	}
	if released > 0 {
		edit(c, key) // wakes clients blocked with CLAIM
	}
	c.Out.Int(released)
}

// parseClaim reads the argument of XREADGROUP's CLAIM at argv[i]. It replies with any error.
func (r *readCall) parseClaim(c *command.Ctx, i int, grouped bool) bool {
	switch minIdle, ok := value.ParseInt(c.Argv[i]); {
	case !grouped:
		c.Fail("ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.")
	case !ok:
		c.Fail("ERR min-idle-time is not an integer or out of range")
	case minIdle < 0:
		c.Fail("ERR min-idle-time must be a positive integer")
	default:
		r.claims, r.minIdle, r.retryMs = true, minIdle, maxClaimRetryMs
		return true
	}
	return false
}

// Entries become claimable without a write, so a client blocked with CLAIM retries on a timer. The upper bound covers entries
// that XCLAIM backdates in the meantime.
const (
	minClaimRetryMs = 50
	maxClaimRetryMs = 1000
)

// retryClaim makes a blocked call start over when an entry may have become claimable.
func (r *readCall) retryClaim(c *command.Ctx, p *command.Park) {
	p.MinIdle = uint64(r.minIdle) + 1
	retry := max(r.retryMs, minClaimRetryMs)
	if r.timeoutMs > 0 {
		if retry >= r.timeoutMs { // one last attempt
			retry = r.retryMs
		}
		if retry >= r.timeoutMs {
			return
		}
		p.Again = slices.Clone(c.Argv)
		p.Again[r.timeoutAt] = appendInt(nil, r.timeoutMs-retry)
	}
	p.RetryMs = retry
}

// redeliver gives pending entries to a consumer.
func (ed *groupEdit) redeliver(o value.StreamOwner, due []value.StreamPending) {
	now := ed.c.Txn.Now()
	for _, p := range due {
		p.Owner, p.Time, p.Count = o, now, p.Redelivered()
		ed.put(p)
		var id idText
		ed.propagatePending(p, p.ID.Append(id[:0]))
	}
}

// putClaimed writes an entry as XREADGROUP CLAIM returns it.
func putClaimed(w *resp.Writer, it *value.StreamIter, idleMs int64, deliveries uint64) {
	w.Array(4)
	putIDAndFields(w, it)
	w.Int(idleMs)
	w.Int(int64(deliveries))
}
