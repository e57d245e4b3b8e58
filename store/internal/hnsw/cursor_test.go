package hnsw

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

func TestOverlappingSearchesIgnoreWritesAndRetainLittle(t *testing.T) {
	const elements = 2500
	p := pool.New(arena.NewArena())
	p.Poison = true
	defer p.Close()
	s, rng := New(Config{Dim: 4, Quantization: Float32, M: 4}), rand.New(rand.NewPCG(1, 2))
	(&pool.Visitor{Budget: math.MaxInt}).Attach(s, p)
	vector := func() []float32 { return []float32{rng.Float32(), rng.Float32(), rng.Float32(), 1} }
	for i := range elements {
		s.Put([]byte(strconv.Itoa(i)), vector(), nil, 10)
	}
	start := func() (finish func()) {
		q := Query{Vector: vector(), Count: 2200, Exact: rng.IntN(2) == 0}
		want, err := s.Search(q)
		require.NoError(t, err)
		require.True(t, slices.IsSorted(want))
		c := s.Start(q)
		require.False(t, c.Step())
		require.True(t, c.Detach())
		return func() {
			defer c.Close()
			for done := false; !done; {
				done = c.Step()
			}
			got, _ := c.Matches()
			require.Equal(t, want, got)
		}
	}
	running := []func(){start(), start(), start(), start()}
	for range 100 {
		s.Put([]byte(strconv.Itoa(rng.IntN(elements))), vector(), nil, 10)
		i := 1 + rng.IntN(3) // the first search outlasts all others
		running[i]()
		running[i] = start()
		require.Less(t, p.Retained(), 2*s.MemBytes())
	}
	for _, finish := range running {
		finish()
	}
	require.Zero(t, p.Retained())
}
