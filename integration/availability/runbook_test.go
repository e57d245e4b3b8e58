//go:build integration

package availability

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/members"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/integration/proc"
)

func TestForgettingDeadPrimariesFreesTheirSlots(t *testing.T) {
	t.Parallel()
	ranges := [][]string{{"0", "5460"}, {"5461", "10922"}}
	for name, lost := range map[string]int{"minority": 1, "majority": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, nodes := threeNodes(t)
			c.Kill(nodes[:lost]...)
			c.AwaitSuspected(nodes[:lost]...)
			c.Forget(nodes[:lost]...)
			for i := range lost {
				delete(c.acked, c.tags[i])
				n := c.Join(c.newNode().Start(), nodes[2])
				c.Await("the slots are free", func() bool { return n.Do("CLUSTER", "ADDSLOTSRANGE", ranges[i][0], ranges[i][1]) == "OK" })
			}
			c.requireServing()
		})
	}
}

func TestLostShardRejoinsFromItsRDB(t *testing.T) {
	t.Parallel()
	c, nodes := threeNodes(t)
	entry, dead := nodes[0], nodes[2]
	dead.MustRetry("SAVE")
	c.Kill(dead)
	c.AwaitSuspected(dead)
	assert.Contains(t, c.ToolFails("fix", entry.Addr(), "--yes"), "Recover a lost shard", "with a quorum, fix discards no shard")
	assert.Contains(t, c.ToolFails("del-node", entry.Addr(), dead.ID, "--yes"), "--drop-slots")
	c.Tool("del-node", entry.Addr(), dead.ID, "--yes", "--drop-slots")

	restored := c.newNode()
	restored.WriteFile("dump.rdb", dead.ReadFile("dump.rdb"))
	c.Join(restored.Start(), entry)
	c.Tool("fix", entry.Addr(), "--yes") // assigns the slots that had no keys
	c.requireServing()
}

func TestTakeoverRecoversFromLosingAllPrimaries(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, shortTimeout)
	c.Kill(primaries...)
	c.AwaitSuspected(primaries...)
	for _, r := range replicas {
		r.MustRetry("CLUSTER", "FAILOVER", "TAKEOVER")
	}
	c.requireServing()
	c.Forget(primaries...)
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
			var dead []*proc.Node
			surviving := map[string][]string{}
			for i, n := range c.Nodes {
				if tag := c.tags[i%3]; slices.Contains(survivors, i) {
					surviving[tag] = c.acked[tag]
				} else {
					dead = append(dead, n)
				}
			}
			c.acked = surviving
			c.Kill(dead...)
			if left := c.Running(); name == "restarted" {
				c.Stop(left...)
				c.Start(left...)
			}
			entry := c.Nodes[survivors[0]]

			out := c.ToolFails("fix", entry.Addr())
			assert.Regexp(t, `(?s)gone for good.*form a new quorum.*nothing was changed`, out)
			assert.Equal(t, len(surviving) < 3, strings.Contains(out, "THEY COME BACK EMPTY"), out)
			out = c.ToolFails("check", entry.Addr())
			assert.Regexp(t, "lost its quorum; missing voters: .*"+dead[0].ID, out)
			assert.Contains(t, out, "sextant cluster fix")

			c.Tool("fix", entry.Addr(), "--yes")
			c.Tool("check", entry.Addr())
			c.requireServing()
		})
	}
}

func TestNodesFindEachOtherAtNewAddresses(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("needs all of 127.0.0.0/8 on the loopback interface")
	}
	for name, readdress := range map[string]func(i int, n *proc.Node){
		"swapped": func(i int, n *proc.Node) { n.Host = fmt.Sprint("127.0.1.", (i+1)%6+1) },
		"edited in nodes.conf": func(i int, n *proc.Node) {
			n.Host = fmt.Sprint("127.0.2.", i+1)
			n.WriteFile("nodes.conf", strings.ReplaceAll(n.ReadFile("nodes.conf"), "127.0.1.", "127.0.2."))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, shortTimeout, "--appendonly", "yes")
			for i := range 6 {
				n := c.newNode()
				n.Host, n.Port = fmt.Sprint("127.0.1.", i+1), c.Nodes[0].Port
				n.Start()
			}
			c.create(1)
			c.Stop(c.Nodes[3:]...)
			c.Stop(c.Nodes[:3]...)
			for i, n := range c.Nodes {
				readdress(i, n)
				n.Start()
			}
			c.requireServing()
			c.AwaitAll("replicates", func(n *proc.Node) bool {
				return n.Info("connected_slaves") == "1" || n.Info("master_link_status") == "up"
			})
		})
	}
}

func TestReplicaOfAPrimaryWithoutSlotsSynchronizes(t *testing.T) {
	t.Parallel()
	c, nodes := threeNodes(t)
	primary := c.Join(c.newNode().Start(), nodes[0])
	c.addReplica(primary)
	c.moveSlot(c.tags[0], nodes[0], primary)
	c.write()
	c.Kill(primary)
	c.requireServing()
}

func TestDeadReplicaIsReplaced(t *testing.T) {
	t.Parallel()
	c, primaries, replicas := sixNodes(t, shortTimeout)
	entry, dead := primaries[0].Addr(), replicas[1]
	c.Kill(dead)
	replacement := c.newNode().Start()
	assert.Contains(t, c.Tool("add-node", replacement.Addr(), entry, "--replica", "--yes"), dead.ID+") is unreachable")
	assert.True(t, replacement.Replicates(primaries[1]), "the shard that lost its replica gets the new one")

	// Removing the dead node must not reset another that has its address now.
	squatter := c.newNode()
	squatter.Port = dead.Port
	squatter.Start()
	c.Tool("del-node", entry, dead.ID, "--yes")
	assert.Equal(t, squatter.ID, squatter.MustRetry("CLUSTER", "MYID"))
	c.Tool("check", entry)
	c.Kill(primaries[1])
	c.requireServing()
}

func TestRedisCLIRecoversALostMajority(t *testing.T) {
	t.Parallel()
	proc.Redis(t)
	c := newCluster(t, shortTimeout)
	nodes := c.formSkewed() // redis-cli repairs one slot at a time
	c.awaitSettled()
	c.write()
	c.Kill(nodes[1:]...)
	c.AwaitSuspected(nodes[1:]...)
	c.acked = map[string][]string{c.tags[0]: c.acked[c.tags[0]]}
	c.MustRun("sh", "-c", "yes yes | redis-cli --cluster fix "+nodes[0].Addr()+" --cluster-fix-with-unreachable-masters")
	c.requireServing()
}

func TestNodeThatReturnsBeforeConfirmationIsKept(t *testing.T) {
	t.Parallel()
	c, nodes := threeNodes(t, durable...)
	ctx, entry := t.Context(), nodes[0].Addr()
	c.Kill(nodes[1:]...)
	c.AwaitSuspected(nodes[1:]...)
	fix, err := members.PlanFix(ctx, session.Options{}, entry, members.MoveOptions{})
	require.NoError(t, err)
	removal, err := members.PlanDelNode(ctx, session.Options{}, entry, nodes[1].ID, members.DelOptions{DropSlots: true})
	require.NoError(t, err)

	c.Start(nodes[1:]...)
	_, err = fix.Apply(ctx)
	assert.ErrorContains(t, err, "is back")
	_, err = removal.Apply(ctx)
	assert.ErrorContains(t, err, "is back")
	c.requireServing()
}
