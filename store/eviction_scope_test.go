package store_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/arena"
)

func onlyCache(p store.Policy, db int) store.EvictionScope {
	return store.EvictionScope{Policy: p, Caches: store.DatabaseSet{}.With(db)}
}

func fillDatabase(s *store.Store, db int, prefix string, keys, size int) {
	all(s, t0, func(x *store.Txn) {
		x.SelectDB(db)
		for i := range keys {
			x.SetString(fmt.Append(nil, prefix, i), make([]byte, size), t0+1e9)
		}
	})
}

func TestEvictionEmptiesOnlyTheCacheDatabases(t *testing.T) {
	for _, p := range []store.Policy{store.AllKeysLRU, store.AllKeysLFU, store.AllKeysRandom, store.AllKeysLRM, store.AllKeysAdaptive} {
		s := open(t)
		s.SetEvictionScope(onlyCache(p, 1), 10, 1)
		fillDatabase(s, 0, "k", 2000, 10)
		fillDatabase(s, 1, "k", 200, 10)
		var e store.Evictor
		var x store.Txn
		for s.Evictable(p) {
			x.BeginStripe(s, t0, e.Next(s, p))
			e.Sample(&x, 5)
			x.End()
			db, key, ok := e.Best()
			require.True(t, ok, p)
			require.Equal(t, 1, db, p)
			x.BeginKey(s, t0, key)
			x.SelectDB(db)
			x.Evict(key)
			x.End()
		}
		require.Equal(t, []int64{2000, 0}, []int64{s.DBSize(0), s.DBSize(1)}, p)
	}
}

func TestCandidateIsNotEvictedOnceItIsProtected(t *testing.T) {
	s := open(t)
	s.SetEvictionScope(onlyCache(store.AllKeysLRU, 1), 10, 1)
	fillDatabase(s, 1, "k", 1, 10)
	all(s, t0, func(x *store.Txn) {
		var e store.Evictor
		e.Sample(x, 5)
		s.SetEvictionScope(onlyCache(store.AllKeysLRU, 0), 10, 1)
		db, key, ok := e.Best()
		require.True(t, ok)
		x.SelectDB(db)
		require.False(t, x.Evict(key))
	})
}

func TestWithoutAPolicyOnlyTheCallerChoosesKeys(t *testing.T) {
	s := open(t)
	s.SetEvictionScope(onlyCache(store.AllKeysLRU, 1), 10, 1)
	fillDatabase(s, 1, "k", 1, 10)
	all(s, t0, func(x *store.Txn) {
		var e store.Evictor
		e.Sample(x, 5)
		s.SetEvictionScope(store.EvictionScope{}, 10, 1)
		e.Sample(x, 5)
		_, _, ok := e.Best()
		require.False(t, ok)
		x.SetString([]byte("chosen"), nil, store.NoExpire)
		require.True(t, x.Evict([]byte("chosen")))
	})
}

func TestCacheBytesCountsRareLargeValues(t *testing.T) {
	for _, noSlots := range []bool{false, true} {
		s, err := store.New(store.Options{NoSlots: noSlots})
		require.NoError(t, err)
		t.Cleanup(s.Close)
		fillDatabase(s, 0, "session", 1000, 100)
		protected := s.UsedBytes()
		fillDatabase(s, 1, "k", 100_000, 10)
		fillDatabase(s, 1, "page", 200, 200<<10)
		s.SetEvictionScope(onlyCache(store.AllKeysLRU, 1), 10, 1)
		for tick := range int64(600) {
			s.SurveyCaches(t0 + 100*tick)
		}
		require.InEpsilon(t, s.UsedBytes()-protected, s.CacheBytes(), 0.2)
	}
}

