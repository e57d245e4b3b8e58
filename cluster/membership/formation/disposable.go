package formation

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// This file applies under cluster-disposable-data. It gives up only the data of nodes that have returned with an empty directory.

// restartShard takes the slots of a primary that this node replaces, if the shard has no other copy. It reports whether it did.
func restartShard(s *step, primary *topology.Node) bool {
	v := s.View
	lost := func(n *topology.Node) bool { return n.Shard != primary.Shard || lostDirectory(v, n) }
	if !s.Disposable || !v.HasQuorum || !replaces(v, s.me, primary) || !everyNode(v, lost) {
		return false
	}
	slots := slot.SetOf(primary.Ranges...)
	s.do(core.Admin{Kind: core.AdminMoveSlots, Node: v.Self.String(), Slots: slices.Collect(slots.All)})
	return true
}

// recoverQuorum has the first surviving voter continue without the others. Every missing member has a successor, so none of them
// can be running behind a partition.
func recoverQuorum(s *step) {
	v := s.View
	if s.Disposable && !v.HasQuorum && allAccountedFor(v) && slices.IndexFunc(v.Nodes, func(n topology.Node) bool { return n.Voter && alive(&n) }) == v.Me {
		s.do(core.Admin{Kind: core.AdminRecover})
	}
}
