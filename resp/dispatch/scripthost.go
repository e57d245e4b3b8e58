package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/housekeeping"
	"github.com/sextantdb/sextant/resp/dispatch/internal/scripts"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/slot"
)

// This file connects package scripts to the request path.

var _ command.Scripts = (*worker)(nil)

func newScriptRunner(w *worker) *scripts.Runner {
	d := w.d
	in := scripts.Inputs{
		Store: d.store, Gates: &d.gates, Barrier: d.barrier, Monitor: d.scripts, Holder: &w.token,
		Loops: len(d.workers), MultiSlot: &d.Stats.MultiSlotScripts,
	}
	if d.router != nil {
		in.RoutesVersion = d.router.Version
	}
	if d.endpoint != nil {
		in.Advisor = d.endpoint.Advisor
	}
	return scripts.NewRunner(in, scriptHost{w}, w.index, &w.txn, &w.finder)
}

// The handlers of scripts find these methods in their Host.

func (w *worker) BeginScript(c *command.Ctx, r command.ScriptRules) resp.Error {
	return w.scripts.BeginScript(c, r)
}

func (w *worker) EndScript(c *command.Ctx) (usedUndeclared bool) {
	w.ended = 0
	return w.scripts.EndScript(c)
}

func (w *worker) CallScript(c *command.Ctx, argv [][]byte, proto int) []byte {
	return w.scripts.CallScript(c, argv, proto)
}

func (w *worker) ScriptAllowed(c *command.Ctx, argv [][]byte) (ok, known bool) {
	return w.scripts.ScriptAllowed(c, argv)
}

func (w *worker) ScriptRepl(c *command.Ctx, to journal.Targets) { w.scripts.ScriptRepl(c, to) }
func (w *worker) ScriptInterrupt(c *command.Ctx) string         { return w.scripts.ScriptInterrupt(c) }
func (w *worker) KillScript(eval bool) resp.Error               { return w.scripts.KillScript(eval) }
func (w *worker) SlowScript() (command.RunningScript, bool)     { return w.scripts.SlowScript() }
func (w *worker) LoadsEvictable() bool                          { return w.client.hook().LoadsEvictable() }

func (w *worker) PinnedCode() []byte {
	if body := w.client.hook().KeptScript(w.ctx.Cmd, w.ctx.Argv); body != nil {
		return body
	}
	return w.scripts.PinnedCode()
}

// scriptHost implements scripts.Host.
type scriptHost struct{ *worker }

func (w scriptHost) Caller() scripts.Caller {
	c, p := w.client, w.client.policy
	caller := scripts.Caller{
		Checked: p.checked, Gated: p.gatedScripts, Routed: p.routed, Replayed: p.replays, Endpoint: c.hook().ForClient(),
		Forwarded: c.hook().IsLink(), Reader: c.hook().ForReader(), Room: w.room != housekeeping.Full, Slot: -1, StartNs: w.ended,
	}
	if p.routed && len(w.slots) > 0 {
		caller.Slot = int(w.slots[0])
	}
	return caller
}

func (w scriptHost) Permit(cmd *command.Command, argv [][]byte) resp.Error {
	c := w.client
	if !c.policy.checked {
		return ""
	}
	if u := c.sess.User(); u != nil && !u.MayAll() {
		if why := w.checkACL(&c.sess, u, w.d.selection(c.sess.DB()), cmd, argv, acl.InScript); why != acl.Allowed {
			return resp.ErrNoPermScript(calls.Denial(u, cmd, why))
		}
	}
	return w.d.endpoint.refuseDatabase(c.sess.DB(), cmd, argv)
}

func (w scriptHost) Route(at slot.Slot, write, several bool) command.Verdict {
	if !write && w.copyServes(w.client, 0, at) {
		return command.Verdict{Kind: command.Local}
	}
	return w.d.router.Route(w.query(w.client, at, write, several))
}

func (w scriptHost) Serves(q command.RouteQuery) bool {
	q.Mono = w.mono
	return !q.Write && w.copyServes(w.client, 0, q.Slot) || w.d.router.Route(q).Kind == command.Local
}

func (w scriptHost) Regrouping(cmd *command.Command, argv [][]byte) resp.Error {
	if w.fenceError(cmd, argv) != "" {
		return errRegrouping
	}
	return ""
}

func (w scriptHost) Execute(c *command.Ctx, cmd *command.Command, argv [][]byte) {
	w.ended = 0 // the time since the last call is the script's own
	w.Call(c, cmd, argv)
}

func (w scriptHost) Interlude() {
	if c, argv := w.client, w.argv; c.conn != nil {
		c.conn.Loop().Interlude()
		w.client, w.argv = c, argv
	}
}

func (w scriptHost) HasKey(v command.Verdict, key []byte) bool { return w.hasKey(v, key) }
func (w scriptHost) GroupsChanged() bool                       { return w.staleSlots() }
func (w scriptHost) SingleShard() bool                         { return w.d.singleShard() }
func (w scriptHost) Refused(cmd *command.Command, err resp.Error) {
	w.d.observer.Rejected(w.index, cmd, err)
}
func (w scriptHost) Published() { w.client.hook().Published() }
