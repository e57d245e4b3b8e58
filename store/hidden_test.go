package store

import (
	"math/rand/v2"
	"strconv"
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

// DBSIZE locks one stripe when it sees no hidden slot. An import can begin before it reads the count.
func TestKeyCountOnOneStripeOmitsKeysHiddenMeanwhile(t *testing.T) {
	s, err := New(Options{})
	require.NoError(t, err)
	defer s.Close()
	set := func(key string) {
		var txn Txn
		txn.Begin(s, 1000, slot.OfString(key))
		defer txn.End()
		txn.SetString([]byte(key), []byte("v"), NoExpire)
	}
	set("shown")
	_, counted := s.CountedKeys(0)
	require.True(t, counted)

	var hidden slot.Set
	hidden.Add(slot.OfString("imported"))
	s.Hide(hidden)
	set("imported")

	var txn Txn
	txn.Begin(s, 1000, 0)
	defer txn.End()
	require.EqualValues(t, 1, txn.VisibleKeys())
}

func TestVisibleCountsFollowWritesAndHiding(t *testing.T) {
	s, err := New(Options{Databases: 2})
	require.NoError(t, err)
	defer s.Close()
	random := rand.New(rand.NewPCG(1, 2))
	tag := func() string { return "{" + strconv.Itoa(random.IntN(4)) + "}" }
	hide := func() {
		var hidden slot.Set
		for range random.IntN(4) {
			hidden.Add(slot.OfString(tag()))
		}
		s.Hide(hidden)
	}
	var txn Txn
	for step := range 150 {
		if random.IntN(4) == 0 {
			hide()
		} else {
			txn.BeginAll(s, 1000)
			txn.SelectDB(random.IntN(2))
			switch random.IntN(30) {
			case 0:
				txn.FlushDB(0)
			case 1:
				txn.SwapDB(0, 1)
			case 4, 5, 6:
				hide() // while the stripes are locked
			}
			for range 200 {
				key := []byte(tag() + strconv.Itoa(random.IntN(800)))
				if random.IntN(4) == 0 {
					txn.Delete(key)
				} else {
					txn.SetString(key, []byte("v"), []int64{NoExpire, 5000}[random.IntN(2)])
				}
			}
			txn.End()
		}
		for db := range 2 {
			keys, expires := s.VisibleCounts(db)
			txn.BeginAll(s, 1000)
			txn.SelectDB(db)
			txn.Keys(func(e Entry) bool {
				keys--
				if e.ExpireAt() != NoExpire {
					expires--
				}
				return true
			})
			txn.End()
			require.Zero(t, keys, "step %d", step)
			require.Zero(t, expires, "step %d", step)
		}
	}
}
