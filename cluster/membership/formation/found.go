package formation

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/placement"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// This file is a node that belongs to no cluster. If a seed belongs to one, the node joins it. Otherwise the nodes meet, the
// primaries claim their slots, and the cluster machine chooses the first voters. Replicas are placed afterwards, like any new node.

// settleTime is how long the present nodes must be unchanged before a primary claims slots. Gossip reaches all nodes meanwhile, so
// they compute the same placement. If they do not, the cluster machine resolves the conflicting claims.
const settleTime = 400 * core.Millisecond

const unclaimedKeysAdvice = "Restore the cluster-config-file of the node with keys, or restart it with an empty directory to discard them. " +
	"To found a cluster on its keys, give it all slots with sextant cluster fix, and send it CLUSTER MEET for each seed."

// holdKeys is the step of a node that has keys and knows of no voters. The node may be a member that has lost its state file, so it
// founds a cluster only with seeds that an operator has joined to it.
func holdKeys(s *step) Status {
	st := status(Waiting, "this node has keys, but belongs to no cluster with voters")
	st.Advice, st.UnclaimedKeys = unclaimedKeysAdvice, true
	if s.Survey == nil {
		return st
	}
	var ids []bus.NodeID
	for _, seed := range s.Survey.Seeds {
		if seed.Err != "" || seed.Report.Formed || s.node(seed.Report.ID) == nil {
			return st
		}
		ids = append(ids, seed.Report.ID)
	}
	s.do(core.Admin{Kind: core.AdminFound, Voters: ids})
	return st
}

// foundOrJoin acts on a survey. REQUIRES: the node is empty and knows of no voters.
func (m *Machine) foundOrJoin(s *step) Status {
	var members []*Seed
	for i := range s.Survey.Seeds {
		if seed := &s.Survey.Seeds[i]; seed.Err == "" && seed.Report.Formed {
			members = append(members, seed)
		}
	}
	if len(members) > 0 {
		return m.join(s, members)
	}
	m.refused = stopwatch{}
	return m.found(s)
}

// join meets one of the seeds that belong to a cluster.
func (m *Machine) join(s *step, members []*Seed) Status {
	for _, other := range members[1:] {
		if other.Report.Cluster != members[0].Report.Cluster {
			st := status(Waiting, "the seeds %s and %s belong to different clusters", members[0].addr(), other.addr())
			st.Advice = "Correct cluster-seeds, or stop the nodes of one cluster."
			return st
		}
	}
	// A MEET ends the probation of a restarted node, so prefer a seed that is past it.
	if serving := slices.DeleteFunc(slices.Clone(members), func(x *Seed) bool { return !x.Report.Serving }); len(serving) > 0 {
		members = serving
	}
	// The cluster admits a node with claims only if it has formed with those claims.
	if s.me.SlotCount > 0 && m.refused.elapsed(s.Now, 0) > s.NodeTimeout {
		s.do(core.Admin{Kind: core.AdminClaim})
	}
	m.meetOneOf(s, members)
	return status(Joining, "connecting to the cluster bus of %s", members[0].addr())
}

func (m *Machine) meetOneOf(s *step, seeds []*Seed) {
	s.do(seeds[m.meetings%len(seeds)].meet())
	m.meetings++
}

