package formation

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/placement"
	"github.com/sextantdb/sextant/cluster/membership/shape"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// This file is a node that has joined a cluster. It becomes a replica, and forgets the dead members that it replaces. It never takes
// slots, and replicates only a live primary, so it cannot take over a shard whose data may return. disposable.go has the exception.

// turnTime is how long a new node waits for each node that is placed before it. That node may be a spare primary, and never act.
const turnTime = core.Second

// afterLoss is what remains to do when sextant cluster fix has given a lost shard's slots to the other shards.
const afterLoss = "Then sextant cluster scale brings the shard back, and sextant cluster restore loads a backup."

// takeRole advances a joined node towards Member.
func (m *Machine) takeRole(s *step) Status {
	v := s.View
	if !v.Complete {
		if m.ready {
			return Status{State: Member}
		}
		return status(Joining, "waiting for the cluster's topology from another member")
	}
	recoverQuorum(s)
	old := predecessors(v, s.me)
	var st Status
	if m.placed {
		forgetReplaced(s)
		forgetAwaited(s)
		st = catchUp(s, old)
		if m.ready || st.State == Member {
			m.ready = true
			return Status{State: Member}
		}
	} else {
		st = m.becomeReplica(s, old)
	}
	if len(old) > 0 {
		st.Replaces = old[0].ID
	}
	return st
}

// replaces reports whether n has the identity of old: the same port, and the same host name or, if either has none that is its own,
// the same IP address. Members may exchange addresses, so an address does not count between two shards that have slots.
func replaces(v *topology.View, n, old *topology.Node) bool {
	if n == old || old.Myself || old.Handshake || !samePort(n, old) {
		return false
	}
	ownName := func() bool {
		return !anyNode(v, func(x *topology.Node) bool { return x != n && alive(x) && x.Host == n.Host && samePort(x, n) })
	}
	if n.Host != "" && old.Host != "" && (n.Host != old.Host || ownName()) {
		return n.Host == old.Host
	}
	return n.IP != "" && n.IP == old.IP && !alive(old) && (n.Shard == old.Shard || owner(v, n.Shard) == nil || owner(v, old.Shard) == nil)
}

// samePort tolerates that TLS or plain text has been switched on or off.
func samePort(a, b *topology.Node) bool {
	return a.Port != 0 && a.Port == b.Port || a.TLSPort != 0 && a.TLSPort == b.TLSPort
}

// predecessors lists the members that n replaces, primaries with slots first.
func predecessors(v *topology.View, n *topology.Node) (old []*topology.Node) {
	for i := range v.Nodes {
		if replaces(v, n, &v.Nodes[i]) {
			old = append(old, &v.Nodes[i])
		}
	}
	slices.SortStableFunc(old, func(a, b *topology.Node) int { return b.SlotCount - a.SlotCount })
	return old
}

// owner returns the primary of a shard that has slots, or nil.
func owner(v *topology.View, shard bus.ShardID) *topology.Node {
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Shard == shard && n.SlotCount > 0 {
			return n
		}
	}
	return nil
}

// inheritedPrimary returns the primary of the shard that one of old was in, or nil.
func inheritedPrimary(v *topology.View, old []*topology.Node) *topology.Node {
	for _, n := range old {
		if primary := owner(v, n.Shard); primary != nil {
			return primary
		}
	}
	return nil
}

// becomeReplica joins the shard of a predecessor, or else the shard that needs a replica most.
func (m *Machine) becomeReplica(s *step, old []*topology.Node) Status {
	v := s.View
	primary := inheritedPrimary(v, old)
	if primary == nil {
		// A shard without a live primary is about to need this node most: as its replica, or as its new primary.
		for i := range v.Nodes {
			if n := &v.Nodes[i]; n.SlotCount > 0 && !alive(n) {
				return awaitPrimary(s, n)
			}
		}
		if v.Assigned < slot.Count {
			st := status(Waiting, "%d slots are unassigned, and this empty node does not take them by itself", slot.Count-v.Assigned)
			st.Advice = fmt.Sprintf("Assign them, empty, with sextant cluster fix %s. %s", entryAddress(v), afterLoss)
			return st
		}
		primary = m.neediestPrimary(s)
		if primary == nil {
			return status(Joining, "other new nodes are being placed first")
		}
	}
	if restartShard(s, primary) {
		return status(Joining, "taking the slots of %s without their data", describe(primary))
	}
	if !alive(primary) {
		return awaitPrimary(s, primary)
	}
	if err := s.admit(primary); err != nil {
		return s.declineShard(primary, err)
	}
	s.do(core.Admin{Kind: core.AdminReplicate, Node: primary.ID.String()})
	return status(Joining, "becoming a replica of %s", describe(primary))
}

