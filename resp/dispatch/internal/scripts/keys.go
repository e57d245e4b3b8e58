package scripts

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/barrier"
	"github.com/sextantdb/sextant/resp/internal/calls"
	"github.com/sextantdb/sextant/store/slot"
)

// anyKeyAllowed reports whether the script may span slots.
func (s *Runner) anyKeyAllowed() bool {
	return s.caller.Endpoint && s.host.SingleShard()
}

// lockCall takes the stripes a call of a script needs and the script did not come with.
func (s *Runner) lockCall(c *command.Ctx, cmd *command.Command, argv [][]byte, flags command.Flags) resp.Error {
	if s.unbound {
		if err := s.bind(c, cmd, argv, flags); err != "" {
			return err
		}
	}
	anyKey := s.anyKeyAllowed()
	if anyKey && s.confineToSlot(cmd, argv) != "" && !s.multiSlot {
		s.multiSlot = true
		s.in.MultiSlot.Inc()
	}
	if s.caller.Routed && !anyKey {
		if err := s.confineToSlot(cmd, argv); err != "" {
			return err
		}
		if err := s.routeCall(c, cmd, argv, flags); err != "" {
			return err
		}
	} else if !s.allStripes && cmd.HasKeys() {
		if k := cmd.SoleKey(); k > 0 && k < len(argv) {
			if at := s.hashKey(argv[k]); !s.txn.Holds(at) && !s.lockUndeclared(c, at) {
				return resp.ErrScriptCrossSlot
			}
		} else {
			s.refs, _ = cmd.KeysOf(argv, s.refs[:0], false)
			for _, r := range s.refs {
				if !s.lockUndeclared(c, calls.SlotOf(s.in.Store.Groups(), argv, r)) {
					return resp.ErrScriptCrossSlot
				}
			}
		}
	}
	if !s.allStripes && flags&command.WholeDB != 0 {
		for stripe := range s.in.Store.Stripes() {
			if !s.lockUndeclared(c, slot.Slot(stripe)) {
				return resp.ErrScriptCrossSlot
			}
		}
	}
	if anyKey && !s.anyKeyAllowed() || s.host.GroupsChanged() { // a migration or a regrouping came before the stripes were taken
		s.txn.Forget()
		return s.lockCall(c, cmd, argv, flags)
	}
	if s.caller.Routed && s.in.Store.HasOtherGroups() {
		return s.host.Regrouping(cmd, argv)
	}
	return ""
}

// routeCall lets a script touch only keys that are here and whose stripe it holds, or can have.
func (s *Runner) routeCall(c *command.Ctx, cmd *command.Command, argv [][]byte, flags command.Flags) resp.Error {
	if !cmd.HasKeys() {
		return ""
	}
	s.refs, _ = cmd.KeysOf(argv, s.refs[:0], true)
	if len(s.refs) == 0 {
		return ""
	}
	at := s.hashKey(argv[s.refs[0].Index])
	if s.refs[0].Access&command.NotKey != 0 {
		at = calls.SlotOf(nil, argv, s.refs[0])
	}
	for _, r := range s.refs[1:] {
		if calls.SlotOf(s.in.Store.Groups(), argv, r) != at {
			return resp.ErrScriptKeysApart(cmd.LowerName())
		}
	}
	_, crosses := c.Selection().Destination(cmd, argv)
	if int(at) == s.slot && (crosses || s.txn.DB() != s.db) {
		// Routing looked for the script's keys only in the database where it began.
		v := s.host.Route(at, false, false)
		if (v.Kind == command.Migrating || v.Kind == command.Importing) && (crosses || !s.keysHere(v, argv)) {
			return scriptRoute(resp.ErrTryAgain, cmd)
		}
	}
	if int(at) == s.slot && s.slow == nil {
		// Routed with the script, and its stripe has been held since.
		if len(s.admitted) > 0 && !s.keysHere(command.Verdict{Kind: command.Migrating}, argv) {
			return resp.ErrScriptNotLocal
		}
		return ""
	}
	version := s.in.RoutesVersion()
	v := s.host.Route(at, calls.Writes(flags), len(s.refs) > 1)
	if v.Kind == command.Refuse {
		return scriptRoute(v.Err, cmd)
	}
	if !s.rules.Compat && !s.rules.AnyCrossSlot && !s.txn.Holds(at) {
		return resp.ErrScriptCrossSlot
	}
	if !s.lockUndeclared(c, at) {
		return resp.ErrScriptCrossSlot
	}
	if s.in.Barrier.Throttles().Freezes(at) { // a script cannot wait
		return resp.ErrScriptNotLocal
	}
	if s.in.RoutesVersion() != version { // the slot may have moved before its stripe was taken
		return s.routeCall(c, cmd, argv, flags)
	}
	if v.Kind != command.Local && (crosses || !s.keysHere(v, argv)) {
		return scriptRoute(v.Err, cmd)
	}
	if !s.rules.Compat && !s.rules.AnyCrossSlot {
		if s.slot >= 0 && s.slot != int(at) {
			return resp.ErrScriptCrossSlot
		}
		s.slot = int(at)
	}
	return ""
}

