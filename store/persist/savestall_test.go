package persist

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/snapshot"
)

// newStallBench returns a bench whose disk takes a write only for a token, and whose snapshots have little memory.
func newStallBench(t *testing.T) *bench {
	b := newBench(t)
	b.fs.Gate = make(chan struct{})
	b.settings.Compress = false
	b.settings.MaxPreImageBytes = 64 << 10
	b.settings.SavePoints = []SavePoint{{3600, 1}}
	b.overwrite()
	return b
}

// overwrite replaces 4 MB of values, and returns how long a further write would wait.
func (b *bench) overwrite() time.Duration {
	synctest.Wait()
	for i := range 400 {
		b.set(0, fmt.Sprint("key:", i), strings.Repeat("x", 10_000), store.NoExpire)
	}
	began := time.Now()
	b.source.AwaitRoom(nil)
	synctest.Wait()
	return time.Since(began)
}

// finishSave lets the disk take one write per pause until the save has ended.
func (b *bench) finishSave(pause time.Duration) {
	for b.saver.Info().BgsaveInProgress {
		synctest.Wait() // or the save could reach the disk just after its turn
		select {
		case b.fs.Gate <- struct{}{}:
		default:
		}
		time.Sleep(pause)
	}
}

func (b *bench) retryStartsAfter(d time.Duration) bool {
	b.pass(d)
	b.saver.Cron()
	return b.saver.Info().BgsaveInProgress
}

func TestSaveOnAHungDiskIsAbandonedAndRetriedMorePatiently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newStallBench(t)
		result := make(chan error, 1)
		go func() { result <- b.saver.Save(context.Background()) }()
		assert.InDelta(t, 8, b.overwrite().Seconds(), 1)
		require.Len(t, result, 1, "the caller does not wait for the disk")
		require.ErrorIs(t, <-result, snapshot.ErrStalled)
		assert.False(t, b.saver.Info().LastBgsaveOK)
		assert.EqualValues(t, 1, b.saver.Info().Abandoned)
		b.finishSave(time.Millisecond)

		assert.False(t, b.retryStartsAfter(4*time.Second))
		require.True(t, b.retryStartsAfter(time.Second))
		assert.InDelta(t, 16, b.overwrite().Seconds(), 2)
		b.finishSave(time.Millisecond)
		assert.EqualValues(t, 2, b.saver.Info().Abandoned)
		assert.False(t, b.saver.Failed(), "writes are not refused")

		assert.False(t, b.retryStartsAfter(9*time.Second))
		require.True(t, b.retryStartsAfter(time.Second))
		b.finishSave(time.Millisecond)
		assert.True(t, b.saver.Info().LastBgsaveOK)
		assert.Zero(t, b.saver.Info().Abandoned)
	})
}

func TestSaveFinishesOnASlowDiskWhileWritesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newStallBench(t)
		_, err := b.saver.Background(false)
		require.NoError(t, err)
		waited := make(chan time.Duration)
		synctest.Wait()
		for i := range 400 {
			b.set(0, fmt.Sprint("key:", i), strings.Repeat("y", 10_000), store.NoExpire)
		}
		go func() {
			began := time.Now()
			b.source.AwaitRoom(nil)
			waited <- time.Since(began)
		}()
		b.finishSave(6 * time.Second)
		assert.Greater(t, <-waited, 2*firstStallTimeout)
		assert.True(t, b.saver.Info().LastBgsaveOK)
	})
}

func TestSaveWithoutSavePointsOutlastsAPauseOfTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newStallBench(t)
		b.settings.SavePoints = nil
		_, err := b.saver.Background(false)
		require.NoError(t, err)
		resumed := make(chan struct{})
		time.AfterFunc(3*firstStallTimeout, func() {
			defer close(resumed)
			b.finishSave(time.Millisecond)
		})
		b.overwrite()
		<-resumed
		assert.True(t, b.saver.Info().LastBgsaveOK)
	})
}