// admit keeps a shard from a node that is too small for it. A replica ignores maxmemory, and would evict keys after a failover.
func (s *step) admit(primary *topology.Node) error {
	if s.Disposable {
		return nil
	}
	return s.Admit(primary)
}

// declineShard explains a failure of admit. The node does not become ready, so a rolling update stops before it replaces the
// shard's next copy.
func (s *step) declineShard(primary *topology.Node, err error) Status {
	s.declined = true
	if !errors.Is(err, shape.ErrNoRoom) {
		return status(Joining, "this node has not become a replica of %s: %v", describe(primary), err)
	}
	st := status(Waiting, "the shard of %s does not fit under this node's maxmemory", describe(primary)) // sizes would fill the log
	st.Advice = "Raise its maxmemory, or use it for a new shard. To accept evictions after a failover, send it CLUSTER REPLICATE " + primary.ID.String() + "."
	return st
}

// awaitPrimary explains the wait for the shard of an unreachable primary.
func awaitPrimary(s *step, primary *topology.Node) Status {
	v := s.View
	var replica *topology.Node
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Shard == primary.Shard && alive(n) && (replica == nil || n.InSync) {
			replica = n
		}
	}
	if primary.Health == topology.Online || v.HasQuorum && replica != nil && replica.InSync && !replica.NoFail {
		return status(Joining, "waiting for primary %s to answer or to be replaced", describe(primary))
	}
	st := status(Waiting, "this node is empty and does not take over the slots of %s", describe(primary))
	st.Advice = "An empty node waits for a shard whose data may return. Start a node of that shard with its data directory. If the data is gone for good, "
	switch entry := entryAddress(v); {
	case !v.HasQuorum:
		st.Advice += fmt.Sprintf("recover the quorum with sextant cluster fix %s.", entry)
	case replica != nil:
		st.Advice += fmt.Sprintf("promote the replica, which may lack some or all keys: sextant cluster failover %s %s --force.", entry, replica.ID)
	default:
		st.Advice += fmt.Sprintf("give it up with sextant cluster del-node %[1]s %[2]s --drop-slots and sextant cluster fix %[1]s. %[3]s",
			entry, primary.ID, afterLoss)
	}
	return st
}

// entryAddress names a live node for the tools. All waiting nodes name the same one, so that status gives their advice once.
func entryAddress(v *topology.View) string {
	i := slices.IndexFunc(v.Nodes, func(n topology.Node) bool { return n.Myself || alive(&n) })
	return address(&v.Nodes[i])
}

// neediestPrimary places this node together with the other new nodes, or returns nil while it is another's turn. The nodes act one at
// a time, because they would otherwise choose the same shard. REQUIRES: all slots have a live primary.
func (m *Machine) neediestPrimary(s *step) *topology.Node {
	v := s.View
	var primaries, queue []*topology.Node
	var places []placement.Node
	index := map[bus.ShardID]int{}
	nodes := candidates(v)
	for _, n := range nodes {
		if n.SlotCount > 0 {
			index[n.Shard], primaries = len(primaries), append(primaries, n)
		}
	}
	for _, n := range nodes {
		if n.SlotCount > 0 {
			continue
		}
		if primary := inheritedPrimary(v, predecessors(v, n)); primary != nil && !n.Myself {
			places = append(places, place(n, index[primary.Shard]))
		} else {
			queue = append(queue, n)
		}
	}
	ahead := slices.Index(queue, s.me)
	if ahead < 0 || len(primaries) == 0 || m.queue.elapsed(s.Now, ahead) < core.Mono(ahead)*turnTime {
		return nil
	}
	for i := range v.Nodes {
		if shard, serves := index[v.Nodes[i].Shard]; serves && alive(&v.Nodes[i]) {
			places = append(places, place(&v.Nodes[i], shard))
		}
	}
	mine := len(places)
	for _, n := range queue[ahead:] {
		places = append(places, place(n, placement.Unplaced))
	}
	placement.Assign(places, len(primaries))
	return primaries[places[mine].Shard]
}