// keysHere reports whether all keys of a script's call in an open slot are on this node. An undeclared key that is missing
// may have been migrated, and must not be created a second time. REQUIRES: the stripe is held, s.refs are the call's.
func (s *Runner) keysHere(v command.Verdict, argv [][]byte) bool {
	for _, r := range s.refs {
		if key := argv[r.Index]; r.Access&command.NotKey == 0 && !s.host.HasKey(v, key) && !slices.Contains(s.admitted, declaredKey{s.txn.DB(), string(key)}) {
			return false
		}
	}
	return true
}

// hashKey returns the slot of a key in a script's call, and saves the Txn from hashing that key again.
func (s *Runner) hashKey(key []byte) slot.Slot {
	spot := s.in.Store.SpotOf(key)
	s.txn.Know(key, spot)
	return spot.Slot
}

// How long a script waits for a stripe it did not come with, where several scripts may do so.
const (
	undeclaredWait           = 10 * time.Millisecond
	undeclaredWaitAfterWrite = time.Second // of one that cannot be run again
)

// lockUndeclared takes the stripe of a slot that is not among those of the keys the script declared. On a standalone node a script may
// touch any key, and in a cluster one without shebang line any of this node.
//
// An Exclusive script waits as long as it takes, because no other script can want its stripes. Two Shared ones can deadlock. One
// that has waited too long and has not written is repeated as Exclusive; one that has written, which only a cluster allows, gets an
// error. Its later runs are Exclusive from the start (see EndScript), so this happens once.
func (s *Runner) lockUndeclared(c *command.Ctx, at slot.Slot) bool {
	if s.txn.Holds(at) {
		return true
	}
	var giveUp func() bool
	if !s.exclusive {
		s.usedUndeclared = s.in.Loops > 1
		end := s.in.Monitor.clock() + int64(undeclaredWait)
		if !s.mayStop(c) {
			end = s.in.Monitor.clock() + int64(undeclaredWaitAfterWrite)
		}
		giveUp = func() bool {
			return s.seenAlive() >= end && (s.in.Loops > 1 || s.in.Monitor.Running() > 1) // a cross-shard transaction also runs scripts
		}
	}
	for s.txn.Extend(at, giveUp) {
		if s.in.Monitor.Partial() { // a dropped script may have written there
			s.txn.Retract(at)
			s.drop(c, closingReason)
			return false
		}
		if !s.in.Barrier.MovesKeyIn(func(other slot.Slot) bool { return s.in.Store.Stripe(other) == s.in.Store.Stripe(at) }) {
			s.in.Holder.NoteLocked(s.in.Store, at)
			return true
		}
		s.txn.Retract(at) // a key there is under way to another node; at its end that needs the stripe
		s.seenAlive()
		if giveUp != nil && giveUp() {
			break
		}
		time.Sleep(calls.MaxBackoff)
	}
	s.abandoned = s.mayStop(c)
	return false
}

