//go:build integration

package oneserver

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// forgetConnections drops all packets of the open connections to a node's client port, as a restarted firewall does.
func (c *cluster) forgetConnections(n *proc.Node) {
	table, err := os.ReadFile("/proc/net/tcp")
	require.NoError(c.T, err)
	rules := ""
	for _, m := range regexp.MustCompile(fmt.Sprintf(`:%04X \w+:(\w+) 01 `, n.Port)).FindAllSubmatch(table, -1) {
		rules += fmt.Sprintf("tcp sport 0x%s tcp dport %d drop; tcp sport %[2]d tcp dport 0x%[1]s drop; ", m[1], n.Port)
	}
	c.MustRun("nft", "table ip firewall { chain in { type filter hook input priority 0; "+rules+"}; }")
}

func TestSilentLinksEndOnBothSides(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	c := startCluster(t, 0, "--cluster-require-full-coverage", "no")
	owner, entry := c.Nodes[0], c.at(1)
	entry.AwaitReply("OK", "SET", "{b}key", "value")
	worker, err := net.Dial("tcp", c.at(2).Addr())
	require.NoError(t, err)
	defer worker.Close()
	_, err = fmt.Fprint(worker, "BLPOP b 0\r\n")
	require.NoError(t, err)
	owner.AwaitInfo("blocked_clients", "1")
	c.Nodes[2].AwaitInfo("blocked_clients", "1")

	c.forgetConnections(owner)
	c.Kill(c.Nodes[2])
	require.Equal(t, "value", entry.Do("GET", "{b}key"))
	owner.AwaitInfo("blocked_clients", "0")
	entry.Must("RPUSH", "b", "job")
	require.Equal(t, "job", entry.Do("LPOP", "b"))
}
