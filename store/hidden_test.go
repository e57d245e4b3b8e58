package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func TestHiddenKeysAreNotListedExpiredOrEvicted(t *testing.T) {
	s, err := New(Options{})
	require.NoError(t, err)
	defer s.Close()
	s.SetEviction(AllKeysLRU, 10, 1)
	var txn Txn
	txn.BeginAll(s, 1000)
	defer txn.End()
	for key, expireAt := range map[string]int64{"shown": NoExpire, "{h}kept": NoExpire, "{h}due": 1500} {
		txn.SetString([]byte(key), []byte("v"), expireAt)
	}
	var hidden slot.Set
	hidden.Add(slot.OfString("h"))
	s.Hide(hidden)
	txn.Advance(2000)

	require.EqualValues(t, 1, txn.VisibleKeys())
	var evictor Evictor
	for range 20 {
		e, _ := txn.RandomKey()
		require.Equal(t, "shown", string(e.Key()))
		evictor.Sample(&txn, 5)
		_, candidate, _ := evictor.Best()
		require.Equal(t, "shown", string(candidate))
	}
	require.False(t, txn.Evict([]byte("{h}kept")))
	deleted, more := txn.ActiveExpire(100)
	require.Zero(t, deleted)
	require.False(t, more)

	s.Hide(slot.Set{})
	deleted, _ = txn.ActiveExpire(100)
	require.Equal(t, 1, deleted)
	require.EqualValues(t, 2, txn.VisibleKeys())
}
