package sentinel

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// watchedBy returns Sentinels that know each other, a primary and its two replicas. Their quorum is a majority.
func watchedBy(t *testing.T, seed uint64, sentinels int, latency Millis) *world {
	w := newWorld(t, seed)
	w.latency = latency
	w.server(6001, 0)
	w.server(6002, 6001)
	w.server(6003, 6001)
	for i := range sentinels {
		w.sentinel(26001+i, fmt.Sprint("monitor m 127.0.0.1 6001 ", sentinels/2+1), "down-after-milliseconds m 5000", "failover-timeout m 20000")
	}
	w.run(30000 + Millis(w.rand.Int64N(10000))) // any point between two requests for INFO
	return w
}

func TestFailoverChoosesByCurrentOffsetsDespiteLatency(t *testing.T) {
	for sentinels := 1; sentinels <= 5; sentinels++ {
		for _, latency := range []Millis{0, 100, 500, 1000} {
			t.Run(fmt.Sprintf("sentinels=%d/latency=%d", sentinels, latency), func(t *testing.T) {
				for seed := range uint64(2) {
					w := watchedBy(t, seed+uint64(latency), sentinels, latency)
					w.hosts[6003].offset = 100
					w.hosts[6001].kill()
					w.until(3_600_000, "all settled", func() bool { return w.settled("m") }) // a split vote needs another election
					log := strings.Join(w.log, "\n")
					require.NotContains(t, log, "no-good-slave")
					require.Zero(t, w.hosts[6003].follows, log)
					require.Empty(t, w.wrong, log)
				}
			})
		}
	}
}

func TestFailoverWaitsOnlySecondsForASilentReplica(t *testing.T) {
	for seed := range uint64(10) {
		w := watchedBy(t, seed, 1, 0)
		w.hosts[6001].kill()
		w.run(4900)
		w.hosts[6003].stop()
		w.until(4000, "the promotion", func() bool { return w.hosts[6002].follows == 0 })
	}
}

func TestADeadReplicaIsDialedOftenOnlyWhileThePrimaryIsSilent(t *testing.T) {
	w := watchedBy(t, 1, 1, 0)
	w.hosts[6003].kill()
	w.run(6000)
	m := w.hosts[26001].m
	attempts := func(d Millis) (n int) {
		link := m.primaries["m"].replicas["127.0.0.1:6003"].link
		for end := w.now + d; w.now < end; {
			before := link.dialed
			w.run(50)
			if link.dialed != before {
				n++
			}
		}
		return n
	}
	require.InDelta(t, 10, attempts(10000), 1)

	w.hosts[6003].start()
	replica := m.primaries["m"].replicas["127.0.0.1:6003"]
	w.until(1500, "the replica is back", func() bool { return !replica.down && replica.link.connected(ofReplica) })

	w.hosts[6003].kill()
	w.run(6000)
	w.hosts[6001].kill()
	require.GreaterOrEqual(t, attempts(4000), 11)
}
