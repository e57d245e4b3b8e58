package persist

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/disk/disktest"
)

// failingWorld returns a world whose AOF has failed because the disk refuses op.
func failingWorld(t *testing.T, op string) *world {
	w := newWorld(t, disktest.New(), func(st *AOFSettings) { st.Fsync = FsyncEverySec })
	require.NoError(t, w.open())
	w.disk.Fail(op, syscall.EIO)
	w.set("old", "1")
	require.True(t, <-w.trouble)
	return w
}

func TestAOFErrorEndsWithTheBaseOfAFullSync(t *testing.T) {
	for _, op := range []string{"write", "sync"} {
		synctest.Test(t, func(t *testing.T) {
			w := failingWorld(t, op)
			w.resetAsByFullSync()
			w.await(func() bool {
				w.aof.Cron()
				return !w.aof.Info().LastRewriteOK
			})
			require.ErrorIs(t, w.aof.Failed(), syscall.EIO, "the disk still fails")
			synctest.Wait()
			require.Empty(t, w.trouble, "a replica exits on a new error")

			w.disk.Fail(op, nil)
			w.await(func() bool {
				w.aof.Cron()
				return !w.aof.Waiting()
			})
			synctest.Wait()
			require.NoError(t, w.aof.Failed(), op)
			require.Contains(t, w.said(), AOFWriteWorks{}.String())
		})
	}
}

func TestAdoptedBaseEndsOnlyTheErrorOfTheOldFiles(t *testing.T) {
	for _, newError := range []error{nil, syscall.ENOSPC} {
		synctest.Test(t, func(t *testing.T) {
			w := failingWorld(t, "write")
			w.disk.Put("/d/received", []byte("REDIS0010\xff\x00\x00\x00\x00\x00\x00\x00\x00"))
			// The disk recovers after the old files are closed.
			w.aof.dir.FS = steppedFS{w.disk, func() { w.disk.Fail("write", nil) }}
			require.NoError(t, w.aof.AdoptBase("/d/received", func(cut func()) error {
				require.ErrorIs(t, w.aof.Failed(), syscall.EIO)
				w.disk.Fail("write", newError)
				w.resetJournal(cut)
				w.set("new", "1")
				require.ErrorIs(t, w.aof.Flush(true), newError)
				return nil
			}))
			require.False(t, w.aof.Waiting())
			require.ErrorIs(t, w.aof.Failed(), newError)
			require.Equal(t, newError != nil, w.lastTrouble(), "the observer knows the result")
		})
	}
}

// lastTrouble returns what the observer has heard last, given that the AOF had failed.
func (w *world) lastTrouble() bool {
	failed := true
	for len(w.trouble) > 0 {
		failed = <-w.trouble
	}
	return failed
}

func TestAOFErrorEndsWhenTheAOFIsSwitchedOff(t *testing.T) {
	for _, op := range []string{"write", "sync"} {
		synctest.Test(t, func(t *testing.T) {
			w := failingWorld(t, op)
			w.aof.Disable()
			synctest.Wait()
			require.NoError(t, w.aof.Failed(), op)
			require.False(t, <-w.trouble)
			require.Empty(t, w.trouble, "a replica exits on a new error")
		})
	}
}

func TestAOFLogsRecoveryOnlyWhenNoErrorIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := failingWorld(t, "sync")
		w.disk.Fail("write", syscall.ENOSPC)
		w.set("new", "1")
		time.Sleep(3 * retryAfter)
		w.disk.Fail("write", nil)
		time.Sleep(3 * retryAfter)
		require.Zero(t, w.aof.Lag(), "the write has been repeated")
		require.ErrorIs(t, w.aof.Failed(), syscall.EIO)
		require.NotContains(t, w.said(), AOFWriteWorks{}.String())

		w.disk.Fail("sync", nil)
		require.False(t, <-w.trouble)
		require.Contains(t, w.said(), AOFWriteWorks{}.String())
	})
}

// A pending rotation makes the session write in several steps, of which the first can fit.
func TestAOFErrorLastsUntilAllPendingBytesAreWritten(t *testing.T) {
	const size = 200_000
	for name, valueIsBeforeTheCut := range map[string]bool{"in the old file": true, "in the new file": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := failingWorld(t, "write")
				if valueIsBeforeTheCut {
					w.set("large", strings.Repeat("v", size))
				}
				w.disk.Fail("write", nil)
				w.disk.SetSpace(size / 2)
				w.rewriteWithoutBase()
				if !valueIsBeforeTheCut {
					w.set("large", strings.Repeat("v", size))
				}
				time.Sleep(3 * retryAfter)
				require.Empty(t, w.trouble, "clients would be told OK for writes that reach no file")

				w.disk.SetSpace(-1)
				require.False(t, <-w.trouble)
				n := w.again(w.disk.Kill())
				require.NoError(t, n.load())
				require.Equal(t, w.state(), n.state())
			})
		})
	}
}

// noBaseFS cannot create the base of a rewrite.
type noBaseFS struct{ disk.FS }

func (noBaseFS) Create(string) (disk.File, error) { return nil, syscall.ENOSPC }

// rewriteWithoutBase runs a rewrite that fails after it has requested a rotation.
func (w *world) rewriteWithoutBase() {
	w.aof.o.FS = noBaseFS{w.disk}
	_, err := w.aof.Rewrite(false)
	require.NoError(w.t, err)
	synctest.Wait()
	require.False(w.t, w.aof.Info().LastRewriteOK)
}
