package value

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// randomMembers returns up to n members from a range that makes two such lists overlap.
func randomMembers(r *rand.Rand, n int, prefix string) (members [][]byte) {
	for range n {
		i := r.IntN(2 * n)
		member := []string{prefix + strconv.Itoa(i), strconv.Itoa(i), prefix + strconv.Itoa(i)}[i%3]
		switch {
		case i == 1:
			member = ""
		case i%7 == 0 && n > 128:
			member += strings.Repeat("x", i%400)
		}
		members = append(members, []byte(member))
	}
	return members
}

func TestSetProbeMatchesHas(t *testing.T) {
	r, limits := rand.New(rand.NewPCG(1, 2)), DefaultLimits()
	build := func(prefix string) SetView {
		e := EditSet(0, nil, nil, nil, &limits)
		members := randomMembers(r, 1+r.IntN(1<<(3+r.IntN(10))), prefix)
		for _, m := range members {
			e.Add(m)
		}
		for _, m := range members[:len(members)*r.IntN(3)/3] { // leaves sparse chunks of several depths
			e.Remove(m)
		}
		return e.SetView
	}
	joins, indexes := 0, 0
	for range 300 {
		prefix := strings.Repeat("m", r.IntN(12))
		walked, other := build(prefix), build(prefix)
		var p SetProbe
		p.Init(walked, other)
		if p.walked != nil {
			joins++
		} else if p.index.Built() {
			indexes++
		}
		walked.Each(func(m []byte) bool {
			if want := other.Has(m); p.Next(m) != want {
				t.Fatalf("%q of %d members in %d members: want %v", m, walked.Len(), other.Len(), want)
			}
			return true
		})
	}
	require.Greater(t, min(joins, indexes), 10)
}

func TestZSetLookupsMatchScore(t *testing.T) {
	r, limits := rand.New(rand.NewPCG(3, 4)), DefaultLimits()
	build := func() SortedSet {
		z := NewZSet(nil, 1, 0, &limits)
		for _, m := range randomMembers(r, 1+r.IntN(1<<(4+r.IntN(8))), "member") {
			z.Put(m, float64(r.IntN(100))/4, &limits)
		}
		return z
	}
	probed, joined := 0, 0
	for range 100 {
		a, b := build(), build()
		var p ZSetProbe
		indexed, want := p.Init(&b, a.Len()), map[string]int{}
		for it := a.From(0, false); it.Next(); {
			score, has := b.Score(it.Member())
			if has {
				want[string(it.Member())] = 1
			}
			if indexed {
				probed++
				if got, ok := p.Score(it.Member()); got != score || ok != has || p.Has(it.Member()) != has {
					t.Fatalf("%q: got %v, want %v", it.Member(), got, score)
				}
			}
		}
		if a.Large() != nil && b.Large() != nil {
			joined++
			got := map[string]int{}
			a.Large().EachCommon(b.Large(), func(m []byte) bool { got[string(m)]++; return true })
			require.Equal(t, want, got)
		}
	}
	require.Positive(t, min(probed, joined))
}
