package store_test

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/slot"
)

// evict makes 1000 keys, of which the first hundred are the ones that should go, and
// reports how many of the first fifty evicted are among them.
func evict(t *testing.T, p store.Policy) (right, volatile int) {
	s := open(t)
	s.SetEviction(p, 10, 1)
	all(s, t0, func(x *store.Txn) {
		for i := range 1000 {
			at := store.NoExpire
			if i%2 == 0 {
				at = t0 + 1e8 + int64(i)*1000
			}
			x.SetString(fmt.Appendf(nil, "k%d", i), b("v"), at)
		}
	})
	for n := range 40 { // the others are used, an hour later
		all(s, t0+3_600_000+int64(n), func(x *store.Txn) {
			for i := 100; i < 1000; i++ {
				x.Touch(fmt.Appendf(nil, "k%d", i))
				if p >= store.VolatileLRM {
					x.Append(fmt.Appendf(nil, "k%d", i), b("v"))
					x.Touch(fmt.Appendf(nil, "k%d", i%100))
				}
			}
		})
	}
	var e store.Evictor
	all(s, t0+3_600_100, func(x *store.Txn) {
		for range 50 {
			e.Sample(x, 5)
			db, key, ok := e.Best()
			if !ok {
				return
			}
			require.Zero(t, db)
			entry, ok := x.Lookup(key, store.NoTouch)
			require.True(t, ok)
			if entry.ExpireAt() != store.NoExpire {
				volatile++
			}
			var i int
			_, _ = fmt.Sscanf(string(key), "k%d", &i)
			if i < 100 {
				right++
			}
			x.Delete(key)
		}
	})
	return right, volatile
}

func TestEvictionTakesTheRightKeys(t *testing.T) {
	for p := store.NoEviction; p <= store.VolatileTTL; p++ {
		t.Run(p.String(), func(t *testing.T) {
			right, volatile := evict(t, p)
			switch p {
			case store.NoEviction:
				require.Zero(t, right)
			case store.AllKeysLRU, store.AllKeysLFU:
				require.Equal(t, 50, right)
			case store.AllKeysRandom:
				require.Less(t, right, 25)
			case store.VolatileRandom:
				require.Equal(t, 50, volatile)
			default:
				require.Equal(t, 50, volatile)
				require.GreaterOrEqual(t, right, 35, "of the 50 that are, the last are hard to meet")
			}
		})
	}
}

// What was sampled may have changed since, and so may the policy.
func TestEvictLooksAgain(t *testing.T) {
	s := open(t)
	s.SetEviction(store.VolatileTTL, 10, 1)
	var e store.Evictor
	all(s, t0, func(x *store.Txn) {
		x.SetString(b("k"), b("v"), t0+1e6)
		e.Sample(x, 5)
		_, key, ok := e.Best()
		require.True(t, ok)
		x.Persist(b("k"))
		require.False(t, x.Evict(key), "it has no expiry any more")
		require.True(t, x.Exists(b("k")))
		s.SetEviction(store.AllKeysRandom, 10, 1)
		require.True(t, e.Wants(store.AllKeysRandom))
		e.Sample(x, 5)
		require.False(t, e.Wants(store.AllKeysRandom))
		_, key, _ = e.Best()
		require.True(t, x.Evict(key))
		require.False(t, x.Evict(key))
	})
}

// A slot that has nearly all keys, by a hash tag, is where nearly all samples are taken: small slots do not lose the
// keys that are in use.
func TestEvictionDrawsKeysNotSlots(t *testing.T) {
	for _, p := range []store.Policy{store.AllKeysLRU, store.AllKeysRandom, store.VolatileLRU} {
		s := open(t)
		s.SetEviction(p, 10, 1)
		all(s, t0, func(x *store.Txn) {
			for i := range 10000 {
				x.SetString(fmt.Appendf(nil, "{tag}%d", i), b("v"), t0+1e9)
			}
		})
		all(s, t0+60_000, func(x *store.Txn) {
			for i := range 200 {
				x.SetString(fmt.Appendf(nil, "used%d", i), b("v"), t0+1e9)
			}
		})
		var e store.Evictor
		for range 2000 {
			if e.Wants(p) {
				var x store.Txn
				x.BeginStripe(s, t0+60_000, e.Next(s, p))
				e.Sample(&x, 5)
				x.End()
			}
			if _, key, ok := e.Best(); ok {
				all(s, t0+60_000, func(x *store.Txn) { x.Evict(key) })
			}
		}
		left := 0
		all(s, t0+60_000, func(x *store.Txn) {
			for i := range 200 {
				if x.Exists(fmt.Appendf(nil, "used%d", i)) {
					left++
				}
			}
			require.Less(t, s.DBSize(0), int64(8400), p)
		})
		require.Greater(t, left, 130, p)
	}
}

// The few keys with an expiry are found among very many without, each in one sample of its stripe, also where most keys had one before.
func TestTheFewVolatileKeysAreAlwaysFound(t *testing.T) {
	n := 200_000
	if arena.Checked {
		n = 20_000
	}
	for _, had := range []bool{false, true} {
		for _, format := range []string{"{tag}%d", "%d"} {
			s := open(t)
			s.SetEviction(store.VolatileLRU, 10, 1)
			fillStore(s, n, format, func(int) int64 {
				if had {
					return t0 + 1e9
				}
				return store.NoExpire
			})
			few := map[string]bool{}
			all(s, t0, func(x *store.Txn) {
				for i := range n {
					key := fmt.Appendf(nil, format, i)
					if i%(n/10) == 7 {
						x.SetExpire(key, t0+2e9)
						few[string(key)] = true
					} else {
						x.Persist(key)
					}
				}
			})
			var e store.Evictor
			for len(few) > 0 {
				require.True(t, s.Evictable(store.VolatileLRU))
				var x store.Txn
				x.BeginStripe(s, t0, e.Next(s, store.VolatileLRU))
				e.Sample(&x, 5)
				x.End()
				_, key, ok := e.Best()
				require.True(t, ok, "%d keys may go, but none was found", len(few))
				require.True(t, few[string(key)], "%s", key)
				delete(few, string(key))
				all(s, t0, func(x *store.Txn) { require.True(t, x.Evict(key)) })
			}
			require.False(t, s.Evictable(store.VolatileLRU))
			all(s, t0, func(x *store.Txn) { x.Check() })
		}
	}
}

