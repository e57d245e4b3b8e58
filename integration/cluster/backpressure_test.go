//go:build integration

package cluster

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/quiet"
	"github.com/sextantdb/sextant/integration/proc"
)

// listen subscribes to a channel on p, without an output limit.
func listen(t *testing.T, p *proc.Node, channel string) *redis.PubSub {
	require.Equal(t, "OK", p.Do("CONFIG", "SET", "client-output-buffer-limit", "pubsub 0 0 0"))
	sub := dial(p).Subscribe(t.Context(), channel)
	t.Cleanup(func() { _ = sub.Close() })
	_, err := sub.Receive(t.Context())
	require.NoError(t, err)
	return sub
}

// patientClient waits for replies as long as the test runs.
func patientClient(t *testing.T, p *proc.Node) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: p.Addr(), ReadTimeout: -1, WriteTimeout: -1, MaxRetries: -1})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestLongMessagesOfConcurrentPublishersArriveWhole(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3, "--event-loops", "3", "--cluster-link-sendbuf-limit", "1mb", "--cluster-node-timeout", "15000")
	g.formOurs(0)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	sub, c := listen(t, g.Nodes[1], "news"), patientClient(t, g.Nodes[0])
	const count = 10
	long, huge := strings.Repeat("x", 1200<<10), strings.Repeat("y", 34<<20)
	var publishers sync.WaitGroup
	for _, publish := range []func() error{
		func() error { return c.Publish(ctx, "news", long).Err() },
		func() error { return c.Eval(ctx, "return redis.call('PUBLISH', 'news', ARGV[1])", nil, long).Err() },
		func() error {
			_, err := c.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Publish(ctx, "news", long).Err() })
			return err
		},
	} {
		publishers.Go(func() {
			for range count {
				assert.NoError(t, publish())
			}
		})
	}
	publishers.Wait()
	require.NoError(t, c.Publish(ctx, "news", huge).Err())
	for i := range 3*count + 1 {
		m, err := sub.ReceiveMessage(ctx)
		require.NoError(t, err)
		require.True(t, i < 3*count && m.Payload == long || m.Payload == huge, "message %d has %d bytes", i, len(m.Payload))
	}
	require.Equal(t, "0", g.Nodes[0].Info("cluster_pubsub_dropped"))
}

func TestPublisherWaitsForAPeerUntilItsLinkTimesOut(t *testing.T) {
	quiet.Require(t) // it shortens the node timeout with CONFIG SET
	t.Parallel()
	g := newGrid(t, 3, "--cluster-link-sendbuf-limit", "1mb", "--cluster-node-timeout", "30000")
	g.formOurs(0)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	source, peer := g.Nodes[0], g.Nodes[1]
	sub, c := listen(t, peer, "news"), patientClient(t, source)
	require.NoError(t, c.Publish(ctx, "news", "first").Err())
	_, err := sub.ReceiveMessage(ctx)
	require.NoError(t, err)
	number := func(field string) int {
		n, _ := strconv.Atoi(source.Info(field))
		return n
	}
	// Until a peer's subscriptions have arrived, the source sends it the messages of every channel.
	source.Await("the subscriptions of both peers", func() bool {
		before := number("cluster_pubsub_spared")
		source.Must("PUBLISH", "other", "x")
		return number("cluster_pubsub_spared") == before+2
	})
	const count = 400
	text := strings.Repeat("x", 100<<10)
	burstToFrozenPeer := func(count int) <-chan error {
		peer.Freeze()
		done := make(chan error, 1)
		go func() {
			pipe := c.Pipeline()
			for i := range count {
				pipe.Publish(ctx, "news", strconv.Itoa(i)+text)
			}
			_, err := pipe.Exec(ctx)
			done <- err
		}()
		source.Await("the publisher waits", func() bool {
			if len(done) > 0 {
				t.Fatalf("a burst of %d messages ended without waiting: %v\n%s", count, <-done, source.Do("INFO", "cluster_pubsub"))
			}
			return number("blocked_clients") == 1 && number("cluster_pubsub_queued_bytes") > 1<<19
		})
		return done
	}

	done := burstToFrozenPeer(count)
	require.Less(t, number("cluster_pubsub_queued_bytes"), 2<<20)
	require.Equal(t, "0", source.Do("PUBLISH", "other", "a channel without subscribers is not delayed"))
	peer.Signal(syscall.SIGCONT)
	for i := range count {
		m, err := sub.ReceiveMessage(ctx)
		require.NoError(t, err)
		require.True(t, m.Payload == strconv.Itoa(i)+text, "message %d", i)
	}
	require.NoError(t, <-done)
	require.Zero(t, number("cluster_pubsub_dropped"))

	done = burstToFrozenPeer(3 * count) // the kernel has enlarged the socket buffers, which can now hold tens of megabytes
	require.Equal(t, "OK", source.Do("CONFIG", "SET", "cluster-node-timeout", 2000))
	require.NoError(t, <-done)
	require.Positive(t, number("cluster_pubsub_dropped"))
	source.Await("the drop is logged", func() bool {
		return strings.Contains(source.Out.String(), "Dropping published messages for node")
	})
}
