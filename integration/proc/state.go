package proc

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
)

// Info returns a field of INFO, or "" if the field is missing or the node does not answer.
func (n *Node) Info(name string) string { return Field(n.Do("INFO", "everything"), name) }

// ClusterInfo is Info for CLUSTER INFO.
func (n *Node) ClusterInfo(name string) string { return Field(n.Do("CLUSTER", "INFO"), name) }

// Number returns a field of INFO that must be an integer.
func (n *Node) Number(name string) int {
	n.T.Helper()
	number, err := strconv.Atoi(n.Info(name))
	require.NoError(n.T, err, "INFO field %s of %s", name, n.Addr())
	return number
}

// View returns the line for other in n's CLUSTER NODES, or an empty one.
func (n *Node) View(other *Node) *nodelist.Node {
	nodes, _ := manage.ParseNodes(n.Do("CLUSTER", "NODES"))
	return cmp.Or(manage.Find(nodes, other.ID), &nodelist.Node{})
}

// Replicates reports whether n has a working replication link to primary.
func (n *Node) Replicates(primary *Node) bool {
	info := n.Do("INFO", "replication")
	return Field(info, "master_port") == strconv.Itoa(primary.Port) && Field(info, "master_link_status") == "up"
}

// Await waits until done returns true, and fails the test after n.Patience.
func (n *Node) Await(what string, done func() bool) {
	n.T.Helper()
	n.AwaitWithin(n.Patience, what, done)
}

// AwaitWithin is Await for a test in which the limit is part of the assertion.
func (n *Node) AwaitWithin(limit time.Duration, what string, done func() bool) {
	n.T.Helper()
	if !Poll(limit, done) {
		n.T.Fatalf("%s: timed out after %v waiting for: %s\n%s", n.Addr(), limit, what, n.cluster.Describe())
	}
}

// AwaitOutput waits until the process has printed text, and fails the test if it exits before.
func (n *Node) AwaitOutput(text string) {
	n.T.Helper()
	printed := func() bool { return strings.Contains(n.Out.String(), text) }
	n.Await(text, func() bool { return n.HasEnded() || printed() })
	if !printed() {
		n.T.Fatalf("%s exited without printing %q", n.Addr(), text)
	}
}

// AwaitInfo waits until a field of INFO has a value.
func (n *Node) AwaitInfo(name, value string) {
	n.T.Helper()
	n.Await(name+":"+value, func() bool { return n.Info(name) == value })
}

// AwaitReply repeats a command until Do returns want.
func (n *Node) AwaitReply(want string, args ...any) {
	n.T.Helper()
	n.Await("the reply "+want, func() bool { return n.Do(args...) == want })
}

// AwaitCaughtUp waits until the replica n has applied everything that primary has written.
func (n *Node) AwaitCaughtUp(primary *Node) {
	n.T.Helper()
	n.Await("the offset of "+primary.Addr(), func() bool {
		info := n.Do("INFO", "replication")
		// The offsets can be equal before a full sync has ended.
		return Field(info, "master_link_status") == "up" && Field(info, "slave_repl_offset") == primary.Info("master_repl_offset")
	})
}

// AwaitAOF waits until no AOF rewrite is running or scheduled. After a full sync, a Redis replica has no
// usable AOF and refuses to stop until it has rewritten it.
func (n *Node) AwaitAOF() {
	n.T.Helper()
	n.Await("the end of the AOF rewrite", func() bool {
		info := n.Do("INFO", "persistence")
		return Field(info, "aof_rewrite_scheduled") == "0" && Field(info, "aof_rewrite_in_progress") == "0"
	})
}
