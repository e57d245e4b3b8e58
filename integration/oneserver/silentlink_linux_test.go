//go:build integration

package oneserver

import (
	"fmt"
	"net"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// block sends commands on a new connection, and returns when the last one is blocked on owner.
func block(t *testing.T, entry, owner *proc.Node, commands string) *resp.Reader {
	blocked := owner.Number("blocked_clients")
	conn, err := net.Dial("tcp", entry.Addr())
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	_, err = fmt.Fprint(conn, commands)
	require.NoError(t, err)
	owner.AwaitInfo("blocked_clients", strconv.Itoa(blocked+1))
	return resp.NewReader(conn, resp.ReadLimits{})
}

// All nodes stay healthy, so only TCP can detect the fault.
func TestSilentLinksEndOnBothSides(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	c := startCluster(t, 0, "--cluster-node-timeout", "2000")
	owner, entry := c.Nodes[0], c.at(1)
	entry.AwaitReply("OK", "SET", "{b}key", "value")
	block(t, c.at(2), owner, "BLPOP b 0\r\n")
	block(t, c.at(2), owner, "HELLO 3\r\nCLIENT TRACKING ON\r\nGET {b}cached\r\nBLPOP b 0\r\n")

	c.ForgetLinks(owner)
	owner.Must("SET", "{b}cached", "new") // the invalidation is never acknowledged, which suspends keepalive on the second link
	require.Equal(t, "value", entry.Do("GET", "{b}key"))
	owner.AwaitInfo("blocked_clients", "0")
	entry.Must("RPUSH", "b", "job")
	require.Equal(t, "job", entry.Do("LPOP", "b"))
}

// The kernel of a frozen node still answers TCP probes, so only the cluster can detect the fault.
func TestOwnerEndsTheWaitsOfAFailedEntryNode(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "2000", "--cluster-require-full-coverage", "no")
	owner, entry := c.Nodes[0], c.Nodes[2]
	worker := block(t, c.at(2), owner, "BLPOP b 0\r\n")

	entry.Freeze()
	owner.AwaitInfo("blocked_clients", "0")
	owner.AwaitReply("1", "RPUSH", "b", "job")
	require.Equal(t, "1", owner.Do("LLEN", "b"))

	entry.Signal(syscall.SIGCONT)
	reply, err := worker.ReadValue()
	require.NoError(t, err)
	require.Equal(t, []string{"b", "job"}, reply.Texts())
}
