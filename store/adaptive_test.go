package store_test

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/arena"
)

// lookAside is a cache whose requests pass through several event loops in turn.
type lookAside struct {
	s      *store.Store
	policy store.Policy
	now    int64
	loops  [4]struct {
		x store.Txn
		e store.Evictor
	}
}

func newLookAside(t *testing.T, p store.Policy, now int64) *lookAside {
	s, err := store.New(store.Options{Databases: 1, Stripes: 4, NoSlots: true, HashSeed: [2]uint64{3, 4}})
	require.NoError(t, err)
	t.Cleanup(s.Close)
	s.SetEviction(p, 10, 1)
	return &lookAside{s: s, policy: p, now: now}
}

// replay sends one request per millisecond.
func (c *lookAside) replay(requests int, next func(r *rand.Rand, i int) int) (misses float64) {
	r, val := rand.New(rand.NewPCG(1, 2)), make([]byte, 480)
	for i := range requests {
		c.now++
		l, key := &c.loops[i%len(c.loops)], b(strconv.Itoa(next(r, i)))
		l.x.BeginKey(c.s, c.now, key)
		if !l.x.Touch(key) {
			l.x.SetString(key, val, store.NoExpire)
			misses++
		}
		for l.x.End(); c.s.UsedBytes() > 1<<20; l.x.End() {
			if l.e.Wants(c.policy) {
				l.x.BeginStripe(c.s, c.now, l.e.Next(c.s, c.policy))
				l.e.Sample(&l.x, 5)
				l.x.End()
			}
			_, victim, _ := l.e.Best()
			l.x.BeginKey(c.s, c.now, victim)
			l.x.Evict(victim)
		}
	}
	return misses
}

func TestAdaptiveMissesAgainstLRU(t *testing.T) {
	if arena.Checked {
		t.Skip("needs too many evictions for the checked arena")
	}
	const beforeWrap = (1600<<20 - 10_000) * 1000 // the clock wraps during each trace
	for _, trace := range []struct {
		name string
		most float64
		next func(r *rand.Rand, i int) int
	}{
		{"skewed", 0.95, func(r *rand.Rand, _ int) int { return int(math.Pow(50_000, r.Float64())) }},
		{"loop", 0.7, func(_ *rand.Rand, i int) int { return i % 3000 }},
		{"recent", 1.02, func(r *rand.Rand, i int) int { return i/5 - int(r.ExpFloat64()*800) }},
	} {
		lru := newLookAside(t, store.AllKeysLRU, beforeWrap).replay(60_000, trace.next)
		adaptive := newLookAside(t, store.AllKeysAdaptive, beforeWrap).replay(60_000, trace.next)
		t.Logf("%s: %.3f", trace.name, adaptive/lru)
		require.Less(t, adaptive/lru, trace.most, trace.name)
	}
}

func TestAdaptiveIdleTimeIsInSeconds(t *testing.T) {
	c := newLookAside(t, store.AllKeysAdaptive, t0)
	for second := range 400 {
		c.replay(100, func(_ *rand.Rand, i int) int { return second*100 + i })
		c.now += 900
	}
	all(c.s, c.now, func(x *store.Txn) {
		x.Keys(func(e store.Entry) bool {
			i, _ := strconv.Atoi(string(e.Key()))
			require.InDelta(t, 400-i/100, e.IdleSeconds(), 3)
			return true
		})
		x.SetString(b("restored"), b("v"), store.NoExpire)
		for _, idle := range []int64{0, 10, 300, 100_000} {
			x.SetIdle(b("restored"), idle)
			e, _ := x.Lookup(b("restored"), store.NoTouch)
			require.InDelta(t, idle, e.IdleSeconds(), 1)
		}
	})
}

func TestAdaptiveHistoryIsBoundedAndFreed(t *testing.T) {
	c := newLookAside(t, store.AllKeysAdaptive, t0)
	c.replay(10_000, func(_ *rand.Rand, i int) int { return i })
	used, history := c.s.UsedBytes(), c.s.EvictionHistoryBytes()
	require.Positive(t, history)
	require.Less(t, history, used/32)
	c.s.SetEviction(store.AllKeysLRU, 10, 1)
	all(c.s, c.now, func(x *store.Txn) { x.Defrag(0) })
	require.Zero(t, c.s.EvictionHistoryBytes())
	require.Equal(t, used-history, c.s.UsedBytes())
}

func TestIdleTimesSurviveASwitchToLRU(t *testing.T) {
	c := newLookAside(t, store.AllKeysAdaptive, t0)
	for range 100 {
		c.replay(100, func(r *rand.Rand, i int) int { return int(c.now/1000)*i + r.IntN(3) })
		c.now += 900
	}
	idleTimes := func() map[string]int64 {
		times := map[string]int64{}
		all(c.s, c.now, func(x *store.Txn) {
			x.Keys(func(e store.Entry) bool {
				times[string(e.Key())] = e.IdleSeconds()
				return true
			})
		})
		return times
	}
	want := idleTimes()
	require.Positive(t, c.s.EvictionHistoryBytes())
	c.s.SetEviction(store.AllKeysLRU, 10, 1)
	for stripe := range c.s.Stripes() {
		for c.s.ConvertClocksDue(stripe) {
			c.s.SetEviction(store.VolatileLRU, 10, 1) // must neither restart nor cancel the pass
			all(c.s, c.now, func(x *store.Txn) {
				key := "new" + strconv.Itoa(len(want))
				x.SetString(b(key), b("v"), store.NoExpire)
				want[key] = 0
				x.ConvertClocks(stripe, 50)
			})
		}
	}
	require.Equal(t, want, idleTimes())
}

// The policy drains the large size classes, and leaves each with a few blocks in several slabs.
func TestAdaptiveLeavesLittleUncountedSlabSpace(t *testing.T) {
	if arena.Checked {
		t.Skip("the checking heap has no slabs")
	}
	s, err := store.New(store.Options{Databases: 1, Stripes: 64, HashSeed: [2]uint64{3, 4}})
	require.NoError(t, err)
	t.Cleanup(s.Close)
	s.SetEviction(store.AllKeysAdaptive, 10, 1)
	var x store.Txn
	var e store.Evictor
	var worst int64
	r, val := rand.New(rand.NewPCG(1, 2)), make([]byte, 1<<20)
	for i := range 40_000 {
		now, key := t0+int64(i/10), b(strconv.Itoa(i))
		x.BeginKey(s, now, key)
		x.SetString(key, val[:int(1750*math.Exp(1.2*r.NormFloat64()))%len(val)], store.NoExpire)
		for x.End(); s.UsedBytes()+s.ExcessSlackBytes() > 57<<20; x.End() {
			if e.Wants(store.AllKeysAdaptive) {
				x.BeginStripe(s, now, e.Next(s, store.AllKeysAdaptive))
				e.Sample(&x, 5)
				x.End()
			}
			_, victim, _ := e.Best()
			x.BeginKey(s, now, victim)
			x.Evict(victim)
		}
		if i%500 == 0 {
			all(s, now, func(x *store.Txn) { x.Defrag(1 << 20) })
			s.ReleaseFree(1 << 30)
			worst = max(worst, s.ArenaBytes()-s.UsedBytes()-s.ExcessSlackBytes())
		}
	}
	t.Logf("%d KB", worst>>10)
	require.Less(t, worst, int64(7<<20))
}
