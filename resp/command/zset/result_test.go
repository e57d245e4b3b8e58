package zset

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/value"
)

func TestResultMatchesSortedSet(t *testing.T) {
	l := value.UsualLimits()
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		n := 1 << r.IntN(11)
		want, out := value.NewZSet(nil, 0, 0, l), newResult()
		out.reserve(r.IntN(n))
		for range n {
			member, score := strconv.AppendInt(nil, r.Int64N(int64(n)), 16), float64(r.IntN(40)-20)/4
			out.upsert(member, score, sum)
			old, _ := want.Score(member)
			want.Put(member, old+score, l)
		}
		for range r.IntN(n) {
			member := strconv.AppendInt(nil, r.Int64N(int64(n)), 16)
			out.remove(member)
			want.Remove(member)
		}
		got := out.build(nil, l)
		out.release()
		require.Equal(t, want.Len(), got.Len(), "seed %d", seed)
		require.Equal(t, want.Len() > l.ZSetEntries, got.Large() != nil, "seed %d", seed)
		for a, b := want.From(0, false), got.From(0, false); a.Next() && b.Next(); {
			if string(a.Member()) != string(b.Member()) || a.Score() != b.Score() {
				t.Fatalf("seed %d: got %s %v, want %s %v", seed, b.Member(), b.Score(), a.Member(), a.Score())
			}
		}
	}
}

// Redis adds the scores, so the sum of -0 and 0 is 0.
func TestUnionOfBothZerosIsPositive(t *testing.T) {
	out := newResult()
	defer out.release()
	out.reserve(1)
	out.upsert([]byte("m"), math.Copysign(0, -1), sum)
	out.upsert([]byte("m"), 0, sum)
	require.False(t, math.Signbit(out.entries[0].score))
}

func TestIndexedSourceMatchesItsSet(t *testing.T) {
	l := value.UsualLimits()
	for length, indexed := range map[int]bool{8: true, pooledBytes / 500: false} {
		member := func(i int) []byte { return fmt.Appendf(nil, "%0*d", length, i) }
		s := source{z: value.NewZSet(nil, 1, 0, l), isZSet: true}
		for i := range 1000 {
			s.z.Put(member(2*i), float64(i)/7, l)
		}
		release := s.prepareLookups(1000)
		require.Equal(t, indexed, s.index != nil)
		for i := range 2000 {
			want, found := s.z.Score(member(i))
			got, has := s.score(member(i))
			require.Equal(t, []any{want, found, found}, []any{got, has, s.has(member(i))})
		}
		release()
	}
}
