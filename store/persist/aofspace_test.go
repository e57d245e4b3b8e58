package persist

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk/disktest"
)

func TestSizeLimitStartsARewriteOnlyAfterGrowth(t *testing.T) {
	w := newWorld(t, disktest.New(), func(st *AOFSettings) {
		st.RewritePercentage, st.RewriteMinSize, st.Compress = 100, 64<<20, false
	})
	require.NoError(t, w.open())
	write := func(megabytes int) {
		for i := range megabytes {
			w.committed(w.set(fmt.Sprint("k", i), strings.Repeat("x", 1<<20)))
		}
	}
	rewrites := func() int64 {
		w.aof.Cron()
		w.await(func() bool { return !w.aof.Rewriting() })
		return w.aof.Info().Rewrites
	}
	w.aof.LimitSize(8 << 20)
	write(7)
	require.Empty(t, w.aof.LimitReached())
	require.Zero(t, rewrites())
	write(10)
	require.Len(t, w.aof.LimitReached(), 1)
	require.EqualValues(t, 1, rewrites())
	require.Contains(t, w.said(), "because the disk has little free space")

	write(2) // the base alone exceeds the limit
	require.EqualValues(t, 1, rewrites())
	write(1)
	require.EqualValues(t, 2, rewrites())

	w.change(func(st *AOFSettings) { st.RewritePercentage = 0 })
	write(10)
	require.EqualValues(t, 2, rewrites(), "the operator has turned automatic rewrites off")
}
