package migrate

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// A replica that follows the stream and one that loads a snapshot both end with the primary's state.
func TestLedgerReplicates(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	view := topology.View{Self: bus.NodeID{1}}
	replica, open := NewLedger(nil, nil), []topology.Open(nil)
	primary := NewLedger(view.Self.String, func(e *journal.Effects) {
		argv, _ := resp.Whole(e.Buf, nil, resp.Limits{MaxBulk: 1 << 20})
		marks, err := replica.Apply(rdb.MigrationRecord(argv))
		require.NoError(t, err)
		if marks != nil {
			open = marks.Open
		}
	})
	require.Nil(t, primary.Snapshot())
	for range 200 {
		primary.Maintain(func(slot.Slot) bool { return rng.IntN(5) == 0 })
		primary.begin(rng.IntN(3), [][]byte{{byte(rng.Uint32()), 0xff}, {}})
		view.OpenSlots = nil
		for s := slot.Slot(slot.Count - 10); s < slot.Count; s += 1 + slot.Slot(rng.IntN(2)) {
			view.OpenSlots = append(view.OpenSlots, topology.Open{Slot: s, Importing: rng.IntN(4) == 0, Peer: bus.NodeID{byte(2 + rng.IntN(2))}})
		}
		primary.WriteMarks(&view)
		require.Equal(t, view.OpenSlots, open)
		require.Equal(t, primary.keys, replica.keys)

		synced := NewLedger(nil, nil)
		marks, err := synced.Apply(primary.Snapshot())
		require.NoError(t, err)
		require.Equal(t, view.OpenSlots, marks.Open)
		require.Equal(t, primary.keys, synced.keys)
	}
}

func FuzzRecord(f *testing.F) {
	id := bus.NodeID{1}.String()
	for _, spans := range [][]openSpan{{{Last: 9, Peer: id}}, {{Last: 65535, Peer: id}}, {{Last: 9, Peer: id}, {Last: 9, Peer: id}}} {
		f.Add((&record{Writer: id, Add: [][]byte{{0}}, Marks: &marksRecord{Shard: id, Open: spans}}).encode())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		l := NewLedger(nil, nil)
		marks, err := l.Apply(b)
		if err != nil {
			require.Zero(t, l.Len())
		}
		if marks != nil {
			for i, o := range marks.Open {
				require.True(t, o.Slot < slot.Count && (i == 0 || marks.Open[i-1].Slot < o.Slot))
			}
		}
	})
}

func TestAcknowledgementsNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		Replicas
		want int
	}{
		"only an external replica":  {Replicas{Online: 1}, 0},
		"a member is reconnecting":  {Replicas{Healthy: 2, Electable: 2, Online: 1}, 2},
		"a member's first sync":     {Replicas{Healthy: 2, Electable: 1, Online: 1}, 1},
		"a hung member is online":   {Replicas{Healthy: 1, Failed: 1, Electable: 2, Online: 2}, 1},
		"member and external alike": {Replicas{Healthy: 1, Electable: 1, Online: 2}, 2},
	} {
		require.Equal(t, c.want, c.Needed(), name)
	}
}
