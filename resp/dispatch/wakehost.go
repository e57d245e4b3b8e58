package dispatch

import (
	"bytes"
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/blocking"
	"github.com/sextantdb/sextant/resp/dispatch/internal/scripts"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/store/slot"
)

// This file connects package blocking to the request path.

// Park implements command.Host.
func (w *worker) Park(ctx *command.Ctx, p command.Park) command.Ticket {
	c := w.client
	switch {
	case w.waker.Rerunning():
		return w.waker.ParkAgain()
	case !c.policy.mayWait:
		p.TimedOut(ctx.Out)
		return timedOut{}
	case len(p.Keys) > 0 && !w.MayKeep(blocking.ParkBytes(ctx.Argv, p.Keys)):
		ctx.Fail(command.ErrClientState)
		return timedOut{}
	}
	c.hook().Parking(&p)
	return w.waker.Park(ctx, p, blocking.Origin{Client: &c.blocked, Slots: w.slots, Asking: w.asking, Deadline: w.request.deadline})
}

// conclude ends a request whose effects are journaled. It serves the clients that wait for the changed keys, and unlocks.
func (w *worker) conclude() {
	if w.txn.TouchedKeys() == 0 {
		w.txn.End()
		return
	}
	w.noteStale(nil) // changes made outside a command
	w.waker.ServeTouched()
}

// wakeHost implements blocking.Host.
type wakeHost struct{ *worker }

func (w wakeHost) Lock(slots ...slot.Slot) bool { return w.reach(slots...) }

// extendNs bounds the wait of Extend, which could deadlock with another.
const extendNs = 1e6

func (w wakeHost) Extend(slots []slot.Slot) bool {
	if w.token.Excluded(w.nowMs) {
		return false
	}
	var giveUp func() bool
	if w.token.Held() != scripts.Exclusive { // the others give up, and no script can hold the stripe for long
		end := w.d.clock() + extendNs
		giveUp = func() bool { return w.d.clock() >= end }
	}
	return !slices.ContainsFunc(slots, func(s slot.Slot) bool { return !w.txn.Extend(s, giveUp) })
}

func (w wakeHost) Unlock() {
	w.gatherStale()
	if w.txn.Open() {
		w.txn.End()
	}
	w.tracked = 0
	w.tellStale()
}

func (w wakeHost) Advance() {
	w.nowMs = max(w.nowMs, w.d.wall())
	w.txn.Advance(w.nowMs)
}

func (w wakeHost) Later(f func()) {
	owner := w.d.workers[w.index] // an inner worker has no rounds
	owner.waits.later(w.loop, func() {
		w.enterRound(w.loop)
		w.ended = 0
		f()
	})
}

func (w wakeHost) Route(t *blocking.Ticket) command.Verdict {
	c := clientOf(t.Client.Conn)
	w.asking = t.Asking
	if w.collect(c, t.Cmd, t.Argv) != "" || len(w.slots) == 0 {
		return command.Verdict{}
	}
	return w.ask(c, t.Cmd.Flags, t.Cmd.Flags)
}

// Run takes the steps of worker.serve, except that the stripes are held already and only the client's own loop can postpone it.
func (w wakeHost) Run(t *blocking.Ticket, out *resp.Writer) bool {
	client, argv, asking := w.client, w.argv, w.asking
	defer func() { w.client, w.argv, w.asking = client, argv, asking }() // eviction wakes clients in the middle of a request
	c, cmd, gates := clientOf(t.Client.Conn), t.Cmd, w.d.gates.Closed()
	w.client, w.argv, w.asking = c, t.Argv, t.Asking
	w.enterClient(c, out, t.DB, gates)
	w.ctx.Effects.Clear()
	w.ctx.Effects.Off = !w.d.sink.Active()
	err := w.refusal(c, cmd, t.Argv, cmd.Flags, gates&^GateMemory) // the write that woke it has made room already
	if err == "" && c.policy.routed {
		if err = w.fenceError(cmd, t.Argv); err == "" { // BLMOVE could create such a key
			err = w.confirmRoute(c, cmd, w.Route(t))
		}
	}
	switch {
	case err != "":
		w.Refuse(t, out, err)
	case w.awaitSlots(c, cmd, cmd.Flags, t.Slots, nil, 0) || w.awaitKeys(c, cmd, cmd.Flags, gates):
		return false
	default:
		w.call(cmd, t.Argv)
	}
	return true
}

func (w wakeHost) Journal() int64 {
	e := &w.ctx.Effects
	if e.Empty() {
		return 0
	}
	e.Apart = false
	return w.publish(e)
}

func (w wakeHost) Refuse(t *blocking.Ticket, out *resp.Writer, err resp.Error) {
	if !clientOf(t.Client.Conn).hook().DeclineBlocked(out, err) {
		w.d.observer.Rejected(w.index, t.Cmd, err)
		out.Error(err)
	}
}

func (w wakeHost) Unserved(t *blocking.Ticket, ns int64, err resp.Error) {
	ctx := &w.ctx
	ctx.Reset(t.Cmd, t.Argv)
	ctx.Sess, ctx.Conn, ctx.Err = t.Client.Sess, face{t.Client.Conn}, err
	w.commands.Add(1)
	w.d.observer.Called(w.index, ctx, ns)
	w.d.observer.Ran(w.index, t.Cmd, 1, ns)
}

// ticketOwner implements blocking.Owner.
type ticketOwner struct{ *client }

func (c ticketOwner) TicketChanged() { c.updateCost() }

func (c ticketOwner) Answer(t *blocking.Ticket, reply func(w *resp.Writer)) {
	out, d := c.out, c.w.d
	out.Proto = c.sess.Proto()
	mark, wroteAt := out.Len(), c.sess.WriteOffset
	reply(out)
	c.audit.answered(out, mark)
	if t.Cmd == nil || !onlyReads(t.Cmd) {
		c.conn.KeepReply()
	}
	if t.ForData() && !t.Keyed() && c.hook().DeclineInterrupted(mark) { // a demotion has ended a WAIT, which the new primary can answer
		return
	}
	if c.sessionChanged() { // a subscription that waited for the other nodes
		c.updateCost()
	}
	if n := out.Len() - mark; !t.Keyed() && n > 0 && n < resp.ChunkBytes && out.From(mark)[0] == '-' { // From would copy a long reply
		d.observer.Failed(c.w.index, t.Cmd, resp.Error(bytes.TrimSpace(out.From(mark+1))))
	}
	if t.Silent {
		calls.DiscardReply(out, mark)
	}
	if t.Keyed() {
		c.invalidateForgotten(t)
	}
	if t.ForData() || t.Cmd.Flags&command.Write != 0 {
		d.hold(c.client, t.Keyed() && c.sess.WriteOffset == wroteAt) // a pop that has taken nothing counts as a read
	}
	if t.Cmd != nil && t.Cmd.Flags&command.Write != 0 {
		c.wrote(d.gates.Closed())
	}
	c.conn.Resume()
}

func (c ticketOwner) Restart(t *blocking.Ticket, deadline int64) {
	c.conn.Resume()
	c.resume(pending{request: request{argv: t.Argv}, flags: requestFlags(t.Asking, t.Silent), deadline: deadline})
}

func (c ticketOwner) Later(f func()) { c.later(f) }
