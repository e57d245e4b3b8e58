package store_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
)

// evictOne samples until it has evicted a key, and returns it with the number of samples. REQUIRES: some key is evictable.
func evictOne(t testing.TB, s *store.Store, e *store.Evictor, p store.Policy) (key string, samples int) {
	var x store.Txn
	for {
		if e.Wants(p) {
			samples++
			if samples > 100_000 {
				t.Fatal("no candidate")
			}
			x.BeginStripe(s, t0, e.Next(s, p))
			e.Sample(&x, 5)
			x.End()
		}
		if db, candidate, ok := e.Best(); ok {
			x.BeginKey(s, t0, candidate)
			x.SelectDB(db)
			evicted := x.Evict(candidate)
			x.End()
			if evicted {
				return string(candidate), samples
			}
		}
	}
}

func TestBlessingsFollowAModel(t *testing.T) {
	type state struct{ blessed, expires bool }
	for seed, p := range []store.Policy{store.AllKeysLRU, store.AllKeysRandom, store.VolatileLRU, store.VolatileTTL, store.AllKeysAdaptive} {
		s, dice, model := openWith(t, seed%2 == 0), rand.New(rand.NewPCG(uint64(seed), 1)), map[string]state{}
		s.SetEviction(p, 10, 1)
		name := func() string { return fmt.Sprintf("{%d}%d", dice.IntN(4), dice.IntN(400)) }
		evictable := func(k state) bool { return !k.blessed && (k.expires || p.AllKeys()) }
		var e store.Evictor
		for step := range 20_000 {
			key, other := name(), name()
			k, exists := model[key]
			all(s, t0, func(x *store.Txn) {
				switch op := dice.IntN(12); {
				case op < 3:
					k.expires = op > 0
					x.SetString(b(key), make([]byte, dice.IntN(1000)), map[bool]int64{false: store.NoExpire, true: t0 + 1e6}[k.expires])
					model[key] = k
				case !exists:
				case op < 7:
					on := dice.IntN(10) < 9-8*(step/5000%2) // most keys are blessed in every other phase
					require.Equal(t, k.blessed != on, x.SetBlessed(b(key), on))
					model[key] = state{on, k.expires}
				case op == 7:
					x.Persist(b(key))
					x.Append(b(key), make([]byte, dice.IntN(500)))
					model[key] = state{k.blessed, false}
				case op == 8:
					x.SetExpire(b(key), t0+1e6)
					model[key] = state{k.blessed, true}
				case op == 9 && key != other:
					x.Copy(b(key), b(other), 0)
					model[other] = k
				case op == 10:
					x.Rename(b(key), b(other))
					delete(model, key)
					model[other] = k
				default:
					x.Delete(b(key))
					delete(model, key)
				}
			})
			if step%20 == 0 && s.Evictable(p) {
				victim, _ := evictOne(t, s, &e, p)
				require.True(t, evictable(model[victim]), "%v evicted %s", p, victim)
				delete(model, victim)
			}
			if step%1000 == 0 {
				all(s, t0, (*store.Txn).Check)
			}
		}
		for s.Evictable(p) {
			victim, _ := evictOne(t, s, &e, p)
			require.True(t, evictable(model[victim]), "%v evicted %s", p, victim)
			delete(model, victim)
		}
		var blessed int64
		all(s, t0, func(x *store.Txn) {
			for key, k := range model {
				entry, found := x.Lookup(b(key), store.NoTouch)
				require.True(t, found && entry.Blessed() == k.blessed && !evictable(k), "%v: %s", p, key)
				if k.blessed {
					blessed++
				}
			}
			require.Equal(t, blessed, s.BlessedKeys(0))
			x.FlushAll()
		})
		require.False(t, s.HasBlessedKeys())
	}
}

func TestCandidateIsNotEvictedOnceItIsBlessed(t *testing.T) {
	s := open(t)
	s.SetEviction(store.AllKeysLRU, 10, 1)
	fillDatabase(s, 0, "k", 1, 10)
	all(s, t0, func(x *store.Txn) {
		var e store.Evictor
		e.Sample(x, 5)
		_, key, _ := e.Best()
		require.True(t, x.SetBlessed(key, true))
		require.False(t, x.Evict(key))
	})
}

// cacheWithBlessedKeys returns a store with the given numbers of keys, and a function that replaces one of the plain keys.
func cacheWithBlessedKeys(t testing.TB, blessed, plain int) (replace func() (samples int)) {
	s := open(t)
	s.SetEviction(store.AllKeysLRU, 10, 1)
	fillDatabase(s, 0, "kept", blessed, 10)
	fillDatabase(s, 0, "old", plain, 10)
	all(s, t0, func(x *store.Txn) {
		for i := range blessed {
			x.SetBlessed(fmt.Append(nil, "kept", i), true)
		}
	})
	var e store.Evictor
	var x store.Txn
	var key []byte
	n := 0
	return func() (samples int) {
		n++
		key = fmt.Append(key[:0], "new", n)
		x.BeginKey(s, t0, key)
		x.SetString(key, key, store.NoExpire)
		x.End()
		_, samples = evictOne(t, s, &e, store.AllKeysLRU)
		return samples
	}
}

func TestEvictionNeedsFewSamplesAmongBlessedKeys(t *testing.T) {
	const evictions = 2000
	replace, samples := cacheWithBlessedKeys(t, 100_000, 200), 0
	for range evictions { // the index fills meanwhile
		replace()
	}
	for range evictions {
		samples += replace()
	}
	require.Less(t, samples, 3*evictions)
}

func BenchmarkEvictionAmongBlessedKeys(b *testing.B) {
	const keys = 1_000_000
	for _, perMille := range []int{0, 400, 600, 900, 999} {
		b.Run(fmt.Sprint(perMille, " per mille"), func(b *testing.B) {
			replace := cacheWithBlessedKeys(b, keys/1000*perMille, keys/1000*(1000-perMille))
			for range 10_000 {
				replace()
			}
			for b.Loop() {
				replace()
			}
		})
	}
}
