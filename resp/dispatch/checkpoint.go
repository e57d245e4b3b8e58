package dispatch

import (
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/barrier"
	"github.com/sextantdb/sextant/store/slot"
)

// The request path consults the barrier at several checkpoints, because the order of waits and refusals is visible to clients. Each
// await function reports whether the command must wait, and has then postponed it.

// loadDelays reports whether the load that has just begun under gates concerns a command. One that interrupts a slow script is
// exempt: it could not be retried before the script ends, and it may be SCRIPT KILL.
func (w *worker) loadDelays(c *client, flags command.Flags, gates Gate) bool {
	active := barrier.AnyLoadBeginning | barrier.LoadBeginning.When(gates&GateLoading != 0)
	return c.policy.checked && !w.within && active.Delay(barrier.AccessOf(flags))
}

// awaitLoad is the checkpoint before admission, which would answer LOADING. If it returns false, the gates have changed.
// REQUIRES: loadDelays.
func (w *worker) awaitLoad(c *client, argv [][]byte, flags command.Flags) bool {
	return w.await(c, argv, &barrier.Probe{Reasons: barrier.LoadReasons, Access: barrier.AccessOf(flags)})
}

// awaitPause is the checkpoint after admission. If a pause begins later, the command sees the changed gates under its stripes.
func (w *worker) awaitPause(c *client, argv [][]byte, flags command.Flags) bool {
	return w.await(c, argv, &barrier.Probe{Reasons: barrier.PauseReasons, Access: barrier.AccessOf(flags), Sentinel: isSentinelHello(argv)})
}

// awaitPrimary is the checkpoint for a command that the router refuses for lack of a lease. During a change of primary, reads then
// wait like writes.
func (w *worker) awaitPrimary(c *client, argv [][]byte) bool {
	return w.await(c, argv, &barrier.Probe{Reasons: barrier.PrimaryChanging, Access: barrier.AccessAny})
}

// awaitSlots is the checkpoint after locking. It precedes an ASK, which would let the client bypass a hold. t and version are
// what the command was routed by; t is nil if it was not routed.
func (w *worker) awaitSlots(c *client, cmd *command.Command, flags command.Flags, slots []slot.Slot, t *barrier.Throttles, version uint64) bool {
	var suspected barrier.Reasons
	if t != nil {
		suspected = t.On(slots[0])
	}
	suspected |= w.d.barrier.SuspectedHolds(slots, flags)
	if suspected == 0 {
		return false
	}
	a := barrier.AccessOf(flags)
	if suspected&barrier.HoldReasons != 0 {
		a |= w.keyspaceAccess(c, cmd)
	}
	return w.await(c, w.argv, &barrier.Probe{Reasons: suspected, Access: a, Slots: slots, Throttles: t, Version: version})
}

// awaitHandoff replaces awaitSlots for a command that the router refuses during the handoff of its frozen slot.
func (w *worker) awaitHandoff(c *client, argv [][]byte, t *barrier.Throttles, version uint64) {
	w.await(c, argv, &barrier.Probe{Reasons: barrier.SlotFrozen, Access: barrier.AccessAny, Slots: w.slots, Throttles: t, Version: version})
}

// awaitKeys is the last checkpoint, for a command that is known to run on this node. REQUIRES: its stripes are held.
func (w *worker) awaitKeys(c *client, cmd *command.Command, flags command.Flags, gates Gate) bool {
	t := w.d.barrier.Throttles()
	suspected := barrier.KeyMoving.When(gates&GateMoving != 0) | t.OnKeys().When(w.mayPostpone(c))
	if suspected == 0 {
		return false
	}
	a := barrier.AccessOf(flags)
	if suspected&barrier.SnapshotFull != 0 && w.mayWrite(c, cmd, flags, w.txn.BurdensSnapshot) {
		a |= barrier.AccessSnapshot
	}
	if suspected&barrier.BacklogFull != 0 && w.mayWrite(c, cmd, flags, t.Backlog().Covers) {
		a |= barrier.AccessBacklog
	}
	usesKey := func(m barrier.MovingKeys) bool { return w.mayUseMovingKey(c, cmd, flags, m) }
	return w.await(c, w.argv, &barrier.Probe{Reasons: suspected, Access: a, UsesKey: usesKey})
}

// keyspaceAccess returns how a request uses keys that it does not name. Package scripts checks the calls of a script instead.
func (w *worker) keyspaceAccess(c *client, cmd *command.Command) (a barrier.Access) {
	for call := range w.d.callsOf(c, cmd, w.argv) {
		f := call.cmd.FlagsOf(call.argv)
		if f&command.WholeDB == 0 || call.cmd.Group == command.Scripting {
			continue
		}
		if f&command.ReadOnly != 0 && !w.request.ignoreHolds {
			a |= barrier.AccessScan
		}
		if f&command.Write != 0 {
			a |= barrier.AccessFlush
		}
	}
	migrating := func(s slot.Slot) bool {
		return w.d.router.Route(command.RouteQuery{Slot: s, Mono: w.mono}).Kind == command.Migrating
	}
	if cmd.Scope == command.ScopeSlot && c.policy.routed && slices.ContainsFunc(w.slots, migrating) {
		a |= barrier.AccessDrain
	}
	return a
}

// mayUseMovingKey reports whether a request may use one of m. A script or a compaction rule may use any key in its stripes.
func (w *worker) mayUseMovingKey(c *client, cmd *command.Command, flags command.Flags, m barrier.MovingKeys) bool {
	if flags&command.WholeDB != 0 {
		return m.Any()
	}
	if (flags&command.RunsScript != 0 || w.mayHaveLinks(cmd)) && m.InSlot(w.d.store.Groups(), func(s slot.Slot) bool { return w.txn.Holds(s) }) {
		return true
	}
	for call := range w.d.callsOf(c, cmd, w.argv) {
		other, crosses := call.in.Destination(call.cmd, call.argv)
		if m.NamedBy(call.in.DB, call.cmd, call.argv) || crosses && m.NamedBy(other, call.cmd, call.argv) {
			return true
		}
	}
	return false
}

// mayWrite reports whether a request may write a key that matches. REQUIRES: its stripes are held.
func (w *worker) mayWrite(c *client, cmd *command.Command, flags command.Flags, matches func(db int, key []byte) bool) bool {
	if flags&(command.Write|command.MayReplicate) == 0 {
		return false
	}
	if flags&command.RunsScript != 0 { // it may write keys that it did not name
		return true
	}
	for call := range w.d.callsOf(c, cmd, w.argv) {
		if call.cmd.FlagsOf(call.argv)&command.Write == 0 {
			continue
		}
		other, crosses := call.in.Destination(call.cmd, call.argv)
		refs, _ := call.cmd.KeysOf(call.argv, nil, false)
		for _, r := range refs {
			key := call.argv[r.Index]
			if matches(call.in.DB, key) || crosses && matches(other, key) {
				return true
			}
		}
	}
	return false
}

func isSentinelHello(argv [][]byte) bool {
	return len(argv) == 3 && string(argv[1]) == "__sentinel__:hello" && command.Is(argv[0], "PUBLISH")
}
