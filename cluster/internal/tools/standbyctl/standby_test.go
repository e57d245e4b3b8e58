package standbyctl

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/internal/tools/archiver"
	"github.com/sextantdb/sextant/store/slot"
)

func TestASwitchoverRefusesSlowClocks(t *testing.T) {
	now := time.Now()
	later := now.Add(time.Minute)
	require.NoError(t, checkSkew(later, now, now))
	require.NoError(t, checkSkew(now, now.Add(switchoverSkew), now))
	require.True(t, needsOperator(checkSkew(now, later, now)))
	require.True(t, needsOperator(checkSkew(now, now, later)))
}

func TestAnUndoneDemotionIsNotFinal(t *testing.T) {
	var d archiver.Demotion
	drained := &archiver.FinalTick{Tick: 5, Epoch: 1}
	d.Drained.Store(drained)
	require.True(t, d.Reach(drained, 5))
	require.EqualValues(t, 1, d.EpochAt(6))
	d.Drained.Store(nil)
	require.Zero(t, d.EpochAt(6))
}

func TestOneEmptiedShardCountsAsALoss(t *testing.T) {
	keys := &[slot.Count]int64{0: 1000, slot.Count - 1: 100}
	for left, lost := range map[int64]bool{0: true, 49: true, 50: false, 200: false} {
		shards := []archive.Shard{{Slots: archive.Ranges{{0, 9}}, Keys: 1000}, {Slots: archive.Ranges{{10, slot.Count - 1}}, Keys: left}}
		require.Equal(t, lost, checkKeyCounts(shards, keys) != nil, left)
	}
}
