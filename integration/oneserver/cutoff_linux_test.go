//go:build integration

package oneserver

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/client/tlstest"
)

// The bus stays up and TCP connections open in each of these faults, but no link does.
func TestAnyFailureToOpenALinkCutsTheEndpointOff(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	const timeout = 2 * time.Second
	authority := tlstest.New(t)
	files, renewed := authority.Files(t.TempDir(), "node"), authority.Files(t.TempDir(), "renewed")
	c := proc.NewCluster(t, "--save", "", "--cluster-node-timeout", fmt.Sprint(timeout.Milliseconds()), "--protected-mode", "no",
		"--cluster-endpoint-port", "6380", "--tls-port", "5390", "--tls-cluster", "yes",
		"--tls-cert-file", files.Cert, "--tls-key-file", files.Key, "--tls-ca-cert-file", files.CA)
	for i := range 2 {
		n := c.NewNode()
		n.Host = fmt.Sprint("127.0.1.", i+1)
		n.Start()
	}
	owner, entry := c.Nodes[0], c.Nodes[1]
	owner.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	entry.Must("CLUSTER", "MEET", owner.Host, 5390)
	c.Await("the nodes have met", func() bool { return entry.ClusterInfo("cluster_state") == "ok" })
	cutOff := func() bool { return strings.Contains(entry.Must("INFO", "health"), "health_cannot_reach:"+owner.ID) }
	// A blocking command needs a link of its own.
	request := func() {
		conn, err := net.Dial("tcp", net.JoinHostPort(entry.Host, "6380"))
		require.NoError(t, err)
		t.Cleanup(func() { conn.Close() })
		_, err = fmt.Fprint(conn, "BLPOP queue 0\r\n")
		require.NoError(t, err)
	}
	requireReported := func(fault string, undo func()) {
		request()
		c.Await(fault+" is reported", cutOff)
		undo()
		c.Await("the end of "+fault+" is reported", func() bool { return !cutOff() })
	}

	table := "table ip mtu"
	c.MustRun("nft", table+" { chain in { type filter hook input priority 0; tcp sport 5390 ip length > 300 drop; }; }")
	requireReported("a handshake that hangs", func() { c.MustRun("nft", "delete "+table) })

	use := func(n *proc.Node, f tlstest.Files) {
		n.Must("CONFIG", "SET", "tls-cert-file", f.Cert, "tls-key-file", f.Key, "tls-ca-cert-file", f.CA)
	}
	use(owner, tlstest.New(t).Files(t.TempDir(), "node"))
	requireReported("a refused certificate", func() { use(owner, files) })

	conn, err := net.Dial("tcp", owner.Addr())
	require.NoError(t, err)
	kept := client.New(conn, client.Options{})
	defer kept.Close()
	admin := func(argv ...string) {
		reply, err := kept.Do(argv...)
		require.NoError(t, err)
		require.NoError(t, reply.Err())
	}
	admin("CONFIG", "SET", "maxclients", "1")
	requireReported("a refused login", func() { admin("CONFIG", "SET", "maxclients", "1000") })

	blocked := func() int {
		n, _ := strconv.Atoi(owner.Info("blocked_clients"))
		return n
	}
	for _, n := range c.Nodes {
		before := blocked()
		use(n, renewed)
		request()
		c.Await("a link opens during a rotation", func() bool { return blocked() > before })
	}
	require.Never(t, cutOff, 2*timeout, 100*time.Millisecond)
}