// found takes the next step towards a new cluster. A seed that does not answer may be a member of an existing one, so it prevents
// every step but meeting the other seeds.
func (m *Machine) found(s *step) Status {
	var silent, unmet []*Seed
	var ids []bus.NodeID
	for i := range s.Survey.Seeds {
		seed := &s.Survey.Seeds[i]
		r := &seed.Report
		switch n := s.node(r.ID); {
		case seed.Err != "":
			silent = append(silent, seed)
		case r.State == "" || r.State == Removed:
			st := status(Waiting, "seed %s belongs to no cluster, and does not form one", seed.addr())
			st.Advice = "Restart it with cluster-seeds, or remove it from cluster-seeds on the other nodes."
			return st
		case r.UnclaimedKeys && n == nil:
			st := status(Waiting, "seed %s has keys, but belongs to no cluster with voters", seed.addr())
			st.Advice = unclaimedKeysAdvice
			return st
		case r.Shape != s.Shape:
			st := status(Waiting, "seed %s has cluster-shards %d and cluster-replicas %d, but this node has %d and %d",
				seed.addr(), r.Shape.Shards, r.Shape.Replicas, s.Shape.Shards, s.Shape.Replicas)
			st.Advice = "Use the same values on all nodes."
			return st
		case n == nil || !alive(n) || !r.KnowsCaller:
			unmet = append(unmet, seed)
		case !heard(n):
			s.do(seed.meet()) // in a partial mesh, a seed appears alive although it or this node's neighbors have moved
		}
		ids = append(ids, r.ID)
	}
	if len(unmet) > 0 {
		m.meetOneOf(s, unmet)
	}
	nodes := candidates(s.View)
	stable := m.present.elapsed(s.Now, len(nodes)) >= settleTime
	switch need := s.Shape.Shards * (1 + s.Shape.Replicas); {
	case len(silent) > 0:
		st := status(Forming, "%d of %d seeds have not answered; %s: %s", len(silent), len(ids), silent[0].addr(), silent[0].Err)
		st.Advice = "A new cluster needs every seed. Start it, or remove it from cluster-seeds on all nodes."
		return st
	case len(unmet) > 0:
		return status(Forming, "connecting to the cluster bus of %s", unmet[0].addr())
	case len(nodes) < need && s.View.Assigned < slot.Count:
		return status(Forming, "%d of %d nodes are present", len(nodes), need)
	}
	if st, blocked := forgetLostOwners(s); blocked {
		return st
	}
	if s.View.Assigned == slot.Count {
		s.do(core.Admin{Kind: core.AdminFound, Voters: ids})
		return status(Forming, "choosing the first voters")
	}
	if stable {
		claim(s, nodes)
	}
	return status(Forming, "assigning the slots")
}

// forgetLostOwners reports whether a node with claims is unreachable. It forgets that node if another has replaced it. The lost node
// may have founded the cluster, so all other nodes must be reachable: one of them would know.
func forgetLostOwners(s *step) (st Status, blocked bool) {
	v := s.View
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.SlotCount == 0 || alive(n) {
			continue
		}
		if hasSuccessor(v, n) && allAccountedFor(v) {
			s.do(core.Admin{Kind: core.AdminForget, Node: n.ID.String()})
		}
		st, blocked = status(Forming, "%s has claimed slots and is unreachable", describe(n)), true
		st.Advice = "Start it. If it is gone for good, run CLUSTER FORGET " + n.ID.String() + "."
	}
	return st, blocked
}

// claim takes a range of slots if this node is one of the primaries. The k-th free range goes to the k-th primary without slots, so
// the result does not depend on which claims a node has already seen.
func claim(s *step, nodes []*topology.Node) {
	places := make([]placement.Node, len(nodes))
	for i, n := range nodes {
		places[i] = place(n, placement.Unplaced)
	}
	order := slices.DeleteFunc(placement.Spread(places, s.Shape.Shards), func(i int) bool { return nodes[i].SlotCount > 0 })
	for i, r := range placement.Ranges(s.Shape.Shards) {
		var free []slot.Slot
		for at := int(r.First); at <= int(r.Last); at++ {
			if _, owned := s.View.OwnerOf(slot.Slot(at)); !owned {
				free = append(free, slot.Slot(at))
			}
		}
		if len(free) == 0 || len(order) == 0 {
			continue
		}
		if nodes[order[0]].Myself {
			s.do(core.Admin{Kind: core.AdminClaim, Slots: free, Epoch: int64(i + 1)})
		}
		order = order[1:]
	}
}

// candidates lists the live primaries that may hold data, in an order that all nodes share.
func candidates(v *topology.View) (nodes []*topology.Node) {
	for i := range v.Nodes {
		if n := &v.Nodes[i]; alive(n) && !n.Witness && n.Role == topology.RolePrimary {
			nodes = append(nodes, n)
		}
	}
	reluctant := func(n *topology.Node) int {
		if n.NoFail {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(nodes, func(a, b *topology.Node) int {
		return cmp.Or(reluctant(a)-reluctant(b), placement.CompareNames(a.Host, b.Host), placement.CompareNames(address(a), address(b)))
	})
	return nodes
}

func place(n *topology.Node, shard int) placement.Node {
	return placement.Node{Zone: n.Zone, Host: n.IP, Shard: shard}
}
