//go:build integration

package monitoring

import (
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// A standalone server uses the node timeout only for its probes and findings.
var shortTimeout = []string{"--cluster-node-timeout", "1000"}

func TestHungSyncThatRepliesWaitForStopsTheServerUntilItReturns(t *testing.T) {
	t.Parallel()
	proc.RequireStrace(t)
	n := start(t, append([]string{"--appendonly", "yes", "--appendfsync", "always"}, shortTimeout...)...)
	undo := proc.SlowDisks(5*time.Millisecond, n.Node)
	n.Must("SET", "key", "1") // the event loops leave the next sync to another thread
	undo()
	undo = proc.SlowDisks(proc.Forever, n.Node)
	n.send("SET", "key", "2")
	n.await("/livez", http.StatusServiceUnavailable, "commands have not been executed")
	opts := n.Client
	opts.Timeout, opts.IOTimeout = 300*time.Millisecond, 300*time.Millisecond
	assert.Contains(t, proc.Text(proc.Send(n.Addr(), opts, []string{"PING"})[0]), "IOERR")
	n.await("/metrics", http.StatusOK, `sextant_health_findings{code="disk-stalled",severity="degraded"} 1`)
	undo()
	n.await("/readyz", http.StatusOK, "")
	assert.Equal(t, "2", n.Must("GET", "key"))
}

func TestHungSaveIsReportedButFailsNoProbe(t *testing.T) {
	t.Parallel()
	proc.RequireStrace(t)
	n := start(t, shortTimeout...)
	undo := proc.SlowDisks(proc.Forever, n.Node)
	defer undo()
	n.Must("BGSAVE")
	n.Await("the save has waited for two node timeouts", func() bool {
		waited, _ := strconv.Atoi(proc.Field(n.Must("INFO", "persistence"), "disk_wait_ms"))
		return waited > 2000
	})
	assert.Contains(t, n.Must("INFO", "health"), "its disk is stalled: a call in "+n.Dir)
	status, _ := get(t, n.http+"/readyz")
	assert.Equal(t, http.StatusOK, status)
}

func TestRemovedNodeSendsItsEndpointClientsAway(t *testing.T) {
	t.Parallel()
	c, port := proc.NewCluster(t), strconv.Itoa(proc.FreePort(t))
	c.StartNodes(1)
	n := withHTTP(c.NewNode("--cluster-endpoint-port", port))
	plain := withHTTP(c.NewNode())
	primary, endpoint := c.Nodes[0], "127.0.0.1:"+port
	n.await("/readyz", http.StatusOK, "") // it has never had a cluster
	c.Create(2)
	c.AwaitReady()
	primary.Must("SET", "key", "value")
	subscriber, err := client.Dial(t.Context(), endpoint, client.Options{Timeout: proc.Patience, IOTimeout: proc.Patience})
	require.NoError(t, err)
	defer subscriber.Close()
	_, err = subscriber.Do("SUBSCRIBE", "news")
	require.NoError(t, err)

	for _, gone := range []*node{n, plain} {
		out, err := proc.Run(proc.Binary(), "cluster", "del-node", primary.Addr(), gone.ID, "--yes")
		require.NoError(t, err, out)
	}
	n.await("/readyz", http.StatusServiceUnavailable, "removed")
	plain.await("/readyz", http.StatusOK, "")
	_, err = subscriber.Receive()
	require.ErrorContains(t, err, "EOF")
	for _, request := range [][]string{{"GET", "key"}, {"PING"}, {"PUBLISH", "news", "lost"}} {
		replies := proc.Send(endpoint, n.Client, request, []string{"PING"})
		assert.Equal(t, "-CLUSTERDOWN This node has been removed from its cluster", proc.Text(replies[0]), request)
		assert.Contains(t, proc.Text(replies[1]), "IOERR", "the connection is closed")
	}

	out, err := proc.Run(proc.Binary(), "cluster", "add-node", n.Addr(), primary.Addr(), "--replica", "--yes")
	require.NoError(t, err, out)
	n.await("/readyz", http.StatusOK, "")
	assert.Equal(t, "value", proc.Text(proc.Send(endpoint, n.Client, []string{"GET", "key"})[0]))
}
