// Package clustertest has the cluster helpers that several test packages share.
package clustertest

import (
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/integration/proc"
)

// Primaries returns the running nodes that own slots in their own view.
func Primaries(c *proc.Cluster) []*proc.Node {
	return slices.DeleteFunc(c.Running(), func(n *proc.Node) bool { return n.View(n).Slots.Empty() })
}

// InSync reports whether n is in the in-sync set of its shard, and so may be elected.
func InSync(n *proc.Node) bool { return n.ClusterInfo("in_sync_member") == "1" }

// VotersSettled reports whether the voters match the roles in the view of n.
func VotersSettled(n *proc.Node) bool { return n.ClusterInfo("cluster_voters_settled") == "1" }

// AwaitSettled waits until every running node reports that the cluster is up and its voters have settled.
func AwaitSettled(c *proc.Cluster) {
	c.T.Helper()
	c.AwaitAll("has settled", func(n *proc.Node) bool { return n.ClusterInfo("cluster_state") == "ok" && VotersSettled(n) })
}

// ReshardArgs returns the arguments of `sextant cluster` that move a number of slots without a prompt.
func ReshardArgs(from, to *proc.Node, slots int, flags ...string) []string {
	return append([]string{"reshard", from.Addr(), "--from", from.ID, "--to", to.ID, "--slots", strconv.Itoa(slots), "--yes"}, flags...)
}

// Reshard moves a number of slots, and returns the tool's output.
func Reshard(c *proc.Cluster, from, to *proc.Node, slots int, flags ...string) string {
	c.T.Helper()
	return c.Tool(ReshardArgs(from, to, slots, flags...)...)
}
