package tolerance

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// FromView describes the cluster as one node sees it. Nodes do not gossip their write requirements,
// so minCopies, the caller's own Node.MinCopies, is assumed for all of them.
func FromView(v *topology.View, minCopies int) Cluster {
	c := Cluster{Unassigned: slot.Count - v.Assigned, VoteHandover: v.Protocol >= bus.Protocol2}
	votes := map[bus.NodeID]int{}
	for i, weight := range v.VoterWeights {
		votes[v.Voters[i]] = weight
		if _, known := v.Find(v.Voters[i]); !known {
			c.Nodes = append(c.Nodes, Node{ID: v.Voters[i].String(), Votes: weight})
		}
	}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.Handshake {
			continue
		}
		out := Node{ID: n.ID.String(), Addr: n.IP + ":" + strconv.Itoa(int(cmp.Or(n.Port, n.TLSPort))), Host: n.IP, Zone: n.Zone,
			OwnsSlots: n.SlotCount > 0, Votes: votes[n.ID], Up: n.Health == topology.Online,
			InSync: n.InSync, NoFailover: n.NoFail, MinCopies: minCopies}
		// Open slots are not gossiped, so only the two ends of a migration know of it.
		out.Importing = slices.ContainsFunc(v.OpenSlots, func(o topology.Open) bool {
			return o.Importing && n.Myself || !o.Importing && o.Peer == n.ID
		})
		if out.Votes > 0 {
			out.Up = !slices.Contains(v.MissingVoters, n.ID)
		} else if len(v.Voters) == 0 && out.OwnsSlots {
			out.Votes = 1 // the slot owners vote until the first configuration is chosen
		}
		if n.Role == topology.RoleReplica {
			out.Primary = n.Primary.String()
		}
		c.Nodes = append(c.Nodes, out)
	}
	return c
}
