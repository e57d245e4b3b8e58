package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/internal/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// logTarget is the redo.Target of a restore. Like sendPerKey, it neither follows redirections nor reconnects.
type logTarget struct {
	groups *slot.Groups
	lanes  []*logLane
	owners [slot.Count]*logLane
}

// logLane has one batch for a primary in flight while the next is filled.
type logLane struct {
	lane
	remote  *session.Remote // owned by the batch in flight, if there is one
	slots   slot.Set
	pending chan error // the result of that batch, or nil
	used    time.Time
}

func newLogTarget(ctx context.Context, c *session.Cluster) (t *logTarget, err error) {
	t = new(logTarget)
	var owned slot.Set
	nodes, rs := c.Primaries()
	for i, n := range nodes {
		l := &logLane{remote: rs[i], slots: n.Slots}
		for s := range n.Slots.All {
			t.owners[s] = l
		}
		if owned.Union(&n.Slots); !n.Slots.Empty() {
			t.lanes = append(t.lanes, l)
		}
	}
	if owned.Len() < slot.Count {
		return nil, errors.New("some slots have no reachable primary")
	}
	t.groups, err = c.KeyGroups(ctx)
	return t, err
}

func (t *logTarget) close() {
	for _, l := range t.lanes {
		_ = l.wait() // only after another error
	}
}

func (l *logLane) wait() (err error) {
	if l.pending != nil {
		err, l.pending = <-l.pending, nil
	}
	return err
}

// take returns the batch, which starts and ends in database 0.
func (l *logLane) take() (batch [][]string) {
	l.use(0)
	batch, l.batch, l.bytes, l.used = l.batch, nil, 0, time.Now()
	return batch
}

func (l *logLane) exchange(ctx context.Context, batch [][]string) ([]resp.Value, error) {
	replies, err := l.remote.Exchange(ctx, session.LoadTimeout, batch...)
	for i, v := range replies {
		if v.Err() != nil {
			return nil, fmt.Errorf("%s: %.100q: %w", l.remote.Addr, batch[i][:min(2, len(batch[i]))], v.Err())
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: connection lost: %w", l.remote.Addr, err)
	}
	return replies, nil
}

// run sends the batch followed by commands, and returns the replies to those.
func (l *logLane) run(ctx context.Context, db int, commands ...[]string) ([]resp.Value, error) {
	if err := l.wait(); err != nil {
		return nil, err
	}
	l.use(db)
	first := len(l.batch)
	l.batch = append(l.batch, commands...)
	replies, err := l.exchange(ctx, l.take())
	if err != nil {
		return nil, err
	}
	return replies[first:][:len(commands)], nil
}

func (t *logTarget) drainAll(ctx context.Context) error { return t.Broadcast(ctx, []string{"PING"}) }

func (t *logTarget) Queue(ctx context.Context, at slot.Slot, db int, argv []string) error {
	l := t.owners[at]
	l.use(db)
	l.batch = append(l.batch, argv)
	for _, word := range argv {
		l.bytes += len(word)
	}
	if l.bytes < session.LoadBatchBytes && len(l.batch) < session.LoadBatchKeys {
		return nil
	}
	// Do not hold one large value for each shard, and do not let the node close an idle connection.
	if l.bytes > session.WriteBatchBytes || slices.ContainsFunc(t.lanes, func(l *logLane) bool { return time.Since(l.used) > time.Second }) {
		return t.drainAll(ctx)
	}
	if err := l.wait(); err != nil {
		return err
	}
	batch, done := l.take(), make(chan error, 1)
	l.pending = done
	go func() {
		_, err := l.exchange(ctx, batch)
		done <- err
	}()
	return nil
}

func (t *logTarget) Derive(ctx context.Context, at slot.Slot, db int, build func() ([][]string, error)) error {
	commands, err := build()
	for _, argv := range commands {
		if err == nil {
			err = t.Queue(ctx, at, db, argv)
		}
	}
	return err
}

func (t *logTarget) Broadcast(ctx context.Context, argv []string) error {
	for _, l := range t.lanes {
		if _, err := l.run(ctx, 0, argv); err != nil {
			return err
		}
	}
	return nil
}

func (t *logTarget) Read(ctx context.Context, at slot.Slot, db int, commands ...[]string) ([]resp.Value, error) {
	return t.owners[at].run(ctx, db, commands...)
}

func (t *logTarget) Ask(ctx context.Context, commands ...[]string) ([]resp.Value, error) {
	if err := t.lanes[0].wait(); err != nil {
		return nil, err
	}
	return t.lanes[0].remote.Exchange(ctx, session.ReplyTimeout, commands...)
}

// flush deletes the keys of one shard of the source. It scans the primaries that also have other keys.
func (t *logTarget) flush(ctx context.Context, f *archive.Flush) error {
	if err := t.drainAll(ctx); err != nil {
		return err
	}
	flushed, sameSlots := f.SlotSet(), t.groups.Equal(f.Groups)
	for _, l := range t.lanes {
		if sameSlots && !l.slots.Intersects(&flushed) {
			continue
		}
		kept := l.slots
		kept.Subtract(&flushed)
		dbs, err := l.remote.Databases(ctx)
		for _, db := range dbs {
			switch {
			case err != nil, f.DB != archive.AllDatabases && f.DB != db:
			case flushed.Len() == slot.Count || sameSlots && kept.Empty():
				_, err = l.run(ctx, db, []string{"FLUSHDB", "SYNC"})
			default:
				err = l.deleteKeys(ctx, db, func(key string) bool { return flushed.Has(f.Groups.OfString(key)) })
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *logLane) deleteKeys(ctx context.Context, db int, matches func(key string) bool) error {
	for cursor, more := "0", true; more; more = cursor != "0" {
		replies, err := l.run(ctx, db, []string{"SCAN", cursor, "COUNT", strconv.Itoa(session.WriteBatchCommands)})
		if err != nil {
			return err
		} else if len(replies[0].Elems) != 2 {
			return errors.New("malformed reply to SCAN")
		}
		cursor = replies[0].Elems[0].Text()
		l.use(db)
		for _, key := range replies[0].Elems[1].Texts() {
			if matches(key) {
				l.batch = append(l.batch, []string{"UNLINK", key})
			}
		}
	}
	return nil
}
