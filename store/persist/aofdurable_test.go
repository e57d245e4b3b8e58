package persist

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/disk/disktest"
	"github.com/sextantdb/sextant/store/journal"
)

// resetAsByFullSync replaces the data with the key "synced", at offset 0 of another history.
func (w *world) resetAsByFullSync() {
	var txn store.Txn
	txn.BeginAll(w.store, 1000)
	txn.FlushAll()
	w.journal.Reset(journal.History{ID: "other"}, 0, false)
	txn.End()
	w.put("synced", "1")
}

func TestNoReplyIsReleasedBeforeTheBaseOfAFullSync(t *testing.T) {
	w := newWorld(t, disktest.New())
	require.NoError(t, w.open())
	w.committed(w.set("old", "1"))
	w.resetAsByFullSync()
	w.set("before-cut", "1")
	beforeCut := w.journal.Need()
	require.NoError(t, w.aof.Flush(true))
	require.True(t, w.aof.Waiting())

	w.change(func(st *AOFSettings) { st.Pace = Pace{Micros: func() int64 { return 1e9 }} }) // the rewrite runs until it is cancelled
	w.await(func() bool { w.aof.Cron(); return w.aof.writer.Load() != nil })
	afterCut := w.set("after-cut", "1")
	require.NoError(t, w.aof.Flush(true))
	require.Less(t, w.synced.Load(), beforeCut)

	w.change(func(st *AOFSettings) { st.Pace = Pace{} })
	w.aof.CancelRewrite(syscall.ENOSPC)
	w.await(func() bool { return !w.aof.Rewriting() })
	require.Less(t, w.synced.Load(), beforeCut, "after a cancelled rewrite")

	w.await(func() bool { w.aof.Cron(); return w.synced.Load() >= afterCut })
	next := w.again(w.disk.PowerCut(func(int) int { return 0 }))
	require.NoError(t, next.load())
	require.Equal(t, map[string]string{"synced": "1", "before-cut": "1", "after-cut": "1"}, next.state())
}

func TestDurableOffsetEndsWithItsHistory(t *testing.T) {
	w := newWorld(t, disktest.New())
	require.NoError(t, w.open())
	w.committed(w.set("old", "1"))
	s := w.aof.writer.Load()
	s.io.Lock() // as during a slow write
	defer s.io.Unlock()
	w.resetAsByFullSync()
	offset, on := w.aof.Fsynced()
	require.True(t, on)
	require.EqualValues(t, -1, offset)
}
