package value

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// loaderMembers returns distinct members: integers, short strings and a few long ones, in shares that depend on the seed.
func loaderMembers(r *rand.Rand, n int) (members [][]byte) {
	strs, long := r.IntN(3), r.IntN(2)
	for _, i := range r.Perm(n) {
		m := strconv.Itoa(i * 37)
		if r.IntN(2) < strs {
			m = "m" + m
		}
		if r.IntN(20) < long {
			m += strings.Repeat("x", r.IntN(300))
		}
		members = append(members, []byte(m))
	}
	return members
}

func TestSetLoaderAgreesWithAdd(t *testing.T) {
	r, limits := rand.New(rand.NewPCG(1, 2)), DefaultLimits()
	list := func(s SetView) (all []string) {
		s.Each(func(m []byte) bool { all = append(all, string(m)); return true })
		return slices.Sorted(slices.Values(all))
	}
	for range 300 {
		members := loaderMembers(r, 1+r.IntN(2<<r.IntN(10)))
		if r.IntN(3) == 0 {
			members = slices.Insert(members, r.IntN(len(members)+1), members[r.IntN(len(members))])
		}
		want, got := EditSet(0, nil, nil, nil, &limits), NewSetLoader(nil, len(members), &limits)
		want.Expect(members[0], len(members))
		distinct, loaded := true, true
		for _, m := range members {
			distinct, loaded = want.Add(m) && distinct, loaded && got.Load(m)
		}
		require.Equal(t, distinct, loaded && got.Distinct())
		if distinct {
			require.Equal(t, want.Encoding(), got.Encoding())
			require.Equal(t, want.p, got.p)
			require.Equal(t, list(want.SetView), list(got.SetView))
		}
	}
}

func TestZSetLoaderAgreesWithPut(t *testing.T) {
	r, limits := rand.New(rand.NewPCG(1, 2)), DefaultLimits()
	for round := range 60 {
		n := 1 + r.IntN(2<<r.IntN(11))
		members := loaderMembers(r, n)
		want, got := NewZSet(nil, n, 0, &limits), NewZSetLoader(nil, n, &limits)
		for i, m := range members {
			score := [...]float64{float64(-i), float64(i), float64(-i / 5), float64(r.IntN(n))}[round%4]
			want.Put(m, score, &limits)
			require.True(t, got.Load(m, score))
		}
		z, distinct := got.Finish()
		require.True(t, distinct)
		require.Equal(t, want.Payload(), z.Payload())
		require.Equal(t, n, z.Len())
		a, b := want.From(0, false), z.From(0, false)
		for i := 0; a.Next(); i++ {
			rank, score, _ := z.Rank(a.Member())
			if !b.Next() || string(a.Member()) != string(b.Member()) || a.Score() != score || rank != i {
				t.Fatalf("round %d differs at rank %d", round, i)
			}
		}
		require.False(t, got.Load(members[r.IntN(n)], 1), "a duplicate")
	}
}
