package dispatch

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/slot"
)

// reachScript takes the stripes a call of a script needs and the script did not come with.
func (w *worker) reachScript(c *command.Ctx, cmd *command.Command, argv [][]byte, flags command.Flags) resp.Error {
	d := w.d
	anyKey := w.mayUseAnyKey(w.client)
	if anyKey && !w.script.spread && w.confineScript(cmd, argv) != "" {
		w.script.spread = true
		d.Stats.MultiSlotScripts.Inc()
	}
	if w.client.policy.routed && !anyKey {
		if err := w.confineScript(cmd, argv); err != "" {
			return err
		}
		if err := w.routeScript(c, cmd, argv, flags); err != "" {
			return err
		}
	} else if !w.whole && cmd.HasKeys() {
		if k := cmd.SoleKey(); k > 0 && k < len(argv) {
			if at := w.hashKey(argv[k]); !w.txn.Holds(at) && !w.stray(c, at) {
				return resp.ErrScriptCrossSlot
			}
		} else {
			w.refs, _ = cmd.KeysOf(argv, w.refs[:0], false)
			for _, r := range w.refs {
				if !w.stray(c, slot.Of(argv[r.Index])) {
					return resp.ErrScriptCrossSlot
				}
			}
		}
	}
	if !w.whole && flags&command.WholeDB != 0 {
		for stripe := range d.store.Stripes() {
			if !w.stray(c, slot.Slot(stripe)) {
				return resp.ErrScriptCrossSlot
			}
		}
	}
	if anyKey && !w.mayUseAnyKey(w.client) { // a migration began before the stripes were taken
		return w.reachScript(c, cmd, argv, flags)
	}
	return ""
}

// routeScript lets a script touch only keys that are here and whose stripe it holds, or can have.
func (w *worker) routeScript(c *command.Ctx, cmd *command.Command, argv [][]byte, flags command.Flags) resp.Error {
	s, d := &w.script, w.d
	if !cmd.HasKeys() {
		return ""
	}
	w.refs, _ = cmd.KeysOf(argv, w.refs[:0], true)
	if len(w.refs) == 0 {
		return ""
	}
	at := w.hashKey(argv[w.refs[0].Index])
	for _, r := range w.refs[1:] {
		if slot.Of(argv[r.Index]) != at {
			return resp.ErrScriptKeysApart(cmd.LowerName())
		}
	}
	crosses := dbCall{c.Selection(), cmd, argv}.crossesDatabases()
	if int(at) == s.slot && (crosses || w.txn.DB() != s.db) {
		// Routing looked for the script's keys only in the database where it began.
		v := d.router.Route(command.RouteQuery{Slot: at, Asking: w.asking, Mono: w.mono})
		if (v.Kind == command.Migrating || v.Kind == command.Importing) && (crosses || !w.scriptKeysHere(v, argv)) {
			return scriptRoute(resp.ErrTryAgain, cmd)
		}
	}
	if int(at) == s.slot && s.slow == nil {
		// Routed with the script, and its stripe has been held since.
		if len(w.admitted) > 0 && !w.scriptKeysHere(command.Verdict{Kind: command.Migrating}, argv) {
			return resp.ErrScriptNotLocal
		}
		return ""
	}
	version := d.router.Version()
	v := d.router.Route(command.RouteQuery{
		Slot: at, Write: flags&(command.Write|command.MayReplicate) != 0, ReadOnly: c.Sess.Any(session.ReadOnly),
		Asking: w.asking, Several: len(w.refs) > 1, Mono: w.mono,
	})
	if v.Kind == command.Refuse {
		return scriptRoute(v.Err, cmd)
	}
	if !s.rules.Compat && !s.rules.AnyCrossSlot && !w.txn.Holds(at) {
		return resp.ErrScriptCrossSlot
	}
	if !w.stray(c, at) {
		return resp.ErrScriptCrossSlot
	}
	if d.barrier.throttles.Load().freezes(at) { // a script cannot wait
		return resp.ErrScriptNotLocal
	}
	if d.router.Version() != version { // the slot may have moved before its stripe was taken
		return w.routeScript(c, cmd, argv, flags)
	}
	if v.Kind != command.Local && (crosses || !w.scriptKeysHere(v, argv)) {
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

// scriptKeysHere reports whether all keys of a script's call in an open slot are on this node. An undeclared key that is missing
// may have been migrated, and must not be created a second time. REQUIRES: the stripe is held, w.refs are the call's.
func (w *worker) scriptKeysHere(v command.Verdict, argv [][]byte) bool {
	for _, r := range w.refs {
		if key := argv[r.Index]; r.Access&command.NotKey == 0 && !w.hasKey(v, key) && !slices.Contains(w.admitted, movingKey{w.txn.DB(), string(key)}) {
			return false
		}
	}
	return true
}

// hashKey returns the slot of a key in a script's call, and saves the Txn from hashing that key again.
func (w *worker) hashKey(key []byte) slot.Slot {
	spot := w.d.store.SpotOf(key)
	w.txn.Know(key, spot)
	return spot.Slot
}

// How long a script waits for a stripe it did not come with, where several scripts may do so.
const (
	strayWait      = 10 * time.Millisecond
	strayWaitWrote = time.Second // of one that cannot be run again
)

// stray takes the stripe of a slot that is not among those of the keys the script declared: alone a script may touch any key,
// and in a cluster one without shebang line any of this node.
//
// With one loop no other script can want what this one has, and what it waits for comes. With several (where only in a cluster
// scripts that write come with less than all) two could lock each other out: one that has waited too long and has not written is
// run again with all stripes, one that has gets an error. From its next run on such a script comes with all (EndScript), so
// that this happens once.
func (w *worker) stray(c *command.Ctx, at slot.Slot) bool {
	if w.txn.Holds(at) {
		return true
	}
	s, d := &w.script, w.d
	s.strayed = len(d.workers) > 1
	end := d.clock() + int64(strayWait)
	if s.dirty || c.Nested > 0 {
		end = d.clock() + int64(strayWaitWrote)
	}
	giveUp := func() bool {
		now := d.clock()
		d.scriptMonitor.lastSeen.Store(now)
		return (len(d.workers) > 1 || d.scriptMonitor.running.Load() > 1) && now >= end // an Executor also runs scripts
	}
	for w.txn.Extend(at, giveUp) {
		if !d.barrier.movesKeyIn(func(s slot.Slot) bool { return d.store.Stripe(s) == d.store.Stripe(at) }) {
			return true
		}
		w.txn.Retract(at) // a key there is under way to another node; at its end that needs the stripe
		if giveUp() {
			break
		}
		time.Sleep(lockWaitMost)
	}
	s.anew = !s.dirty && c.Nested == 0
	return false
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
