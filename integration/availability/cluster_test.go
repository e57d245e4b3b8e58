//go:build integration

// Package availability tests with real processes that a cluster keeps serving, and keeps its data,
// through failures, maintenance and upgrades.
//
// The tests wait for conditions and do not measure time. To show that an operation does not wait
// for the node timeout, a test sets a node timeout of proc.Forever. A failed test
// prints the directory that holds the logs and data of its nodes.
package availability

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/internal/quiet"
	"github.com/sextantdb/sextant/integration/proc"
)

// shortTimeout is the usual node timeout.
const shortTimeout = 2 * time.Second

var ownAddresses bool // set by partitionable before the test starts a node

func TestMain(m *testing.M) {
	quiet.RequireForPackage()
	// The tests mostly sleep, so more of them than there are CPUs can run at once.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	proc.Main(m)
}

// cluster is a set of nodes and the data they have acknowledged. One goroutine owns it.
type cluster struct {
	*proc.Cluster
	nodeTimeout time.Duration

	tags  []string            // hash tags that together reach every shard
	acked map[string][]string // keys by tag; the value of a key is its name
}

func newCluster(t *testing.T, nodeTimeout time.Duration, directives ...string) *cluster {
	dir, err := os.MkdirTemp(os.Getenv("SOAK_DIR"), "sextant-availability-")
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("logs and data: %s", dir)
		} else {
			assert.NoError(t, os.RemoveAll(dir))
		}
	})
	nodes := proc.NewCluster(t, append([]string{"--protected-mode", "no", "--logfile", "log", "--save", "", "--repl-diskless-sync-delay", "0",
		"--cluster-node-timeout", strconv.FormatInt(nodeTimeout.Milliseconds(), 10)}, directives...)...)
	nodes.Dir = dir
	return &cluster{Cluster: nodes, nodeTimeout: nodeTimeout,
		tags: []string{"b", "c", "a"}, acked: map[string][]string{}} // one tag in each third of the slots, in order
}

// newNode is NewNode, with an address of its own in a partitionable test.
func (c *cluster) newNode(directives ...string) *proc.Node {
	n := c.NewNode(directives...)
	if ownAddresses {
		n.Host = fmt.Sprintf("127.1.%d.%d", n.Port>>8, n.Port&0xff)
	}
	return n
}

// sixNodes starts three shards with data. replicas[i] replicates primaries[i], which serves c.tags[i].
func sixNodes(t *testing.T, nodeTimeout time.Duration, directives ...string) (c *cluster, primaries, replicas []*proc.Node) {
	c = newCluster(t, nodeTimeout, directives...)
	c.startNodes(6)
	nodes := c.create(1)
	return c, nodes[:3:3], nodes[3:]
}

// threeNodes starts three shards with data and without replicas.
func threeNodes(t *testing.T, directives ...string) (*cluster, []*proc.Node) {
	c := newCluster(t, shortTimeout, directives...)
	c.startNodes(3)
	return c, c.create(0)
}

func (c *cluster) startNodes(count int) (nodes []*proc.Node) {
	for range count {
		nodes = append(nodes, c.newNode().Start())
	}
	return nodes
}

// create forms a cluster of all nodes with their own version of the tool, and writes data to it.
func (c *cluster) create(replicas int) []*proc.Node {
	c.Create(replicas)
	c.write()
	return slices.Clone(c.Nodes)
}

// formSkewed forms a cluster of three primaries with plain commands. The second and the third have
// only the slot of their tag.
func (c *cluster) formSkewed() []*proc.Node {
	nodes := c.startNodes(1)
	nodes[0].MustRetry("CLUSTER", "ADDSLOTSRANGE", "0", "7364", "7366", "15494", "15496", "16383")
	for i, tag := range c.tags[1:] {
		n := c.newNode().Start()
		n.MustRetry("CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
		n.MustRetry("CLUSTER", "ADDSLOTS", slotOf(tag))
		nodes = append(nodes, c.Join(n, nodes[0]))
	}
	return nodes
}

func (c *cluster) check(err error) {
	c.T.Helper()
	if err != nil {
		c.T.Fatalf("%v", err)
	}
}

// outliveLeases sleeps until every lease granted so far has expired. Only then does a successful
// write show that the remaining nodes have a quorum.
func (c *cluster) outliveLeases() { time.Sleep(c.nodeTimeout * 5 / 4) }

// awaitSettled waits until the voters match the roles. Only tests that crash several nodes need it.
func (c *cluster) awaitSettled() {
	c.T.Helper()
	c.AwaitAll("has settled on protocol 2", func(n *proc.Node) bool {
		return n.ClusterInfo("cluster_protocol") == "2" && clustertest.VotersSettled(n)
	})
}

// awaitInSync waits until every running node is in the in-sync set of its shard, and so may be elected.
func (c *cluster) awaitInSync() {
	c.T.Helper()
	// After a replica has failed to catch up in time, a strict primary pauses additions for half a node timeout.
	retry := time.Now().Add(c.nodeTimeout / 2)
	c.AwaitAll("is in sync or due for another attempt", func(n *proc.Node) bool { return clustertest.InSync(n) || time.Until(retry) < proc.Patience/2 })
	c.AwaitAll("is in sync", clustertest.InSync)
}

// addReplica starts a new replica of primary with plain commands.
func (c *cluster) addReplica(primary *proc.Node) *proc.Node {
	c.T.Helper()
	return c.Replicate(c.Join(c.newNode().Start(), primary), primary)
}
