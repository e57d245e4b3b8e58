//go:build integration

package availability

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/integration/internal/sample"
	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
)

// A shape says which node of each shard is killed: the primary, the replica, or none. The first
// three are the largest survivable shapes; with their subsets they make up 22 of the 26 failure sets.
func TestSimultaneousFailures(t *testing.T) {
	t.Parallel()
	shapes := []string{"RRR", "RPR", "P-P"}
	if soak.Enabled() {
		shapes = append(shapes, "R--", "-RR", "--P", "PR-", "PP-", "-PP", "PRR", "RRP")
	}
	histories := []string{"new", "failed-over"}
	for i, mode := range []string{"async", "strict"} {
		for j, history := range histories {
			for column, shape := range shapes {
				if !sample.Includes(i*len(histories)+j, column, len(shapes)) {
					continue
				}
				t.Run(mode+"/"+history+"/"+shape, func(t *testing.T) {
					t.Parallel()
					c, primaries, replicas := sixNodes(t, shortTimeout, "--cluster-consistency", mode)
					if history == "failed-over" {
						for i := range primaries {
							c.Failover(primaries[i], replicas[i])
						}
						primaries, replicas = replicas, primaries
						c.AwaitAll("has its shard in sync", func(n *proc.Node) bool { return n.ClusterInfo("in_sync") == "2" })
						c.awaitSettled()
					}
					var victims []*proc.Node
					for i, role := range shape {
						if n, ok := map[rune]*proc.Node{'P': primaries[i], 'R': replicas[i]}[role]; ok {
							victims = append(victims, n)
						}
					}
					c.Kill(victims...)
					c.outliveLeases()
					c.requireServing()
				})
			}
		}
	}
}

func TestSiteSwitch(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, shortTimeout)
	for i := range primaries {
		c.Failover(primaries[i], replicas[i])
	}
	for _, demoted := range [][]*proc.Node{primaries[1:], primaries[:1]} {
		c.Stop(demoted...)
		c.outliveLeases()
		c.requireServing()
	}
}

func TestPrimariesCrashInTurn(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, shortTimeout)
	for _, p := range primaries {
		c.Kill(p)
		c.requireServing()
		c.Await("the replaced primary shows as master,fail", func() bool {
			return slices.Equal(replicas[0].View(p).Flags, []string{"master", "fail"})
		})
		c.awaitSettled() // the successor serves a few disk syncs before it has a primary's votes
	}
	c.outliveLeases()
	c.requireServing()
}

func TestLeavingNodesHandOverTheirVotes(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(c *cluster, entry, n *proc.Node){
		"del-node": func(c *cluster, entry, n *proc.Node) { c.Tool("del-node", entry.Addr(), n.ID, "--yes") },
		"redis-cli": func(c *cluster, entry, n *proc.Node) {
			proc.Redis(c.T)
			c.MustRun("redis-cli", "--cluster", "del-node", entry.Addr(), n.ID)
		},
		"FORGET": func(c *cluster, _, n *proc.Node) { c.Forget(n) },
		"RESET":  func(_ *cluster, _, n *proc.Node) { n.MustRetry("CLUSTER", "RESET", "HARD") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, primaries, replicas := sixNodes(t, shortTimeout)
			for i := range primaries {
				c.Failover(primaries[i], replicas[i])
			}
			for _, n := range primaries {
				remove(c, replicas[0], n)
				c.Kill(n)
			}
			c.outliveLeases()
			c.requireServing()
			c.Forget(primaries...)
			c.Tool("check", replicas[0].Addr())
		})
	}
}

// With the long node timeout, this also shows that a voter change blocks neither writes nor failovers.
func TestAllNodesAreReplacedOneAtATime(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, proc.Forever)
	replace := func(old, primary *proc.Node) *proc.Node {
		c.Tool("del-node", primary.Addr(), old.ID, "--yes")
		c.Kill(old)
		n := c.newNode().Start()
		c.Tool("add-node", n.Addr(), primary.Addr(), "--replica-of", primary.ID, "--yes")
		c.requireServing()
		return n
	}
	for i, primary := range primaries {
		successor := replace(replicas[i], primary)
		c.Failover(primary, successor)
		replace(primary, successor)
	}
	assert.NotContains(t, c.Tool("check", c.Running()[0].Addr()), "missing voters")
}

func TestScaleInFromSevenShardsToThree(t *testing.T) {
	t.Parallel()
	proc.Redis(t)
	c, keep := threeNodes(t, "--cluster-allow-replica-migration", "no")
	extra := []string{"d", "e", "f", "g"}
	c.tags = append(c.tags, extra...)
	var leave []*proc.Node
	for _, tag := range extra {
		n := c.Join(c.newNode().Start(), keep[0])
		c.moveSlot(tag, c.primaryOf(tag), n)
		leave = append(leave, n)
	}
	c.awaitSettled()
	c.write()
	for i, n := range leave {
		c.moveSlot(extra[i], n, keep[0])
	}
	for _, n := range leave {
		c.MustRun("redis-cli", "--cluster", "del-node", keep[0].Addr(), n.ID)
	}
	c.Kill(leave...)
	c.outliveLeases()
	c.requireServing()
}

func TestLosingOneOfThreeZones(t *testing.T) {
	t.Parallel()
	for _, shards := range []int{3, 9} { // nine primaries are more than the voter set holds
		if shards > 3 && !soak.Enabled() {
			continue
		}
		c := newCluster(t, shortTimeout)
		zones := map[string][]*proc.Node{}
		for i := range 2 * shards { // in this order, placement by host alone keeps each shard in one zone
			zone := fmt.Sprint("zone-", i%3)
			zones[zone] = append(zones[zone], c.newNode("--availability-zone", zone).Start())
		}
		c.create(1)
		n := zones["zone-1"][0]
		assert.Equal(t, "zone-1", n.Info("availability_zone"))
		assert.Contains(t, n.MustRetry("HELLO", "2"), "availability_zone zone-1")
		assert.Contains(t, n.MustRetry("CLUSTER", "SHARDS"), "availability-zone zone-2")
		assert.Contains(t, n.MustRetry("CLUSTER", "SLOTS"), "availability-zone zone-2")

		added := c.newNode("--availability-zone", "zone-0").Start()
		c.Tool("add-node", added.Addr(), n.Addr(), "--replica", "--yes")
		for _, neighbor := range zones["zone-0"] {
			assert.NotEqual(t, cmp.Or(n.View(neighbor).Primary, neighbor.ID), n.View(added).Primary, "that shard has a copy in the zone")
		}
		c.awaitSettled()
		c.Kill(append(zones["zone-0"], added)...)
		c.outliveLeases()
		c.requireServing()
	}
}
