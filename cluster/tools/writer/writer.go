package writer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// idleAfter is how long Write leaves a connection unused, because a node may close it after its timeout.
const idleAfter = time.Second

// Writer routes commands to the queues of the primaries. One goroutine owns it.
type Writer struct {
	Primaries []*Primary
	owners    [slot.Count]*Primary
}

// New returns a writer that uses the connections of c to its reachable primaries.
func New(c *session.Cluster) *Writer {
	w := new(Writer)
	nodes, rs := c.Primaries()
	for i, n := range nodes {
		w.Add(rs[i], &n.Slots, session.LoadTimeout)
	}
	return w
}

// Add makes r the destination of slots. timeout bounds the wait for each reply.
func (w *Writer) Add(r *session.Remote, slots *slot.Set, timeout time.Duration) {
	p := &Primary{Queue: Queue{Remote: r, sentAt: time.Now()}, Slots: *slots, timeout: timeout}
	w.Primaries = append(w.Primaries, p)
	for s := range slots.All {
		w.owners[s] = p
	}
}

// Owner returns the primary of a slot, or nil.
func (w *Writer) Owner(at slot.Slot) *Primary { return w.owners[at] }

// Each runs f for all primaries concurrently, as session.OnAll does. REQUIRES: no batch is in flight.
func (w *Writer) Each(f func(i int, p *Primary) error) error {
	return session.OnAll(w.Remotes(), func(i int, _ *session.Remote) error { return f(i, w.Primaries[i]) })
}

// Remotes returns the connections of the primaries.
func (w *Writer) Remotes() (rs []*session.Remote) {
	for _, p := range w.Primaries {
		rs = append(rs, p.Remote)
	}
	return rs
}

// Mark records the state that Primary.Check compares with.
func (w *Writer) Mark(ctx context.Context) error {
	return w.Each(func(_ int, p *Primary) (err error) {
		p.before, err = p.vitals(ctx)
		return err
	})
}

// Write queues a command for a slot, and sends its batch once that is full.
func (w *Writer) Write(ctx context.Context, at slot.Slot, c Command) error {
	p := w.owners[at]
	if p == nil {
		return errNoOwner(at)
	}
	p.Add(c)
	if !p.Full() {
		return nil
	}
	err := p.Send(ctx, p.pipeline)
	for _, other := range w.Primaries {
		if err == nil && time.Since(other.sentAt) > idleAfter {
			other.Add(Command{Argv: []string{"PING"}})
			err = other.Send(ctx, other.pipeline)
		}
	}
	return err
}

func errNoOwner(at slot.Slot) error { return fmt.Errorf("slot %d has no reachable primary", at) }

// Read runs commands after the queued ones of a slot's primary, and returns their replies. It fails on an error reply.
func (w *Writer) Read(ctx context.Context, at slot.Slot, db int, commands ...[]string) ([]resp.Value, error) {
	if w.owners[at] == nil {
		return nil, errNoOwner(at)
	}
	return w.owners[at].read(ctx, db, commands...)
}

func (p *Primary) read(ctx context.Context, db int, commands ...[]string) (replies []resp.Value, _ error) {
	for _, argv := range commands {
		p.Add(Command{DB: db, Argv: argv, Handle: func(v resp.Value) error {
			replies = append(replies, v)
			return v.Err()
		}})
	}
	err := cmp.Or(p.Send(ctx, p.pipeline), p.Wait())
	return replies, err
}

// Flush sends all queued commands, and waits for them.
func (w *Writer) Flush(ctx context.Context) (err error) {
	for _, p := range w.Primaries {
		if err == nil && len(p.batch) > 0 {
			err = p.Send(ctx, p.pipeline)
		}
	}
	return cmp.Or(err, w.Wait())
}

// Wait returns when no batch is in flight. The caller must call it or Flush before it uses the connections.
func (w *Writer) Wait() (err error) {
	for _, p := range w.Primaries {
		err = cmp.Or(err, p.Wait())
	}
	return err
}

// Delete scans a primary for the keys that match, and deletes them. It covers all databases if db is negative. A nil matches
// deletes all keys, without a scan.
func (p *Primary) Delete(ctx context.Context, db int, matches func(key string) bool) error {
	info, err := p.read(ctx, 0, []string{"INFO", "keyspace"})
	if err != nil {
		return err
	}
	dbs, _ := session.Keyspace(session.ParseInfo(info[0]))
	for _, in := range dbs {
		switch {
		case err != nil, db >= 0 && db != in:
		case matches == nil:
			_, err = p.read(ctx, in, []string{"FLUSHDB", "SYNC"})
		default:
			err = p.unlink(ctx, in, matches)
		}
	}
	return err
}

// unlink leaves its last commands queued.
func (p *Primary) unlink(ctx context.Context, db int, matches func(key string) bool) error {
	for cursor, more := "0", true; more; more = cursor != "0" {
		replies, err := p.read(ctx, db, []string{"SCAN", cursor, "COUNT", fmt.Sprint(batchCommands)})
		if err != nil {
			return err
		} else if len(replies[0].Elems) != 2 {
			return errors.New("malformed reply to SCAN")
		}
		cursor = replies[0].Elems[0].Text()
		for _, key := range replies[0].Elems[1].Texts() {
			if matches(key) {
				p.Add(Command{DB: db, Argv: []string{"UNLINK", key}})
			}
		}
	}
	return nil
}
