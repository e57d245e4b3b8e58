//go:build integration

package oneserver

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestLostShardDoesNotBlockASharedConnection(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "1000", "--cluster-require-full-coverage", "no", "--cluster-endpoint-retry-timeout", "2000",
		"--appendonly", "yes")
	entry, endpoint := c.Nodes[1], c.at(1)
	endpoint.Must("MSET", "a", 1, "b", 2, "c", 3)
	c.Nodes[0].Freeze()
	entry.Await("gives the shard up", func() bool { return entry.View(c.Nodes[0]).Has("fail") })
	c.Kill(c.Nodes[0])
	endpoint.AwaitReply("-CLUSTERDOWN The shard of the key has had no serving node for longer than cluster-endpoint-retry-timeout", "GET", "b")

	retries := func() int { return entry.Number("endpoint_retries") + entry.Number("cross_shard_retries") }
	before, conn := retries(), endpoint.Dial()
	for _, request := range [][]any{
		{"GET", "b"}, {"INCR", "b"}, {"BLPOP", "b", 0}, {"MGET", "a", "b"}, {"MSET", "a", 0, "b", 0}, {"EVAL", "return 1", 2, "a", "b"}, {"DBSIZE"},
		{"TS.QUERYINDEX", "a=b"},
	} {
		require.Regexp(t, "^-CLUSTERDOWN", ask(t, conn, request...), request)
		require.Equal(t, "[1 3]", ask(t, conn, "MGET", "a", "c"))
		require.Equal(t, before, retries(), request)
	}

	c.Nodes[0].Start()
	endpoint.AwaitReply("2", "GET", "b")
}

func testPipelinedSubscribersAreCounted(t *testing.T, c *cluster) {
	const channels = 300
	for command, publish := range map[string]string{"SUBSCRIBE": "PUBLISH", "PSUBSCRIBE": "PUBLISH", "SSUBSCRIBE": "SPUBLISH"} {
		subscriber, publisher := c.at(0).Dial(), c.at(1).Dial()
		for i := range channels {
			require.NoError(t, subscriber.Send(command, fmt.Sprint(command, i)))
		}
		require.NoError(t, subscriber.Flush())
		for range channels {
			_, err := subscriber.Receive()
			require.NoError(t, err)
		}
		for i := channels - 1; i >= 0; i -= 7 {
			count := ask(t, publisher, publish, fmt.Sprint(command, i), "x")
			if publish == "PUBLISH" { // the count of SPUBLISH can lag
				require.Equal(t, "1", count, command)
			}
			message, err := subscriber.Receive()
			require.NoError(t, err)
			require.Contains(t, proc.Text(message), fmt.Sprint(command, i, " x"))
		}
		require.NoError(t, subscriber.Close())
		c.at(1).AwaitReply("0", publish, command+"299", "x")
	}
}

func testConfirmedShardSubscribersGetTheNextMessage(t *testing.T, c *cluster) {
	for i := range 36 {
		subscriber, publisher := c.at(0).Dial(), c.at(i/3%3)
		name := fmt.Sprintf("{%c}confirmed%d", "abc"[i%3], i)
		require.Contains(t, ask(t, subscriber, "SSUBSCRIBE", name), name)
		publisher.Must("SPUBLISH", name, "first")
		message, err := subscriber.Receive()
		require.NoError(t, err)
		require.Equal(t, "[smessage "+name+" first]", proc.Text(message))
		publisher.AwaitReply("1", "SPUBLISH", name, "later")
		require.NoError(t, subscriber.Close())
	}
}

func TestEndpointReportsTheFewestReplicas(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	for i := range c.Nodes {
		c.at(i).AwaitInfo("connected_slaves", "1")
	}
	c.Stop(c.ReplicaOf(c.Nodes[0]))
	c.at(1).AwaitInfo("connected_slaves", "0")
}
