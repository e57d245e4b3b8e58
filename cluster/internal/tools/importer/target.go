package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/tools/backup"
	"github.com/sextantdb/sextant/cluster/internal/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/internal/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// batchTimeout bounds the wait for the replies to one batch of writes.
const batchTimeout = time.Minute

// resetTarget empties a primary.
func resetTarget(ctx context.Context, r *session.Remote) error {
	err := backup.CloseImportClients(ctx, r)
	if err == nil {
		_, err = r.Pipeline(ctx, [][]string{{"FLUSHALL", "ASYNC"}, {"FUNCTION", "FLUSH"}})
	}
	return targetError(err)
}

// targetError classifies a failure at the target by whether starting over can help.
func targetError(err error) error {
	if err == nil || isFatal(err) {
		return err
	}
	switch session.ErrorCode(err) {
	case "ERR", "OOM", "MISCONF", "NOAUTH", "WRONGPASS", resp.NoPerm:
		return session.Errorf("", "the target refused a command: %v", err)
	}
	return targetLost{err}
}

// A replyHandler gets the replies to a request, and the node's time in Unix milliseconds after it ran them.
type replyHandler func(replies []resp.Value, now int64) error

// request is a group of queued commands for one key.
type request struct {
	key      string
	commands int
	handle   replyHandler // nil if any error reply is a failure
}

// targetLane is the queue for one primary.
type targetLane struct {
	slots    slot.Set
	before   map[string]string // INFO at the start
	commands [][]string
	requests []request
	db       int // selected after commands; 0 between batches
}

// use queues a SELECT if key is in another database.
func (l *targetLane) use(key replay.Key) {
	if l.db != key.DB {
		l.db, l.commands, l.requests = key.DB, append(l.commands, session.SelectCommand(key.DB)), append(l.requests, request{key: key.Name, commands: 1})
	}
}

// targetWriter sends one follower's commands to the target's primaries. It never repeats a command, and is unusable after an error.
type targetWriter struct {
	remotes         []*session.Remote
	lanes           []*targetLane // parallel to remotes
	groups          *slot.Groups  // of the target
	owners          [slot.Count]*targetLane
	commands, bytes int // queued in all lanes
	payload         []byte
	highestDB       int // that all primaries are known to have
	// expiries is nil if all primaries accepted CLIENT IMPORT-STREAM. Otherwise they expire keys by their own clocks.
	expiries *replay.Expiries
}

// newTargetWriter returns a writer for slots, all of which must have a reachable primary in c.
func newTargetWriter(c *session.Cluster, slots *slot.Set, groups *slot.Groups) *targetWriter {
	w := &targetWriter{groups: groups}
	nodes, rs := c.Primaries()
	for i, n := range nodes {
		if n.Slots.Intersects(slots) || groups != nil && !n.Slots.Empty() { // a group can take a key to any shard
			l := &targetLane{slots: n.Slots}
			w.remotes, w.lanes = append(w.remotes, rs[i].Clone()), append(w.lanes, l)
			for _, s := range session.SlotList(&n.Slots) {
				w.owners[s] = l
			}
		}
	}
	return w
}

// open makes the primaries apply commands as a replica would. Only the source then decides when a key or field expires, so a
// delayed command has the same result on both sides. Release 0.2.0 cannot do that, and an ACL may forbid it.
func (w *targetWriter) open(ctx context.Context) error {
	refused := make([]bool, len(w.remotes))
	err := session.OnAll(w.remotes, func(i int, r *session.Remote) error {
		replies, err := r.Exchange(ctx, session.ReplyTimeout, []string{"CLIENT", "SETNAME", backup.ImportClientName}, []string{"CLIENT", "IMPORT-STREAM"})
		if err == nil {
			err, refused[i] = replies[0].Err(), replies[1].Err() != nil
		}
		if err == nil {
			w.lanes[i].before, err = r.Info(ctx, "INFO", "replication", "stats")
		}
		return err
	})
	if slices.Contains(refused, true) {
		w.expiries = new(replay.Expiries)
	}
	return targetError(err)
}

func (w *targetWriter) close() {
	for _, r := range w.remotes {
		r.Disconnect()
	}
}

// check fails if a primary may have lost something that it acknowledged. A restart shows as a broken connection.
func (w *targetWriter) check(ctx context.Context) error {
	return targetError(session.OnAll(w.remotes, func(i int, r *session.Remote) error {
		l := w.lanes[i]
		switch now, err := r.Info(ctx, "INFO", "replication", "stats"); {
		case err != nil:
			return err
		case now["evicted_keys"] != l.before["evicted_keys"]:
			return session.Errorf("Raise its maxmemory.", "the target evicted keys")
		case now["master_replid2"] != l.before["master_replid2"]:
			return errors.New("its shard failed over")
		}
		return backup.CheckOwner(ctx, r, &l.slots)
	}))
}

