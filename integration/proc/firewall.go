package proc

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/stretchr/testify/require"
)

// The faults in this file drop packets with nftables, so TCP reports no error. They require that the test is Isolated.

// firewallTables numbers the tables, so that faults can overlap.
var firewallTables atomic.Int64

// drop discards the packets that satisfy any of the nftables matches.
func (c *Cluster) drop(matches ...string) (undo func()) {
	c.T.Helper()
	require.NotEmpty(c.T, os.Getenv(isolatedMarker), "the test must have its own network namespace")
	require.NotEmpty(c.T, matches, "there is nothing to drop")
	table := fmt.Sprint("table ip firewall", firewallTables.Add(1))
	c.MustRun("nft", table+" { chain in { type filter hook input priority 0; "+strings.Join(matches, " drop; ")+" drop; }; }")
	return func() { c.MustRun("nft", "delete "+table) }
}

// connectionsTo returns matches for both directions of the open connections to a port, except those from a port that spare accepts.
func (c *Cluster) connectionsTo(port int, spare func(from uint64) bool) (matches []string) {
	table, err := os.ReadFile("/proc/net/tcp")
	require.NoError(c.T, err)
	for _, m := range regexp.MustCompile(fmt.Sprintf(`:%04X \w+:(\w+) 01 `, port)).FindAllSubmatch(table, -1) {
		from, err := strconv.ParseUint(string(m[1]), 16, 16)
		require.NoError(c.T, err)
		if !spare(from) {
			matches = append(matches, fmt.Sprintf("tcp sport %d tcp dport %d", from, port), fmt.Sprintf("tcp sport %d tcp dport %d", port, from))
		}
	}
	return matches
}

func listsPort(clients string, port uint64) bool {
	return strings.Contains(clients, fmt.Sprintf(":%d laddr=", port))
}

// ForgetLinks drops all packets of the endpoint links that are open to a node, as a restarted firewall does. New connections work.
func (c *Cluster) ForgetLinks(n *Node) (undo func()) {
	c.T.Helper()
	clients := sync.OnceValue(func() string { return n.Must("CLIENT", "LIST") }) // it omits links, and must be newer than the table
	return c.drop(c.connectionsTo(n.Port, func(from uint64) bool { return listsPort(clients(), from) })...)
}

// ForgetReplication is ForgetLinks for the connections of a primary's replicas.
func (c *Cluster) ForgetReplication(primary *Node) (undo func()) {
	c.T.Helper()
	replicas := primary.Must("CLIENT", "LIST", "TYPE", "replica")
	return c.drop(c.connectionsTo(primary.Port, func(from uint64) bool { return !listsPort(replicas, from) })...)
}

// LosePackets drops a percentage of the packets to and from a node. REQUIRES: the node has its own Host.
func (c *Cluster) LosePackets(n *Node, percent int) (undo func()) {
	c.T.Helper()
	share := fmt.Sprintf(" numgen random mod 100 <= %d", percent-1)
	return c.drop("ip saddr "+n.Host+share, "ip daddr "+n.Host+share)
}

// Block drops the packets from one node to the given ports of another. REQUIRES: both nodes have their own Host.
func (c *Cluster) Block(from, to *Node, firstPort, lastPort int) (undo func()) {
	c.T.Helper()
	return c.drop(fmt.Sprintf("ip saddr %s ip daddr %s tcp dport >= %d tcp dport <= %d", from.Host, to.Host, firstPort, lastPort))
}
