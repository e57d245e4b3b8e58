// Package writer sends the writes of a restore, a standby or an import to the primaries of a cluster. It owns batching, the choice
// of the database, backpressure and the check for a failover. It does not know where the commands come from.
//
// A writer never repeats a command, follows a redirection or reconnects: after a failover in async mode, acknowledged writes may
// be missing. Each tool decides how to recover from an error, and then uses a new writer.
package writer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// A batch is full at either limit. It is short, because that of a standby locks a whole shard.
	batchCommands, batchBytes = 1024, 256 << 10
	// LargeBytes is the size beyond which the caller waits for a batch, so that it does not hold one large value for each shard.
	LargeBytes = 1 << 20
)

// Command is one queued command.
type Command struct {
	DB   int
	Argv []string
	Step int64 // for a Transport that numbers its commands
	// Handle, if set, gets the reply from a later call of the queue, in order. Without it, an error reply fails the queue.
	Handle func(resp.Value) error
}

// A Transport sends one batch, on another goroutine than the queue's owner. It returns a reply for each command, or none.
type Transport func(ctx context.Context, r *session.Remote, batch []Command) ([]resp.Value, error)

// Queue holds the commands for one primary. It has one batch in flight while the next is filled, and sends nothing after an error.
// One goroutine owns it.
type Queue struct {
	Remote *session.Remote // owned by the batch in flight, if there is one

	batch   []Command
	bytes   int // of batch
	pending chan result
	sentAt  time.Time
	err     error // the first failure
}

type result struct {
	batch   []Command
	replies []resp.Value
	err     error
}

// Add queues a command without sending it.
func (q *Queue) Add(c Command) {
	q.batch = append(q.batch, c)
	for _, word := range c.Argv {
		q.bytes += len(word)
	}
}

// Full reports whether the queued commands should be sent.
func (q *Queue) Full() bool { return len(q.batch) >= batchCommands || q.bytes >= batchBytes }

// Send waits for the batch in flight, and then starts to send the queued commands, even if there are none. It waits for them too
// if they exceed LargeBytes.
func (q *Queue) Send(ctx context.Context, send Transport) error {
	if err := q.Wait(); err != nil {
		return err
	}
	batch, large, done := q.batch, q.bytes > LargeBytes, make(chan result, 1)
	q.batch, q.bytes, q.pending, q.sentAt = make([]Command, 0, min(len(batch), batchCommands)), 0, done, time.Now()
	go func() {
		replies, err := send(ctx, q.Remote, batch)
		done <- result{batch, replies, err}
	}()
	if large {
		return q.Wait()
	}
	return nil
}

// Wait returns when no batch is in flight, and all replies have been handled.
func (q *Queue) Wait() error {
	if q.pending == nil {
		return q.err
	}
	r := <-q.pending
	q.pending = nil
	for i := 0; i < len(r.replies) && r.err == nil; i++ {
		c := &r.batch[i]
		r.err = r.replies[i].Err()
		if c.Handle != nil {
			r.err = c.Handle(r.replies[i])
		}
		if r.err != nil && len(c.Argv) > 1 {
			r.err = fmt.Errorf("%s %.100q: %w", c.Argv[0], c.Argv[1], r.err)
		} else if r.err != nil {
			r.err = fmt.Errorf("%s: %w", c.Argv[0], r.err)
		}
	}
	if r.err != nil {
		q.err = fmt.Errorf("%s: %w", q.Remote.Addr, r.err)
	}
	return q.err
}

// Primary is the Queue of a primary's slots.
type Primary struct {
	Queue
	Slots slot.Set

	timeout time.Duration  // of one reply
	before  session.Vitals // its INFO at Writer.Mark
}

// pipeline is the Transport for ordinary commands. The connection starts and ends in database 0.
func (p *Primary) pipeline(ctx context.Context, r *session.Remote, batch []Command) ([]resp.Value, error) {
	commands, db := make([][]string, 0, len(batch)), 0
	var selects []int // the indexes in commands
	use := func(next int) {
		if next != db {
			db, selects, commands = next, append(selects, len(commands)), append(commands, session.SelectCommand(next))
		}
	}
	for i := range batch {
		use(batch[i].DB)
		commands = append(commands, batch[i].Argv)
	}
	use(0)
	all, err := r.Exchange(ctx, p.timeout, commands...)
	if n := len(all); err != nil && n > 0 && all[n-1].Err() != nil {
		return nil, all[n-1].Err() // why the node closed the connection
	} else if err != nil {
		return nil, fmt.Errorf("connection lost: %w", err)
	} else if len(selects) == 0 {
		return all, nil
	}
	replies := all[:0]
	for i, v := range all {
		if len(selects) == 0 || selects[0] != i {
			replies = append(replies, v)
			continue
		}
		selects = selects[1:]
		if v.Err() != nil {
			return nil, fmt.Errorf("SELECT: %w", v.Err())
		}
	}
	return replies, nil
}

// Check fails if the primary may have lost a write that it has acknowledged since Writer.Mark, except by eviction, and returns how
// many keys it has evicted. A restart shows as a broken connection. REQUIRES: no batch is in flight.
func (p *Primary) Check(ctx context.Context) (evicted int64, _ error) {
	now, err := p.vitals(ctx)
	evicted = now.Number("evicted_keys") - p.before.Number("evicted_keys")
	switch {
	case err != nil:
		return 0, err
	case now["role"] != "master" || now["master_replid2"] != p.before["master_replid2"]:
		return 0, errors.New("its shard failed over")
	case evicted < 0:
		return 0, errors.New("its statistics were reset, so its evictions are unknown")
	}
	return evicted, nil
}

// CheckQuery is the command of Primary.Check, for session.Remote.Prefetch.
var CheckQuery = []string{"INFO", "replication", "stats"}

func (p *Primary) vitals(ctx context.Context) (session.Vitals, error) {
	return p.Remote.Info(ctx, CheckQuery...)
}
