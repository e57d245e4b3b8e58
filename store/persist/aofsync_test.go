package persist

import (
	"strconv"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk/disktest"
)

func TestNothingIsDurableAfterAFailedFsyncUntilARewrite(t *testing.T) {
	for _, policy := range []FsyncPolicy{FsyncEverySec, FsyncAlways, FsyncNo} {
		w := newWorld(t, disktest.New(), func(st *AOFSettings) { st.Fsync = policy })
		require.NoError(t, w.open())
		good := w.set("a", "1")
		require.NoError(t, w.aof.Flush(true))

		w.disk.Fail("sync", syscall.EIO)
		w.set("b", "2")
		require.ErrorIs(t, w.aof.Flush(true), syscall.EIO)
		w.disk.Fail("sync", nil)
		last := w.set("c", "3")
		notDurable := func() {
			require.ErrorIs(t, w.aof.Flush(true), errNeedsRewrite)
			pos, _ := w.aof.Fsynced()
			require.Equal(t, good, pos)
			require.Equal(t, good, w.synced.Load())
		}
		notDurable()

		w.disk.Fail("rename", syscall.EIO)
		w.aof.Cron()
		w.await(func() bool { return !w.aof.Rewriting() })
		require.False(t, w.aof.Info().LastRewriteOK)
		notDurable()

		w.disk.Fail("rename", nil)
		w.aof.Cron()
		w.await(func() bool { pos, _ := w.aof.Fsynced(); return pos == last })
		require.NoError(t, w.aof.Flush(true))
		after := w.again(w.disk.PowerCut(func(int) int { return 0 }))
		require.NoError(t, after.load())
		require.Equal(t, w.state(), after.state())
	}
}

// Under everysec, a power cut loses at most the last second, and the disk gets at most one fsync per second.
func TestEverySecSyncsOncePerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const step, perSecond, seconds = 50 * time.Millisecond, 20, 10
		w := newWorld(t, disktest.New(), func(st *AOFSettings) { st.Fsync = FsyncEverySec })
		require.NoError(t, w.open())
		var ends []int64
		synced := map[int64]bool{}
		for i := range perSecond * seconds {
			ends = append(ends, w.set("k", strconv.Itoa(i)))
			time.Sleep(step)
			synctest.Wait()
			synced[w.synced.Load()] = true
			if i >= perSecond {
				require.GreaterOrEqual(t, w.synced.Load(), ends[i-perSecond], "write %d", i)
			}
		}
		require.LessOrEqual(t, len(synced), seconds+1)
		after := w.again(w.disk.PowerCut(func(int) int { return 0 }))
		require.NoError(t, after.load())
		last, err := strconv.Atoi(after.state()["k"])
		require.NoError(t, err)
		require.GreaterOrEqual(t, last, len(ends)-1-perSecond)
	})
}
