package store_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
)

// One store is told the keys and expects reads, and the other is not. They must not differ in results or in accounting.
func TestHintsChangeNoResult(t *testing.T) {
	hinted, plain := open(t), open(t)
	run := func(s *store.Store, seed uint64) (log []string) {
		random := rand.New(rand.NewPCG(seed, 1))
		keys := make([]store.KnownKey, 1+random.IntN(6))
		for i := range keys {
			key := fmt.Appendf(nil, "{t}%d", random.IntN(400))
			keys[i] = store.KnownKey{Key: key, Spot: s.SpotOf(key)}
		}
		now := t0 + int64(seed)
		var x store.Txn
		x.Begin(s, now, keys[0].Spot.Slot)
		if s == hinted {
			x.KnowAll(keys)
			x.ExpectReads()
		}
		for range 1 + random.IntN(8) {
			key := keys[random.IntN(len(keys))].Key
			switch random.IntN(10) {
			case 0, 1:
				x.SetString(key, b(strings.Repeat("v", random.IntN(900))), store.KeepTTL)
			case 2:
				x.Delete(key)
			case 3:
				x.SetExpire(key, now+random.Int64N(300))
			case 4:
				x.Rename(key, keys[0].Key)
			case 5:
				x.SelectDB(random.IntN(2))
			default:
				if e, ok := x.Lookup(key, 0); ok {
					log = append(log, fmt.Sprintf("%s %d %d", e.Key(), e.StrLen(), e.ExpireAt()))
				}
			}
		}
		x.End()
		counted, _ := s.CountedKeys(0)
		return append(log, fmt.Sprint(s.UsedBytes(), counted))
	}
	for seed := range uint64(20000) {
		require.Equal(t, run(plain, seed), run(hinted, seed), "seed %d", seed)
	}
}
