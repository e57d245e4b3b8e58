package node

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/datadir"
	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/rdb"
)

// A cluster node knows the replication position of the data it loads, and continues from it under a newer marker.
func TestLoadedPositionSurvivesRestarts(t *testing.T) {
	for _, extra := range [][]string{{"aof-use-rdb-preamble", "yes"}, {"aof-use-rdb-preamble", "no"}, {"cluster-consistency", "strict"}} {
		t.Run(strings.Join(extra, " "), func(t *testing.T) {
			t.Parallel()
			args := append([]string{"cluster-enabled", "yes", "cluster-node-timeout", "2000", "appendonly", "yes"}, extra...)
			s := serve(t, args...)
			c := s.dial()
			require.Equal(t, "OK", c.do("CLUSTER", "ADDSLOTSRANGE", "0", "16383"))
			eventually(t, func() bool { return c.do("SET", "k", "v") == "OK" }, "the cluster serves")
			s.awaitMarker(s)
			eventually(t, func() bool { return c.do("SET", "k", strings.Repeat("v", aof.AnchorBytes)) == "OK" }, "the large write is accepted")
			restart := func(args ...string) {
				h, offset, marker := s.repl.Stream.Position()
				want := datadir.PositionOf(&rdb.Replication{ID: h.ID, Offset: offset, Marker: string(marker)})
				s = s.again(args...)
				require.Equal(t, want, s.boot.Files)
				require.Positive(t, s.awaitMarker(s).Marker.Compare(want.Marker.Marker))
				require.Greater(t, s.repl.Stream.Offset(), offset)
			}
			for _, rewrite := range []bool{false, true, false} {
				restart(args...)
				if rewrite {
					s.dial().do("BGREWRITEAOF")
					eventually(t, func() bool { return s.aof.Info().Rewrites == 1 }, "rewritten")
				}
			}
			for range 2 {
				require.Equal(t, "OK", s.dial().do("SAVE"))
				restart(append(args, "appendonly", "no")...)
			}
		})
	}
}
