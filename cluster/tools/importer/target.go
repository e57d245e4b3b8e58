package importer

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/writer"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// flushCommands is how many commands a follower queues for all primaries together.
	flushCommands = 4096
	replyTimeout  = time.Minute
)

// resetTarget empties a primary.
func resetTarget(ctx context.Context, r *session.Remote) error {
	err := backup.CloseImportClients(ctx, r)
	if err == nil {
		err = backup.DeleteKeys(ctx, r, "ASYNC")
	}
	var libraries map[string]string
	if err == nil {
		libraries, err = r.Libraries(ctx)
	}
	if len(libraries) > 0 {
		err = r.Do(ctx, "FUNCTION", "FLUSH")
	}
	return targetError(err)
}

// targetError classifies a failure at the target by whether starting over can help.
func targetError(err error) error {
	if err == nil || isFatal(err) {
		return err
	}
	if code := session.ErrorCode(err); session.Rejected(err) || code == "OOM" || code == "MISCONF" {
		return session.Errorf("", "the target refused a command: %v", err)
	}
	return targetLost{err}
}

// A replyHandler gets the replies to a request, and the node's time in Unix milliseconds after it ran them.
type replyHandler func(replies []resp.Value, now int64) error

// targetWriter sends one follower's commands to the target's primaries. It is unusable after an error.
type targetWriter struct {
	writer.Writer
	groups          *slot.Groups // of the target
	commands, bytes int          // queued for all primaries
	requests        []*request   // those of the queued commands that have a handler
	payload         []byte
	highestDB       int // that all primaries are known to have
	// expiries is nil if all primaries accepted CLIENT IMPORT-STREAM. Otherwise they expire keys by their own clocks.
	expiries *replay.Expiries
}

// request is a group of commands for one key.
type request struct {
	key     string
	owner   *writer.Primary
	handle  replyHandler
	replies []resp.Value
}

// newTargetWriter returns a writer for slots, all of which must have a reachable primary in c.
func newTargetWriter(c *session.Cluster, slots *slot.Set, groups *slot.Groups) *targetWriter {
	w := &targetWriter{groups: groups}
	nodes, rs := c.Primaries()
	for i, n := range nodes {
		if n.Slots.Intersects(slots) || groups != nil && !n.Slots.Empty() { // a group can take a key to any shard
			w.Add(rs[i].Clone(), &n.Slots, replyTimeout)
		}
	}
	return w
}

// open makes the primaries apply commands as a replica would. Only the source then decides when a key or field expires, so a
// delayed command has the same result on both sides. An ACL may forbid it.
func (w *targetWriter) open(ctx context.Context) error {
	session.Announce(ctx, w.Remotes(), "import")
	var refused atomic.Bool
	err := w.Each(func(_ int, p *writer.Primary) error {
		replies, err := p.Remote.Exchange(ctx, session.ReplyTimeout, []string{"CLIENT", "SETNAME", backup.ImportClientName}, []string{"CLIENT", "IMPORT-STREAM"})
		if err != nil {
			return err
		} else if replies[1].Err() != nil {
			refused.Store(true)
		}
		return replies[0].Err()
	})
	if refused.Load() {
		w.expiries = new(replay.Expiries)
	}
	if err == nil {
		err = w.Mark(ctx)
	}
	return targetError(err)
}

func (w *targetWriter) close() {
	for _, r := range w.Remotes() {
		r.Disconnect()
	}
}

// check fails if a primary may have lost something that it acknowledged.
func (w *targetWriter) check(ctx context.Context) error {
	return targetError(w.Each(func(_ int, p *writer.Primary) error {
		defer p.Remote.DiscardPrefetched()
		if err := p.Remote.Prefetch(ctx, session.QueryTimeout, checkQueries...); err != nil {
			return err
		}
		return checkPrimary(ctx, p)
	}))
}

// checkQueries are the commands of checkPrimary.
var checkQueries = append([][]string{writer.CheckQuery}, backup.OwnerQueries...)

func checkPrimary(ctx context.Context, p *writer.Primary) error {
	if evicted, err := p.Check(ctx); err != nil {
		return err
	} else if evicted > 0 {
		return session.Errorf("Raise its maxmemory.", "the target evicted keys")
	}
	return backup.CheckOwner(ctx, p.Remote, &p.Slots)
}

