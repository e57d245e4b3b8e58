package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// wakeHost is the part of the request path that a waker uses.
type wakeHost interface {
	MayKeep(bytes int64) bool
	reach(slots ...slot.Slot) bool
	verdict(t *ticket) command.Verdict
	runWoken(t *ticket, out *resp.Writer) (refusal resp.Error, mustWait bool)
	publish(e *command.Effects) int64
	tellStale()
	holdWoken(c *client)
	countUnserved(t *ticket, err resp.Error)
}

// Park implements command.Host.
func (w *worker) Park(c *command.Ctx, p command.Park) command.Ticket { return w.waker.park(c, p) }

// conclude ends a request whose effects are journaled. It serves the clients that wait for the changed keys, and unlocks.
func (w *worker) conclude() {
	if w.txn.TouchedKeys() == 0 {
		w.txn.End()
		return
	}
	w.noteStale(nil) // changes made outside a command
	w.waker.serveTouched()
	w.tellStale()
}

// runWoken admits, routes and executes the command of a blocked client, unless it is refused or the barrier delays it.
// REQUIRES: its stripes are held.
func (w *worker) runWoken(t *ticket, out *resp.Writer) (refusal resp.Error, mustWait bool) {
	d, ctx, c := w.d, &w.ctx, t.c
	gates := d.gates.Closed()
	ctx.Sess, ctx.Out, ctx.Conn, ctx.Nested = &c.sess, out, c.face, 0
	ctx.Effects.Clear()
	ctx.Effects.Off = !d.sink.Active()
	w.txn.SelectDB(t.db)
	w.txn.SetView(c.view(d, gates))
	refusal = w.refusal(c, t.cmd, t.argv, t.cmd.Flags, gates&^GateMemory) // the write that woke it has made room already
	if refusal == "" {
		refusal = w.routeWoken(t)
	}
	if refusal != "" {
		return refusal, false
	}
	if d.wakeMustWait(t, gates) {
		return "", true
	}
	w.call(t.cmd, t.argv)
	return "", false
}

// routeWoken returns the redirection for a woken command, or "". REQUIRES: its stripes are held.
func (w *worker) routeWoken(t *ticket) resp.Error {
	if w.d.router == nil {
		return ""
	}
	if w.d.store.HasOtherGroups() && w.fenced(t.cmd, t.argv) { // BLMOVE could create such a key
		return errRegrouping
	}
	switch v := w.verdict(t); v.Kind {
	case command.Refuse:
		return v.Err
	case command.Local:
		return ""
	default:
		return w.openSlot(t.c, t.cmd, v)
	}
}

// verdict routes the command of a blocked client.
func (w *worker) verdict(t *ticket) command.Verdict {
	w.asking = t.asking
	if w.collect(t.c, t.cmd, t.argv) != "" || len(w.slots) == 0 {
		return command.Verdict{}
	}
	return w.ask(t.c, t.cmd.Flags, t.cmd.Flags)
}

func (w *worker) holdWoken(c *client) { w.d.hold(c) }

// countUnserved records a command that stopped waiting for keys because of its timeout or err.
func (w *worker) countUnserved(t *ticket, err resp.Error) {
	ctx := &w.ctx
	ctx.Reset(t.cmd, t.argv)
	ctx.Sess, ctx.Conn, ctx.Err = &t.c.sess, t.c.face, err
	w.commands.Add(1)
	w.d.observer.Called(w.index, ctx, t.ns)
	w.d.observer.Ran(w.index, t.cmd, 1, t.ns)
}