// Where nothing is left no sample is taken, however much there was.
func TestNextStripeHasKeys(t *testing.T) {
	s := open(t)
	var e store.Evictor
	all(s, t0, func(x *store.Txn) {
		for i := range 10000 {
			x.SetString(fmt.Appendf(nil, "{tag}%d", i), b("v"), store.NoExpire)
		}
	})
	e.Next(s, store.AllKeysLRU)
	all(s, t0, func(x *store.Txn) {
		x.FlushAll()
		x.SetString(b("k"), b("v"), store.NoExpire)
	})
	for range 3 {
		var x store.Txn
		x.BeginStripe(s, t0, e.Next(s, store.AllKeysLRU))
		found := x.CountInSlot(slot.OfString("k"))
		x.End()
		require.Equal(t, 1, found)
	}
}

func TestAccessClocks(t *testing.T) {
	s := open(t)
	all(s, t0, func(x *store.Txn) { x.SetString(b("k"), b("v"), store.NoExpire) })
	all(s, t0+90_000, func(x *store.Txn) {
		e, _ := x.Lookup(b("k"), store.NoTouch)
		require.Equal(t, int64(90), e.IdleSeconds())
		x.Touch(b("k"))
		e, _ = x.Lookup(b("k"), store.NoTouch)
		require.Zero(t, e.IdleSeconds())
		x.SetIdle(b("k"), 500)
		e, _ = x.Lookup(b("k"), store.NoTouch)
		require.Equal(t, int64(500), e.IdleSeconds())
	})
	s.SetEviction(store.AllKeysLFU, 10, 1)
	all(s, t0, func(x *store.Txn) {
		x.SetString(b("f"), b("v"), store.NoExpire)
		e, _ := x.Lookup(b("f"), store.NoTouch)
		require.Equal(t, 5, e.Freq())
		for range 1000 {
			x.Touch(b("f"))
		}
		e, _ = x.Lookup(b("f"), store.NoTouch)
		require.InDelta(t, 18, e.Freq(), 6, "a thousand touches are about 18 in the manual's table")
		x.SetFreq(b("f"), 100)
	})
	all(s, t0+10*60_000, func(x *store.Txn) {
		e, _ := x.Lookup(b("f"), store.NoTouch)
		require.Equal(t, 90, e.Freq(), "it falls by one a minute")
	})
}

// A bound a little above an empty node must be kept by evicting keys, so what a database costs
// because it was used once does not count towards it.
func TestDeletingEveryKeyLeavesNothingThatCounts(t *testing.T) {
	s := open(t)
	all(s, t0, func(x *store.Txn) {
		x.SelectDB(9)
		for i := range 1000 {
			x.SetString(fmt.Appendf(nil, "k%d", i), b("v"), t0+1e9)
		}
	})
	require.Positive(t, s.UsedBytes())
	all(s, t0, func(x *store.Txn) {
		x.SelectDB(9)
		for i := range 1000 {
			require.True(t, x.Delete(fmt.Appendf(nil, "k%d", i)))
		}
	})
	require.Zero(t, s.UsedBytes())
}

func TestLRMIgnoresReads(t *testing.T) {
	right, volatile := evict(t, store.AllKeysLRM)
	require.Greater(t, right, 25)
	require.Less(t, volatile, 50)
	right, volatile = evict(t, store.VolatileLRM)
	require.Greater(t, right, 25)
	require.Equal(t, 50, volatile)
}

// Under steady eviction, a new key must survive as long as a uniform draw allows. If the draw ignores how full a segment is, the
// segments drift apart, and keys that hash to the emptier ones are evicted almost at once.
func TestSteadyEvictionKeepsRecentKeys(t *testing.T) {
	const capacity, turnovers = 2000, 30
	if arena.Checked {
		t.Skip("needs too many evictions for the checked arena")
	}
	for _, p := range []store.Policy{store.AllKeysRandom, store.VolatileRandom, store.AllKeysLFU} {
		s, err := store.New(store.Options{Databases: 1, Stripes: 1, NoSlots: true, HashSeed: [2]uint64{3, 4}, RandSeed: 5})
		require.NoError(t, err)
		t.Cleanup(s.Close)
		s.SetEviction(p, 10, 1)
		key := func(i int) []byte { return strconv.AppendInt(nil, int64(i), 10) }
		var e store.Evictor
		var checked, lost int
		all(s, t0, func(x *store.Txn) {
			for i := range capacity * turnovers {
				x.SetString(key(i), b("v"), t0+1e9)
				for s.DBSize(0) > capacity {
					if e.Wants(p) {
						e.Sample(x, 5)
					}
					if _, victim, ok := e.Best(); ok {
						x.Evict(victim)
					}
				}
				if i >= capacity*turnovers/2 {
					if checked++; !x.Exists(key(i - capacity/10)) {
						lost++
					}
				}
			}
		})
		// A uniform draw loses 1 - e^-0.1, or 9.5%, of the keys within a tenth of a turnover.
		assert.Less(t, float64(lost)/float64(checked), 0.12, p)
	}
}
