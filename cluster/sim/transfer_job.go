package sim

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/store/slot"
)

// This file performs the actions of the production machines of atomic migration (cluster/shard/slots/protocol). A job moves one
// key, and FrameCommands carries that key's value.

var (
	errPending = errors.New("the operation has not ended")
	errAborted = errors.New("cancelled or timed out")
	errClosed  = errors.New("the link is closed")
	errRefused = errors.New("refused")
)

// progress continues an operation. It returns errPending until it has the result.
type progress func() error

func pendingUnless(done bool) error {
	if done {
		return nil
	}
	return errPending
}

func waitFor(done func() bool) progress { return func() error { return pendingUnless(done()) } }

func result(err error) progress { return func() error { return err } }

// job is one end of a migration.
type job struct {
	*migrator
	machine  *protocol.Machine
	action   protocol.Action
	progress progress // of action; nil before it starts

	key        int
	slots      slot.Set
	term       uint64
	generation int
	deadline   core.Mono // stands for all timeouts, cancellations and broken links
	claims     bool
	ended      bool

	peer    *job
	inbox   []protocol.Frame
	last    protocol.Frame // the last one taken from inbox
	arrival core.Mono      // of the last frame sent

	// At the source.
	unacked   int
	sent      uint64 // the value that the target has
	forwarded int64
	audit     handoff

	stored func() bool // at the target: whether the last StartStore has ended
	join   *cut.Mark   // at the target
}

func (j *job) alive() bool { return !j.ended && j.p.up && j.p.srv == j.server }

func (j *job) cancelled() bool { return j.state.Term != j.term || j.p.w.now > j.deadline }

// run polls for the conditions that have no signal.
func (j *job) run() {
	j.resume()
	if !j.ended {
		j.whenRunning(j.r.in(j.p.w.p.T/200, j.p.w.p.T/50), j.run)
	}
}

// resume performs actions until one has to wait.
func (j *job) resume() {
	for j.alive() {
		if j.progress == nil {
			j.progress = j.perform(j.action)
		}
		err := j.progress()
		if errors.Is(err, errPending) || !j.alive() {
			return
		}
		j.next(err)
		if j.r.pct(5) { // the goroutine is preempted
			return
		}
	}
}

func (j *job) next(err error) {
	j.progress, j.action = nil, j.machine.Next(protocol.Input{
		Err: err, View: j.p.view, Frame: j.last, Now: timeOf(j.p.w.now), Forwarded: j.forwarded, Mark: j.archiveMark(),
		Flushed: j.d.generation != j.generation, Stored: j.stored != nil && j.stored(),
	})
	j.auditAction()
}

func (j *job) perform(a protocol.Action) progress {
	w := j.p.w
	switch a.Op {
	case protocol.Finish:
		j.finish(a.Err)
		return result(nil)
	case protocol.HangUp:
		j.send(protocol.Frame{Kind: protocol.FrameError})
		return result(nil)
	case protocol.Propose:
		j.audit.to, j.audit.version = a.Shard, a.Version
		w.check.proposedHandoff(j.key, j.audit)
		return j.ask(core.Admin{Kind: core.AdminHandOff, Slots: slices.Collect(j.slots.All), Shard: a.Shard, MapVersion: a.Version})
	case protocol.Fence:
		return j.ask(core.Admin{Kind: core.AdminFenceSlots})
	case protocol.Backoff:
		return j.briefly(func() bool { return false })
	case protocol.AwaitDecision:
		return j.briefly(func() bool { return j.p.view.SlotVer >= a.Version })
	}
	var operation progress
	return func() error {
		if j.cancelled() {
			return errAborted
		}
		if operation == nil {
			operation = j.performCancellable(a)
		}
		return operation()
	}
}

func (j *job) performCancellable(a protocol.Action) progress {
	switch a.Op {
	case protocol.AwaitRelease:
		return waitFor(func() bool { return !j.inTransit(j.key) })
	case protocol.Commit:
		return j.commit(commit.Committed | commit.Background)
	case protocol.CommitFrozen:
		return j.commit(commit.Committed)
	case protocol.Connect:
		return result(j.connect(j.p.w.byID(a.Peer.ID)))
	case protocol.Call:
		j.send(a.Frame)
		return j.awaitAcks
	case protocol.Copy, protocol.Flush:
		return j.flush
	case protocol.AwaitStored:
		return j.forwardUntil(func() bool { return j.last.Number == protocol.AckStored })
	case protocol.LogExport:
		return j.forwardUntil(j.withReplicas(a.Replicas, j.pin(j), func(m *migrator) progress { return m.pin(j) }))
	case protocol.Converge:
		return j.awaitAcks
	case protocol.DrainTransactions:
		return j.forwardUntil(j.drained)
	case protocol.Freeze:
		return j.write(func() error { return j.claim(outgoing) })
	case protocol.Receive:
		return j.receive
	case protocol.Reply:
		j.send(a.Frame)
		return result(nil)
	case protocol.AwaitMap:
		return waitFor(func() bool { return j.p.view.SlotVer >= a.Version })
	case protocol.AwaitServing:
		j.p.admin(core.Admin{Kind: core.AdminPrepareImport})
		return waitFor(j.p.serves)
	case protocol.MarkIncoming:
		return j.write(func() error { return j.claim(incoming) })
	case protocol.Apply:
		return j.write(func() error { return j.apply(a.Frame.Payload) })
	case protocol.RecordHandoff:
		return j.write(func() error { return j.recordHandoff(a.Frame.Payload) })
	case protocol.StartStore:
		j.startStore(a)
		return result(nil)
	case protocol.SyncTail:
		stored := j.store()
		return j.briefly(func() bool { return stored() == nil })
	case protocol.SendLibraries, protocol.CheckWritable: // there are no libraries, disk errors or min-replicas-to-write
		return result(nil)
	}
	panic(fmt.Sprintf("sim: migration operation %d needs a peer of release 0.2.0", a.Op))
}

