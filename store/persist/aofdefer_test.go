package persist

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk/disktest"
	"github.com/sextantdb/sextant/store/journal"
)

// relay appends a write of the primary, and lets the session's goroutine see it.
func (w *world) relay() {
	w.journal.AppendRaw([]byte(recordOf("SET", "k", "v")), nil, 0)
	synctest.Wait()
}

// endRound does what an event loop does before it sends its replies.
func (w *world) endRound() {
	if w.settings.Load().Fsync == FsyncAlways {
		for w.aof.SyncNow() {
			time.Sleep(time.Microsecond)
		}
	} else {
		w.aof.WriteNow()
	}
}

func TestReplicaDefersOnlyWritesThatNothingAwaits(t *testing.T) {
	for name, c := range map[string]struct {
		event  func(*world)
		within time.Duration
	}{
		"nothing":    {func(*world) {}, deferTime},
		"a read":     {(*world).endRound, deferTime},
		"a commit":   {func(w *world) { w.aof.Commit() }, gatherTime},
		"a waiter":   {func(w *world) { w.aof.Expedite() }, 0},
		"a flush":    {func(w *world) { _ = w.aof.Flush(false) }, 0},
		"a stop":     {func(w *world) { w.aof.Disable() }, 0},
		"held reply": {beforeRound(func(w *world) { w.journal.Need() }), 0},
		"own write":  {beforeRound(func(w *world) { w.append("SET", "own", "v") }), 0},
		"promotion":  {beforeRound(func(w *world) { w.journal.ForkHistory("second", false) }), 0},
		"full sync":  {func(w *world) { w.journal.Reset(journal.History{ID: "second"}, 0, true) }, gatherTime},
		"strict":     {beforeRound(func(w *world) { w.change(func(st *AOFSettings) { st.DeferRelayed = false }) }), 0},
	} {
		for policyName, policy := range map[string]FsyncPolicy{"everysec": FsyncEverySec, "always": FsyncAlways} {
			t.Run(name+", "+policyName, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, disktest.New(), func(st *AOFSettings) { st.Fsync, st.DeferRelayed = policy, true })
					w.journal.Relay(0)
					require.NoError(t, w.open())
					w.relay()
					require.Zero(t, w.aof.Lag(), "the first write after a pause")
					w.relay()
					require.NotZero(t, w.aof.Lag())
					c.event(w)
					if c.within == deferTime {
						time.Sleep(deferTime - time.Millisecond)
						w.relay()
						require.NotZero(t, w.aof.Lag())
						time.Sleep(time.Millisecond)
					} else {
						time.Sleep(c.within)
					}
					synctest.Wait()
					require.Zero(t, w.aof.Lag())
				})
			})
		}
	}
}

// A round can begin on a primary and end on a replica.
func TestDemotionDoesNotDeferAcknowledgedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, disktest.New(), func(st *AOFSettings) { st.Fsync, st.DeferRelayed = FsyncEverySec, true })
		require.NoError(t, w.open())
		synctest.Wait()
		w.append("SET", "k", "v")
		w.journal.Relay(0)
		w.aof.WriteNow()
		require.Zero(t, w.aof.Lag())
	})
}

func TestWritesOfAnEventLoopAreSyncedWithoutACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, disktest.New(), func(st *AOFSettings) { st.Fsync = FsyncEverySec })
		require.NoError(t, w.open())
		for range 3 {
			synctest.Wait()
			w.append("SET", "k", "v")
			w.aof.WriteNow()
			time.Sleep(syncEvery)
			synctest.Wait()
			require.Equal(t, w.journal.Total(), w.synced.Load())
		}
	})
}

// beforeRound returns an event that the end of a round follows.
func beforeRound(event func(*world)) func(*world) {
	return func(w *world) {
		event(w)
		w.endRound()
	}
}