func TestCacheBytesFollowsTheCacheDatabases(t *testing.T) {
	for _, noSlots := range []bool{false, true} {
		for _, prefix := range []string{"k", "{tag}"} {
			s, err := store.New(store.Options{NoSlots: noSlots})
			require.NoError(t, err)
			t.Cleanup(s.Close)
			now := t0
			estimate := func() int64 {
				now += 2000
				for range 5 {
					s.SurveyCaches(now)
				}
				return s.CacheBytes()
			}
			fillDatabase(s, 0, "queue", 2, 8<<20)
			protected := s.UsedBytes()
			fillDatabase(s, 1, prefix, 20_000, 200)
			fillDatabase(s, 1, prefix+"large", 2000, 2000)
			cached := s.UsedBytes() - protected
			require.Zero(t, estimate())

			s.SetEvictionScope(onlyCache(store.AllKeysLRU, 1), 10, 1)
			require.InEpsilon(t, cached, estimate(), 0.15)
			require.Equal(t, s.UsedBytes()-s.CacheBytes(), s.UnevictableBytes(store.AllKeysLRU))
			all(s, t0, func(x *store.Txn) { x.SwapDB(0, 1) })
			require.InEpsilon(t, protected, estimate(), 0.15)
		}
	}
}

// cacheMisses replays skewed requests on a cache of 256 KB in database 1. Each one also reads one of the protected keys, if there are any.
func cacheMisses(t *testing.T, p store.Policy, protected int) (misses float64) {
	s, err := store.New(store.Options{Databases: 2, Stripes: 4, NoSlots: true, HashSeed: [2]uint64{3, 4}})
	require.NoError(t, err)
	defer s.Close()
	s.SetEvictionScope(onlyCache(p, 1), 10, 1)
	fillDatabase(s, 0, "job", protected, 200)
	limit, r, value := s.UsedBytes()+256<<10, rand.New(rand.NewPCG(1, 2)), make([]byte, 200)
	var x store.Txn
	var e store.Evictor
	for i := range 40_000 {
		now, key := t0+int64(10*i), b(strconv.Itoa(int(math.Pow(50_000, r.Float64()))))
		x.BeginAll(s, now)
		x.SelectDB(0)
		x.Touch(fmt.Append(nil, "job", i%max(protected, 1)))
		x.SelectDB(1)
		if !x.Touch(key) {
			x.SetString(key, value, store.NoExpire)
			misses++
		}
		for x.End(); s.UsedBytes() > limit; x.End() {
			if e.Wants(p) {
				x.BeginStripe(s, now, e.Next(s, p))
				e.Sample(&x, 5)
				x.End()
			}
			db, victim, _ := e.Best()
			x.BeginKey(s, now, victim)
			x.SelectDB(db)
			x.Evict(victim)
		}
	}
	return misses
}

func TestProtectedKeysCostTheCacheNoHits(t *testing.T) {
	if arena.Checked {
		t.Skip("needs too many evictions for the checked arena")
	}
	for _, p := range []store.Policy{store.AllKeysLRU, store.AllKeysAdaptive} {
		require.InEpsilon(t, cacheMisses(t, p, 0), cacheMisses(t, p, 100_000), 0.02, p)
	}
}

// A few large values change the size of a cache, but hardly its number of keys.
func TestCacheBytesFollowsLargeValuesAtOnce(t *testing.T) {
	const pages = 200
	for _, noSlots := range []bool{false, true} {
		s, err := store.New(store.Options{NoSlots: noSlots})
		require.NoError(t, err)
		t.Cleanup(s.Close)
		s.SetEvictionScope(onlyCache(store.AllKeysLRU, 1), 10, 1)
		now := t0
		estimateAfter := func(seconds int) int64 {
			for range 10 * seconds {
				now += 100
				s.SurveyCaches(now)
			}
			return s.CacheBytes()
		}
		fillDatabase(s, 1, "k", 20_000, 100)
		small := estimateAfter(60)

		fillDatabase(s, 1, "page", pages, 200<<10)
		require.InEpsilon(t, s.UsedBytes(), estimateAfter(1), 0.5)
		estimateAfter(60)

		all(s, t0, func(x *store.Txn) {
			x.SelectDB(1)
			for i := range pages {
				require.True(t, x.Evict(fmt.Append(nil, "page", i)))
			}
		})
		require.InEpsilon(t, small, estimateAfter(1), 0.2)
	}
}