// replicated reports whether the healthy replicas have all that w has written. It waits for them briefly.
func (w *targetWriter) replicated(ctx context.Context) (all bool, err error) {
	done := make([]bool, len(w.remotes))
	err = session.OnAll(w.remotes, func(i int, r *session.Remote) (err error) {
		done[i], err = session.ReplicasCaughtUp(ctx, r)
		return err
	})
	return !slices.Contains(done, false), targetError(err)
}

// checkDatabase fails if a primary lacks db.
func (w *targetWriter) checkDatabase(ctx context.Context, db int) error {
	if db <= w.highestDB {
		return nil
	}
	w.highestDB = db
	return targetError(session.OnAll(w.remotes, func(_ int, r *session.Remote) error { return r.CheckDatabases(ctx, db) }))
}

func (w *targetWriter) queue(key replay.Key, handle replyHandler, commands ...[]string) {
	l := w.owners[w.groups.OfString(key.Name)]
	l.use(key)
	l.commands, l.requests = append(l.commands, commands...), append(l.requests, request{key.Name, len(commands), handle})
	w.commands += len(commands)
	for _, argv := range commands {
		for _, arg := range argv {
			w.bytes += len(arg)
		}
	}
}

// store queues a key's whole state. A nil rec deletes the key.
func (w *targetWriter) store(key replay.Key, rec *rdb.Record) {
	if rec == nil {
		w.queue(key, nil, []string{"UNLINK", key.Name})
		return
	}
	if w.expiries != nil {
		w.expiries.Note(rec)
	}
	w.payload = rdb.AppendPayload(w.payload[:0], &rec.Value, rdb.WriterOptions{Compress: true})
	w.queue(key, nil, backup.RestoreCommand(rec, w.payload))
	if cap(w.payload) > session.WriteBatchBytes {
		w.payload = nil
	}
}

func (w *targetWriter) full() bool {
	return w.commands >= session.WriteBatchCommands || w.bytes >= session.WriteBatchBytes
}

// flush sends the queued commands, and then calls their handlers on the caller's goroutine.
func (w *targetWriter) flush(ctx context.Context) error {
	if w.commands == 0 {
		return nil
	}
	w.commands, w.bytes = 0, 0
	replies := make([][]resp.Value, len(w.lanes))
	err := session.OnAll(w.remotes, func(i int, r *session.Remote) (err error) {
		if l := w.lanes[i]; len(l.commands) > 0 {
			l.use(replay.Key{})
			replies[i], err = r.Exchange(ctx, batchTimeout, append(l.commands, []string{"TIME"})...)
		}
		if n := len(replies[i]); err != nil && n > 0 && replies[i][n-1].Err() != nil {
			return replies[i][n-1].Err() // why the node closed the connection
		}
		return err
	})
	for i, l := range w.lanes {
		if err == nil && len(l.commands) > 0 {
			if err = l.deliver(replies[i]); err != nil {
				err = fmt.Errorf("%s: %w", w.remotes[i].Addr, err)
			}
		}
		l.commands, l.requests = nil, nil
	}
	return targetError(err)
}

func (l *targetLane) deliver(replies []resp.Value) error {
	clock := replies[len(replies)-1]
	if len(clock.Elems) != 2 {
		return fmt.Errorf("TIME: %w", resp.Error(clock.Text()))
	}
	seconds, _ := clock.Elems[0].Number()
	micros, _ := clock.Elems[1].Number()
	for _, req := range l.requests {
		var err error
		if own := replies[:req.commands]; req.handle == nil {
			err = session.FirstError(own)
		} else {
			err = req.handle(own, seconds*1000+micros/1000)
		}
		if err != nil {
			return fmt.Errorf("key %.100q: %w", req.key, err)
		}
		replies = replies[req.commands:]
	}
	return nil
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
	tables, err := keyTables(ctx, w.remotes...)
	if err != nil {
		return targetError(err)
	}
	for _, r := range tables {
		if db != replay.AllDatabases && db != r.db {
			continue
		}
		for cursor, more := "0", true; more; more = cursor != "0" {
			next, keys, err := scan(ctx, r.Remote, r.db, cursor, slots)
			if err != nil {
				return targetError(fmt.Errorf("%s: %w", r.Addr, err))
			}
			for _, key := range keys {
				w.store(key, nil)
			}
			if err := w.flush(ctx); err != nil {
				return err
			}
			cursor = next
		}
	}
	return nil
}
