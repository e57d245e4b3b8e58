package dispatch

import (
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/barrier"
	"github.com/sextantdb/sextant/resp/dispatch/internal/housekeeping"
	"github.com/sextantdb/sextant/resp/dispatch/internal/maxmemory"
	"github.com/sextantdb/sextant/resp/dispatch/internal/scripts"
	"github.com/sextantdb/sextant/resp/internal/budget"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/store/slot"
)

// Other packages reach the components under internal through this file. The components document the details. Any goroutine may call the methods.

// PauseMode says which calls wait while clients are paused.
type PauseMode = barrier.PauseMode

const (
	PauseWrites = barrier.PauseWrites // commands that may change the data or the journal wait
	PauseAll    = barrier.PauseAll    // all commands wait
)

// Holder is a set of reasons for which the node pauses all writes. It is unrelated to Hold.
type Holder = barrier.Holder

const (
	HoldHandover = barrier.HoldHandover // the shard is being handed over to a replica
	HoldShutdown = barrier.HoldShutdown // the node is about to end
	HoldFailover = barrier.HoldFailover // FAILOVER waits for a replica to have everything
	HoldFlush    = barrier.HoldFlush    // CLUSTER RESET is about to delete the keys
	HoldMarker   = barrier.HoldMarker   // a new primary has yet to append its marker
)

// Hold is a cross-shard transaction's claim on slots.
type Hold = barrier.Hold

// HoldMode says which commands wait for a Hold.
type HoldMode = barrier.HoldMode

const (
	HoldShared    = barrier.HoldShared    // delays writes, expiry and eviction
	HoldExclusive = barrier.HoldExclusive // also delays reads
	HoldOwner     = barrier.HoldOwner     // delays only the commands by which a migration finds that an open slot is empty
)

// Backlog is work that earlier writes have left to a store.Observer, and that has reached its bound.
type Backlog = barrier.Backlog

// Pause holds clients back for ms milliseconds (CLIENT PAUSE).
func (d *Dispatcher) Pause(mode PauseMode, ms int64) { d.barrier.Pause(mode, ms) }

// Unpause ends what Pause began.
func (d *Dispatcher) Unpause() { d.barrier.Unpause() }

// AwaitUnpaused returns once no CLIENT PAUSE is in force, or when done is closed: a replica does not apply what its primary sends
// during one.
func (d *Dispatcher) AwaitUnpaused(done <-chan struct{}) { d.barrier.AwaitUnpaused(done) }

// Paused tells the mode in force and how many ms it lasts yet (for INFO).
func (d *Dispatcher) Paused() (PauseMode, int64) { return d.barrier.Paused() }

// FreezeSlots replaces the set of slots on which no command runs.
func (d *Dispatcher) FreezeSlots(slots *slot.Set) { d.barrier.FreezeSlots(slots) }

// ThrottleSlots replaces the set of slots whose writes wait.
func (d *Dispatcher) ThrottleSlots(slots *slot.Set) { d.barrier.ThrottleSlots(slots) }

// Rerouted retries the commands that wait for a slot.
func (d *Dispatcher) Rerouted() { d.barrier.Rerouted() }

// ThrottleWrites makes the writes that would add to the memory of the running snapshot wait, or lets them continue. The caller
// may hold stripes.
func (d *Dispatcher) ThrottleWrites(on bool) { d.barrier.ThrottleWrites(on) }

// Frozen reports whether s is among the slots of FreezeSlots.
func (d *Dispatcher) Frozen(s slot.Slot) bool { return d.barrier.Frozen(s) }

// FrozenSlots returns the argument of FreezeSlots.
func (d *Dispatcher) FrozenSlots() (slots slot.Set) { return d.barrier.FrozenSlots() }

// SetBacklog makes the writes that would add to a backlog wait, or lets them continue if it is nil. The caller may hold stripes.
func (d *Dispatcher) SetBacklog(backlog Backlog) { d.barrier.SetBacklog(backlog) }

// AwaitBacklog paces a writer that has its own goroutine. REQUIRES: no stripe is held.
func (d *Dispatcher) AwaitBacklog(done <-chan struct{}) { d.barrier.AwaitBacklog(done) }

// HoldKeys makes writes to keys of a database wait until LetKeysGo. REQUIRES: their stripes are held.
func (d *Dispatcher) HoldKeys(db int, keys [][]byte) { d.barrier.HoldKeys(db, keys) }

// LetKeysGo ends HoldKeys and retries the commands that waited.
func (d *Dispatcher) LetKeysGo(db int, keys [][]byte) { d.barrier.LetKeysGo(db, keys) }

// OnHoldsPossible sets the function that is called when a refused Hold may succeed. It must not block.
func (d *Dispatcher) OnHoldsPossible(resume func()) { d.barrier.OnHoldsPossible(resume) }

// MayHold reports whether no client is waiting for one of slots.
func (d *Dispatcher) MayHold(slots []slot.Slot) bool { return d.barrier.MayHold(slots) }

