package persist

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSaveDoesNotOvertakeAnAcceptedBGSave(t *testing.T) {
	m := &Manager{pending: true} // the BGSAVE's goroutine has not run yet
	require.ErrorIs(t, m.Save(t.Context()), ErrInProgress)
}

// FLUSHALL abandons a save, which must not replace the file with an empty one.
func TestAbandonCancelsABGSaveThatHasNotStarted(t *testing.T) {
	b := newBench(t)
	b.fs.Put("/data/dump.rdb", []byte("old"))
	m := &Manager{Saver: b.saver, AOF: new(AOF)}
	flushed := make(chan struct{})
	b.saver.o.Now = func() time.Time { // the first step of a save
		<-flushed
		return b.clock()
	}
	_, err := m.BGSave(false)
	require.NoError(t, err)
	b.saver.Abandon()
	close(flushed)
	m.starting.Wait()
	b.saver.Wait()
	require.Equal(t, "old", string(b.fs.Content("/data/dump.rdb")))
	require.False(t, b.saver.Failed())
	require.Empty(t, b.said(), "it never starts, so it cannot block another save")

	_, err = m.BGSave(false)
	require.NoError(t, err)
	m.starting.Wait()
	b.saver.Wait()
	require.Contains(t, string(b.fs.Content("/data/dump.rdb")), "REDIS", "the next save is not cancelled")
}
