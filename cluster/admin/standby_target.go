package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/recovery/standby"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// A batch locks a whole shard, so it is short.
	batchCommands = 1024
	// A node has batchTimeout for a batch, and a second for each batchRate bytes of it.
	batchTimeout, batchRate = 12 * time.Second, 4 << 20
	// flushSlots is how many slots one batch flushes.
	flushSlots = 1024
)

var errLostOperands = errors.New("a shard has lost data that it cannot rebuild from the log")

// standbyTarget is the redo.Target of a standby. It numbers the steps, and sends each only to slots that lack it. The nodes refuse
// a batch unless it continues their position, so after any error the caller opens a new target. One goroutine owns it.
type standbyTarget struct {
	role   standby.Role
	groups *slot.Groups
	lanes  []*standbyLane
	owners [slot.Count]*standbyLane
	at     standby.Position // after the current step
}

// standbyLane is the slots of one primary that are at one position. It has one batch in flight while the next is filled.
type standbyLane struct {
	standby.Span // after the batch in flight
	payload      standby.Payload
	pending      chan error // the result of that batch, or nil

	// Owned by the batch in flight, if there is one.
	remote  *remote
	replies []byte
}

// surveyStandby returns a lane for each span of each primary.
func surveyStandby(ctx context.Context, c *cluster) (lanes []*standbyLane, roles []standby.Role, _ error) {
	_, rs := c.primaries()
	reports := make([]standby.Progress, len(rs))
	err := onAll(rs, func(i int, r *remote) (err error) {
		reports[i], err = r.progress(ctx)
		return err
	})
	missing, claims := slot.SetOf(slot.Range{Last: slot.Count - 1}), 0
	for i, report := range reports {
		for _, span := range report.Spans {
			missing.Subtract(&span.Slots.Set)
			claims += span.Slots.Len()
			lanes, roles = append(lanes, &standbyLane{Span: span, remote: rs[i].clone()}), append(roles, report.Role)
		}
	}
	if !missing.Empty() {
		return nil, nil, cmp.Or(err, fmt.Errorf("slots %s are moving, or have no reachable primary", missing.Brief()))
	} else if claims > slot.Count {
		return nil, nil, standby.ErrMoved
	}
	return lanes, roles, nil
}

// openStandby reads the positions of all slots. role is the result of swapRole.
func openStandby(ctx context.Context, c *cluster, role standby.Role) (*standbyTarget, error) {
	lanes, roles, err := surveyStandby(ctx, c)
	if err != nil {
		return nil, err
	} else if slices.ContainsFunc(roles, func(r standby.Role) bool { return r != role }) {
		return nil, standby.ErrRoleChanged
	}
	t := &standbyTarget{role: role, lanes: lanes, at: lanes[0].At}
	for _, l := range lanes {
		for s := range l.Slots.All {
			t.owners[s] = l
		}
		if l.At.Compare(t.at) < 0 {
			t.at = l.At
		}
	}
	t.groups, err = c.keyGroups(ctx)
	return t, err
}

func (t *standbyTarget) close() {
	_ = t.wait() // only after another error
	for _, l := range t.lanes {
		l.remote.disconnect()
	}
}

func (l *standbyLane) wait() (err error) {
	if l.pending != nil {
		err, l.pending = <-l.pending, nil
	}
	return err
}

func (t *standbyTarget) wait() (err error) {
	for _, l := range t.lanes {
		err = cmp.Or(err, l.wait())
	}
	return err
}

func (t *standbyTarget) batch(l *standbyLane, to standby.Position) standby.Batch {
	return standby.Batch{Role: t.role, Slots: l.Slots, From: l.At, To: to, Groups: t.groups}
}

// start sends the payload. Unless it has reads, the node replies once the batch would survive a failover.
// REQUIRES: no batch is in flight.
func (l *standbyLane) start(ctx context.Context, b standby.Batch) {
	timeout, done := batchTimeout+time.Duration(l.payload.Bytes/batchRate)*time.Second, make(chan error, 1)
	argv := append([]string{"CLUSTER", "STANDBY", "APPLY", string(standby.Encode(b))}, l.payload.Take()...)
	l.At, l.pending = b.To, done
	go func() {
		reply, err := l.remote.call(ctx, timeout, argv...)
		if l.replies = reply.Str; err != nil && strings.HasSuffix(err.Error(), standby.ErrMoved.Error()) {
			err = standby.ErrMoved
		} else if err != nil {
			err = fmt.Errorf("%s: %w", l.remote.addr, err)
		}
		done <- err
	}()
}

// run sends the payload and waits for it.
func (l *standbyLane) run(ctx context.Context, b standby.Batch) error {
	if err := l.wait(); err != nil {
		return err
	}
	l.start(ctx, b)
	return l.wait()
}

