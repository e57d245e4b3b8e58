package keygroup

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// In a new branch of the shared state, the register may lack steps that a shard has acted on. It then takes no step until the primary
// of every shard has confirmed it, with an Edit that restores the newest step of the shard's journal. The last confirmation makes the
// first step of the branch. Its number exceeds those of all earlier branches, so it replaces the lost steps that only replicas know.

// ErrUnconfirmed refuses an Op until every shard has confirmed the register.
var ErrUnconfirmed = Refusal{Reason: "a shard has not confirmed its key groups yet", Temporary: true}

// enter drops the confirmations of another branch.
func (r *Register) enter(branch uint64) {
	if r.Branch != branch {
		r.Branch, r.Confirmed = branch, nil
	}
}

// firstStep is the number of the step that the last confirmation makes. A provisional register needs confirmations in branch 0 too.
// Otherwise a new node could take steps until their number exceeds that of the shards' groups.
func (r *Register) firstStep() uint64 {
	if r.provisional && r.exists {
		return max(r.Branch<<shared.BranchShift, 1)
	}
	return r.Branch << shared.BranchShift
}

// unconfirmed reports whether the register waits for confirmations.
func (r *Register) unconfirmed() bool { return r.Head.Seq < r.firstStep() }

// awaitsEarlierState reports whether a provisional register lacks a step. The silent member that has it may also have a later one.
func (r *Register) awaitsEarlierState(known State) bool {
	return r.provisional && known.Seq > r.Head.Seq
}

// mayAbort reports whether the view's node may end a change that has timed out. The shards do not vote in a provisional register that
// lacks their steps, so a node without their journal could abort one change after another until its step number replaced theirs.
func (r *Register) mayAbort(v *topology.View) bool {
	return !r.provisional || v.Nodes[v.Me].SlotCount > 0
}

// awaits reports whether the register needs the confirmation of n. The slots of a replica whose primary was forgotten look unassigned
// until its promotion.
func (r *Register) awaits(v *topology.View, n *topology.Node) bool {
	if n.Role == topology.RoleReplica {
		_, hasPrimary := v.Find(n.Primary)
		return !hasPrimary && v.Assigned < slot.Count
	}
	return n.SlotCount > 0 && !slices.Contains(r.Confirmed, n.ID.String())
}

func (r *Register) awaitsAny(v *topology.View) bool {
	return slices.ContainsFunc(v.Nodes, func(n topology.Node) bool { return r.awaits(v, &n) })
}

// mayConfirm reports whether confirm would change the register. A joining node may not know all shards yet.
func (r *Register) mayConfirm(v *topology.View) bool {
	return v.Complete && v.Serving && r.unconfirmed() && (r.awaits(v, &v.Nodes[v.Me]) || !r.awaitsAny(v))
}

// confirm records the confirmation of the view's node. The last one ends a pending change, because no shard has an outcome for it.
func (r *Register) confirm(v *topology.View) {
	r.Confirmed = append(r.Confirmed, v.Self.String())
	if r.awaitsAny(v) {
		return
	}
	first := r.firstStep()
	r.Head.Refusal = nil
	if r.Head.Change != nil {
		r.end(&Refusal{Reason: "the shared state was recovered during the change", Temporary: true})
	}
	r.Head.Cluster, r.Head.Seq, r.Confirmed = v.Cluster.String(), first, nil
}
