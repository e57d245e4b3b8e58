package dispatch

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/scripts"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// This file connects a worker to the script token.

// planScript decides how a script or an EXEC holds the token, or returns 0 if it needs none. In the flags that it takes,
// WholeDB says that the script may use any key. In those that it returns, it says that the request must begin with all stripes.
func (w *worker) planScript(c *client, flags command.Flags, gates Gate) (scripts.Mode, command.Flags) {
	standalone, exec := w.d.router == nil, flags&command.Queued != 0
	if flags&command.RunsScript == 0 {
		if standalone && slices.ContainsFunc(c.sess.Queue(), isAdmin) {
			return scripts.Exclusive, flags // ExcludeScripts cannot wait for a script that may want the stripes of EXEC
		}
		return 0, flags
	}
	w.d.scripts.NoteScript()
	mode, anyKey := scripts.Shared, standalone || w.mayUseAnyKey(c)
	if flags&command.WholeDB != 0 || anyKey && (exec || calls.Writes(flags)) {
		mode = scripts.Exclusive
	}
	switch {
	case c.policy.replays:
		mode, flags = scripts.Shared, flags|command.WholeDB
	case anyKey && gates&GateMoving != 0:
		mode, flags = scripts.Exclusive, flags|command.WholeDB
	case anyKey && !exec && (standalone || len(w.slots) > 0):
		flags &^= command.WholeDB
	}
	if len(w.slots) == 0 && standalone {
		w.slots = append(w.slots, slot.Slot(slot.Count-1-w.index)) // any one stripe makes Fence wait for the script
	}
	w.scripts.SetLocks(mode, flags&command.WholeDB != 0)
	return mode, flags
}

func isAdmin(q session.Queued) bool { return q.Cmd.(*command.Command).Flags&command.Admin != 0 }

// takeToken takes the token for the running request. If it returns false, the caller must call lockFailed.
func (w *worker) takeToken(mode scripts.Mode) bool {
	if w.client.policy.replays {
		w.token.TakeInBackground(true)
		return true
	}
	ok := w.token.Take(mode)
	if ok && mode == scripts.Exclusive {
		w.token.AdmitUntil(w.nowMs)
	}
	return ok
}

// ExcludeScripts lets the handler of c, and what it gives to AfterUnlock, wait for all stripes on the event loop. It waits for the
// running scripts to end, and keeps new ones from starting until the request has finished. It returns BUSY if a script has exceeded
// busy-reply-threshold. REQUIRES: the node is not in cluster mode, and the command has the Admin flag.
func ExcludeScripts(c *command.Ctx) resp.Error {
	w, ok := c.Host.(*worker)
	if !ok || w.token.Held() == scripts.Exclusive {
		return ""
	}
	if !w.token.AwaitNoScripts(func() bool { return w.within || w.d.gates.Closed()&GateBusy != 0 }) {
		return w.d.scripts.BusyError()
	}
	return ""
}
