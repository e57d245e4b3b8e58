package persist

import (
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
