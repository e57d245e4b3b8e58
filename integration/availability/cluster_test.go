// Package availability tests with real processes that a cluster keeps serving, and keeps its data,
// through failures, maintenance and upgrades.
//
// The tests wait for conditions and do not measure time. To show that an operation does not wait
// for the node timeout, a test sets a node timeout longer than its own patience. A failed test
// prints the directory that holds the logs and data of its nodes.
package availability

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

const (
	patience     = 40 * time.Second // for anything that must happen
	shortTimeout = 2 * time.Second  // the usual node timeout
	longTimeout  = 2 * patience     // a node timeout that must not be waited for
)

var (
	sextant string // the binary under test
	soak    = os.Getenv("SEXTANT_SOAK") != ""

	ownAddresses bool // set by partitionable before the test starts a node
)

func TestMain(m *testing.M) {
	// The tests mostly sleep, so more of them than there are CPUs can run at once.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	proc.MainWithSextant(m, &sextant)
}

// cluster is a set of server processes and the data they have acknowledged. One goroutine owns it.
type cluster struct {
	t           *testing.T
	fatalf      func(format string, args ...any) // does not return
	dir         string
	binary      string // for new nodes
	nodeTimeout time.Duration
	directives  []string

	nodes []*node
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
	return &cluster{t: t, fatalf: t.Fatalf, dir: dir, binary: sextant, nodeTimeout: nodeTimeout, directives: directives,
		tags: []string{"b", "c", "a"}, acked: map[string][]string{}} // one tag in each third of the slots, in order
}

// sixNodes starts three shards with data. replicas[i] replicates primaries[i], which serves c.tags[i].
func sixNodes(t *testing.T, nodeTimeout time.Duration, directives ...string) (c *cluster, primaries, replicas []*node) {
	c = newCluster(t, nodeTimeout, directives...)
	nodes := c.create(1, c.startNodes(6))
	return c, nodes[:3:3], nodes[3:]
}

// threeNodes starts three shards with data and without replicas.
func threeNodes(t *testing.T, directives ...string) (*cluster, []*node) {
	c := newCluster(t, shortTimeout, directives...)
	return c, c.create(0, c.startNodes(3))
}

func (c *cluster) startNodes(count int) (nodes []*node) {
	for range count {
		nodes = append(nodes, c.newNode().start())
	}
	return nodes
}

// create forms a cluster with the nodes' own version of the tool, and writes data to it.
func (c *cluster) create(replicas int, nodes []*node) []*node {
	argv := []string{c.binary, "cluster", "create", "--yes", "--replicas", strconv.Itoa(replicas)}
	for _, n := range nodes {
		argv = append(argv, n.addr())
	}
	c.mustRun(argv...)
	c.write()
	return nodes
}

// formSkewed forms a cluster of three primaries with plain commands. The second and the third have
// only the slot of their tag.
func (c *cluster) formSkewed() []*node {
	nodes := c.startNodes(1)
	nodes[0].must("CLUSTER", "ADDSLOTSRANGE", "0", "7364", "7366", "15494", "15496", "16383")
	for i, tag := range c.tags[1:] {
		n := c.newNode().start()
		n.must("CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
		n.must("CLUSTER", "ADDSLOTS", slotOf(tag))
		nodes = append(nodes, c.join(n, nodes[0]))
	}
	return nodes
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.fatalf("%v", err)
	}
}

func (c *cluster) run(argv ...string) (output string, ok bool) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput()
	return string(out), err == nil
}

func (c *cluster) mustRun(argv ...string) string {
	c.t.Helper()
	out, ok := c.run(argv...)
	if !ok {
		c.fatalf("%v failed:\n%s\n%s", argv, proc.Tail(out, 12), c.describe())
	}
	return out
}

// tool runs a `sextant cluster` command that must succeed.
func (c *cluster) tool(args ...string) string {
	c.t.Helper()
	return c.mustRun(append([]string{sextant, "cluster"}, args...)...)
}

// toolFails runs a `sextant cluster` command that must fail.
func (c *cluster) toolFails(args ...string) string {
	c.t.Helper()
	out, ok := c.run(append([]string{sextant, "cluster"}, args...)...)
	require.False(c.t, ok, "%v succeeded:\n%s", args, out)
	return out
}

