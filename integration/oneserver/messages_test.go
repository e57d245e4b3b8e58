//go:build integration

package oneserver

import (
	"io"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestSubscriberThatMissesMessagesIsDisconnected(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-node-timeout", "2000", "--cluster-require-full-coverage", "no")
	publisher, paused := c.Nodes[0], c.Nodes[2]
	subscriber, ordinary, bystander := c.at(2).Dial(), paused.Dial(), c.at(2).Dial()
	ask(t, subscriber, "SUBSCRIBE", "changes")
	ask(t, ordinary, "SUBSCRIBE", "other")
	ask(t, bystander, "PING")

	paused.Freeze()
	publisher.Await("sends no more messages to the paused node", func() bool {
		sent := publisher.Number("cluster_pubsub_sent")
		publisher.Must("PUBLISH", "changes", "x")
		return publisher.Number("cluster_pubsub_sent") == sent
	})
	paused.Signal(syscall.SIGCONT)
	var err error
	for err == nil {
		_, err = subscriber.Receive()
	}
	require.ErrorIs(t, err, io.EOF)
	require.Equal(t, "1", paused.Info("endpoint_closed_subscribers"))
	require.Equal(t, "PONG", ask(t, bystander, "PING"))
	require.Equal(t, "[pong ]", ask(t, ordinary, "PING"))
}

// Large messages stay in transit for long enough that a small one from another node would overtake them.
func testMessagesOfOneClientArriveInOrder(t *testing.T, c *cluster) {
	subscriber := c.at(2).Dial()
	ask(t, subscriber, "SUBSCRIBE", "changes")
	const script = "redis.call('set', KEYS[1], 1) return redis.call('publish', 'changes', ARGV[1])"
	var commands [][]string
	const messages = 120
	for i := range messages {
		message, key := strconv.Itoa(i)+strings.Repeat(" ", i%2*100_000), []string{"a", "b", "c"}[i%3]
		commands = append(commands, [][][]string{
			{{"EVAL", script, "1", key, message}},
			{{"PUBLISH", "changes", message}},
			{{"MULTI"}, {"SET", key, "1"}, {"PUBLISH", "changes", message}, {"EXEC"}},
			{{"EVAL", script, "2", key, "other", message}},
			{{"WATCH", key}, {"MULTI"}, {"EVAL", script, "1", key, message}, {"EXEC"}},
		}[i%5]...)
	}
	for _, reply := range c.at(0).Send(commands...) {
		require.NoError(t, reply.Err())
	}
	for i := range messages {
		m, err := subscriber.Receive()
		require.NoError(t, err)
		require.Equal(t, strconv.Itoa(i), strings.TrimSpace(m.Elems[2].Text()))
	}
}

func testFirstMessageCountsSubscribersThatWereNotReported(t *testing.T, c *cluster) {
	subscriber := c.at(2).Dial()
	ask(t, subscriber, "SUBSCRIBE", "first")
	ask(t, subscriber, "SUBSCRIBE", "room")
	ask(t, subscriber, "SSUBSCRIBE", "{b}room")
	c.AwaitAll("has no counts", func(n *proc.Node) bool { return n.Info("cluster_pubsub_remote_counts") == "0" })
	require.Equal(t, "1", c.at(1).Do("PUBLISH", "room", "x"))
	require.Equal(t, "0", c.Nodes[0].Info("cluster_pubsub_remote_counts"))
	const script = "return {redis.call('publish', 'room', 'x'), redis.call('spublish', KEYS[1], 'x')}"
	require.Equal(t, "[1 1]", c.at(1).Do("EVAL", script, 1, "{b}room"))
	require.Equal(t, "[1 1]", c.at(1).Do("EVAL", script, 2, "{b}room", "{a}"))
}
