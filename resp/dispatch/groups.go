package dispatch

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// This file adapts the request path to key groups, which can change while requests run.

const errRegrouping resp.Error = "TRYAGAIN The key group of this key is being changed"

// errMovingKeys is not TRYAGAIN, which the endpoint would retry on this shard alone, after the keys have moved to one that it has flushed.
const errMovingKeys resp.Error = "ERR Keys are moving to a key group. Repeat the command when KEYGROUP ADD has finished"

// SlotOf returns the slot of an argument. Groups apply to keys, but not to shard channels or scan cursors.
func SlotOf(g *slot.Groups, argv [][]byte, r command.KeyRef) slot.Slot {
	if r.Access&command.NotKey != 0 {
		g = nil
	}
	return g.Of(argv[r.Index])
}

// RoutingKeys reduces the keys of an endpoint client's command to those that decide where it runs. Libraries also pass timestamps,
// ids and empty strings as the keys of a script. Those do not count beside grouped keys, nor does a lone empty key. Any other key
// counts, because the script would fail on it after its earlier writes.
func RoutingKeys(g *slot.Groups, cmd *command.Command, argv [][]byte, refs []command.KeyRef) []command.KeyRef {
	if cmd.Flags&command.RunsScript == 0 {
		return refs
	}
	if len(refs) == 1 && len(argv[refs[0].Index]) == 0 {
		return refs[:0]
	}
	ungrouped := func(r command.KeyRef) bool {
		_, ok := g.Match(argv[r.Index])
		return !ok
	}
	values := 0
	for _, r := range refs {
		if ungrouped(r) {
			if values++; !looksLikeValue(argv[r.Index]) {
				return refs
			}
		}
	}
	if values == 0 || values == len(refs) {
		return refs
	}
	return slices.DeleteFunc(refs, ungrouped)
}

// looksLikeValue reports whether word is empty, a number, or a message id of RSMQ.
func looksLikeValue(word []byte) bool {
	const idBytes = 32
	return !slices.ContainsFunc(word, func(b byte) bool {
		digit, letter := '0' <= b && b <= '9', 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z'
		return !digit && (!letter || len(word) != idBytes)
	})
}

// staleSlots reports whether the key groups have changed since its last call, so that the slots must be computed again.
// A false result holds while the caller keeps a stripe.
func (c *callState) staleSlots(s *store.Store) bool {
	was := c.groupsEpoch
	c.groupsEpoch = s.GroupsEpoch()
	return c.groupsEpoch != was
}

func namesAmbiguousKey(s *store.Store, cmd *command.Command, argv [][]byte) bool {
	refs, _ := cmd.KeysOf(argv, nil, false)
	return slices.ContainsFunc(refs, func(r command.KeyRef) bool { return s.Ambiguous(argv[r.Index]) })
}

// flushesMovingKeys reports whether a command could delete or swap keys that it does not name, while they have copies on another shard.
func flushesMovingKeys(s *store.Store, cmd *command.Command) bool {
	const flushes = command.Write | command.WholeDB
	return s.MovingKeys() && s.HasOtherGroups() && cmd.Flags&flushes == flushes && cmd.Group != command.Scripting
}

// fenced reports whether a command may use a key that another shard may own under other key groups.
func (w *worker) fenced(cmd *command.Command, argv [][]byte) bool {
	return flushesMovingKeys(w.d.store, cmd) || namesAmbiguousKey(w.d.store, cmd, argv) && !w.d.singleShard()
}

// refuseFenced unlocks and answers the running request, which may be a transaction, if it is fenced.
func (w *worker) refuseFenced(c *client, cmd *command.Command) bool {
	for call := range w.d.callsOf(c, cmd, w.argv) {
		if w.fenced(call.cmd, call.argv) {
			err := errRegrouping
			if flushesMovingKeys(w.d.store, call.cmd) {
				err = errMovingKeys
			}
			w.txn.End()
			w.redirect(c, cmd, err)
			return true
		}
	}
	return false
}

// Ambiguous reports whether a command may use a key whose group is being changed.
func (x *Executor) Ambiguous(argv [][]byte) bool {
	if !x.w.d.store.HasOtherGroups() {
		return false
	}
	cmd, refusal := x.w.finder.Find(argv)
	return refusal == "" && (cmd.Flags&command.RunsScript != 0 || flushesMovingKeys(x.w.d.store, cmd) || namesAmbiguousKey(x.w.d.store, cmd, argv))
}

// Regroup finishes r on a node of any role, and calls installed before it unlocks. The blocked commands that name a moved key start
// again, and clients that cache such keys get invalidations.
func (u *Units) Regroup(nowMs int64, r *store.Regrouping, installed func()) {
	d := u.w.d
	var txn store.Txn
	txn.BeginAll(d.store, nowMs)
	var moved []*ticket
	for i := range d.blocked.stripes {
		for _, t := range d.blocked.stripes[i].tickets(func(*ticket) bool { return true }) {
			if t.places != nil && slices.ContainsFunc(t.argv, r.Moves) {
				d.blocked.remove(t)
				moved = append(moved, t)
			}
		}
	}
	r.Finish(&txn)
	installed()
	txn.End()
	for _, t := range moved {
		t.c.conn.Do(t.walkAnew)
	}
	d.tracking.Abandon(func(key string) bool { return r.Moves([]byte(key)) })
}
