//go:build integration

// Package oneserver tests the commands that make a cluster act as one server on its endpoint port.
package oneserver

import (
	"strconv"
	"testing"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/internal/share"
	"github.com/sextantdb/sextant/integration/proc"
)

func TestMain(m *testing.M) { proc.Main(m) }

// TestWithoutFaults runs the tests that can share a cluster.
func TestWithoutFaults(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0)
	run := func(name string, test func(*testing.T, *cluster)) {
		share.Run(t, c.Cluster, name, func(t *testing.T) { test(t, c) }, c.at(0), c.at(1), c.at(2))
	}
	run("FirstMessageCountsSubscribersThatWereNotReported", testFirstMessageCountsSubscribersThatWereNotReported)
	run("MessagesOfOneClientArriveInOrder", testMessagesOfOneClientArriveInOrder)
	run("PipelinedSubscribersAreCounted", testPipelinedSubscribersAreCounted)
	run("ConfirmedShardSubscribersGetTheNextMessage", testConfirmedShardSubscribersGetTheNextMessage)
	run("LongCommandsThroughTheEndpoint", testLongCommandsThroughTheEndpoint)
	run("ScriptFlushReachesAllEntryNodes", testScriptFlushReachesAllEntryNodes)
	run("RedirectedScriptsCountNoError", testRedirectedScriptsCountNoError)
	run("HalfClosedWorkersLoseNoJob", testHalfClosedWorkersLoseNoJob)
	run("WaitsForOrderAreCounted", testWaitsForOrderAreCounted)
	run("ConcurrentChangesAreAllKept", testConcurrentChangesAreAllKept)
	run("FullShardRunsScriptsThatFreeMemory", testFullShardRunsScriptsThatFreeMemory)
}

type cluster struct {
	*proc.Cluster
	endpoints map[*proc.Node]*proc.Node
}

// startCluster creates three shards. Nodes 0 to 2 are their primaries.
func startCluster(t *testing.T, replicas int, directives ...string) *cluster {
	c := &cluster{proc.NewCluster(t, append([]string{"--save", ""}, directives...)...), map[*proc.Node]*proc.Node{}}
	for range 3 * (1 + replicas) {
		c.newNode().Start()
	}
	c.Create(replicas)
	c.AwaitReady()
	clustertest.AwaitSettled(c.Cluster)
	return c
}

func (c *cluster) newNode() *proc.Node {
	port := proc.FreePort(c.T)
	n := c.NewNode("--cluster-endpoint-port", strconv.Itoa(port))
	c.endpoints[n] = proc.NewNodeAt(c.T, port)
	return n
}

// at returns the endpoint port of node i.
func (c *cluster) at(i int) *proc.Node { return c.endpoints[c.Nodes[i]] }
