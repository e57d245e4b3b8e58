package value_test

import (
	"bytes"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

// requireSameSet compares the encodings and members of two sets, and the bytes of intsets.
func requireSameSet(t *testing.T, want, got *value.SetEdit, seed uint64) {
	t.Helper()
	wantEncoding, wantPayload, _ := want.Result()
	gotEncoding, gotPayload, _ := got.Result()
	require.Equal(t, wantEncoding, gotEncoding, "seed %d", seed)
	require.True(t, wantEncoding != value.Intset || bytes.Equal(wantPayload, gotPayload), "seed %d", seed)
	require.Equal(t, want.Len(), got.Len(), "seed %d", seed)
	want.Each(func(m []byte) bool {
		require.True(t, got.Has(m), "seed %d", seed)
		return true
	})
}

func TestIntsetAlgebraMatchesSingleAdds(t *testing.T) {
	newSet := func(l *value.Limits) *value.SetEdit {
		e := value.EditSet(0, nil, nil, nil, l)
		e.Begin(value.Intset)
		return &e
	}
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		sets := make([]value.SetView, 1+r.IntN(4))
		for i := range sets {
			if i > 0 && r.IntN(10) == 0 {
				continue // a missing key
			}
			e, wide := newSet(value.UsualLimits()), r.IntN(3)*24
			for range r.IntN(1 << r.IntN(10)) {
				e.Add(strconv.AppendInt(nil, (r.Int64N(800)-400)<<(wide*r.IntN(2)), 10))
			}
			sets[i] = e.SetView
		}
		l := value.DefaultLimits()
		l.SetIntset = 1 << r.IntN(11)
		want, got := newSet(&l), newSet(&l)
		for _, s := range sets {
			s.Each(func(m []byte) bool { want.Add(m); return true })
			got.AddAll(s)
		}
		requireSameSet(t, want, got, seed)
		for _, common := range []bool{true, false} {
			want, got := newSet(&l), newSet(&l)
			sets[0].Each(func(m []byte) bool {
				if !slices.ContainsFunc(sets[1:], func(s value.SetView) bool { return s.Has(m) != common }) {
					want.Add(m)
				}
				return true
			})
			require.True(t, got.FilterInts(sets[0], sets[1:], common))
			requireSameSet(t, want, got, seed)
		}
	}
}

func TestSetFilterMatchesSingleAdds(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 0))
		l := value.DefaultLimits()
		source, want, got := value.EditSet(0, nil, nil, nil, &l), value.EditSet(0, nil, nil, nil, &l), value.EditSet(0, nil, nil, nil, &l)
		want.Begin(value.Intset)
		got.Begin(value.Intset)
		for i := range 1 << r.IntN(13) {
			source.Add(strconv.AppendInt(bytes.Repeat([]byte("m"), []int{0, 1, r.IntN(2) * 300}[seed%3]), int64(i), 10))
		}
		share := uint32(1) << r.IntN(6)
		keep := func(m []byte) bool { return crc32.ChecksumIEEE(m)%share == 0 }
		source.Each(func(m []byte) bool {
			if keep(m) {
				want.Add(m)
			}
			return true
		})
		got.Filter(source.SetView, keep)
		requireSameSet(t, &want, &got, seed)
	}
}

func TestSetExpiringMatchesSetAndSetExpiry(t *testing.T) {
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		l := value.DefaultLimits()
		want, got := value.NewHash(nil, &l), value.NewHash(nil, &l)
		for range 100 {
			field, val, at := strconv.AppendInt(nil, r.Int64N(4+int64(seed)), 16), make([]byte, r.IntN(66)), r.Int64N(6)+int64(seed%2)
			want.Set(field, val)
			want.SetExpiry(field, at)
			got.SetExpiring(field, val, at)
			wantEncoding, wantPayload, _ := want.Result()
			gotEncoding, gotPayload, _ := got.Result()
			require.Equal(t, wantEncoding, gotEncoding, "seed %d", seed)
			require.Equal(t, wantPayload, gotPayload, "seed %d", seed)
			require.True(t, !gotEncoding.HasFieldTimes() || value.CheckListpackEx(value.Hash, gotPayload), "seed %d", seed)
			gotAt, _ := got.ExpiresAt(field)
			require.Equal(t, at, gotAt, "seed %d", seed)
		}
	}
}

func TestZSetAppendMatchesPut(t *testing.T) {
	l := value.UsualLimits()
	for _, n := range []int{0, 1, 83, 128, 129, 308, 3000, 10_000} {
		for _, expected := range []int{n, 0} {
			want, got := value.NewZSet(nil, 0, 0, l), value.NewOrderedZSet(nil, expected, l)
			member := func(i int) []byte { return strconv.AppendInt(nil, int64(100_000+i), 10) }
			for i := range n {
				want.Put(member(i), float64(i/3)/7, l)
				got.Append(member(i), float64(i/3)/7, l)
			}
			require.Equal(t, want.Payload(), got.Payload())
			for i := range n {
				rank, score, ok := got.Rank(member(i))
				if !ok || rank != i-(i+1)/2 || score != float64(i/3)/7 || i%2 == 0 && !got.Remove(member(i)) {
					t.Fatalf("member %d of %d: rank %d, score %v, found %v", i, n, rank, score, ok)
				}
			}
			require.Equal(t, n/2, got.Len())
		}
	}
}

func TestGeoSearchMatchesFullScan(t *testing.T) {
	hits := 0
	for seed := range uint64(1000) {
		r := rand.New(rand.NewPCG(seed, 0))
		center := value.GeoPoint{Lon: max(-180, min(180, r.Float64()*400-200)), Lat: max(-85, min(85, r.Float64()*190-95))}
		degrees := math.Pow(10, r.Float64()*7.5-5)
		l := value.DefaultLimits()
		l.ZSetEntries *= r.IntN(2)
		z := value.NewZSet(nil, 0, 0, &l)
		for i := range 100 {
			p := value.GeoPoint{Lon: math.Remainder(center.Lon+r.NormFloat64()*degrees*2, 360), Lat: center.Lat + r.NormFloat64()*degrees}
			if p.Valid() {
				z.Put(strconv.AppendInt(nil, int64(i), 10), value.GeoScore(p), &l)
			}
		}
		size := func() float64 { return degrees * 200 * r.Float64() }
		shape := value.GeoShape{Center: center, Unit: 1000, Radius: size(), Box: r.IntN(2) == 0, Width: 2 * size(), Height: 2 * size()}
		if it := z.From(r.IntN(100), false); it.Next() { // a member exactly on the circle
			shape.Unit, shape.Radius = 1, value.GeoDistance(center, value.GeoPointOf(it.Score()))
			shape.Width, shape.Height = shape.Width*1000, shape.Height*1000
		}
		var want, got []string
		for _, cell := range shape.Ranges(nil) {
			for it := z.From(0, false); it.Next(); {
				if score := it.Score(); score >= cell.Min && score < cell.Max {
					if _, within := shape.Distance(value.GeoPointOf(score)); within {
						want = append(want, string(it.Member()))
					}
				}
			}
		}
		shape.Search(&z, func(member []byte, _, _ float64) bool {
			got = append(got, string(member))
			return true
		})
		require.Equal(t, want, got, "seed %d", seed)
		hits += len(got)
	}
	require.Greater(t, hits, 10_000)
}
