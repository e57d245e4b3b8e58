package shared

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/coalesce"
)

const (
	// partBytes is the largest part of a message in one bus frame.
	partBytes = 512 << 10
	// maxMessageBytes allows for the encoding of a state of MaxBytes.
	maxMessageBytes = 4 * MaxBytes

	busyTick = 10 * time.Millisecond
	idleTick = time.Second
	// retryEvery paces the attempts to save or apply a state after a failure.
	retryEvery = 2 * time.Second
)

// ErrStopped ends the proposals of a node that shuts down.
var ErrStopped = errors.New("the node is shutting down; the change may or may not take effect")

// Host is what a Replica needs of its node. The Replica calls one method at a time.
type Host interface {
	Membership() Membership
	// Send queues the parts of one message for a member. It may drop them.
	Send(to bus.NodeID, parts []*bus.SharedPart)
	// Save replaces the file durably.
	Save(contents string) error
	// Apply puts the register's state into effect. After an error it is called again.
	Apply(Register) error
	// Changed reports each new status.
	Changed(old, now Status)
}

// Status describes a Replica.
type Status struct {
	State      State
	CatchingUp bool
	// SyncedWith is the cluster that the node has caught up with since it started or joined, or zero.
	SyncedWith bus.ClusterID
	// Problem is why the state is not saved or not completely applied.
	Problem string
	// PendingVoterVersion is the value of core.Local.SharedPending.
	PendingVoterVersion uint64
}

type received struct {
	from bus.NodeID
	msg  Message
}

type request struct {
	proposal *Proposal
	done     chan Outcome // capacity 1
}

// Replica runs a Machine. Its methods are safe for concurrent use.
type Replica struct {
	host     Host
	started  time.Time
	inbox    chan received
	requests chan request
	wake     chan struct{} // capacity 1
	stopped  chan struct{} // closed when Run ends
	status   atomic.Pointer[Status]

	// Owned by Run.
	machine           *Machine
	waiting           map[*Proposal]chan Outcome
	applied           Ballot
	saveErr, applyErr error
	retryAt           time.Time

	parts struct {
		sync.Mutex
		open map[bus.NodeID][]byte // the incomplete message of each sender
	}
}

// NewReplica applies the saved register, and reports the first status before it returns.
func NewReplica(host Host, m *Machine) *Replica {
	r := &Replica{
		host: host, machine: m, started: time.Now(), waiting: map[*Proposal]chan Outcome{},
		inbox: make(chan received, 1024), requests: make(chan request), wake: make(chan struct{}, 1), stopped: make(chan struct{}),
	}
	r.parts.open = map[bus.NodeID][]byte{}
	r.status.Store(&Status{})
	r.applied, r.applyErr = m.Register().Accepted, host.Apply(m.Register())
	r.tick()
	r.publish()
	return r
}

// Status returns the current status.
func (r *Replica) Status() *Status { return r.status.Load() }

// Wake tells the Replica that the membership has changed. It does not block.
func (r *Replica) Wake() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Change runs edit on the newest state and replicates the result; see Proposal.Edit. The change continues if ctx ends.
func (r *Replica) Change(ctx context.Context, edit func(*Draft) []byte) Outcome {
	q := request{&Proposal{Edit: edit}, make(chan Outcome, 1)}
	for requests := r.requests; ; requests = nil {
		select {
		case requests <- q:
		case outcome := <-q.done:
			return outcome
		case <-r.stopped:
			return Outcome{Err: ErrStopped}
		case <-ctx.Done():
			return Outcome{Err: ctx.Err()}
		}
	}
}