// LockLinked takes the stripe of a key that a call of the script uses without naming it.
func (s *Runner) LockLinked(c *command.Ctx, at slot.Slot) bool { return s.lockUndeclared(c, at) }

// seenAlive tells the Monitor that the script's loop is not stalled, and returns the time.
func (s *Runner) seenAlive() int64 {
	now := s.in.Monitor.clock()
	s.in.Monitor.lastSeen.Store(now)
	return now
}

// scriptRoute says to a script what a client is told by a redirection.
func scriptRoute(err resp.Error, cmd *command.Command) resp.Error {
	switch {
	case err == resp.ErrClusterDownReadOnly:
		return resp.ErrScriptDownReadOnly
	case err == resp.ErrClusterDownUnbound:
		return resp.ErrScriptUnserved
	case err.Code() == "CLUSTERDOWN":
		return resp.ErrScriptDown
	case err.Code() == "TRYAGAIN":
		return resp.ErrScriptUnstable(cmd.LowerName())
	}
	return resp.ErrScriptNotLocal
}

const (
	errScriptSlots    resp.Error = "ERR With several shards, a script may only use the slot of its declared keys. Give its keys a common hash tag, or use one shard."
	errScriptKeyspace resp.Error = "ERR With several shards, a script cannot use commands that cover the whole keyspace"
)

// confineToSlot keeps an endpoint client's script within its slot. Whether another slot is on this node depends on the slot map,
// so allowing it would let a reshard break the application.
func (s *Runner) confineToSlot(cmd *command.Command, argv [][]byte) resp.Error {
	if !s.caller.Endpoint {
		return ""
	}
	if cmd.Flags&command.WholeDB != 0 && cmd.Categories()&command.CatKeyspace != 0 {
		return s.outsideKeyspace(cmd, argv)
	}
	return s.requireSlot(cmd, argv)
}

// requireSlot refuses a script's call that has a key outside the slot of the declared keys.
func (s *Runner) requireSlot(cmd *command.Command, argv [][]byte) (refusal resp.Error) {
	s.refs, _ = cmd.KeysOf(argv, s.refs[:0], true)
	for _, r := range s.refs {
		if at := calls.SlotOf(s.in.Store.Groups(), argv, r); int(at) != s.slot {
			refusal = s.outsideSlot(argv[r.Index])
			if s.unit != nil || !s.anyKeyAllowed() { // otherwise the call runs, and the advisor must learn of all its keys
				break
			}
		}
	}
	return refusal
}

const errScriptHeld resp.Error = "ERR Script attempted to access a slot that it did not declare and that a cross-shard transaction holds"

// meetsHold refuses a script's call on a held slot, because a script cannot wait. REQUIRES: the call's stripes are held.
func (s *Runner) meetsHold(cmd *command.Command, argv [][]byte, flags command.Flags) bool {
	b := s.in.Barrier
	if !b.HasHolds() || !s.caller.Checked {
		return false
	}
	if flags&command.WholeDB != 0 && flags&command.Write != 0 {
		return b.Blocks(&barrier.Probe{Reasons: barrier.HoldReasons, Access: barrier.AccessFlush})
	}
	s.refs, _ = cmd.KeysOf(argv, s.refs[:0], false)
	return slices.ContainsFunc(s.refs, func(r command.KeyRef) bool {
		at := calls.SlotOf(s.in.Store.Groups(), argv, r)
		return s.in.Store.Held(at) && b.Blocks(&barrier.Probe{Reasons: barrier.HoldReasons, Access: barrier.AccessOf(flags), Slots: []slot.Slot{at}})
	})
}

// declaredKey is a declared key of a migrating slot.
type declaredKey struct {
	db  int
	key string
}
