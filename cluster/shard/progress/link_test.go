package progress

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLinkThroughTwoFullSyncs(t *testing.T) {
	var l Link
	for i, step := range []struct {
		change  func(l *Link, now int64)
		phase   Phase
		shown   string
		down    int64
		hasCopy bool
	}{
		{func(l *Link, _ int64) { l.Connect() }, Absent, "connecting", -1, false},
		{func(l *Link, _ int64) { l.Greet(); l.Transfer() }, Syncing, "sync", -1, false},
		{func(l *Link, now int64) { l.SnapshotLoaded(now - 500) }, Syncing, "sync", -1, false},
		{func(l *Link, _ int64) { l.BeginRounds(); l.Stream() }, CatchingUp, "sync", -1, true},
		{func(l *Link, now int64) { l.HasWritesUpTo(now - 1000) }, CatchingUp, "sync", 1, true},
		{(*Link).Disconnect, Absent, "connect", 2, true},
		{func(l *Link, _ int64) { l.CaughtUp(); l.Stream() }, Current, "connected", -1, true},
		{(*Link).Disconnect, Absent, "connect", 0, true},
		{func(l *Link, _ int64) { l.Transfer(); l.BeginLoad(true) }, Syncing, "sync", 1, true},
		{func(l *Link, _ int64) { l.BeginLoad(false); l.DropCopy() }, Syncing, "sync", 2, false},
		{func(l *Link, now int64) { l.EndLoad(); l.SnapshotLoaded(now - 1000) }, Syncing, "sync", 1, false},
		{func(l *Link, _ int64) { l.CaughtUp(); l.Stream() }, Current, "connected", -1, true},
		{func(l *Link, now int64) { *l = l.Successor(now) }, Absent, "connecting", 0, false},
		{func(l *Link, now int64) { *l = l.Successor(now) }, Absent, "connecting", 1, false},
	} {
		now := int64(i+1) * 1000
		step.change(&l, now)
		require.Equal(t, step.phase, l.Phase(), "step %d", i)
		require.Equal(t, step.shown, l.Shown().String(), "step %d", i)
		require.Equal(t, step.down, l.DownSeconds(now), "step %d", i)
		require.Equal(t, step.hasCopy, l.HasCopy(), "step %d", i)
	}
}

func TestReplicaThatIsFarBehindIsNotShownOnline(t *testing.T) {
	s := Connect(0)
	s.BeginSnapshot()
	require.Equal(t, "wait_bgsave", s.Shown(0, 0).String())
	require.Zero(t, s.LagSeconds(5000))
	s.Transferred(1000)
	s.Loaded(10 * Slack)
	require.Equal(t, "send_bulk", s.Shown(Slack+1, 0).String())
	require.Equal(t, "online", s.Shown(Slack+1, 2*Slack).String())
	require.Equal(t, int64(4), s.LagSeconds(5000))
}