// Hold makes commands on slots wait until Release. REQUIRES: the stripes are held.
func (d *Dispatcher) Hold(slots []slot.Slot, mode HoldMode) *Hold { return d.barrier.Hold(slots, mode) }

// Release ends h, unless it has ended, and retries the commands that waited for it.
func (d *Dispatcher) Release(h *Hold) { d.barrier.Release(h) }

// ReleaseAll ends every hold.
func (d *Dispatcher) ReleaseAll() { d.barrier.ReleaseAll() }

// HasHold reports whether s has a hold of any mode.
func (d *Dispatcher) HasHold(s slot.Slot) bool { return d.barrier.HasHold(s) }

// Delays reports whether a migration, a snapshot or a Backlog keeps a new hold off s. REQUIRES: the stripe is held.
func (d *Dispatcher) Delays(s slot.Slot, write bool) bool { return d.barrier.Delays(s, write) }

// HasExclusiveHold reports whether a cross-shard unit holds a slot for writing.
func (d *Dispatcher) HasExclusiveHold() bool { return d.barrier.HasExclusiveHold() }

// CurrentWriters returns a function that reports whether the exclusive holds that exist now have ended.
func (d *Dispatcher) CurrentWriters() (ended func() bool) { return d.barrier.CurrentWriters() }

// Memory holds maxmemory and the related directives.
type Memory = maxmemory.Settings

// SetMemory puts m in force, here and in the store, whose access clocks follow the policy.
func (d *Dispatcher) SetMemory(m Memory) {
	d.tracking.SetMaxBytes((m.MaxBytes + 1) / 2) // tracked keys must not displace all data
	d.limits.Set(m)
}

// SetAllowance lets the node exceed maxmemory by bytes before it evicts.
func (d *Dispatcher) SetAllowance(bytes int64) { d.limits.SetAllowance(bytes) }

// OverMemory returns the length of the current period above maxmemory, and of all such periods.
func (d *Dispatcher) OverMemory() (current, total time.Duration) { return d.limits.OverMemory() }

// Full reports whether the node is above maxmemory and has no key to evict.
func (d *Dispatcher) Full() bool { return d.limits.Full() }

// OutOfMemory reports whether clients' writes are failing for lack of memory.
func (d *Dispatcher) OutOfMemory() bool { return d.limits.OutOfMemory() }

// ReserveUsed is the growth of client state since the node became full, or 0 if it is not full.
func (d *Dispatcher) ReserveUsed() int64 { return d.limits.ReserveUsed() }

// Budget returns the budget of working memory, which the server shares.
func (d *Dispatcher) Budget() *budget.Budget { return d.limits.Budget() }

// SetExpireEffort puts active-expire-effort, 1 to 10, in force.
func (d *Dispatcher) SetExpireEffort(n int64) { d.housekeeping.SetExpireEffort(n) }

// SetActiveExpire switches the active removal of expired keys (DEBUG SET-ACTIVE-EXPIRE).
func (d *Dispatcher) SetActiveExpire(on bool) { d.housekeeping.SetActiveExpire(on) }

// DefragStatus describes background defragmentation.
type DefragStatus = housekeeping.DefragStatus

// Defrag returns the status of background defragmentation.
func (d *Dispatcher) Defrag() DefragStatus { return d.housekeeping.Defrag() }

// SlotOf returns the slot of an argument. Groups apply to keys, but not to shard channels or scan cursors.
func SlotOf(g *slot.Groups, argv [][]byte, r command.KeyRef) slot.Slot {
	return calls.SlotOf(g, argv, r)
}

// RoutingKeys reduces the keys of an endpoint client's command to those that decide where it runs.
func RoutingKeys(g *slot.Groups, cmd *command.Command, argv [][]byte, refs []command.KeyRef) []command.KeyRef {
	return calls.RoutingKeys(g, cmd, argv, refs)
}

// ScriptAdvisor proposes key groups for scripts that use several slots.
type ScriptAdvisor = scripts.Advisor

// ScriptAlive reports whether a script was seen running within the last quarter of a second, so that its loop is not stalled.
func (d *Dispatcher) ScriptAlive() bool { return d.scripts.ScriptAlive() }

// SetScriptLimit sets busy-reply-threshold. Zero or less means no limit.
func (d *Dispatcher) SetScriptLimit(ms int64) { d.scripts.SetScriptLimit(ms) }

// SetScriptsAllowAll lets scripts run commands with the NoScript flag (DEBUG SET-DISABLE-DENY-SCRIPTS).
func (d *Dispatcher) SetScriptsAllowAll(on bool) { d.scripts.SetScriptsAllowAll(on) }

// EndScripts interrupts every script from now on, however long it has run. The node must end without saving.
func (d *Dispatcher) EndScripts() { d.scripts.EndScripts() }

// Busy returns the error that clients get while a script is slow, or "" if none is.
func (d *Dispatcher) Busy() resp.Error { return d.scripts.Busy() }
