package sketch

import (
	"crypto/sha256"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

func item(i int) []byte { return strconv.AppendInt(nil, int64(i), 10) }

func digestOf(s Sketch) string {
	h := sha256.New()
	s.Digest(func(b []byte) { h.Write(b) })
	return string(h.Sum(nil))
}

func TestPagesAgainstASlice(t *testing.T) {
	require.Equal(t, PageBytes, pool.Room(PageBytes), "a page must fill its size class")
	_, inSlab := arena.Class(PageBytes + int(blockHeaderBytes))
	require.True(t, inSlab)

	r := rand.New(rand.NewPCG(1, 2))
	var p, clone pages
	var model, cloned []byte
	for range 500 {
		switch r.IntN(4) {
		case 0:
			size := r.IntN(5)*PageBytes + r.IntN(2)*r.IntN(PageBytes)
			p.resize(uint64(size))
			model = append(model[:min(size, len(model))], make([]byte, max(0, size-len(model)))...)
		case 1:
			clone, cloned = p.clone(), slices.Clone(model)
		default:
			from := r.IntN(len(model) + 1)
			data := model[from:min(len(model), from+r.IntN(2*PageBytes))]
			for i := 0; i < len(data); i += 100 {
				data[i] = byte(r.Uint32())
			}
			p.Write(uint64(from), data)
		}
		require.True(t, slices.Equal(model, p.AppendRange(nil, 0, p.size)))
		require.True(t, slices.Equal(cloned, clone.AppendRange(nil, 0, clone.size)))
		var want int64
		for page := range slices.Chunk(model, PageBytes) {
			want += pool.SizeFor(len(page))
		}
		require.Equal(t, want, p.owner.Bytes())
	}
}

func TestWriteAfterCloneCopiesOnlyItsPages(t *testing.T) {
	var b Bloom
	require.NoError(t, b.Init(1_000_000, 0.01, 2, true, nil))
	b.Write(0, slices.Repeat([]byte{1}, b.Len()))
	clone := b.Clone()
	h := b.Hash(item(1))
	require.NoError(t, b.Insert(h, nil))
	require.True(t, b.Has(h) && !clone.Has(h))
	copied := 0
	for i := range b.table {
		if b.table[i] != clone.table[i] {
			copied++
		}
	}
	require.LessOrEqual(t, copied, int(b.layers[0].Probes))
}

func TestLn(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 10000 {
		x := math.Ldexp(1+r.Float64(), r.IntN(200)-100)
		require.InEpsilon(t, math.Log(x), ln(x), 3e-16)
	}
}

func TestBloomKeepsItsErrorRateAsItGrows(t *testing.T) {
	const n, rate = 20000, 0.01
	var b Bloom
	require.NoError(t, b.Init(1000, rate, 2, true, nil))
	for i := range n {
		if h := b.Hash(item(i)); !b.Has(h) {
			require.NoError(t, b.Insert(h, nil))
		}
	}
	falsePositives := 0
	for i := range n {
		require.True(t, b.Has(b.Hash(item(i))))
		if b.Has(b.Hash(item(n + i))) {
			falsePositives++
		}
	}
	require.Less(t, float64(falsePositives), 1.2*rate*n)
}

func TestCuckooNeverLosesAnItem(t *testing.T) {
	for expansion := range uint64(3) {
		r := rand.New(rand.NewPCG(expansion, 2))
		var c Cuckoo
		require.NoError(t, c.Init(64, 2, 20, expansion, nil))
		var present []int
		for step := range 2000 {
			if len(present) > 0 && r.IntN(2000) < step { // it grows first, and then shrinks
				i := r.IntN(len(present))
				require.True(t, c.Delete(c.Hash(item(present[i]))))
				present = slices.Delete(present, i, i+1)
			} else if before := digestOf(&c); inserted(&c, item(step)) {
				present = append(present, step)
			} else {
				require.Equal(t, before, digestOf(&c), "a failed insertion must change nothing")
			}
			require.Equal(t, uint64(len(present)), c.Params().Items)
		}
	}
}

func TestCuckooCompactsManyLayers(t *testing.T) {
	filled := func(layers uint64, percent int) *Cuckoo {
		c, r := new(Cuckoo), rand.New(rand.NewPCG(layers, 3))
		require.NoError(t, c.Restore(CuckooParams{Layers: layers, Buckets: 8, BucketSize: 2, MaxIterations: 1, Expansion: 1}, nil))
		for at := range c.size {
			if r.IntN(100) < percent {
				c.edit(at)[0] = byte(1 + r.IntN(255))
			}
		}
		return c
	}
	got, want := filled(200, 60), filled(200, 60)
	got.Compact(true)
	for i := want.params.Layers - 1; i > 0; i-- {
		want.drain(i, nil)
	}
	require.Less(t, got.size, want.size)
	require.Equal(t, want.AppendRange(nil, 0, got.size), got.AppendRange(nil, 0, got.size))
	require.Equal(t, make([]byte, want.size-got.size), want.AppendRange(nil, got.size, want.size))

	largest := filled(math.MaxUint16, 100) // a quadratic search would exceed the test's timeout
	largest.Compact(true)
	require.EqualValues(t, math.MaxUint16, largest.params.Layers)
}

func TestTopKFindsHeavyItems(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var list TopK
	require.NoError(t, list.Init(3, 50, 4, 0.9, nil))
	for range 20000 {
		list.Add(nil, item(1000+r.IntN(5000)), 1)
	}
	for range 2000 { // the latecomers must wear down occupied buckets
		list.Add(nil, item(r.IntN(3)), 1)
		list.Add(nil, item(1000+r.IntN(5000)), 1)
	}
	for i := range 3 {
		require.True(t, list.Has(item(i)))
		require.InEpsilon(t, 2000/3, list.Count(item(i)), 0.1)
	}
}

func TestTDigestAccuracy(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var digest TDigest
	digest.Init(100)
	values := make([]float64, 20000)
	for i := range values {
		values[i] = r.ExpFloat64()
		require.NoError(t, digest.Add([]Centroid{{values[i], 1}}))
	}
	slices.Sort(values)
	d := digest.Distribution()
	for _, q := range []float64{0.001, 0.01, 0.25, 0.5, 0.99, 0.999} {
		tolerance := min(q, 1-q) / 5
		rank, _ := slices.BinarySearch(values, d.Quantile(q))
		require.InDelta(t, q, float64(rank)/float64(len(values)), tolerance)
		require.InDelta(t, q, d.CDF(values[int(q*float64(len(values)))]), tolerance)
	}
}

func TestTDigestMeansStayFinite(t *testing.T) {
	var digest TDigest
	digest.Init(1)
	for range 100 {
		require.NoError(t, digest.Add([]Centroid{{math.MaxFloat64, 1}, {-math.MaxFloat64, 1}}))
	}
	for _, c := range digest.Distribution().Centroids {
		require.LessOrEqual(t, math.Abs(c.Mean), math.MaxFloat64)
	}
}

// A page that Insert has written before must be copied again after each Clone, by either side.
func TestBloomClonesStayApart(t *testing.T) {
	var b Bloom
	require.NoError(t, b.Init(100, 0.01, 2, true, nil))
	b.InsertWithin(b.Hash(item(0)))
	clone := b.Clone()
	b.InsertWithin(b.Hash(item(1)))
	require.False(t, clone.Has(b.Hash(item(1))))
	second := b.Clone()
	second.InsertWithin(b.Hash(item(2)))
	require.False(t, b.Has(b.Hash(item(2))))
}

func TestPackedBloomAgreesWithBloom(t *testing.T) {
	var b, unpacked Bloom
	require.NoError(t, b.Init(100, 0.1, 2, true, nil))
	packed := b.Pack()
	for i := 0; packed.Room() > 0; i++ {
		h := b.Hash(item(i))
		require.Equal(t, b.Has(h), packed.Has(packed.Hash(item(i))))
		if !b.Has(h) {
			require.NoError(t, b.Insert(h, nil))
			packed.Insert(h)
		}
		require.Equal(t, b.Pack(), packed)
	}
	unpacked.Unpack(packed)
	require.Equal(t, digestOf(&b), digestOf(&unpacked))
	require.Equal(t, uint64(100), unpacked.Items())
}

func inserted(c *Cuckoo, item []byte) bool {
	_, err := c.Insert(c.Hash(item), nil)
	return err == nil
}

func TestLoadedTDigestKnowsItsOrder(t *testing.T) {
	var digest TDigest
	require.NoError(t, digest.Restore(100, 0, 1, 5))
	require.NoError(t, digest.Append([]Centroid{{1, 1}, {3, 1}}))
	require.NoError(t, digest.Append([]Centroid{{3, 2}, {2, 1}, {5, 1}}))
	require.Equal(t, 3, digest.sorted)
	require.Equal(t, []Centroid{{1, 1}, {2, 1}, {3, 1}, {3, 2}, {5, 1}}, digest.Distribution().Centroids)
}

func TestQuantilesInPlaceMatchTheDistribution(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, compression := range []uint64{1, 10, 100, 1000, 4000} {
		var digest TDigest
		digest.Init(compression)
		for i := range 20000 {
			c := Centroid{float64(r.IntN(500) + i/10), float64(1 + r.IntN(200)/199)}
			if i > 100 && i%97 != 0 {
				require.NoError(t, digest.Add([]Centroid{c}))
				continue
			}
			clone := digest.Clone()
			before := digestOf(&clone)
			sorted := append(digest.Distribution().Centroids, c)
			slices.SortStableFunc(sorted, compareCentroids)
			require.NoError(t, digest.Add([]Centroid{c}))
			require.Equal(t, before, digestOf(&clone))
			d := digest.Distribution()
			require.True(t, slices.Equal(sorted, d.Centroids) || digest.state.Compressions > clone.state.Compressions)

			fractions := []float64{0, 1, 0.5, 1 / d.total, 1 - 1/d.total, r.Float64(), r.Float64(), d.before(r.IntN(len(d.Centroids))) / d.total}
			got := slices.Clone(fractions)
			digest.Quantiles(got)
			for j, q := range fractions {
				require.Equal(t, d.Quantile(q), got[j], "compression %d, step %d, quantile %v", compression, i, q)
			}
		}
	}
}