// Receive takes a part of a message, and reports false if the message is malformed. It does not block: a sender repeats the
// requests that a busy node drops.
func (r *Replica) Receive(from bus.NodeID, part *bus.SharedPart) bool {
	r.parts.Lock()
	data := r.parts.open[from]
	delete(r.parts.open, from)
	if part.At == 0 {
		data = nil
	}
	fits := int(part.At) == len(data) && len(data)+len(part.Data) <= maxMessageBytes
	if fits {
		data = append(data, part.Data...)
		if part.More {
			r.parts.open[from] = data
		}
	}
	r.parts.Unlock()
	if !fits || part.More {
		return fits
	}
	msg, err := decodeMessage(data)
	if err != nil {
		return false
	}
	select {
	case r.inbox <- received{from, msg}:
	default:
	}
	return true
}

func split(msg Message) (parts []*bus.SharedPart) {
	data := encode(msg, msg.State)
	for at := 0; at < len(data); at += partBytes {
		end := min(at+partBytes, len(data))
		parts = append(parts, &bus.SharedPart{At: uint32(at), More: end < len(data), Data: data[at:end]})
	}
	return parts
}

// Run drives the machine until quit is closed.
func (r *Replica) Run(quit <-chan struct{}) {
	defer close(r.stopped)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-quit:
			return
		case <-timer.C:
			r.tick()
		case <-r.wake:
			r.tick()
		case in := <-r.inbox:
			r.tick()
			r.machine.Receive(in.from, in.msg)
			for range len(r.inbox) { // one save covers them all
				in = <-r.inbox
				r.machine.Receive(in.from, in.msg)
			}
		case q := <-r.requests:
			r.tick()
			r.waiting[q.proposal] = q.done
			r.machine.Propose(q.proposal)
		}
		for r.perform(r.machine.Take()) {
		}
		if r.machine.Busy() {
			timer.Reset(busyTick)
		} else {
			timer.Reset(coalesce.Next(idleTick))
		}
	}
}

func (r *Replica) tick() { r.machine.Tick(time.Since(r.started)+1, r.host.Membership()) }

// perform reports whether it has given the machine more input.
func (r *Replica) perform(e Effects) (stepped bool) {
	register, retry := r.machine.Register(), time.Now().After(r.retryAt)
	if retry {
		r.retryAt = time.Now().Add(retryEvery)
	}
	if e.Save || r.saveErr != nil && retry {
		r.saveErr = r.host.Save(register.Encode())
		if r.saveErr != nil {
			r.saveErr = fmt.Errorf("cannot save the shared state: %w", r.saveErr)
		}
	}
	if register.Accepted != r.applied || r.applyErr != nil && retry {
		r.applied, r.applyErr = register.Accepted, r.host.Apply(register)
	}
	problem, self := r.publish().Problem, r.machine.view.Self
	var last Message
	var parts []*bus.SharedPart
	for _, out := range e.Send {
		out.Problem = problem
		out.OK = out.OK && r.saveErr == nil // an unsaved promise or state does not count toward a quorum
		if out.To == self {
			r.machine.Receive(self, out.Message)
			stepped = true
			continue
		}
		if parts == nil || out.Message != last {
			last, parts = out.Message, split(out.Message)
		}
		r.host.Send(out.To, parts)
	}
	for _, outcome := range e.Done {
		r.waiting[outcome.Proposal] <- outcome
		delete(r.waiting, outcome.Proposal)
	}
	return stepped
}

func (r *Replica) publish() *Status {
	now := &Status{State: r.machine.Register().State, CatchingUp: r.machine.CatchingUp(), PendingVoterVersion: r.machine.PendingVoterVersion()}
	if r.machine.synced {
		now.SyncedWith = r.machine.Register().Cluster
	}
	if r.saveErr != nil {
		now.Problem = r.saveErr.Error()
	} else if r.applyErr != nil {
		now.Problem = r.applyErr.Error()
	}
	old := r.status.Swap(now)
	if old.State.Version != now.State.Version || old.CatchingUp != now.CatchingUp || old.SyncedWith != now.SyncedWith || old.Problem != now.Problem {
		r.host.Changed(*old, *now)
	}
	return now
}
