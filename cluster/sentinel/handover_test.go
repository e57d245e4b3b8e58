package sentinel

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// watchedPair is a primary and a replica that three Sentinels know. The replica is 100 bytes behind.
func watchedPair(t *testing.T) (w *world, primary, replica, sentinel *host) {
	w = newWorld(t, 1)
	primary, replica = w.server(6001, 0), w.server(6002, 6001)
	primary.offset, replica.offset = 200, 100
	for port := 26001; port <= 26003; port++ {
		sentinel = w.sentinel(port, "monitor m 127.0.0.1 6001 2", "down-after-milliseconds m 8000")
	}
	w.run(15000)
	return w, primary, replica, sentinel
}

func (h *host) orderFailover() {
	h.act(func() { require.Empty(h.w.t, h.m.Failover(h.w.now, "m")) })
}

func TestFailoverOfAPausedPrimaryLosesNoWrite(t *testing.T) {
	w, primary, replica, sentinel := watchedPair(t)
	primary.pauseEnd = w.now + 60000
	w.run(3000) // every command connection is now blocked by a hello
	sentinel.orderFailover()
	w.run(2000)
	require.Equal(t, primary.port, replica.follows, "promoted without the primary's last writes")
	replica.offset = primary.offset
	w.until(500, "the old primary follows the replica", func() bool { return replica.follows == 0 && primary.follows == replica.port })
	w.run(200)
	require.Empty(t, sentinel.m.probes)
}

func TestAutomaticFailoverDemotesAPausedPrimary(t *testing.T) {
	w, primary, replica, _ := watchedPair(t)
	primary.pauseEnd = w.now + 60000
	w.until(30000, "the promotion", func() bool { return replica.follows == 0 })
	w.until(500, "the demotion", func() bool { return primary.follows == replica.port })
}

// A client that the demotion disconnects must not be sent back to the old primary.
func TestSentinelsLearnOfThePromotionWithTheDemotion(t *testing.T) {
	w, primary, replica, sentinel := watchedPair(t)
	replica.offset = primary.offset
	sentinel.orderFailover()
	for end := w.now + 1000; primary.follows != replica.port; w.run(1) {
		require.Less(t, w.now, end, "no demotion")
	}
	w.run(5) // one message delay
	for port := 26001; port <= 26003; port++ {
		require.Equal(t, replica.port, w.hosts[port].m.primaries["m"].current().Port, "Sentinel %d", port)
	}
}

// write lets time pass, in which a client writes to h whenever it accepts writes, and its replica is 30 ms behind.
func (h *host) write(replica *host, d Millis) {
	for end := h.w.now + d; h.w.now < end; h.w.run(1) {
		if h.follows != 0 || h.paused() {
			continue
		}
		h.offset++
		offset := h.offset
		h.w.after(30, func() {
			if replica.follows == h.port {
				replica.offset = offset
			}
		})
	}
}

func TestFailoverUnderWritesLosesNone(t *testing.T) {
	w, primary, replica, sentinel := watchedPair(t)
	sentinel.orderFailover()
	primary.write(replica, 1000)
	require.Equal(t, replica.port, primary.follows)
	require.Equal(t, primary.offset, replica.offset)
	require.False(t, primary.paused())
	w.until(5000, "the end of the failover", func() bool { return w.settled("m") })
}

// delayPromotion orders a failover, and stops the replica just before it would be promoted.
func delayPromotion(w *world, primary, replica, sentinel *host) {
	replica.offset = primary.offset
	sentinel.orderFailover()
	for sentinel.m.primaries["m"].step != awaitingPromotion {
		w.run(1)
	}
	replica.stop()
}

func TestPauseCoversASlowPromotion(t *testing.T) {
	w, primary, replica, sentinel := watchedPair(t)
	delayPromotion(w, primary, replica, sentinel)
	primary.write(replica, maxPause/2-500)
	replica.resume()
	primary.write(replica, 500)
	require.Equal(t, replica.port, primary.follows)
	require.Equal(t, primary.offset, replica.offset)
}

