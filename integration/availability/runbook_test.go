package availability

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/admin"
	"github.com/sextantdb/sextant/integration/proc"
)

func TestForgettingDeadPrimariesFreesTheirSlots(t *testing.T) {
	t.Parallel()
	ranges := [][]string{{"0", "5460"}, {"5461", "10922"}}
	for name, lost := range map[string]int{"minority": 1, "majority": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, nodes := threeNodes(t)
			c.kill(nodes[:lost]...)
			c.awaitSuspected(nodes[:lost]...)
			c.forget(nodes[:lost]...)
			for i := range lost {
				delete(c.acked, c.tags[i])
				n := c.join(c.newNode().start(), nodes[2])
				c.await("the slots are free", func() bool { return n.do("CLUSTER", "ADDSLOTSRANGE", ranges[i][0], ranges[i][1]) == "OK" })
			}
			c.requireServing()
		})
	}
}

func TestLostShardRejoinsFromItsRDB(t *testing.T) {
	t.Parallel()
	c, nodes := threeNodes(t)
	entry, dead := nodes[0], nodes[2]
	dead.must("SAVE")
	c.kill(dead)
	c.awaitSuspected(dead)
	assert.Contains(t, c.toolFails("fix", entry.addr(), "--yes"), "--drop-slots", "with a quorum, fix discards no shard")
	assert.Contains(t, c.toolFails("del-node", entry.addr(), dead.id, "--yes"), "--drop-slots")
	c.tool("del-node", entry.addr(), dead.id, "--yes", "--drop-slots")

	restored := c.newNode()
	restored.writeFile("dump.rdb", dead.readFile("dump.rdb"))
	c.join(restored.start(), entry)
	c.tool("fix", entry.addr(), "--yes") // assigns the slots that had no keys
	c.requireServing()
}

func TestTakeoverRecoversFromLosingAllPrimaries(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, shortTimeout)
	c.kill(primaries...)
	c.awaitSuspected(primaries...)
	for _, r := range replicas {
		r.must("CLUSTER", "FAILOVER", "TAKEOVER")
	}
	c.requireServing()
	c.forget(primaries...)
	c.outliveLeases()
	c.requireServing()
}

func TestFixRecoversALostQuorum(t *testing.T) {
	t.Parallel()
	// Nodes 0 to 2 are the primaries, and nodes 3 to 5 their replicas.
	for name, survivors := range map[string][]int{"all replicas": {3, 4, 5}, "one shard": {3, 0}, "two shards": {1, 5}, "one replica": {4}, "restarted": {3, 4}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, _, _ := sixNodes(t, shortTimeout, "--save", "3600 1")
			var dead []*node
			surviving := map[string][]string{}
			for i, n := range c.nodes {
				if tag := c.tags[i%3]; slices.Contains(survivors, i) {
					surviving[tag] = c.acked[tag]
				} else {
					dead = append(dead, n)
				}
			}
			c.acked = surviving
			c.kill(dead...)
			if left := c.running(); name == "restarted" {
				c.stop(left...)
				c.start(left...)
			}
			entry := c.nodes[survivors[0]]

			out := c.toolFails("fix", entry.addr())
			assert.Regexp(t, `(?s)gone for good.*form a new quorum.*nothing was changed`, out)
			assert.Equal(t, len(surviving) < 3, strings.Contains(out, "KEYS ARE LOST"), out)
			out = c.toolFails("check", entry.addr())
			assert.Regexp(t, "lost its quorum; missing voters: .*"+dead[0].id, out)
			assert.Contains(t, out, "sextant cluster fix")

			c.tool("fix", entry.addr(), "--yes")
			c.tool("check", entry.addr())
			c.requireServing()
		})
	}
}

func TestNodesFindEachOtherAtNewAddresses(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("needs all of 127.0.0.0/8 on the loopback interface")
	}
	for name, readdress := range map[string]func(i int, n *node){
		"swapped": func(i int, n *node) { n.ip = fmt.Sprint("127.0.1.", (i+1)%6+1) },
		"edited in nodes.conf": func(i int, n *node) {
			n.ip = fmt.Sprint("127.0.2.", i+1)
			n.writeFile("nodes.conf", strings.ReplaceAll(n.readFile("nodes.conf"), "127.0.1.", "127.0.2."))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, shortTimeout, "--appendonly", "yes")
			for i := range 6 {
				n := c.newNode()
				n.ip, n.port = fmt.Sprint("127.0.1.", i+1), c.nodes[0].port
				n.start()
			}
			c.create(1, c.nodes)
			c.stop(c.nodes[3:]...)
			c.stop(c.nodes[:3]...)
			for i, n := range c.nodes {
				readdress(i, n)
				n.start()
			}
			c.requireServing()
			c.awaitAll("replicates", func(n *node) bool { return n.info("connected_slaves") == "1" || n.info("master_link_status") == "up" })
		})
	}
}

func TestReplicaOfAPrimaryWithoutSlotsSynchronizes(t *testing.T) {
	t.Parallel()
	c, nodes := threeNodes(t)
	primary := c.join(c.newNode().start(), nodes[0])
	c.addReplica(primary)
	c.moveSlot(c.tags[0], nodes[0], primary)
	c.write()
	c.kill(primary)
	c.requireServing()
}

func TestDeadReplicaIsReplaced(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, shortTimeout)
	entry, dead := primaries[0].addr(), replicas[1]
	c.kill(dead)
	replacement := c.newNode().start()
	assert.Contains(t, c.tool("add-node", replacement.addr(), entry, "--replica", "--yes"), dead.id+") is unreachable")
	assert.True(t, replacement.replicates(primaries[1]), "the shard that lost its replica gets the new one")

	// Removing the dead node must not reset another that has its address now.
	squatter := c.newNode()
	squatter.port = dead.port
	squatter.start()
	c.tool("del-node", entry, dead.id, "--yes")
	assert.Equal(t, squatter.id, squatter.must("CLUSTER", "MYID"))
	c.tool("check", entry)
	c.kill(primaries[1])
	c.requireServing()
}

func TestRedisCLIRecoversALostMajority(t *testing.T) {
	t.Parallel()
	proc.Redis(t)
	c := newCluster(t, shortTimeout)
	nodes := c.formSkewed() // redis-cli repairs one slot at a time
	c.awaitSettled()
	c.write()
	c.kill(nodes[1:]...)
	c.awaitSuspected(nodes[1:]...)
	c.acked = map[string][]string{c.tags[0]: c.acked[c.tags[0]]}
	c.mustRun("sh", "-c", "yes yes | redis-cli --cluster fix "+nodes[0].addr()+" --cluster-fix-with-unreachable-masters")
	c.requireServing()
}

func TestNodeThatReturnsBeforeConfirmationIsKept(t *testing.T) {
	t.Parallel()
	c, nodes := threeNodes(t, durable...)
	ctx, entry := t.Context(), nodes[0].addr()
	c.kill(nodes[1:]...)
	c.awaitSuspected(nodes[1:]...)
	fix, err := admin.PlanFix(ctx, admin.Options{}, entry, admin.MoveOptions{})
	require.NoError(t, err)
	removal, err := admin.PlanDelNode(ctx, admin.Options{}, entry, nodes[1].id, admin.DelOptions{DropSlots: true})
	require.NoError(t, err)

	c.start(nodes[1:]...)
	_, err = fix.Apply(ctx)
	assert.ErrorContains(t, err, "is back")
	_, err = removal.Apply(ctx)
	assert.ErrorContains(t, err, "is back")
	c.requireServing()
}
