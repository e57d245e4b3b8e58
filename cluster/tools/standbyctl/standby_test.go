package standbyctl

import (
	"context"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/archiver"
	"github.com/sextantdb/sextant/resp"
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

func TestAShardThatLeavesInAGapCountsAsALoss(t *testing.T) {
	keys := &[slot.Count]int64{'a': 1, 'b': 1, 'd': 1, 'e': 1}
	// Shards d and e were drained, but e had restarted empty. Clients have refilled the slot of b.
	evidence := gapEvidence{keys, &[slot.Count]int64{'a': 1, 'b': 1, 'd': 1}, func(id string) (received slot.Set) {
		if id == "d" || id == "e" {
			received.Add(slot.Slot(id[0]))
		}
		return received
	}}
	// An object is its shards, each of which owns the slot of its letter. A gap precedes one with "|", and a promotion one with "!".
	for objects, want := range map[string]string{
		"ab |ab":       "",
		"ab a |a":      "",
		"abc |ab":      "",
		"ad |a":        "",
		"ae |a":        "slots 101",
		"adb |a":       "slots 98",
		"ab |!xy":      "",
		"ab |a":        "slots 98",
		"ab |ac":       "slots 98",
		"ab |a a |a a": "slots 98",
		"ab - |ab":     "no longer shows",
	} {
		log := map[int64]archive.Header{}
		h := archive.Header{Start: 1}
		for object := range strings.FieldsSeq(objects) {
			h.Seq++
			h.Generation += int64(strings.Count(object, "!"))
			if object[0] == '|' {
				h.Start = h.Seq
			}
			var at cut.Position
			for _, id := range strings.Trim(object, "|!") {
				layout := new(cut.Layout)
				layout.Owned.Add(slot.Slot(id))
				at.Shards = append(at.Shards, &cut.Shard{ID: string(id), Layout: layout})
			}
			var err error
			h.Position, err = json.Marshal(at)
			require.NoError(t, err)
			if object != "-" {
				log[h.Seq] = h
			}
		}
		header := func(_ context.Context, seq int64) (archive.Header, error) {
			if h, ok := log[seq]; ok {
				return h, nil
			}
			return archive.Header{}, &archive.ObjectError{Seq: seq, Defect: archive.Missing}
		}
		loss, err := findLostShard(t.Context(), header, 1, h.Start, evidence)
		require.NoError(t, err)
		require.Contains(t, loss, want, objects)
		require.Equal(t, want == "", loss == "", objects)
	}
}

func TestAStandbyTakesOnlyALimitThatItsKeysFit(t *testing.T) {
	for name, c := range map[string]struct {
		limit, current, used int64
		keepsHigher, applied bool
	}{
		"lower, and the keys fit":       {50, 100, 40, false, true},
		"lower, for a full cache":       {50, 100, 52, false, true},
		"lower than the keys":           {50, 100, 60, false, false},
		"first limit, below the keys":   {50, 0, 60, false, false},
		"lower than a limit of its own": {50, 100, 10, true, false},
		"higher, on a full standby":     {102, 100, 115, true, true},
		"equal, on a full standby":      {100, 100, 115, true, true},
		"first limit":                   {50, 0, 10, true, true},
		"no limit":                      {0, 100, 60, true, true},
	} {
		shards := []capacity.Node{{Max: c.current}, {Max: c.current, Used: c.used}}
		require.Equal(t, c.applied, limitObstacle(c.limit, shards, c.keepsHigher) == "", name)
	}
}

func TestAStalledLoadDoesNotKeepReadingTheBase(t *testing.T) {
	var l stalledLoad
	now, at := time.Now(), standby.Position{Step: 7}
	l.note(io.EOF, at, time.Second, 0, now)
	require.True(t, l.due(0, now), "after one failure")
	l.note(io.EOF, at, time.Second, 0, now)
	require.False(t, l.due(0, now.Add(9*time.Second)), "without progress")
	require.True(t, l.due(0, now.Add(10*time.Second)))
	l.note(resp.ErrTryAgain, at, time.Second, 0, now)
	require.True(t, l.due(0, now), "during a pause")
	l.note(io.EOF, standby.Position{Step: 8}, time.Second, 0, now)
	require.True(t, l.due(0, now), "after progress")

	l.note(resp.ErrOOM, at, time.Second, 1000, now)
	require.False(t, l.due(990, now.Add(time.Minute)), "while the standby is full")
	require.True(t, l.due(0, now), "with more room")
}

func TestAPromotedCacheGetsALimitThatFits(t *testing.T) {
	require.EqualValues(t, 90, cacheLimit(30, []capacity.Node{{Used: 1}}, 3), "it has the capacity of the active cluster")
	require.EqualValues(t, 170, cacheLimit(30, []capacity.Node{{Used: 1}, {Used: 160}}, 2), "its keys fit")
	require.Zero(t, cacheLimit(30, []capacity.Node{{Max: 60}}, 3), "it keeps a limit of its own")
	require.Zero(t, cacheLimit(0, []capacity.Node{{Used: 1}}, 3))
}
