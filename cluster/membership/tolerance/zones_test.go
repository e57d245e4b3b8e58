package tolerance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// zoned takes one word per shard, with the zone of each node. The primary comes first. A capital letter is a witness.
func zoned(shards string) Cluster {
	var nodes layout
	for i, word := range strings.Fields(shards) {
		for k, zone := range word {
			id := fmt.Sprintf("%02d.%d", i, k)
			n := Node{ID: id, Addr: id, Zone: strings.ToLower(string(zone)), Witness: zone < 'a', Up: true, InSync: true}
			if k > 0 {
				n.Primary = fmt.Sprintf("%02d.0", i)
			}
			n.OwnsSlots = k == 0 && !n.Witness
			nodes = append(nodes, n)
		}
	}
	return Cluster{Nodes: nodes.withPlannedVotes()}
}

// apply carries out a remedy, and lets the policy assign the votes.
func apply(c Cluster, r *Remedy) Cluster {
	nodes, promote := layout(slices.Clone(c.Nodes)), slices.Clone(r.Promote)
	for i, added := range r.Add {
		id := fmt.Sprint("added-", i)
		nodes = append(nodes, Node{ID: id, Addr: id, Zone: added.Zone, Primary: added.Primary, Up: true, InSync: true})
		if added.Promote {
			promote = append(promote, id)
		}
	}
	for _, id := range promote {
		old := nodes[nodes.index(id)].Primary
		for i := range nodes {
			if n := &nodes[i]; n.ID == id {
				n.OwnsSlots, n.Primary = true, ""
			} else if n.ID == old || n.Primary == old {
				n.OwnsSlots, n.Primary = false, id
			}
		}
	}
	return Cluster{Nodes: nodes.withPlannedVotes()}
}

func lacksVotesWithoutAZone(c Cluster) bool {
	return slices.ContainsFunc(Assess(c).Zones, func(v Verdict) bool { return strings.HasPrefix(v.Reason, "no quorum") })
}

func TestZoneRisk(t *testing.T) {
	for shards, want := range map[string]*ZoneRisk{
		"abc":       nil,
		"ab bc ca":  nil,
		"ab ab ba":  nil, // two zones cannot be repaired
		"ab ba C":   nil,
		"abc ab bc": {Zone: "a", Votes: 9, Total: 17, Remedy: &Remedy{Promote: []string{"00.2"}}},
		"aabc":      {Zone: "a", Votes: 3, Total: 5, Remedy: &Remedy{Promote: []string{"00.2"}}},
		"aab C":     {Zone: "a", Votes: 3, Total: 5, Remedy: &Remedy{Promote: []string{"00.2"}}},
	} {
		require.Equal(t, want, FindZoneRisk(zoned(shards), nil), shards)
	}
}

func TestZoneRiskAfterAChange(t *testing.T) {
	c := zoned("abc ab bc")
	c.Nodes[5].OwnsSlots = false
	c.Nodes = layout(c.Nodes).withPlannedVotes()
	risk := FindZoneRisk(c, func(nodes []Node) []Node {
		nodes[5].OwnsSlots = true
		return nodes
	})
	require.Equal(t, FindZoneRisk(zoned("abc ab bc"), nil), risk)
	require.False(t, c.Nodes[5].OwnsSlots)
}

func TestZoneRiskOfPinnedAndFailedVoters(t *testing.T) {
	c := zoned("ab bc ca")
	for i := range c.Nodes {
		c.Nodes[i].Votes = 0
	}
	c.Nodes[0].Votes, c.Nodes[2].Votes, c.Nodes[5].Votes = 1, 1, 1
	require.Equal(t, &ZoneRisk{Zone: "a", Votes: 2, Total: 3, Pinned: true, Remedy: &Remedy{}}, FindZoneRisk(c, nil))
	require.Nil(t, FindZoneRisk(Cluster{Nodes: c.Nodes, VotesChanging: true}, nil))
	c.Nodes[1].Up = false
	require.Nil(t, FindZoneRisk(c, nil))
}

func TestRemediesWork(t *testing.T) {
	r, risks, remedies := rand.New(rand.NewPCG(1, 0)), 0, 0
	for range 500 {
		var shards []string
		for range 1 + r.IntN(6) {
			var word []byte
			for range 1 + r.IntN(3) {
				word = append(word, "aabc"[r.IntN(4)])
			}
			shards = append(shards, string(word))
		}
		name := strings.Join(append(shards, []string{"C"}[:r.IntN(2)]...), " ")
		c := zoned(name)
		risk := FindZoneRisk(c, nil)
		require.Equal(t, SpansZones(layout(c.Nodes).zones()) && lacksVotesWithoutAZone(c), risk != nil, name)
		if risk == nil {
			continue
		}
		risks++
		if risk.Remedy != nil {
			remedies++
			require.False(t, lacksVotesWithoutAZone(apply(c, risk.Remedy)), "%s: %+v", name, risk.Remedy)
		}
	}
	require.Greater(t, risks, 50)
	require.Equal(t, risks, remedies)
}

func TestRemedyForALargeCluster(t *testing.T) {
	c := zoned(strings.Repeat("ab ac ", 16))
	risk := FindZoneRisk(c, nil)
	require.Empty(t, risk.Remedy.Add)
	require.False(t, lacksVotesWithoutAZone(apply(c, risk.Remedy)))
}
