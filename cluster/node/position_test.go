package node

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/rdb"
)

// A cluster node knows the replication position of the data it loads, and keeps it until it writes.
func TestLoadedPositionSurvivesRestarts(t *testing.T) {
	for _, extra := range [][]string{{"aof-use-rdb-preamble", "yes"}, {"aof-use-rdb-preamble", "no"}, {"cluster-consistency", "strict"}} {
		t.Run(strings.Join(extra, " "), func(t *testing.T) {
			t.Parallel()
			args := append([]string{"cluster-enabled", "yes", "cluster-node-timeout", "2000", "appendonly", "yes"}, extra...)
			s := serve(t, args...)
			c := s.dial()
			require.Equal(t, "OK", c.do("CLUSTER", "ADDSLOTSRANGE", "0", "16383"))
			eventually(t, func() bool { return c.do("SET", "k", "v") == "OK" }, "the cluster serves")
			h, offset := s.repl.Stream.History()
			want := positionOf(&rdb.Replication{ID: h.ID, Offset: offset})

			for _, rewrite := range []bool{false, true, false} {
				s = s.again(args...)
				require.Equal(t, want, s.boot.Files)
				require.GreaterOrEqual(t, s.repl.Stream.Offset(), offset)
				if rewrite {
					s.dial().do("BGREWRITEAOF")
					eventually(t, func() bool { return s.aof.Info().Rewrites == 1 }, "rewritten")
				}
			}
			for range 2 {
				require.Equal(t, "OK", s.dial().do("SAVE"))
				s = s.again(append(args, "appendonly", "no")...)
				require.Equal(t, want, s.boot.Files)
			}
		})
	}
}