// briefly waits for done, but succeeds after a short time anyway.
func (j *job) briefly(done func() bool) progress {
	w := j.p.w
	end := w.now + j.r.in(1, w.p.T/10)
	return waitFor(func() bool { return done() || w.now >= end })
}

func (j *job) finish(err error) {
	j.p.w.log("%s ends its job for key %d: %v", j.p, j.key, err)
	j.ended = true
	if j.peer != nil {
		j.send(protocol.Frame{Kind: protocol.FrameError})
	}
	delete(j.jobs, j.key)
	if j.claims {
		j.table.Unclaim(&j.slots)
		if j.state.Term == j.term {
			j.table.Settle(&j.slots)
		}
	}
	j.clean()
}

func (j *job) connect(to *proc) error {
	if to != nil && j.p.w.net.reach(j.p, to) {
		j.peer = to.srv.migrator.start(protocol.NewTarget, j.key, j.p.id)
	}
	if j.peer == nil {
		return errRefused
	}
	j.peer.peer = j
	return nil
}

// send delivers frames in order. A partition delays them.
func (j *job) send(f protocol.Frame) {
	w, to := j.p.w, j.peer
	j.unacked++
	j.arrival = max(j.arrival, w.now+w.net.delay(j.p, to.p), w.net.cut[j.p.i][to.p.i])
	w.at(j.arrival-w.now, func() {
		to.inbox = append(to.inbox, f)
		if to.d.answers() {
			to.resume()
		}
	})
}

func (j *job) receive() error {
	switch {
	case len(j.inbox) == 0:
		return errPending
	case j.inbox[0].Kind == protocol.FrameError:
		return errClosed
	}
	j.last, j.inbox = j.inbox[0], j.inbox[1:]
	return nil
}

func (j *job) awaitAcks() error {
	for ; j.unacked > 0; j.unacked-- {
		if err := j.receive(); err != nil {
			return err
		}
	}
	return nil
}

func (j *job) flush() error {
	if j.d.generation != j.generation {
		return protocol.ErrFlushed
	}
	if value := j.d.kv[j.key]; value != j.sent {
		j.sent, j.forwarded = value, j.forwarded+1
		j.send(protocol.Frame{Kind: protocol.FrameCommands, Payload: binary.BigEndian.AppendUint64(nil, value)})
	}
	return nil
}

// forwardUntil sends writes and keepalives until done holds.
func (j *job) forwardUntil(done func() bool) progress {
	w, due := j.p.w, core.Mono(0)
	return func() error {
		if err := j.awaitAcks(); err != nil || done() {
			return err
		}
		if w.now < due {
			return errPending
		}
		due = w.now + w.p.T/50
		j.send(protocol.Frame{Kind: protocol.FrameCommands})
		return cmp.Or(j.flush(), errPending)
	}
}

// write runs f when writes are not paused.
func (j *job) write(f progress) progress {
	return func() error {
		if !j.writable() {
			return errPending
		}
		return f()
	}
}

func (j *job) claim(direction uint64) error {
	if direction == incoming && j.d.kv[j.key] != 0 {
		return errRefused
	}
	j.claims = true
	j.table.Claim(&j.slots)
	j.d.setTransit(j.key, j.d.transit(j.key)|direction)
	return nil
}

func (j *job) apply(value []byte) error {
	if len(value) == 0 {
		return nil
	}
	if hidden := j.table.Hidden(j.input().Transit); !hidden.Intersects(&j.slots) {
		return protocol.ErrReassign
	}
	j.d.write(j.key, binary.BigEndian.Uint64(value))
	return nil
}

func (j *job) commit(level commit.Level) progress {
	last, offset, err := j.d.last, j.d.offset, errPending
	j.commits.Watch(&commit.Waiter{Goal: j.commits.EndGoal(level), Done: func(r commit.Result) {
		err = r.Err
		j.whenRunning(0, j.resume)
	}})
	j.syncAOF()
	j.advance()
	return func() error {
		if err != nil {
			return err
		}
		if !j.p.view.Serving || j.p.local() >= j.p.lease {
			return errRefused
		}
		last.commit(offset)
		return nil
	}
}