// replicated reports whether the healthy replicas have all that w has written. It waits for them briefly, and then fails as check does.
func (w *targetWriter) replicated(ctx context.Context) (all bool, err error) {
	done := make([]bool, len(w.Primaries))
	err = w.Each(func(i int, p *writer.Primary) (err error) {
		defer p.Remote.DiscardPrefetched()
		done[i], err = session.ReplicasCaughtUp(ctx, p.Remote, checkQueries...)
		if err != nil {
			return err
		}
		return checkPrimary(ctx, p)
	})
	return !slices.Contains(done, false), targetError(err)
}

// checkDatabase fails if a primary lacks db.
func (w *targetWriter) checkDatabase(ctx context.Context, db int) error {
	if db <= w.highestDB {
		return nil
	}
	w.highestDB = db
	return targetError(w.Each(func(_ int, p *writer.Primary) error { return p.Remote.CheckDatabases(ctx, db) }))
}

// queue adds commands for one key. Without a handler, an error reply is a failure.
func (w *targetWriter) queue(key replay.Key, handle replyHandler, commands ...[]string) {
	owner, c := w.Owner(w.groups.OfString(key.Name)), writer.Command{DB: key.DB}
	if handle != nil {
		req := &request{key: key.Name, owner: owner, handle: handle}
		w.requests, c.Handle = append(w.requests, req), func(v resp.Value) error {
			req.replies = append(req.replies, v)
			return nil
		}
	}
	w.commands += len(commands)
	for _, argv := range commands {
		c.Argv = argv
		owner.Add(c)
		for _, arg := range argv {
			w.bytes += len(arg)
		}
	}
}

// store queues a key's whole state. A nil rec deletes the key. blessings says that the target's key may be blessed.
func (w *targetWriter) store(key replay.Key, rec *rdb.Record, blessings bool) {
	if rec == nil {
		w.queue(key, nil, []string{"UNLINK", key.Name})
		return
	}
	if w.expiries != nil {
		w.expiries.Note(rec)
	}
	w.payload = backup.AppendPayload(w.payload[:0], rec)
	restore := backup.RestoreCommand(rec, w.payload)
	if blessings && !rec.Blessed {
		restore = append(restore, "EVICT")
	}
	w.queue(key, nil, restore)
	if cap(w.payload) > writer.LargeBytes {
		w.payload = nil
	}
}

func (w *targetWriter) full() bool {
	return w.commands >= flushCommands || w.bytes >= writer.LargeBytes
}

// flush sends the queued commands, and then calls their handlers on the caller's goroutine.
func (w *targetWriter) flush(ctx context.Context) error {
	requests, clocks := w.requests, map[*writer.Primary]int64{}
	w.commands, w.bytes, w.requests = 0, 0, nil
	for _, req := range requests {
		if _, asked := clocks[req.owner]; !asked {
			clocks[req.owner] = 0
			req.owner.Add(writer.Command{Argv: []string{"TIME"}, Handle: func(v resp.Value) (err error) {
				clocks[req.owner], err = parseTime(v)
				return err
			}})
		}
	}
	if err := w.Flush(ctx); err != nil {
		return targetError(err)
	}
	for _, req := range requests {
		if err := req.handle(req.replies, clocks[req.owner]); err != nil {
			return targetError(fmt.Errorf("%s: key %.100q: %w", req.owner.Remote.Addr, req.key, err))
		}
	}
	return nil
}

// parseTime returns a reply to TIME in Unix milliseconds.
func parseTime(v resp.Value) (int64, error) {
	if len(v.Elems) != 2 {
		return 0, resp.Error(v.Text())
	}
	seconds, _ := v.Elems[0].Number()
	micros, _ := v.Elems[1].Number()
	return seconds*1000 + micros/1000, nil
}

// keyTable is one database of one node.
type keyTable struct {
	*session.Remote
	db int
}

// keyTables lists the databases that the nodes use.
func keyTables(ctx context.Context, rs ...*session.Remote) (tables []keyTable, err error) {
	for _, r := range rs {
		dbs, err := r.Databases(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", r.Addr, err)
		}
		for _, db := range dbs {
			tables = append(tables, keyTable{r, db})
		}
	}
	return tables, nil
}

// wipe deletes the keys in slots. The target's shards may also hold keys of other source shards, so it cannot use FLUSHALL.
func (w *targetWriter) wipe(ctx context.Context, db int, slots *slot.Set) error {
	if err := w.flush(ctx); err != nil {
		return err
	}
	for _, p := range w.Primaries {
		if err := p.Delete(ctx, db, func(key string) bool { return slots.Has(slot.OfString(key)) }); err != nil {
			return targetError(err)
		}
	}
	return w.flush(ctx)
}
