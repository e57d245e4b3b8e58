package dispatch

import (
	"cmp"
	"slices"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// This file runs scripts in an Executor. Such a script may run long after its transaction was accepted, and on another node, so it
// gets the code and the permissions of that time. It need not be deterministic: its effects are journaled together with the end of
// the intent, and no client sees its result before they are committed.

// unitCall is the state of an Executor's running command.
type unitCall struct {
	code    []byte
	stopped bool // it is a script that has reached its time limit
	stops   uint // the number of earlier such scripts since Begin

	intercept func(db int, cmd *command.Command, argv [][]byte) []byte // see Sandbox
	full      bool                                                     // see AssumeFull
}

// defaultUnitScriptLimit replaces a busy-reply-threshold of 0, because SCRIPT KILL cannot stop a script in an Executor.
const defaultUnitScriptLimit = int64(5 * time.Second)

// unitScriptTimeout stops a script. Otherwise an endless script in a decided transaction would block the primary, and then each of
// its successors.
const unitScriptTimeout = "Script stopped because it ran longer than busy-reply-threshold in a cross-shard transaction."

// interrupt returns the reason to stop a script that has run for elapsed nanoseconds, or "". Each stopped script halves the limit
// of the later ones, so that many endless scripts block the shard for only about twice the threshold.
func (u *unitCall) interrupt(elapsed, threshold int64) string {
	if threshold <= 0 {
		threshold = defaultUnitScriptLimit
	}
	if elapsed < threshold>>u.stops {
		return ""
	}
	u.stopped = true
	return unitScriptTimeout
}

// PinnedCode returns the code that Executor.Call was given, or nil.
func (s *scriptRunner) PinnedCode() []byte {
	if s.unit == nil {
		return nil
	}
	return s.unit.code
}

// Permissions returns what SetCaller needs to act as a user, or "" if the user may do everything. Admit must have accepted the user.
func (x *Executor) Permissions() string {
	if x.admitted.MayAll() {
		return ""
	}
	return x.admitted.Permissions()
}

// SetCaller sets the user whose permissions apply to the calls of scripts.
func (x *Executor) SetCaller(name, permissions string) {
	account := nodeAccount
	if permissions != "" {
		account = x.w.d.acl.Detached(name, permissions)
	}
	x.client.sess.SetAccount(account)
}

// Sandbox replaces SetCaller in a private store with one stripe, where scripts may use any slot. intercept sees each call that the
// account may make, and returns the reply, or nil to let the call run.
func (x *Executor) Sandbox(account *acl.Account, intercept func(db int, cmd *command.Command, argv [][]byte) []byte) {
	x.client.sess.SetAccount(cmp.Or(account, nodeAccount))
	x.w.scriptRunner.unit.intercept = intercept
}

// AssumeFull serves a script that runs on copies of keys from a full shard. On that shard, Admit then accepts it without free memory.
// In the sandbox, it runs as it would above maxmemory.
func (x *Executor) AssumeFull(on bool) { x.w.scriptRunner.unit.full = on }

// TimedOut reports whether the last Call was a script that reached its time limit.
func (x *Executor) TimedOut() bool { return x.w.scriptRunner.unit.stopped }

// BeginScripts is Begin for commands that include a script. Event loops then serve other clients instead of waiting for the stripes.
func (x *Executor) BeginScripts(nowMs int64, slots []slot.Slot) {
	d := x.w.d
	x.scripts = true
	d.scriptMonitor.begin(true)
	for x.Begin(nowMs, slots); d.anyLoopWaits(); x.Begin(nowMs, slots) {
		x.w.txn.End()
		time.Sleep(lockWaitLeast) // the loop does not signal that it has its stripes
	}
}

// WithoutScripts runs f on the event loop of c and delays new scripts meanwhile, so that f may wait for stripes. It returns false
// instead if a script is running or has run within the last second, if c has locked a slot, or if the node is above maxmemory.
// REQUIRES: c is not a WholeDB command, and f runs no script.
func WithoutScripts(c *command.Ctx, f func()) bool {
	w := c.Host.(*worker)
	d, m := w.d, &w.d.scriptMonitor
	if w.within || !slices.Contains(d.workers, w) {
		return false
	}
	if len(w.slots) > 0 { // LinkSlot locks a stripe even for a command without keys
		return false
	}
	if d.limits.Over() { // each Executor.Admit in f would evict until its time limit
		return false
	}
	if m.begun.Load() {
		m.begun.Store(false)
		m.quietFrom.Store(w.mono + int64(time.Second))
	}
	if w.mono < m.quietFrom.Load() || !w.noScript(0) {
		return false
	}
	defer w.waits.Store(false)
	f()
	return true
}

// Interrupted reports whether the node is ending without saving, so that a script may have stopped halfway.
func (x *Executor) Interrupted() bool { return x.w.d.scriptMonitor.stopping.Load() }

// confineToUnit keeps a script within the slot of its declared keys, which the unit holds.
func (s *scriptRunner) confineToUnit(cmd *command.Command, argv [][]byte) resp.Error {
	if s.unit.intercept != nil {
		return ""
	}
	if cmd.Flags&command.WholeDB != 0 {
		return s.outsideKeyspace(cmd, argv)
	}
	return s.requireSlot(cmd, argv)
}
