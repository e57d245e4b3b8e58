package tolerance

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

// sixNodes returns p0, r0, p1, r1, p2, r2. Zone i holds primary i and the replica of the previous shard.
func sixNodes() Cluster {
	c := Cluster{VoteHandover: true}
	for i := range 3 {
		p, r := fmt.Sprint("p", i), fmt.Sprint("r", i)
		c.Nodes = append(c.Nodes,
			Node{ID: p, Addr: p, Host: "primaries", Zone: fmt.Sprint("z", i), OwnsSlots: true, Votes: 2, Up: true, InSync: true},
			Node{ID: r, Addr: r, Host: "replicas", Zone: fmt.Sprint("z", (i+1)%3), Primary: p, Votes: 1, Up: true, InSync: true})
	}
	return c
}

func failing(verdicts []Verdict) (names []string) {
	for _, v := range verdicts {
		if !v.OK {
			names = append(names, v.Name)
		}
	}
	return names
}

func TestSixNodesSurviveTheDocumentedCombinations(t *testing.T) {
	c, survived := sixNodes(), 0
	for mask := 1; mask < 1<<6; mask++ {
		var lost []string
		for i, n := range c.Nodes {
			if mask>>i&1 == 1 {
				lost = append(lost, n.ID)
			}
		}
		if ok, _ := Survives(c, lost...); ok {
			survived++
		}
	}
	assert.Equal(t, 22, survived)
	r := Assess(c)
	assert.Equal(t, Quorum{Total: 9, Live: 9, Needed: 5, Margin: 4}, r.Quorum)
	assert.True(t, AllOK(r.Nodes) && AllOK(r.Zones) && AllOK(r.Stop))
	assert.Equal(t, []string{"primaries"}, failing(r.Hosts))
}

func TestDegradedClusters(t *testing.T) {
	singleShard := func(c *Cluster) { c.Nodes, c.Nodes[1].Votes = c.Nodes[:2], 0 }
	for name, tc := range map[string]struct {
		change      func(*Cluster)
		crash, stop []string
	}{
		"replica down":     {func(c *Cluster) { c.Nodes[1].Up = false }, []string{"p0"}, []string{"p0"}},
		"replica syncing":  {func(c *Cluster) { c.Nodes[1].InSync = false }, []string{"p0"}, []string{"p0"}},
		"no-failover":      {func(c *Cluster) { c.Nodes[1].NoFailover = true }, []string{"p0"}, []string{"p0"}},
		"minimum copies":   {func(c *Cluster) { c.Nodes[0].MinCopies = 2 }, []string{"r0"}, []string{"r0"}},
		"failover pending": {func(c *Cluster) { c.Nodes[0].Up = false }, []string{"r0"}, []string{"p1", "p2", "r0", "r1", "r2"}},
		"first import":     {func(c *Cluster) { c.Nodes = append(c.Nodes, Node{ID: "n", Addr: "n", Up: true, Importing: true}) }, []string{"n"}, []string{"n"}},
		"replica's disk":   {func(c *Cluster) { c.Nodes[1].DiskStalled = true }, []string{"p0"}, []string{"p0"}},
		"primary's disk":   {func(c *Cluster) { c.Nodes[0].DiskStalled = true }, nil, []string{"p0"}},
		"witness's disk": {func(c *Cluster) {
			c.Nodes = append(c.Nodes[:2], Node{ID: "w", Addr: "w", Witness: true, Up: true, Votes: 1, DiskStalled: true})
			c.Nodes[0].Votes = 1
		}, []string{"p0", "r0"}, []string{"p0", "r0"}},
		"single voter":     {singleShard, []string{"p0"}, nil},
		"protocol 1":       {func(c *Cluster) { singleShard(c); c.VoteHandover = false }, []string{"p0"}, []string{"p0"}},
		"unassigned slots": {func(c *Cluster) { singleShard(c); c.Unassigned = 1 }, []string{"p0", "r0"}, []string{"p0", "r0"}},
	} {
		c := sixNodes()
		tc.change(&c)
		r := Assess(c)
		assert.Equal(t, tc.crash, failing(r.Nodes), name)
		assert.Equal(t, tc.stop, failing(r.Stop), name)
	}
}

func TestStalledDisksCostTheVotesButCauseNoOutage(t *testing.T) {
	c := sixNodes()
	for i := range c.Nodes {
		c.Nodes[i].DiskStalled = true
	}
	r := Assess(c)
	assert.Empty(t, r.Outage)
	assert.Zero(t, r.Quorum.Live)
	assert.Len(t, failing(r.Stop), 6)
}
