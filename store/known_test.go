package store_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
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

func TestLookupOfAKnownKeyAfterAChangeThatNamesNoKey(t *testing.T) {
	key := b("k")
	for name, remove := range map[string]func(x *store.Txn){
		"FlushDB":      func(x *store.Txn) { x.FlushDB(0) },
		"ActiveExpire": func(x *store.Txn) { x.Advance(t0 + 2); x.ActiveExpire(100); x.SetView(store.ViewStream) },
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t)
			all(s, t0, func(x *store.Txn) {
				x.Know(key, s.SpotOf(key))
				x.SetString(key, b("v"), t0+1)
				require.True(t, x.Touch(key))
				remove(x)
				require.False(t, x.Touch(key))
			})
		})
	}
}

func TestLookupOfAKnownKeyAfterDefrag(t *testing.T) {
	const keys, keepEvery = 20000, 100
	name := func(i int) []byte { return fmt.Appendf(nil, "{t}%05d", i) }
	s := open(t)
	all(s, t0, func(x *store.Txn) {
		for i := range keys {
			x.SetString(name(i), b(strings.Repeat("v", 200)), store.NoExpire)
		}
		for i := range keys {
			if i%keepEvery != 0 {
				x.Delete(name(i))
			}
		}
		key := name(keys / 2)
		x.Know(key, s.SpotOf(key))
		before, _ := x.Lookup(key, 0)
		for more := true; more; {
			_, more = x.Defrag(keys)
		}
		known, _ := x.Lookup(key, 0)
		searched, _ := x.Lookup(name(keys/2), 0)
		require.True(t, before != searched, "the entry has not moved")
		require.True(t, known == searched, "the lookup returned the old entry")
	})
}

func TestReaderUpdatesTheCountsOfSlotsHiddenMeanwhile(t *testing.T) {
	s, key := open(t), b("k")
	all(s, t0, func(x *store.Txn) { x.SetString(key, b("v"), store.NoExpire) })
	var x store.Txn
	x.Begin(s, t0, slot.Of(key))
	x.ExpectReads()
	var hidden slot.Set
	hidden.Add(slot.Of(key))
	s.Hide(hidden)
	x.End()
	keys, _ := s.VisibleCounts(0)
	require.Zero(t, keys)
}

func TestExpiryBeforeExpectReadsIsCounted(t *testing.T) {
	s, key := open(t), b("k")
	all(s, t0, func(x *store.Txn) { x.SetString(key, b("v"), t0+1) })
	all(s, t0+2, func(x *store.Txn) {
		require.False(t, x.Exists(key))
		x.ExpectReads()
	})
	keys, _ := s.CountedKeys(0)
	require.Zero(t, keys)
}

// Only the race detector can fail this test.
func TestReaderWithoutStripesDoesNotRaceWithCut(t *testing.T) {
	s := open(t)
	var reader sync.WaitGroup
	reader.Go(func() {
		var x store.Txn
		x.Begin(s, t0)
		x.ExpectReads()
		x.End()
	})
	var sn *store.Snapshot
	all(s, t0, func(x *store.Txn) { sn = x.Cut(nil) })
	reader.Wait()
	sn.Abort()
}
