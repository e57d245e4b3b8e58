//go:build integration

package cluster

import (
	"fmt"
	"net"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestAJobSkipsAWorkerThatHasLeftABusyEntryNode(t *testing.T) {
	t.Parallel()
	port := strconv.Itoa(proc.FreePort(t))
	g := newGrid(t, 2, "--cluster-node-timeout", "600000")
	entry := g.NewNode("--cluster-endpoint-port", port, "--event-loops", "1", "--busy-reply-threshold", "0").Start()
	g.formOurs(0)
	owner, queue := g.Nodes[0], inSlot0("jobs")
	send := func(addr, request string) net.Conn {
		c, err := net.Dial("tcp", addr)
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.Close() })
		_, err = fmt.Fprint(c, request, "\r\n")
		require.NoError(t, err)
		return c
	}
	worker := send(net.JoinHostPort(entry.Host, port), "BRPOP "+queue+" 0")
	entry.AwaitInfo("blocked_clients", "1")
	send(entry.Addr(), `EVAL "redis.log(redis.LOG_WARNING, 'the loop is ' .. 'busy') while true do end" 0`)
	defer entry.Kill()
	entry.AwaitOutput("the loop is busy")

	require.NoError(t, worker.Close())
	owner.AwaitInfo("blocked_clients", "0")
	owner.Must("LPUSH", queue, "job")
	require.Equal(t, "job", owner.Must("RPOP", queue))
}
