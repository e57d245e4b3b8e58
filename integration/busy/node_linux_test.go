package busy_test

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// node is a server process. Only the test's goroutine may use do, info and number.
type node struct {
	*proc.Process
	c           *cell
	name, dir   string
	port        int
	control     *client.Client
	maxMemory   int
	extraMemory int // the documented exceptions to the memory bound that apply to it
}

func (c *cell) startNode(name, dir string, maxMemory int, directives ...string) *node {
	n := &node{c: c, name: name, dir: dir, port: proc.FreePort(c.t), maxMemory: maxMemory}
	argv := []string{binary, "server", "--bind", "127.0.0.1", "--port", strconv.Itoa(n.port), "--dir", dir, "--maxmemory", strconv.Itoa(maxMemory)}
	n.Process = proc.Prepare(c.t, slices.Concat(argv, c.directives, directives)...)
	n.Serve(c.patience, func() bool { return proc.Listens(n.addr()) })
	n.control = n.dial()
	c.await("the "+name+" has loaded its files", func() bool { return n.info("loading") == "0" })
	return n
}

func (n *node) addr() string { return "127.0.0.1:" + strconv.Itoa(n.port) }

// dial returns a connection that is closed with the cell.
func (n *node) dial() *client.Client {
	conn, err := client.Dial(n.c.t.Context(), n.addr(), client.Options{Timeout: n.c.patience, IOTimeout: n.c.patience})
	require.NoError(n.c.t, err)
	n.c.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func errorOf(reply resp.Value, err error) error {
	if err != nil {
		return err
	}
	return reply.Err()
}

func isMoved(reply resp.Value) bool {
	return reply.Err() != nil && bytes.HasPrefix(reply.Str, []byte("MOVED "))
}

func (n *node) do(argv ...string) resp.Value {
	n.c.t.Helper()
	reply, err := n.control.Do(argv...)
	require.NoError(n.c.t, errorOf(reply, err), "%v on the %s", argv, n.name)
	return reply
}

// field returns the value of a line "name:value", or "".
func field(text []byte, name string) string {
	if m := regexp.MustCompile(`(?m)^` + name + `:\s*(\S*)`).FindSubmatch(text); m != nil {
		return string(m[1])
	}
	return ""
}

func (n *node) info(name string) string { return field(n.do("INFO", "everything").Str, name) }

func (n *node) number(name string) int {
	n.c.t.Helper()
	v, err := strconv.Atoi(n.info(name))
	require.NoError(n.c.t, err, "INFO field %s of the %s", name, n.name)
	return v
}

func (n *node) peakRSS() int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	require.NoError(n.c.t, err)
	kb, err := strconv.Atoi(field(status, "VmHWM"))
	require.NoError(n.c.t, err)
	return kb << 10
}

func (n *node) memoryBound() int { return n.maxMemory*115/100 + 30*mb + n.extraMemory }

// await polls, because the servers give no signal.
func (c *cell) await(what string, ok func() bool) {
	c.t.Helper()
	for end := time.Now().Add(c.patience); !ok(); time.Sleep(20 * time.Millisecond) {
		require.False(c.t, time.Now().After(end), "timed out waiting until %s", what)
	}
}

// The primary owns all slots but the last two. The data is in the slots up to lastDataSlot.
const (
	lastDataSlot    = 15999
	lastPrimarySlot = 16381
)

// formCluster starts three primaries and a replica, so that a failover is possible. The directives are for the primary.
func (c *cell) formCluster(directives []string) {
	start := func(name string, maxMemory int, more ...string) *node {
		return c.startNode(name, c.t.TempDir(), maxMemory, append([]string{"--cluster-enabled", "yes"}, more...)...)
	}
	c.primary, c.replica = start("primary", c.maxMemory, directives...), start("replica", c.maxMemory)
	c.target, c.third = start("target", c.maxMemory), start("third primary", 64*mb)
	c.owner = c.primary
	c.primary.do("CLUSTER", "ADDSLOTSRANGE", "0", strconv.Itoa(lastPrimarySlot))
	c.target.do("CLUSTER", "ADDSLOTS", strconv.Itoa(lastPrimarySlot+1))
	c.third.do("CLUSTER", "ADDSLOTS", strconv.Itoa(lastPrimarySlot+2))
	others := []*node{c.replica, c.target, c.third}
	for _, n := range others {
		c.primary.do("CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(n.port))
	}
	cluster := func(n *node, name string) string { return field(n.do("CLUSTER", "INFO").Str, name) }
	for _, n := range others {
		c.await("the cluster has formed", func() bool { return cluster(n, "cluster_state") == "ok" && cluster(n, "cluster_known_nodes") == "4" })
	}
	c.replica.do("CLUSTER", "REPLICATE", c.primary.do("CLUSTER", "MYID").Text())
	c.await("the replica can be elected", func() bool {
		return cluster(c.primary, "in_sync") == "2" && cluster(c.primary, "cluster_protocol") == "2" && cluster(c.primary, "cluster_state") == "ok"
	})
}
