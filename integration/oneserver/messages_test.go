//go:build integration

package oneserver

import (
	"io"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSubscriberThatMissesMessagesIsDisconnected(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--cluster-require-full-coverage", "no")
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
