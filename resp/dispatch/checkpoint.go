package dispatch

import (
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// The request path consults the barrier at several checkpoints, because the order of waits and refusals is visible to clients. Each
// await function reports whether the command must wait, and has then postponed it.

// loadDelays reports whether the load that has just begun under gates concerns a command. One that interrupts a slow script is
// exempt: it could not be retried before the script ends, and it may be SCRIPT KILL.
func (w *worker) loadDelays(c *client, flags command.Flags, gates Gate) bool {
	active := anyLoadBeginning | loadBeginning.when(gates&GateLoading != 0)
	return c.policy.checked && !w.within && active.delay(accessOf(flags))
}

// awaitLoad is the checkpoint before admission, which would answer LOADING. If it returns false, the gates have changed.
// REQUIRES: loadDelays.
func (w *worker) awaitLoad(c *client, argv [][]byte, flags command.Flags) bool {
	return w.await(c, argv, &probe{reasons: loadReasons, access: accessOf(flags)})
}

// awaitPause is the checkpoint after admission. If a pause begins later, the command sees the changed gates under its stripes.
func (w *worker) awaitPause(c *client, argv [][]byte, flags command.Flags) bool {
	return w.await(c, argv, &probe{reasons: pauseReasons, access: accessOf(flags), sentinel: isSentinelHello(argv)})
}

// awaitPrimary is the checkpoint for a command that the router refuses for lack of a lease. During a change of primary, reads then
// wait like writes.
func (w *worker) awaitPrimary(c *client, argv [][]byte) bool {
	return w.await(c, argv, &probe{reasons: primaryChanging, access: accessAny})
}

// awaitSlots is the checkpoint after locking. It precedes an ASK, which would let the client bypass a hold. t and version are
// what the command was routed by; t is nil if it was not routed.
func (w *worker) awaitSlots(c *client, cmd *command.Command, flags command.Flags, t *throttles, version uint64) bool {
	var suspected reasons
	if t != nil {
		suspected = t.on(w.slots[0])
	}
	if suspected |= w.d.suspectedHolds(w.slots, flags); suspected == 0 {
		return false
	}
	a := accessOf(flags)
	if suspected&holdReasons != 0 {
		a |= w.keyspaceAccess(c, cmd)
	}
	return w.await(c, w.argv, &probe{reasons: suspected, access: a, slots: w.slots, throttles: t, version: version})
}

// awaitHandoff replaces awaitSlots for a command that the router refuses during the handoff of its frozen slot.
func (w *worker) awaitHandoff(c *client, argv [][]byte, t *throttles, version uint64) {
	w.await(c, argv, &probe{reasons: slotFrozen, access: accessAny, slots: w.slots, throttles: t, version: version})
}

// awaitKeys is the last checkpoint, for a command that is known to run on this node. REQUIRES: its stripes are held.
func (w *worker) awaitKeys(c *client, cmd *command.Command, flags command.Flags, gates Gate) bool {
	t := w.d.barrier.throttles.Load()
	suspected := keyMoving.when(gates&GateMoving != 0) | t.onKeys().when(c.policy.mayWait)
	if suspected == 0 {
		return false
	}
	a := accessOf(flags)
	if suspected&snapshotFull != 0 && w.mayWrite(c, cmd, flags, w.txn.BurdensSnapshot) {
		a |= accessSnapshot
	}
	if suspected&backlogFull != 0 && w.mayWrite(c, cmd, flags, t.backlog.Covers) {
		a |= accessBacklog
	}
	usesKey := func(m movingKeys) bool { return w.mayUseMovingKey(c, cmd, flags, m) }
	return w.await(c, w.argv, &probe{reasons: suspected, access: a, usesKey: usesKey})
}

// wakeMustWait reports whether the command of a blocked client must wait for a hold or a moving key, such as the destination of
// BLMOVE. Only the client's own loop can postpone it. REQUIRES: its stripes are held.
func (d *Dispatcher) wakeMustWait(t *ticket, gates Gate) bool {
	return d.barrier.blocks(&probe{
		reasons: keyMoving.when(gates&GateMoving != 0) | d.suspectedHolds(t.slots, 0),
		access:  accessOf(t.cmd.Flags),
		slots:   t.slots,
		usesKey: func(m movingKeys) bool { return m.namedBy(t.db, t.cmd, t.argv) },
	})
}

// suspectedHolds returns holdReasons unless no hold can concern a command. It takes no lock. REQUIRES: the stripes are held.
func (d *Dispatcher) suspectedHolds(slots []slot.Slot, flags command.Flags) reasons {
	return holdReasons.when(d.barrier.holdCount.Load() != 0 && (flags&command.WholeDB != 0 || slices.ContainsFunc(slots, d.store.Held)))
}

// keyspaceAccess returns how a request uses keys that it does not name. The scriptRunner checks the calls of a script instead.
func (w *worker) keyspaceAccess(c *client, cmd *command.Command) (a access) {
	for call := range w.d.callsOf(c, cmd, w.argv) {
		f := call.cmd.FlagsOf(call.argv)
		if f&command.WholeDB == 0 || call.cmd.Group == command.Scripting {
			continue
		}
		if f&command.ReadOnly != 0 && !c.scanReleased {
			a |= accessScan
		}
		if f&command.Write != 0 {
			a |= accessFlush
		}
	}
	migrating := func(s slot.Slot) bool {
		return w.d.router.Route(command.RouteQuery{Slot: s, Mono: w.mono}).Kind == command.Migrating
	}
	if cmd.Scope == command.ScopeSlot && c.policy.routed && slices.ContainsFunc(w.slots, migrating) {
		a |= accessDrain
	}
	return a
}

// mayUseMovingKey reports whether a request may use one of m. A script may use any key in its stripes.
func (w *worker) mayUseMovingKey(c *client, cmd *command.Command, flags command.Flags, m movingKeys) bool {
	if flags&command.WholeDB != 0 {
		return len(m.keys) > 0
	}
	if flags&command.RunsScript != 0 && m.inSlot(w.d.store.Groups(), func(s slot.Slot) bool { return w.txn.Holds(s) }) {
		return true
	}
	for call := range w.d.callsOf(c, cmd, w.argv) {
		other, crosses := call.in.Destination(call.cmd, call.argv)
		if m.namedBy(call.in.DB, call.cmd, call.argv) || crosses && m.namedBy(other, call.cmd, call.argv) {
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
