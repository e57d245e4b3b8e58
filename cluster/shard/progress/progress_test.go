package progress

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPhases(t *testing.T) {
	s := Connect(0)
	require.False(t, s.Sent(0, 0, 0), "the stream of a dual-channel sync precedes the load")
	require.False(t, s.Has(0))
	s.Loaded(100)
	s.Ack(50, 40, false, 7)
	require.True(t, s.Has(50))
	require.False(t, s.Sent(99, 100, 0), "a write from before the connection is missing")
	require.False(t, s.Sent(100, 101+Slack, 0))
	require.False(t, s.Good(0))
	require.True(t, s.Sent(101, 101+Slack, 0))
	require.True(t, s.Good(7))
	require.False(t, s.Good(8))
	s.Ack(50, -1, true, 9)
	require.False(t, s.Good(0))
	require.EqualValues(t, 40, s.Durable)
	s.Disconnect()
	s.Loaded(0)
	require.False(t, s.Has(0))
}

func TestOnlyALastingLagOfACurrentReplicaCounts(t *testing.T) {
	s := Connect(0)
	s.Loaded(1)
	s.Ack(0, 0, false, 0)
	require.False(t, s.FellBehind(11, 10, 2*lagGraceMs))
	s.Sent(1, 1, 0)
	require.False(t, s.FellBehind(11, 10, 3*lagGraceMs))
	require.False(t, s.FellBehind(10, 10, 4*lagGraceMs))
	require.True(t, s.FellBehind(11, 10, 5*lagGraceMs+1))
}

func TestFullSyncIsCheaper(t *testing.T) {
	require.False(t, FullSyncIsCheaper(60<<20, 0))
	require.True(t, FullSyncIsCheaper(250<<20, 1<<20))
	require.False(t, FullSyncIsCheaper(10<<30, 10<<30))
}

func TestReplicaWithinALargeBacklogIsCurrent(t *testing.T) {
	s := Connect(0)
	s.Loaded(0)
	require.True(t, s.Sent(0, 5*Slack, 5*Slack))
}