func (c *cluster) await(what string, done func() bool) {
	c.t.Helper()
	for end := time.Now().Add(patience); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			c.fatalf("timed out waiting until %s\n%s", what, c.describe())
		}
	}
}

// awaitAll waits for a condition on every running node.
func (c *cluster) awaitAll(what string, done func(*node) bool) {
	c.t.Helper()
	for _, n := range c.running() {
		c.await(n.addr()+" "+what, func() bool { return done(n) })
	}
}

func (c *cluster) running() []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return !n.running() })
}

func (c *cluster) describe() string {
	var b strings.Builder
	for _, n := range c.running() {
		fmt.Fprintf(&b, "%s %.8s", n.addr(), n.id)
		for _, name := range []string{"role", "master_port", "master_link_status", "cluster_state", "cluster_quorum", "cluster_fail_reason", "cluster_not_serving_reason"} {
			if value := n.info(name); value != "" {
				fmt.Fprintf(&b, " %s=%s", name, value)
			}
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// outliveLeases sleeps until every lease granted so far has expired. Only then does a successful
// write show that the remaining nodes have a quorum.
func (c *cluster) outliveLeases() { time.Sleep(c.nodeTimeout * 5 / 4) }

// awaitSettled waits until the voters match the roles. Only tests of simultaneous failures need it.
func (c *cluster) awaitSettled() {
	c.t.Helper()
	c.awaitAll("has settled on protocol 2", func(n *node) bool {
		return n.info("cluster_protocol") == "2" && n.info("cluster_voters_settled") == "1"
	})
}

// awaitInSync waits until every running node is in the in-sync set of its shard, and so may be elected.
func (c *cluster) awaitInSync() {
	c.t.Helper()
	inSync := func(n *node) bool { return n.info("in_sync_member") == "1" }
	// After a replica has failed to catch up in time, a strict primary pauses additions for half a node timeout.
	retry := time.Now().Add(c.nodeTimeout / 2)
	c.awaitAll("is in sync or due for another attempt", func(n *node) bool { return inSync(n) || time.Until(retry) < patience/2 })
	c.awaitAll("is in sync", inSync)
}

// awaitSuspected waits until all running nodes have noticed that the given ones are down.
func (c *cluster) awaitSuspected(dead ...*node) {
	c.t.Helper()
	for _, d := range dead {
		c.awaitAll("suspects "+d.addr(), func(n *node) bool {
			line := n.view(d)
			return line.Has("fail") || line.Has("fail?")
		})
	}
}

// join introduces a new node to the cluster of seed.
func (c *cluster) join(newcomer, seed *node) *node {
	c.t.Helper()
	newcomer.must("CLUSTER", "MEET", seed.ip, strconv.Itoa(seed.port))
	c.awaitAll("knows "+newcomer.addr(), func(n *node) bool { return n.view(newcomer).Linked && newcomer.view(n).Linked })
	return newcomer
}

// addReplica starts a new replica of primary with plain commands.
func (c *cluster) addReplica(primary *node) *node {
	c.t.Helper()
	replica := c.join(c.newNode().start(), primary)
	replica.must("CLUSTER", "REPLICATE", primary.id)
	replica.awaitReplicating(primary)
	return replica
}

// forget sends CLUSTER FORGET to all other running nodes.
func (c *cluster) forget(gone ...*node) {
	c.t.Helper()
	for _, g := range gone {
		c.awaitAll("forgets "+g.addr(), func(n *node) bool {
			reply := n.do("CLUSTER", "FORGET", g.id)
			return n == g || reply == "OK" || strings.Contains(reply, "Unknown node")
		})
	}
}

// failover promotes replica by CLUSTER FAILOVER.
func (c *cluster) failover(primary, replica *node) {
	c.t.Helper()
	replica.must("CLUSTER", "FAILOVER")
	primary.awaitReplicating(replica)
}

// signal sends a signal to all the nodes at once and waits until they have exited.
func (c *cluster) signal(sig syscall.Signal, nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		n.process.Signal(sig)
	}
	for _, n := range nodes {
		c.await(n.addr()+" exits", n.process.HasEnded)
	}
}

func (c *cluster) kill(nodes ...*node) { c.t.Helper(); c.signal(syscall.SIGKILL, nodes...) }
func (c *cluster) stop(nodes ...*node) { c.t.Helper(); c.signal(syscall.SIGTERM, nodes...) }

func (c *cluster) start(nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		n.start()
	}
}