// forgetReplaced removes the dead members whose successor has a role, unless their shard may still need their data. Every node does
// this, because one that was down has missed the others' CLUSTER FORGET.
func forgetReplaced(s *step) {
	v := s.View
	for i := range v.Nodes {
		old := &v.Nodes[i]
		if old.Health == topology.Online || !v.HasQuorum {
			continue
		}
		if primary := owner(v, old.Shard); primary != nil && !alive(primary) || primary == nil && v.Assigned < slot.Count {
			continue
		}
		succeeds := func(n *topology.Node) bool {
			return alive(n) && replaces(v, n, old) && (n.Myself || owner(v, n.Shard) != nil)
		}
		if anyNode(v, succeeds) || neverJoined(v, old) {
			s.do(core.Admin{Kind: core.AdminForget, Node: old.ID.String()})
		}
	}
}

// neverJoined reports whether n failed before it learned its own address from its first MEET. No successor can be recognized
// without an address or a name. If n is still running, its next MEET admits it again.
func neverJoined(v *topology.View, n *topology.Node) bool {
	hasRole := n.Role != topology.RolePrimary || n.Voter || owner(v, n.Shard) != nil
	return n.Health == topology.Failed && n.IP == "" && n.Host == "" && !n.NoAddr && !hasRole
}

// forgetAwaited ends an election's wait for a member that has returned with an empty directory. Only a node whose copy the shard
// relied on does this. An outdated or blank copy leaves the decision to the operator, who may still find the old directory.
func forgetAwaited(s *step) {
	v, awaited := s.View, s.node(s.View.Wait.Node)
	reliedOn := func(n *topology.Node) bool {
		_, member := v.Rec.HasID(n.ID)
		return member || slices.Contains(v.Rec.Keepers, n.ID)
	}
	if awaited == nil || !v.HasQuorum || !lostDirectory(v, awaited) || !reliedOn(s.me) || s.me.NoFail || s.Keys == 0 && s.me.Offset == 0 {
		return
	}
	// The slots of a forgotten primary appear unassigned, so nothing else may hold up the election.
	if everyNode(v, func(n *topology.Node) bool { return !reliedOn(n) || heard(n) && !n.Loading || lostDirectory(v, n) }) {
		s.do(core.Admin{Kind: core.AdminForget, Node: awaited.ID.String(), Replaced: true})
	}
}

// lostDirectory reports whether old is down and another node runs in its place. A different member may have been given
// old's IP address, so without a host name of its own, every missing member must have a successor.
func lostDirectory(v *topology.View, old *topology.Node) bool {
	namesakes := 0
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n != old && old.Host != "" && n.Host == old.Host && samePort(n, old) {
			namesakes++
		}
	}
	return hasSuccessor(v, old) && (namesakes == 1 || allAccountedFor(v))
}

func hasSuccessor(v *topology.View, old *topology.Node) bool {
	return old.Health != topology.Online && anyNode(v, func(n *topology.Node) bool { return alive(n) && replaces(v, n, old) })
}

// allAccountedFor reports whether every member is alive or has a successor.
func allAccountedFor(v *topology.View) bool {
	return everyNode(v, func(n *topology.Node) bool { return alive(n) || n.Handshake || hasSuccessor(v, n) })
}

// catchUp returns Member once the cluster can lose any other node without losing data or its quorum because of this one.
func catchUp(s *step, old []*topology.Node) Status {
	switch v := s.View; {
	case s.Keys == 0 && !s.me.InSync && v.Primary >= 0 && !alive(&v.Nodes[v.Primary]):
		return awaitPrimary(s, &v.Nodes[v.Primary])
	case v.Role == topology.RoleReplica && (!s.me.InSync || v.Primary < 0 || !heard(&v.Nodes[v.Primary])):
		return status(Syncing, "this replica is not in its shard's in-sync set yet")
	case s.me.SlotCount > 0 && !v.Serving:
		return status(Syncing, "%s", v.NotServing)
	case len(old) > 0:
		return status(Syncing, "the replaced member %s has not been forgotten yet", describe(old[0]))
	case !v.VotersSettled:
		return status(Syncing, "the voter configuration has not settled")
	}
	return Status{State: Member}
}
