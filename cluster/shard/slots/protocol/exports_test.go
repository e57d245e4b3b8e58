package protocol

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/shard/slots"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

func oneSlot(s slot.Slot) slot.Set { return slot.SetOf(slot.Range{First: s, Last: s}) }

func TestExportLogKeepsSlotsUntilTheFilesAreNewer(t *testing.T) {
	changed := time.Unix(100, 0)
	older, newer := changed.Add(-1), changed.Add(1)
	logged, other, both := oneSlot(1), oneSlot(2), slot.SetOf(slot.Range{First: 1, Last: 2})
	for name, c := range map[string]struct {
		Exports
		unresolved, owned, want slot.Set
		filesAsOf               time.Time
	}{
		"never saved":        {want: logged},
		"saved before":       {filesAsOf: older, want: logged},
		"saved after":        {filesAsOf: newer},
		"about to freeze":    {Exports: Exports{pinned: []*slot.Set{&other}}, filesAsOf: newer, want: both},
		"frozen":             {unresolved: other, filesAsOf: newer, want: both},
		"not yet cleaned up": {unresolved: logged, filesAsOf: newer, want: logged},
		"the job failed":     {owned: logged},
		"outcome unknown":    {unresolved: logged, owned: logged, want: logged},
		"frozen for a while": {Exports: Exports{seen: other}, filesAsOf: older, want: both},
	} {
		c.ChangedAt = changed
		got := c.next(logged, c.unresolved, c.owned, c.filesAsOf)
		require.Equal(t, c.want.String(), got.String(), name)
	}
}

func TestLaggingReplicaKeepsItsExportLog(t *testing.T) {
	var x Exports
	set, now := oneSlot(1), time.Unix(100, 0)
	follow := func(offset, reported int64) {
		now = now.Add(time.Second)
		x.Follow(&topology.View{Role: topology.RoleReplica, Nodes: []topology.Node{{Offset: reported}}}, offset, true, now)
	}
	kept := func(savedAt time.Time) bool {
		next, _ := x.Plan(new(slots.Table), slots.Input{Transit: new(topology.Transit)}, set, savedAt)
		return next == set
	}
	x.Pin(&set)
	follow(9, 9)
	x.Unpin(&set, now)
	follow(10, 10)
	follow(10, 10)
	require.True(t, kept(now.Add(1)), "the primary's report may be older than the job")
	follow(10, 20)
	require.True(t, kept(now.Add(1)), "the replica is behind")
	follow(20, 20)
	require.True(t, kept(now.Add(-1)), "it saved while it was behind")
	require.False(t, kept(now.Add(1)))

	x.Pin(&set)
	x.Observe(&set)
	x.Unpin(&set, now)
	require.False(t, kept(now.Add(1)), "the stream has shown the job")
	savedAt := now.Add(1)
	follow(30, 30)
	follow(40, 40)
	require.False(t, kept(savedAt), "later writes do not require another save")

	x.Pin(&set)
	x.Unpin(&set, now)
	follow(50, 50)
	x.Follow(&topology.View{Role: topology.RoleReplica, Nodes: []topology.Node{{Offset: 1}}}, 50, false, now)
	require.True(t, kept(now.Add(1)), "without a stream, the offsets may be of different histories")
	next, _ := x.Plan(new(slots.Table), slots.Input{Primary: true, View: new(topology.View), Transit: new(topology.Transit)}, set, now.Add(1))
	require.True(t, next.Empty(), "a primary has no stream to wait for")
}
