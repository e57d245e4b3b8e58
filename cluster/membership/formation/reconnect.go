package formation

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

// reconnect acts on a member's survey. It looks for members at their new addresses, and invites empty seeds, which may know no
// other address than their own. The result is zero unless this node has been removed.
func (m *Machine) reconnect(s *step) Status {
	v := s.View
	var strangers []*Seed // members of this cluster with which the bus cannot connect before a MEET
	acquainted := anyNode(v, func(n *topology.Node) bool { return !n.Myself && heard(n) })
	for i := range s.Survey.Seeds {
		seed := &s.Survey.Seeds[i]
		r := &seed.Report
		switch n := s.node(r.ID); {
		case seed.Err != "":
			searchSilent(s, seed)
		case r.ID == v.Self:
		case !r.Formed:
			if (r.State == Forming || r.State == Joining) && !r.UnclaimedKeys && v.Complete {
				s.do(seed.meet())
			}
		case r.Cluster != v.Cluster.String():
		case n == nil || !r.KnowsCaller:
			strangers = append(strangers, seed)
		default:
			acquainted = true
			if !alive(n) && (n.IP != seed.Host || n.CPort != r.BusPort) {
				s.do(core.Admin{Kind: core.AdminSearch, IP: seed.Host, CPort: r.BusPort})
			}
		}
	}
	// Nodes that were forgotten together still know each other.
	if !v.HasQuorum && slices.ContainsFunc(strangers, func(x *Seed) bool { return x.Report.Serving && !x.Report.KnowsCaller }) {
		acquainted = false
	}
	// A node that is forgotten while it runs stays out. One that starts among strangers was replaced while it was down.
	if m.ready || len(strangers) == 0 || acquainted && !m.returned {
		m.unknown = stopwatch{}
		return Status{}
	}
	if m.unknown.elapsed(s.Now, 0) < s.NodeTimeout && !m.returned {
		return Status{}
	}
	inMyShard := func(id bus.NodeID) bool { n := s.node(id); return n != nil && n.Shard == v.Shard }
	if s.me.SlotCount > 0 && s.Keys > 0 && !slices.ContainsFunc(strangers[0].Report.Owners, inMyShard) {
		st := status(Removed, "the cluster has forgotten this primary, and its keys may be the only copy")
		st.Advice = "Save the keys if you need them. Then restart the node with an empty directory."
		return st
	}
	m.returned = true
	for _, seed := range strangers {
		s.do(seed.meet())
	}
	return Status{}
}

// searchSilent looks for a disconnected member at a seed that has not answered. A member refuses the survey while it loads its data or
// waits for a quorum, but its bus is up. The member is assumed to have kept its ports.
func searchSilent(s *step, seed *Seed) {
	i := slices.IndexFunc(s.View.Nodes, func(n topology.Node) bool {
		return !alive(&n) && !n.Handshake && n.IP != seed.Host && (n.Port == seed.Port || n.TLSPort == seed.Port)
	})
	if i >= 0 && !seed.Unresolved {
		s.do(core.Admin{Kind: core.AdminSearch, IP: seed.Host, CPort: s.View.Nodes[i].CPort})
	}
}
