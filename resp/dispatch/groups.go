package dispatch

import (
	"slices"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/blocking"
	"github.com/sextantdb/sextant/store"
)

// This file adapts the request path to key groups, which can change while requests run.

const errRegrouping resp.Error = "TRYAGAIN The key group of this key is being changed"

// errMovingKeys is not TRYAGAIN, which the endpoint would retry on this shard alone, after the keys have moved to one that it has flushed.
const errMovingKeys resp.Error = "ERR Keys are moving to a key group. Repeat the command when KEYGROUP ADD has finished"

// staleSlots reports whether the key groups have changed since its last call, so that the slots must be computed again.
// A false result holds while the caller keeps a stripe.
func (w *worker) staleSlots() bool {
	was := w.groupsEpoch
	w.groupsEpoch = w.d.store.GroupsEpoch()
	return w.groupsEpoch != was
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

// fenceError refuses a command that may use a key which another shard may own under other key groups.
func (w *worker) fenceError(cmd *command.Command, argv [][]byte) resp.Error {
	switch s := w.d.store; {
	case !s.HasOtherGroups():
	case flushesMovingKeys(s, cmd):
		return errMovingKeys
	case namesAmbiguousKey(s, cmd, argv) && !w.d.singleShard():
		return errRegrouping
	}
	return ""
}

// refuseFenced unlocks and answers the running request, which may be a transaction, if it has a fenceError.
func (w *worker) refuseFenced(c *client, cmd *command.Command) bool {
	for call := range w.d.callsOf(c, cmd, w.argv) {
		if err := w.fenceError(call.cmd, call.argv); err != "" {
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
	moved := d.blocked.Remove(func(t *blocking.Ticket) bool { return slices.ContainsFunc(t.Argv, r.Moves) })
	r.Finish(&txn)
	installed()
	txn.End()
	for _, t := range moved {
		t.Restart()
	}
	d.tracking.Abandon(func(key string) bool { return r.Moves([]byte(key)) })
}
