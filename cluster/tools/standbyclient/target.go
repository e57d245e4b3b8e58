package standbyclient

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/tools/redo"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/writer"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// A node has batchTimeout for a batch, and a second for each batchRate bytes of it.
	batchTimeout, batchRate = 12 * time.Second, 4 << 20
	// flushSlots is how many slots one batch flushes.
	flushSlots = 1024
)

var ErrLostOperands = errors.New("a shard has lost data that it cannot rebuild from the log")

// Target is the redo.Target of a standby. It numbers the steps, and sends each only to slots that lack it. The nodes refuse
// a batch unless it continues their position, so after any error the caller opens a new target. One goroutine owns it.
type Target struct {
	Role   standby.Role
	Groups *slot.Groups
	Lanes  []*Lane
	owners [slot.Count]*Lane
	At     standby.Position // after the current step
}

// Lane is the queue for the slots of one primary that are at one position.
type Lane struct {
	standby.Span // after the batch in flight
	writer.Queue

	// Owned by the batch in flight, if there is one.
	payload standby.Payload
	replies []byte // to the reads of the last batch
}

// Survey returns a lane for each span of each primary.
func Survey(ctx context.Context, c *session.Cluster) (lanes []*Lane, roles []standby.Role, _ error) {
	_, rs := c.Primaries()
	reports := make([]standby.Progress, len(rs))
	err := session.OnAll(rs, func(i int, r *session.Remote) (err error) {
		reports[i], err = ReadProgress(ctx, r)
		return err
	})
	missing, claims := slot.SetOf(slot.Range{Last: slot.Count - 1}), 0
	for i, report := range reports {
		for _, span := range report.Spans {
			missing.Subtract(&span.Slots.Set)
			claims += span.Slots.Len()
			lanes, roles = append(lanes, &Lane{Span: span, Queue: writer.Queue{Remote: rs[i].Clone()}}), append(roles, report.Role)
		}
	}
	if !missing.Empty() {
		return nil, nil, cmp.Or(err, fmt.Errorf("slots %s are moving, or have no reachable primary", missing.Brief()))
	} else if claims > slot.Count {
		return nil, nil, standby.ErrMoved
	}
	return lanes, roles, nil
}

// Open reads the positions of all slots. role is the result of SwapRole.
func Open(ctx context.Context, c *session.Cluster, role standby.Role) (*Target, error) {
	lanes, roles, err := Survey(ctx, c)
	if err != nil {
		return nil, err
	} else if slices.ContainsFunc(roles, func(r standby.Role) bool { return r != role }) {
		return nil, standby.ErrRoleChanged
	}
	t := &Target{Role: role, Lanes: lanes, At: lanes[0].At}
	for _, l := range lanes {
		for s := range l.Slots.All {
			t.owners[s] = l
		}
		if l.At.Compare(t.At) < 0 {
			t.At = l.At
		}
	}
	if t.Groups, err = c.KeyGroups(ctx); role.State != standby.Standby && session.ErrorCode(err) == resp.NoPerm {
		return t, nil // a drain routes no keys
	}
	return t, err
}

func (t *Target) Close() {
	_ = t.Wait() // only after another error
	for _, l := range t.Lanes {
		l.Remote.Disconnect()
	}
}

func (t *Target) Wait() (err error) {
	for _, l := range t.Lanes {
		err = cmp.Or(err, l.Wait())
	}
	return err
}

func (t *Target) Batch(l *Lane, to standby.Position) standby.Batch {
	return standby.Batch{Role: t.Role, Slots: l.Slots, From: l.At, To: to, Groups: t.Groups}
}

// Start sends the queued commands as one batch. Unless it has reads, the node replies once the batch would survive a failover.
func (l *Lane) Start(ctx context.Context, b standby.Batch) error {
	l.At = b.To
	return l.Send(ctx, func(ctx context.Context, r *session.Remote, batch []writer.Command) ([]resp.Value, error) {
		for _, c := range batch {
			l.payload.Add(c.Step, c.DB, c.Argv)
		}
		timeout := batchTimeout + time.Duration(l.payload.Bytes/batchRate)*time.Second
		reply, err := r.Call(ctx, timeout, append([]string{"CLUSTER", "STANDBY", "APPLY", string(standby.Encode(b))}, l.payload.Take()...)...)
		l.replies = reply.Str
		return nil, err
	})
}

// Run sends the queued commands and waits for them.
func (l *Lane) Run(ctx context.Context, b standby.Batch) error {
	return cmp.Or(l.Start(ctx, b), l.Wait())
}

