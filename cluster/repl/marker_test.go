package repl

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
)

func TestFailedSyncKeepsThePositionOnlyWithTheData(t *testing.T) {
	for mode, want := range map[LoadMode]journal.Marker{LoadShadow: "old", LoadFlush: journal.Discarded} {
		n := freshNode(t, func(o *Options) { o.DisklessLoad = mode })
		n.e.deps.ClusterMode = true
		require.NoError(t, n.e.Resume(rdb.Replication{ID: n.e.newID(), Offset: 50, Marker: "old"}, true))
		n.e.Follow("127.0.0.1", newFakePrimary(t, "$999\r\nREDIS0010\xfa\x0esextant-marker\x03new"), nil)
		n.start().logged("Failed trying to load")
		require.Equal(t, want, n.e.Status().Marker)
		n.e.Promote(nil)
		require.Equal(t, mode == LoadFlush, n.e.Status().ID2 == journal.NoID, "replicas continue only from data that was kept")
	}
}

func TestTimersIgnoreTheWallClock(t *testing.T) {
	var jump atomic.Int64
	primary := nodeWith(t, func(_ *testNode, d *Deps) { d.Now = func() int64 { return wallMs() + jump.Load() } },
		func(o *Options) { o.PingPeriod = time.Second })
	primary.e.Attach(testDispatcher{}, primary.apply)
	replica := newNode(t)
	follow(t, replica, primary.start().port)
	up(t, replica)
	for _, by := range []time.Duration{time.Hour, -time.Hour} {
		jump.Store(by.Milliseconds())
		next := primary.e.Stream.Offset() + int64(len(pingBytes))
		require.Eventually(t, func() bool { return replica.e.Stream.Offset() > next }, time.Minute, 10*time.Millisecond, "PINGs continue")
	}
	require.False(t, primary.has("timedout"))
}
