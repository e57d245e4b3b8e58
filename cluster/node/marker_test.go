package node

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/node/internal/datadir"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/store/rdb"
)

// awaitMarker waits until s reports the current marker of primary.
func (s *testNode) awaitMarker(primary *testNode) (m bus.ShardMarker) {
	s.t.Helper()
	eventually(s.t, func() bool {
		m = primary.cluster().Agent.View().Marker
		return !m.Marker.IsZero() && s.cluster().LocalReport().Marker == m
	}, "the primary's marker")
	return m
}

func (s *testNode) awaitStored(m bus.ShardMarker) {
	s.t.Helper()
	eventually(s.t, func() bool {
		if s.cluster().LocalReport().Unsaved { // first, because End flushes the AOF
			return false
		}
		at := datadir.PositionOf(s.files.End())
		return at != nil && at.Marker == m
	}, "the marker in the data files")
}

func TestMarkerIsReplicatedAndStored(t *testing.T) {
	for _, args := range [][]string{
		{"save", "3600 1", "appendonly", "no", "cluster-consistency", "async", "repl-diskless-sync", "no"},
		{"save", "3600 1", "appendonly", "no", "cluster-consistency", "async", "repl-diskless-load", "swapdb", "dual-channel-replication-enabled", "yes"},
		{"appendonly", "yes", "appendfsync", "no", "repl-diskless-load", "flush-before-load"},
		{"appendonly", "yes", "aof-use-rdb-preamble", "no", "cluster-consistency", "strict"},
	} {
		t.Run(strings.Join(args, " "), func(t *testing.T) {
			t.Parallel()
			all := form(t, 1, append(args, "cluster-manual-failover-timeout", patienceMs)...)
			primary, replica := all[0], all[1]
			first := replica.awaitMarker(primary)
			primary.repl.ChangeID()
			eventually(t, func() bool { st := replica.repl.Status(); return st.LinkUp && st.ID == primary.repl.Status().ID }, "a full sync")
			replica.awaitStored(first)

			c := replica.dial()
			c.send("REPLCONF", "GETACK", "*", rdb.AuxMarker, first.Shard.String()+"-0-99-1")
			require.Equal(t, strconv.FormatUint(first.Marker.Epoch, 10), c.info("repl_marker_epoch"), "a client cannot set it")

			changes := replica.store.Stats().Changes
			startHandover(t, c)
			second := primary.awaitMarker(replica)
			require.Positive(t, second.Marker.Compare(first.Marker))
			replica.awaitStored(second)
			require.Equal(t, changes, replica.store.Stats().Changes)
		})
	}
}

func TestSaveAfterPromotionGivesWayToClients(t *testing.T) {
	t.Parallel()
	all := form(t, 1, "save", "3600 1", "appendonly", "no", "cluster-consistency", "async", "cluster-manual-failover-timeout", patienceMs)
	replica, c := all[1], all[1].dial()
	replica.awaitMarker(all[0])
	old := all[0].dial()
	eventually(t, func() bool { return old.do("SET", "k", "v") == "OK" }, "the primary serves")
	require.Equal(t, "OK", c.do("CONFIG", "SET", "rdb-key-save-delay", "1000000000"))
	startHandover(t, c)
	marker := replica.awaitMarker(replica)
	eventually(t, func() bool { return replica.saver.Info().BgsaveInProgress }, "the save")
	require.True(t, replica.cluster().LocalReport().Unsaved)
	require.Equal(t, "Background saving started", c.do("BGSAVE"))
	require.Equal(t, "OK", c.do("CONFIG", "SET", "rdb-key-save-delay", "0"))
	replica.saver.Cancel()
	replica.awaitStored(marker)
}

func TestRestoreStoresItsMarkerWithinTheTask(t *testing.T) {
	for _, appendOnly := range []string{"yes", "no"} {
		s := serve(t, "cluster-enabled", "yes", "appendonly", appendOnly, "appendfsync", "no")
		require.Equal(t, "OK", s.dial().do("CLUSTER", "ADDSLOTSRANGE", "0", "16383"))
		marker := s.awaitMarker(s)
		marker.Marker.Epoch++
		s.perform(shard.Task{Kind: shard.TaskMark, Marker: marker, Save: shard.SaveFirst})
		require.False(t, s.markers.Unsaved())
		require.Equal(t, marker, datadir.PositionOf(s.files.End()).Marker)
	}
}
