package proc

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"
)

// ForgetLinks drops all packets of the endpoint links that are open to a node, as a restarted firewall does. New connections work.
// REQUIRES: the test is Isolated.
func (c *Cluster) ForgetLinks(n *Node) (undo func()) {
	c.T.Helper()
	table, err := os.ReadFile("/proc/net/tcp")
	require.NoError(c.T, err)
	clients, rules := n.Must("CLIENT", "LIST"), "" // it omits links
	for _, m := range regexp.MustCompile(fmt.Sprintf(`:%04X \w+:(\w+) 01 `, n.Port)).FindAllSubmatch(table, -1) {
		port, err := strconv.ParseUint(string(m[1]), 16, 16)
		require.NoError(c.T, err)
		if !strings.Contains(clients, fmt.Sprintf(":%d laddr=", port)) {
			rules += fmt.Sprintf("tcp sport %d tcp dport %d drop; tcp sport %[2]d tcp dport %[1]d drop; ", port, n.Port)
		}
	}
	require.NotEmpty(c.T, rules, "the node has no links")
	c.MustRun("nft", "table ip firewall { chain in { type filter hook input priority 0; "+rules+"}; }")
	return func() { c.MustRun("nft", "delete table ip firewall") }
}
