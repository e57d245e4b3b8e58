package store

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// fullCache returns n compressed records on a store that evicts and is at its limit. tick does a tenth of a second's housekeeping.
func fullCache(r *records, n int) (tick func()) {
	r.fill(n)
	r.pass(2100)
	r.SetEviction(AllKeysLRU, 10, 1)
	limit := r.UsedBytes()
	r.SetCompressionLimit(limit)
	return func() {
		r.SetCompressionLimit(limit)
		r.pass(100)
	}
}

func (r *records) compressed(id int) (is bool) {
	r.with(id, func(x *Txn, key []byte) {
		e, _ := x.Lookup(key, NoTouch)
		is = e.SavedBytes() > 0
	})
	return is
}

func TestHotValuesStayPlainInAFullCache(t *testing.T) {
	eachHashForm(t, func(t *testing.T, r *records) {
		const n, written, read = 1000, 0, 1
		tick := fullCache(r, n)
		for round := range 30 {
			for range 100 {
				r.write(written, 1, round)
			}
			for range 1000 {
				r.read(read, 0)
			}
			r.write(2+round, 1, 0)
			tick()
			require.False(t, r.compressed(written) || r.compressed(read), round)
			require.EqualValues(t, n-2, r.CompressionStats().Values)
			for stripe := range r.Stripes() {
				require.False(t, r.CompressIdleDue(stripe), "each eviction would lock the stripe")
			}
		}
		for range 30 {
			tick()
		}
		require.True(t, r.read(written, 29) && r.read(read, 0))
		require.Zero(t, r.hot.bytes.Load())
	})
}

func TestHotStringAndQueueStayPlainInAFullCache(t *testing.T) {
	r := newRecords(t, 9)
	tick := fullCache(r, 1000)
	queue, _ := filledObject(value.List, 200, 100)
	r.with(1, func(x *Txn, key []byte) { x.SetObject(key, queue, NoExpire) })
	require.True(t, r.compressed(1))
	for serial := range 3000 {
		r.with(0, func(x *Txn, key []byte) { x.SetString(key, []byte(element(serial, 200)), NoExpire) })
		r.with(1, func(x *Txn, key []byte) {
			o, _ := x.Edit(key)
			addElement(o, element(serial, 100))
			q := value.ListOf(nil, o)
			q.Delete(0, 1)
		})
		if serial%1000 == 999 {
			tick()
		}
	}
	require.False(t, r.compressed(0))
	require.False(t, r.compressed(1))
}

func TestHotSetIsBoundedAndAdmitsAHotterKey(t *testing.T) {
	r := newRecords(t, 9)
	const n, warm = 1000, 950
	tick := fullCache(r, n)
	before, plainRounds, peak := r.UsedBytes(), 0, int64(0)
	for round := range 40 {
		for id := range warm {
			for range hotUses * max(1-round%5, 0) {
				r.write(id, 1, 0)
			}
			if round >= 15 {
				r.write(n-1, 1, 0)
			}
		}
		require.Less(t, r.UsedBytes(), before+minHotBytes)
		if !r.compressed(n - 1) {
			plainRounds++
		}
		peak = max(peak, r.hot.bytes.Load())
		tick()
	}
	require.InDelta(t, minHotBytes-500, peak, 500)
	require.GreaterOrEqual(t, plainRounds, 15)
}

func TestFewKeysWithATTLDoNotMakeRoomForAHotSet(t *testing.T) {
	r := newRecords(t, 9)
	fullCache(r, 1000)
	r.SetEviction(VolatileLRU, 10, 1)
	for _, c := range []struct {
		keys, bytes, evicted int
		plain                bool
	}{
		{keys: 2000, bytes: 8},
		{keys: 2000, bytes: 8, evicted: 50},
		{keys: 100, bytes: 100_000, evicted: 5, plain: true},
		{keys: 2000, bytes: 8}, // the large values are gone
		{keys: 2000, bytes: 2000, plain: true},
	} {
		text, random := make([]byte, c.bytes), rand.NewChaCha8([32]byte{})
		for id := range 2000 {
			r.with(1000+id, func(x *Txn, key []byte) {
				x.Delete(key)
				if id < c.keys {
					_, _ = random.Read(text)
					x.SetString(key, text, r.now+1e6)
				}
				require.True(t, id >= c.evicted || x.Evict(key))
			})
		}
		for range 2 * (r.Stripes()/surveyParts + 1) { // two passes
			r.SetCompressionLimit(r.UsedBytes())
		}
		r.pass(100)
		for range 100 {
			r.write(0, 1, 0)
		}
		require.Equal(t, c.plain, !r.compressed(0), c)
	}
}

func TestOneCallSamplesFewStripes(t *testing.T) {
	r := newRecords(t, 9)
	fullCache(r, 1000)
	r.SetEviction(VolatileLRU, 10, 1)
	for id := range 2000 {
		r.with(1000+id, func(x *Txn, key []byte) { x.SetString(key, []byte("lock"), r.now+1e6) })
	}
	r.SetCompressionLimit(r.UsedBytes())
	require.Equal(t, surveyParts%r.Stripes(), r.hot.survey.stripe)
}

func TestHotSetIsGivenUpBeforeWritesAreRefused(t *testing.T) {
	r := newRecords(t, 9)
	const n = 1000
	r.fill(n)
	r.pass(2100)
	r.SetCompressionLimit(r.UsedBytes() + marginSets*minHotBytes + 10_000)
	r.shortFrom.Store(1) // as in a store of several megabytes
	for range 100 {
		r.write(0, 1, 0)
	}
	require.False(t, r.compressed(0))
	r.pass(100)
	for id := n; r.UsedBytes() < r.hot.fullFrom.Load()+10_000; id++ {
		r.write(id, r.fields, 0)
	}
	r.pass(100)
	require.True(t, r.compressed(0))
	for range 100 {
		r.write(0, 1, 0)
	}
	require.True(t, r.compressed(0))
}

func TestHotSetLeavesRoomForLargeWrites(t *testing.T) {
	var b hotBudget
	const limit = 256 << 20
	b.renew(limit, false)
	require.Greater(t, limit-b.fullFrom.Load(), b.maxBytes.Load())
}