// Add queues commands of the current step.
func (t *Target) Add(l *Lane, db int, commands ...[]string) {
	for _, argv := range commands {
		l.Add(writer.Command{Step: t.At.Step, DB: db, Argv: argv})
	}
}

// lacks reports whether a lane has not applied the current step.
func (t *Target) lacks(l *Lane) bool { return l.At.Compare(t.At) < 0 }

// Advance sends what the lanes lack up to the current step.
func (t *Target) Advance(ctx context.Context, lanes ...*Lane) error {
	for _, l := range lanes {
		err := l.Wait()
		if t.lacks(l) {
			err = l.Start(ctx, t.Batch(l, t.At))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Barrier commits all earlier steps, begins a new one, and returns the lanes that lack it.
func (t *Target) Barrier(ctx context.Context) (behind []*Lane, _ error) {
	if err := cmp.Or(t.Advance(ctx, t.Lanes...), t.Wait()); err != nil {
		return nil, err
	}
	t.At.Step++
	return slices.DeleteFunc(slices.Clone(t.Lanes), func(l *Lane) bool { return !t.lacks(l) }), nil
}

func (t *Target) Queue(ctx context.Context, at slot.Slot, db int, argv []string) error {
	l := t.owners[at]
	t.At.Step++
	if t.lacks(l) {
		t.Add(l, db, argv)
	}
	if l.Full() {
		return t.Advance(ctx, l)
	}
	return nil
}

func (t *Target) Derive(ctx context.Context, at slot.Slot, db int, build func() ([][]string, error)) error {
	l := t.owners[at]
	t.At.Step++
	if !t.lacks(l) {
		return l.Run(ctx, t.Batch(l, l.At)) // the follower that has applied it may not have seen its commit
	}
	commands, err := build()
	if err == ErrLostOperands { // unless another follower has advanced since the survey
		return cmp.Or(l.Run(ctx, t.Batch(l, t.beforeStep())), err)
	} else if err != nil {
		return err
	}
	t.Add(l, db, commands...)
	return l.Run(ctx, t.Batch(l, t.At))
}

func (t *Target) beforeStep() standby.Position {
	at := t.At
	at.Step--
	return at
}

func (t *Target) Read(ctx context.Context, at slot.Slot, db int, q redo.Query) (replies []resp.Value, _ error) {
	l := t.owners[at]
	if !t.lacks(l) {
		return nil, ErrLostOperands
	}
	t.Add(l, db, q.Commands()...)
	if err := l.Run(ctx, t.Batch(l, t.beforeStep())); err != nil {
		return nil, err
	}
	in := resp.NewReader(bytes.NewReader(l.replies), resp.ReadLimits{})
	for range q.Reads { // a node does not return the replies to writes
		reply, err := in.ReadValue()
		if err != nil {
			return nil, err
		}
		replies = append(replies, reply)
	}
	return replies, nil
}

// Broadcast needs all slots of a shard in one lane.
func (t *Target) Broadcast(ctx context.Context, argv []string) error {
	behind, err := t.Barrier(ctx)
	for _, l := range behind {
		switch i := slices.IndexFunc(t.Lanes, func(o *Lane) bool { return o != l && o.Remote.Addr == l.Remote.Addr }); {
		case i >= 0 && t.lacks(t.Lanes[i]):
			return standby.ErrMoved // the barrier has merged them
		case i >= 0:
			return ErrLostOperands
		}
		t.Add(l, 0, argv)
	}
	return cmp.Or(err, t.Advance(ctx, behind...))
}

func (t *Target) Ask(ctx context.Context, commands ...[]string) ([]resp.Value, error) {
	if err := t.Lanes[0].Wait(); err != nil {
		return nil, err
	}
	return t.Lanes[0].Remote.Exchange(ctx, session.ReplyTimeout, commands...)
}

// Flush is one step.
func (t *Target) Flush(ctx context.Context, f *standby.Flush) error {
	behind, err := t.Barrier(ctx)
	for _, l := range behind {
		for part := range slices.Chunk(slices.Collect(l.Slots.All), flushSlots) {
			b := t.Batch(l, l.At)
			b.Flush, b.Slots.Set = f, slot.Set{}
			for _, s := range part {
				b.Slots.Add(s)
			}
			if err == nil && (b.Slots.Intersects(&f.Slots.Set) || !f.Groups.Equal(t.Groups)) {
				err = l.Run(ctx, b)
			}
		}
	}
	return err
}
