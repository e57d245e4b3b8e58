package store

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKeyListIgnoresLaterWrites(t *testing.T) {
	for seed := range uint64(24) {
		s, err := New(Options{Stripes: 4, Databases: 2, NoSlots: seed%2 == 0})
		require.NoError(t, err)
		rng, now := rand.New(rand.NewPCG(seed, 0)), int64(1000)
		keys := []int64{3000, 30, 300, 300}[seed%4] // only tables without slots split
		key := func() []byte { return strconv.AppendInt(nil, rng.Int64N(keys), 10) }
		var txn Txn
		write := func(n int) {
			now++
			txn.BeginAll(s, now)
			defer txn.End()
			txn.SetView(View(rng.IntN(3)))
			for range n {
				switch at := now - 50 + rng.Int64N(200); rng.IntN(8) {
				case 0:
					txn.Delete(key())
				case 1:
					txn.Rename(key(), key())
				case 2:
					txn.SetString(key(), nil, at)
				case 3:
					txn.Persist(key())
				case 4:
					txn.Move(key(), 1)
				default:
					txn.SetString(key(), nil, NoExpire)
				}
			}
			txn.ActiveExpire(10)
		}
		write(5000)

		var want, got []string
		collect := func(key []byte) { got = append(got, string(key)) }
		txn.BeginAll(s, now)
		txn.Keys(func(e Entry) bool {
			want = append(want, string(e.Key()))
			return true
		})
		l := txn.ListKeys()
		stripe, done := l.Step(&txn, 3, collect)
		l.Detach()
		txn.End()
		for !done {
			write(rng.IntN(20))
			txn.BeginStripe(s, now, stripe)
			stripe, done = l.Step(&txn, 10, collect)
			txn.End()
		}
		slices.Sort(want)
		slices.Sort(got)
		require.Equal(t, want, got, "seed %d", seed)

		txn.BeginAll(s, now)
		txn.FlushDB(1)
		require.False(t, l.Flushed())
		txn.FlushDB(0)
		require.True(t, l.Flushed())
		txn.End()
		l.Close()
		require.Empty(t, s.keyLists.all())
		s.Close()
	}
}
