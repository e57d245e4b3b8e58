package dispatch

import (
	"cmp"
	"slices"
	"time"

	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/store/slot"
)

// This file has the parts of an Executor that concern scripts.

// Permissions returns what SetCaller needs to act as a user, or "" if the user may do everything. Admit must have accepted the user.
func (x *Executor) Permissions() string {
	if x.admitted.MayAll() {
		return ""
	}
	return x.admitted.Permissions()
}

// SetCaller sets the user whose permissions apply to the calls of scripts.
func (x *Executor) SetCaller(name, permissions string) {
	account := forwarding.NodeAccount
	if permissions != "" {
		account = x.w.d.acl.Detached(name, permissions)
	}
	x.client.sess.SetAccount(account)
	x.client.auditScriptsAs(name)
}

// Sandbox replaces SetCaller in a private store with one stripe, where scripts may use any slot. intercept sees each call that the
// account may make, and returns the reply, or nil to let the call run.
func (x *Executor) Sandbox(account *acl.Account, intercept func(db int, cmd *command.Command, argv [][]byte) []byte) {
	x.client.sess.SetAccount(cmp.Or(account, forwarding.NodeAccount))
	x.script.Intercept = intercept
}

// AssumeFull serves a script that runs on copies of keys from a full shard. On that shard, Admit then accepts it without free memory.
// In the sandbox, it runs as it would above maxmemory.
func (x *Executor) AssumeFull(on bool) { x.script.Full = on }

// ServeReader says whether the client is connected to a reader port, so that a script's write gets the error of a replica.
func (x *Executor) ServeReader(on bool) { x.script.Reader = on }

// ChargeScripts subtracts the time of earlier runs from the time limit of each later script.
func (x *Executor) ChargeScripts(spent time.Duration) { x.script.SpentNs = int64(spent) }

// TimedOut reports whether the last Call was a script that reached its time limit.
func (x *Executor) TimedOut() bool { return x.script.Stopped }

// BeginScripts is Begin for commands that include a script.
func (x *Executor) BeginScripts(nowMs int64, slots []slot.Slot) {
	x.scripts = true
	x.w.d.scripts.NoteScript()
	x.w.token.TakeInBackground(false)
	x.Begin(nowMs, slots)
	x.w.token.NoteLocked(x.w.d.store, slots...)
}

// WithoutScripts runs f on the event loop of c and delays new scripts meanwhile, so that f may wait for stripes. It returns false
// instead if a script is running or has run within the last second, if c has locked a slot, or if the node is above maxmemory.
// REQUIRES: c is not a WholeDB command, and f runs no script.
func WithoutScripts(c *command.Ctx, f func()) bool {
	w := c.Host.(*worker)
	d := w.d
	if w.within || !slices.Contains(d.workers, w) {
		return false
	}
	if len(w.slots) > 0 { // LinkSlot locks a stripe even for a command without keys
		return false
	}
	if d.limits.Over() { // each Executor.Admit in f would evict until its time limit
		return false
	}
	if !d.scripts.Quiet(w.mono) || !w.token.TryNoScripts() {
		return false
	}
	defer w.token.AllowScripts()
	f()
	return true
}

// Interrupted reports whether the node is ending without saving, so that a script may have stopped halfway.
func (x *Executor) Interrupted() bool { return x.w.d.scripts.Stopping() }
