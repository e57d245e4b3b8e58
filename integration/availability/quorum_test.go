package availability

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/integration/proc"
)

// A shape says which node of each shard is killed: the primary, the replica, or none. The first
// three are the largest survivable shapes; with their subsets they make up 22 of the 26 failure sets.
func TestSimultaneousFailures(t *testing.T) {
	t.Parallel()
	shapes := []string{"RRR", "RPR", "P-P"}
	if soak {
		shapes = append(shapes, "R--", "-RR", "--P", "PR-", "PP-", "-PP", "PRR", "RRP")
	}
	for _, mode := range []string{"async", "strict"} {
		for _, history := range []string{"new", "failed-over"} {
			for _, shape := range shapes {
				t.Run(mode+"/"+history+"/"+shape, func(t *testing.T) {
					t.Parallel()
					c, primaries, replicas := sixNodes(t, shortTimeout, "--cluster-consistency", mode)
					if history == "failed-over" {
						for i := range primaries {
							c.failover(primaries[i], replicas[i])
						}
						primaries, replicas = replicas, primaries
						c.awaitAll("has its shard in sync", func(n *node) bool { return n.info("in_sync") == "2" })
						c.awaitSettled()
					}
					var victims []*node
					for i, role := range shape {
						if n, ok := map[rune]*node{'P': primaries[i], 'R': replicas[i]}[role]; ok {
							victims = append(victims, n)
						}
					}
					c.kill(victims...)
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
		c.failover(primaries[i], replicas[i])
	}
	for _, demoted := range [][]*node{primaries[1:], primaries[:1]} {
		c.stop(demoted...)
		c.outliveLeases()
		c.requireServing()
	}
}

func TestPrimariesCrashInTurn(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, shortTimeout)
	for _, p := range primaries {
		c.kill(p)
		c.requireServing()
		c.await("the replaced primary shows as master,fail", func() bool {
			return slices.Equal(replicas[0].view(p).Flags, []string{"master", "fail"})
		})
	}
	c.outliveLeases()
	c.requireServing()
}

func TestLeavingNodesHandOverTheirVotes(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(c *cluster, entry, n *node){
		"del-node": func(c *cluster, entry, n *node) { c.tool("del-node", entry.addr(), n.id, "--yes") },
		"redis-cli": func(c *cluster, entry, n *node) {
			proc.Redis(c.t)
			c.mustRun("redis-cli", "--cluster", "del-node", entry.addr(), n.id)
		},
		"FORGET": func(c *cluster, _, n *node) { c.forget(n) },
		"RESET":  func(_ *cluster, _, n *node) { n.must("CLUSTER", "RESET", "HARD") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, primaries, replicas := sixNodes(t, shortTimeout)
			for i := range primaries {
				c.failover(primaries[i], replicas[i])
			}
			for _, n := range primaries {
				remove(c, replicas[0], n)
				c.kill(n)
			}
			c.outliveLeases()
			c.requireServing()
			c.forget(primaries...)
			c.tool("check", replicas[0].addr())
		})
	}
}

// With the long node timeout, this also shows that a voter change blocks neither writes nor failovers.
func TestAllNodesAreReplacedOneAtATime(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, longTimeout)
	replace := func(old, primary *node) *node {
		c.tool("del-node", primary.addr(), old.id, "--yes")
		c.kill(old)
		n := c.newNode().start()
		c.tool("add-node", n.addr(), primary.addr(), "--replica-of", primary.id, "--yes")
		c.requireServing()
		return n
	}
	for i, primary := range primaries {
		successor := replace(replicas[i], primary)
		c.failover(primary, successor)
		replace(primary, successor)
	}
	assert.NotContains(t, c.tool("check", c.running()[0].addr()), "missing voters")
}

func TestScaleInFromSevenShardsToThree(t *testing.T) {
	t.Parallel()
	proc.Redis(t)
	c, keep := threeNodes(t, "--cluster-allow-replica-migration", "no")
	extra := []string{"d", "e", "f", "g"}
	c.tags = append(c.tags, extra...)
	var leave []*node
	for _, tag := range extra {
		n := c.join(c.newNode().start(), keep[0])
		c.moveSlot(tag, c.primaryOf(tag), n)
		leave = append(leave, n)
	}
	c.awaitSettled()
	c.write()
	for i, n := range leave {
		c.moveSlot(extra[i], n, keep[0])
	}
	for _, n := range leave {
		c.mustRun("redis-cli", "--cluster", "del-node", keep[0].addr(), n.id)
	}
	c.kill(leave...)
	c.outliveLeases()
	c.requireServing()
}

func TestLosingOneOfThreeZones(t *testing.T) {
	t.Parallel()
	for _, shards := range []int{3, 9} { // nine primaries are more than the voter set holds
		if shards > 3 && !soak {
			continue
		}
		c := newCluster(t, shortTimeout)
		zones := map[string][]*node{}
		for i := range 2 * shards { // in this order, placement by host alone keeps each shard in one zone
			zone := fmt.Sprint("zone-", i%3)
			zones[zone] = append(zones[zone], c.newNode("--availability-zone", zone).start())
		}
		c.create(1, c.nodes)
		n := zones["zone-1"][0]
		assert.Equal(t, "zone-1", n.info("availability_zone"))
		assert.Contains(t, n.must("HELLO", "2"), "availability_zone zone-1")
		assert.Contains(t, n.must("CLUSTER", "SHARDS"), "availability-zone zone-2")
		assert.Contains(t, n.must("CLUSTER", "SLOTS"), "availability-zone zone-2")

		added := c.newNode("--availability-zone", "zone-0").start()
		c.tool("add-node", added.addr(), n.addr(), "--replica", "--yes")
		for _, neighbor := range zones["zone-0"] {
			assert.NotEqual(t, cmp.Or(n.view(neighbor).Primary, neighbor.id), n.view(added).Primary, "that shard has a copy in the zone")
		}
		c.awaitSettled()
		c.kill(append(zones["zone-0"], added)...)
		c.outliveLeases()
		c.requireServing()
	}
}
