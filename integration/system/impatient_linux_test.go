//go:build integration

package system

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// startImpatientClients adds clients that time out before a failover ends, close their connection and send again. Each attempt has its
// own keys, so the data shows which of them ran.
func (w *world) startImpatientClients(clients *sync.WaitGroup) {
	for l, next := range map[*lane]func(*world, *lane) *request{w.lanes[0]: singleWrite, w.movableLanes()[0]: transaction} {
		clients.Go(func() {
			for w.t.Context().Err() == nil {
				time.Sleep(rand.N(200 * time.Millisecond)) // the client's pace
				n := w.nodes[rand.IntN(len(w.nodes))]
				if n.paused.Load() {
					continue
				}
				w.sendImpatiently(n, next(w, l))
			}
		})
	}
}

func (w *world) sendImpatiently(n *node, q *request) {
	w.traffic.running.RLock()
	defer w.traffic.running.RUnlock()
	opts := n.Client
	opts.Timeout, opts.IOTimeout = 300*time.Millisecond, 300*time.Millisecond
	q.via, q.sent = n, time.Now()
	w.traffic.record(q, proc.Send(n.entry, opts, q.commands...))
}

func TestAbandonedWritesDoNotRunAfterAFailover(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{shape: sixNodes, disk: aofEverysec, strict: true, endpoint: true, timeout: 2 * time.Second})
	primary, replica := w.groups[0][0], w.groups[0][1]
	replica.Must("CONFIG", "SET", "cluster-replica-no-failover", "yes")
	w.crash(primary)
	crashed := time.Now()
	var abandoned []*request
	w.within(w.recoveryLimit(), "the clients abandon writes", func() bool {
		abandoned = slices.DeleteFunc(w.traffic.history(), func(q *request) bool {
			return len(q.keys) == 0 || q.via == primary || q.sent.Before(crashed) || !slices.Contains(q.lanes[0].shards, 0)
		})
		return len(abandoned) >= 10 && time.Since(crashed) > w.timeout
	})
	replica.Must("CONFIG", "SET", "cluster-replica-no-failover", "no")
	w.awaitClients()
	w.start(primary)
	w.endRound()
	for _, q := range w.traffic.history() { // the round has kept the writes that ran
		require.False(t, slices.Contains(abandoned, q), "an abandoned write ran: %v", q)
	}
}
