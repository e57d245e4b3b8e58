package health

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/feature"
)

// FromView describes the cluster as one node sees it, with that node's own report. Nodes do not gossip their write requirements,
// so minCopies, the caller's own Member.MinCopies, is assumed for all of them.
func FromView(v *topology.View, own Report, minCopies int) Cluster {
	c := Cluster{VoteHandover: v.Protocol >= bus.Protocol2}
	if v.State != topology.StateOK {
		own.ClusterDown = cmp.Or(v.Reason, "cluster_state is fail")
	}
	if !v.Serving {
		own.NotServing = v.NotServing
	}
	own.Wait = v.Wait.Text
	votes := map[bus.NodeID]int{}
	for i, weight := range v.VoterWeights {
		votes[v.Voters[i]] = weight
		if _, known := v.Find(v.Voters[i]); !known {
			c.LostVotes = append(c.LostVotes, weight)
		}
	}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.Handshake {
			continue
		}
		m := Member{
			ID: n.ID.String(), Addr: n.IP + ":" + strconv.Itoa(int(cmp.Or(n.Port, n.TLSPort))), Host: n.IP, Zone: n.Zone,
			Replica: n.Role == topology.RoleReplica, Witness: n.Witness, Votes: votes[n.ID], MinCopies: minCopies,
			NoFailover: n.NoFail, InSync: n.InSync, Failed: n.Health == topology.Failed,
		}
		if n.Health == topology.Suspect || !m.Failed && slices.Contains(v.MissingVoters, n.ID) {
			m.Unreachable = "it does not answer on the cluster bus"
		}
		for _, r := range n.Ranges {
			m.Slots.AddRange(r)
		}
		// Open slots are not gossiped, so only the two ends of a migration know of it.
		m.Importing = slices.ContainsFunc(v.OpenSlots, func(o topology.Open) bool {
			return o.Importing && n.Myself || !o.Importing && o.Peer == n.ID
		})
		if len(v.Voters) == 0 && n.SlotCount > 0 {
			m.Votes = 1 // the slot owners vote until the first configuration is chosen
		}
		if m.Replica {
			m.Primary = n.Primary.String()
		}
		if n.Outdated {
			c.Observed = append(c.Observed, UpgradeNeeded.Findingf(m.ID, "node %s %s", m.Addr, feature.BelowFloor))
		}
		if n.DiskStalled {
			own.StalledDisks = append(own.StalledDisks, m.ID)
		}
		if n.Myself {
			m.Report = &own
		}
		c.Members = append(c.Members, m)
	}
	return c
}