func TestPromotionThatOutlastsThePauseIsUndone(t *testing.T) {
	w, primary, replica, sentinel := watchedPair(t)
	delayPromotion(w, primary, replica, sentinel)
	w.run(maxPause + 1000)
	replica.resume()
	w.run(100)
	require.Zero(t, replica.follows)
	w.until(30000, "the correction", func() bool { return w.settled("m") })
	require.Zero(t, primary.follows)
}

func TestStalledSentinelAnnouncesNoPromotionAfterThePause(t *testing.T) {
	w, primary, replica, sentinel := watchedPair(t)
	delayPromotion(w, primary, replica, sentinel)
	replica.resume()
	sentinel.stop()
	w.run(maxPause + 1000)
	sentinel.resume()
	require.NotContains(t, strings.Join(w.log, "\n"), itoa(sentinel.port)+" +promoted-slave")
}

func TestOffsetFromBeforeThePauseDoesNotCount(t *testing.T) {
	w, primary, replica, sentinel := watchedPair(t)
	replica.offset = 300 // of an earlier history
	w.run(11000)
	replica.offset = 100
	replica.stop()
	sentinel.orderFailover()
	w.run(500)
	replica.resume()
	w.run(500)
	require.Equal(t, primary.port, replica.follows)
}

func TestFailoverToAReplicaThatStaysBehindIsAbandoned(t *testing.T) {
	w, primary, replica, sentinel := watchedPair(t)
	sentinel.orderFailover()
	w.until(500, "the pause", primary.paused)
	w.until(3500, "the end of the pause", func() bool { return !primary.paused() })
	w.run(20000)
	require.Equal(t, primary.port, replica.follows)
	require.NotContains(t, strings.Join(w.log, "\n"), "+sdown")
	require.Zero(t, sentinel.m.primaries["m"].triedAt, "it delays an automatic failover")
	require.Empty(t, sentinel.m.probes)
}

func TestAbandonedFailoverKeepsAnotherClientsPause(t *testing.T) {
	w, primary, _, sentinel := watchedPair(t)
	primary.pauseEnd = w.now + 7000
	sentinel.orderFailover()
	w.run(5000)
	require.Equal(t, idle, sentinel.m.primaries["m"].step)
	require.True(t, primary.paused())
}

func TestPrimaryThatCannotBePausedIsReplaced(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*host)
		limit Millis
	}{
		"the primary denies it":  {func(h *host) { h.noPause = true }, 3500},
		"the primary is stopped": {(*host).stop, 1300},
		"the primary is dead":    {(*host).kill, 300},
	} {
		w, primary, replica, sentinel := watchedPair(t)
		c.fault(primary)
		sentinel.orderFailover()
		w.until(c.limit, name, func() bool { return replica.follows == 0 })
	}
}

func TestStoppedPrimaryGetsNoStaleDemotion(t *testing.T) {
	w, primary, replica, sentinel := watchedPair(t)
	primary.stop()
	sentinel.orderFailover()
	w.run(15000)
	require.Zero(t, replica.follows)
	require.Empty(t, sentinel.m.probes)
	replica.kill()
	primary.resume()
	w.run(1000)
	require.Zero(t, primary.follows)
}

func TestRefusedCorrectionIsRepeatedAtThePaceOfInfo(t *testing.T) {
	for follows, infoPeriod := range map[int]Millis{0: 1000, 6003: 10000} {
		w, primary, replica, _ := watchedPair(t)
		w.server(6003, 0)
		replica.follows, replica.refuses = follows, true
		w.until(300000, "the first correction", func() bool { return replica.aborted > 0 })
		w.run(2 * infoPeriod)
		require.LessOrEqual(t, replica.aborted, 9, "three attempts by each of three Sentinels")
		replica.refuses = false
		w.until(infoPeriod+200, "the correction", func() bool { return replica.follows == primary.port })
	}
}