// lacks reports whether a lane has not applied the current step.
func (t *standbyTarget) lacks(l *standbyLane) bool { return l.At.Compare(t.at) < 0 }

// advance sends what the lanes lack up to the current step.
func (t *standbyTarget) advance(ctx context.Context, lanes ...*standbyLane) error {
	for _, l := range lanes {
		if err := l.wait(); err != nil {
			return err
		} else if t.lacks(l) {
			l.start(ctx, t.batch(l, t.at))
		}
	}
	return nil
}

// barrier commits all earlier steps, begins a new one, and returns the lanes that lack it.
func (t *standbyTarget) barrier(ctx context.Context) (behind []*standbyLane, _ error) {
	if err := cmp.Or(t.advance(ctx, t.lanes...), t.wait()); err != nil {
		return nil, err
	}
	t.at.Step++
	return slices.DeleteFunc(slices.Clone(t.lanes), func(l *standbyLane) bool { return !t.lacks(l) }), nil
}

func (t *standbyTarget) Queue(ctx context.Context, at slot.Slot, db int, argv []string) error {
	l := t.owners[at]
	if t.at.Step++; t.lacks(l) {
		l.payload.Add(t.at.Step, db, argv)
	}
	switch {
	case l.payload.Bytes > writeBatchBytes: // do not hold one large value for each shard
		return l.run(ctx, t.batch(l, t.at))
	case l.payload.Bytes >= loadBatchBytes || l.payload.Commands >= batchCommands:
		return t.advance(ctx, l)
	}
	return nil
}

func (t *standbyTarget) Derive(ctx context.Context, at slot.Slot, db int, build func() ([][]string, error)) error {
	l := t.owners[at]
	if t.at.Step++; !t.lacks(l) {
		return l.run(ctx, t.batch(l, l.At)) // the follower that has applied it may not have seen its commit
	}
	commands, err := build()
	if err == errLostOperands { // unless another follower has advanced since the survey
		return cmp.Or(l.run(ctx, t.batch(l, t.beforeStep())), err)
	} else if err != nil {
		return err
	}
	for _, argv := range commands {
		l.payload.Add(t.at.Step, db, argv)
	}
	return l.run(ctx, t.batch(l, t.at))
}

func (t *standbyTarget) beforeStep() standby.Position {
	at := t.at
	at.Step--
	return at
}

func (t *standbyTarget) Read(ctx context.Context, at slot.Slot, db int, commands ...[]string) (replies []resp.Value, _ error) {
	l := t.owners[at]
	if !t.lacks(l) {
		return nil, errLostOperands
	}
	for _, argv := range commands {
		l.payload.Add(t.at.Step, db, argv)
	}
	if err := l.run(ctx, t.batch(l, t.beforeStep())); err != nil {
		return nil, err
	}
	in := resp.NewReader(bytes.NewReader(l.replies), resp.ReadLimits{})
	for range commands {
		reply, err := in.ReadValue()
		if err != nil {
			return nil, err
		}
		replies = append(replies, reply)
	}
	return replies, nil
}

// Broadcast needs all slots of a shard in one lane.
func (t *standbyTarget) Broadcast(ctx context.Context, argv []string) error {
	behind, err := t.barrier(ctx)
	for _, l := range behind {
		switch i := slices.IndexFunc(t.lanes, func(o *standbyLane) bool { return o != l && o.remote.addr == l.remote.addr }); {
		case i >= 0 && t.lacks(t.lanes[i]):
			return standby.ErrMoved // the barrier has merged them
		case i >= 0:
			return errLostOperands
		}
		l.payload.Add(t.at.Step, 0, argv)
	}
	return cmp.Or(err, t.advance(ctx, behind...))
}

func (t *standbyTarget) Ask(ctx context.Context, commands ...[]string) ([]resp.Value, error) {
	if err := t.lanes[0].wait(); err != nil {
		return nil, err
	}
	return t.lanes[0].remote.exchange(ctx, replyTimeout, commands...)
}

// flush is one step.
func (t *standbyTarget) flush(ctx context.Context, f *standby.Flush) error {
	behind, err := t.barrier(ctx)
	for _, l := range behind {
		for part := range slices.Chunk(slices.Collect(l.Slots.All), flushSlots) {
			b := t.batch(l, l.At)
			b.Flush, b.Slots.Set = f, slot.Set{}
			for _, s := range part {
				b.Slots.Add(s)
			}
			if err == nil && (b.Slots.Intersects(&f.Slots.Set) || !f.Groups.Equal(t.groups)) {
				err = l.run(ctx, b)
			}
		}
	}
	return err
}
