package persist

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
)

func TestFailedCheckpointIsRetriedWithoutStoppingWrites(t *testing.T) {
	b := newBench(t)
	b.settings.SavePoints = []SavePoint{{3600, 1}, {300, 100}, {60, 10000}}
	cron := func() int64 { b.saver.Cron(); b.saver.Wait(); return b.saver.Info().Saves }
	b.fs.Fail("create", syscall.EIO)
	b.saver.RequestCheckpoint()
	require.EqualValues(t, 1, cron())
	require.EqualValues(t, 1, cron())
	require.True(t, b.saver.CheckpointPending())
	require.False(t, b.saver.Failed())
	b.fs.Fail("create", nil)
	b.pass(retryDelaySeconds * time.Second)
	require.EqualValues(t, 2, cron())
	require.False(t, b.saver.CheckpointPending())
}

func TestEarlierSaveDoesNotCompleteACheckpoint(t *testing.T) {
	b := newBench(t)
	b.saver.o.FS = syncHook{b.fs, b.saver.RequestCheckpoint}
	require.NoError(t, b.saver.Save(t.Context()))
	require.True(t, b.saver.CheckpointPending())
}

func TestAdoptedSnapshotCompletesEarlierCheckpoints(t *testing.T) {
	b := newBench(t)
	rename := func() error { return nil }
	earlier := b.saver.PrepareAdopt()
	b.saver.RequestCheckpoint()
	require.NoError(t, earlier(rename))
	require.True(t, b.saver.CheckpointPending())
	require.NoError(t, b.saver.PrepareAdopt()(rename))
	require.False(t, b.saver.CheckpointPending())
	require.NoError(t, earlier(func() error { return syscall.EIO }), "an older snapshot is not renamed")
}

func TestSyncsPreemptACheckpointOncePerRequest(t *testing.T) {
	b := newBench(t)
	b.settings.SavePoints = []SavePoint{{3600, 1}, {300, 100}, {60, 10000}}
	b.settings.Pace.Micros = time.Hour.Microseconds
	var txn store.Txn
	txn.BeginAll(b.store, 0)
	txn.SetString([]byte("k"), []byte("v"), store.NoExpire)
	txn.End()
	defer b.saver.Cancel()
	for range 2 {
		b.saver.RequestCheckpoint()
		for _, survives := range []bool{false, true, true} {
			b.saver.Cron()
			require.True(t, b.saver.checkpointing())
			b.saver.SuspendCheckpoints()()
			require.Equal(t, survives, b.saver.checkpointing())
		}
	}
}

func TestForcedCheckpointIsRetriedWithoutSavePoints(t *testing.T) {
	b := newBench(t)
	b.settings.SavePoints = nil
	b.saver.ForceCheckpoint()
	for _, failure := range []error{syscall.EIO, nil} {
		b.fs.Fail("create", failure)
		b.saver.Cron()
		b.saver.Wait()
		require.Equal(t, failure != nil, b.saver.CheckpointPending())
		b.pass(retryDelaySeconds * time.Second)
	}
	b.saver.RequestCheckpoint()
	b.saver.Cron()
	b.saver.Wait()
	require.True(t, b.saver.CheckpointPending(), "a later request needs save points again")
}
