package proc

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/quiet"
	"github.com/sextantdb/sextant/resp/client"
)

// Cluster is a set of nodes in cluster mode, before or after they have formed a cluster. One goroutine owns it.
type Cluster struct {
	T     testing.TB
	Nodes []*Node
	// Directives apply to all nodes, from their next start.
	Directives []string
	// Env is the Process.Env of new nodes.
	Env []string

	// The settings for new nodes. Each gets a subdirectory of Dir.
	Program string
	Dir     string
	Client  client.Options
}

// NewCluster returns a cluster without nodes. It skips the test with -short.
func NewCluster(t testing.TB, directives ...string) *Cluster {
	t.Helper()
	SkipIfShort(t, "starts a cluster")
	quiet.RequireFor(t, directives)
	return &Cluster{T: t, Program: Binary(), Dir: t.TempDir(), Directives: append([]string{"--cluster-enabled", "yes"}, directives...)}
}

// NewNode adds a node and does not start it.
func (c *Cluster) NewNode(directives ...string) *Node {
	c.T.Helper()
	port := FreePort(c.T)
	dir, err := os.MkdirTemp(c.Dir, strconv.Itoa(port)+"-")
	require.NoError(c.T, err)
	n := newNode(c.T, c.Program, dir, port, directives)
	n.Client, n.Env, n.cluster = c.Client, slices.Clone(c.Env), c
	c.Nodes = append(c.Nodes, n)
	return n
}

// StartNodes adds and starts count nodes, and returns them.
func (c *Cluster) StartNodes(count int) (nodes []*Node) {
	c.T.Helper()
	for range count {
		nodes = append(nodes, c.NewNode().Start())
	}
	return nodes
}

// Addrs returns the addresses of all nodes.
func (c *Cluster) Addrs() (addrs []string) {
	for _, n := range c.Nodes {
		addrs = append(addrs, n.Addr())
	}
	return addrs
}

// Running returns the nodes whose process exists.
func (c *Cluster) Running() []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return !n.Running() })
}

// Start starts the nodes in order.
func (c *Cluster) Start(nodes ...*Node) {
	c.T.Helper()
	for _, n := range nodes {
		n.Start()
	}
}

// Signal sends a signal to all the nodes at once and waits until they have exited.
func (c *Cluster) Signal(sig syscall.Signal, nodes ...*Node) {
	c.T.Helper()
	for _, n := range nodes {
		n.Signal(sig)
	}
	for _, n := range nodes {
		n.Await("the exit", n.HasEnded)
	}
}

// Kill is Signal with SIGKILL.
func (c *Cluster) Kill(nodes ...*Node) { c.T.Helper(); c.Signal(syscall.SIGKILL, nodes...) }

// Stop is Signal with SIGTERM.
func (c *Cluster) Stop(nodes ...*Node) { c.T.Helper(); c.Signal(syscall.SIGTERM, nodes...) }

// Await waits until done returns true. After Patience it fails the test and describes the nodes.
func (c *Cluster) Await(what string, done func() bool) {
	c.T.Helper()
	if !Poll(Patience, done) {
		c.T.Fatalf("timed out waiting for: %s\n%s", what, c.Describe())
	}
}

// AwaitAll waits for a condition on every running node.
func (c *Cluster) AwaitAll(what string, done func(*Node) bool) {
	c.T.Helper()
	AwaitEach(c.Running(), what, done)
}

// AwaitEach waits for a condition on each of the nodes.
func AwaitEach(nodes []*Node, what string, done func(*Node) bool) {
	for _, n := range nodes {
		n.T.Helper()
		n.Await(what, func() bool { return done(n) })
	}
}

// Describe returns the role and the cluster state of each running node, for a failure message. c may be nil.
func (c *Cluster) Describe() string {
	if c == nil {
		return ""
	}
	var b strings.Builder
	for _, n := range c.Running() {
		opts := n.Client
		opts.Timeout, opts.IOTimeout = time.Second, time.Second // the node may be frozen
		replies := Send(n.Addr(), opts, []string{"INFO", "replication"}, []string{"CLUSTER", "INFO"})
		info := Text(replies[0]) + Text(replies[1])
		fmt.Fprintf(&b, "%s %.8s", n.Addr(), n.ID)
		for _, name := range []string{"role", "master_port", "master_link_status", "cluster_state", "cluster_quorum", "cluster_fail_reason", "cluster_not_serving_reason"} {
			if value := Field(info, name); value != "" {
				fmt.Fprintf(&b, " %s=%s", name, value)
			}
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// MustRun runs a program that has to succeed, and returns its output.
func (c *Cluster) MustRun(argv ...string) string {
	c.T.Helper()
	out, err := Run(argv...)
	if err != nil {
		c.T.Fatalf("%v: %v\n%s\n%s", argv, err, Tail(out, 40), c.Describe())
	}
	return out
}

// Tool runs a `sextant cluster` command that has to succeed.
func (c *Cluster) Tool(args ...string) string {
	c.T.Helper()
	return c.MustRun(append([]string{Binary(), "cluster"}, args...)...)
}

// ToolFails runs a `sextant cluster` command that has to fail.
func (c *Cluster) ToolFails(args ...string) string {
	c.T.Helper()
	out, err := Run(append([]string{Binary(), "cluster"}, args...)...)
	exit, ok := errors.AsType[*exec.ExitError](err)
	require.True(c.T, ok && exit.Exited(), "%v succeeded or timed out: %v\n%s", args, err, out)
	return out
}
