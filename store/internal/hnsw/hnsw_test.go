package hnsw

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

func randomVector(rng *rand.Rand, dim int) []float32 {
	v := make([]float32, dim)
	for i := range v {
		v[i] = float32(rng.NormFloat64())
	}
	return v
}

func TestKernelsEqualPortableCode(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for dim := 1; dim <= MaxDim; dim += 1 + dim/16 {
		x, y := randomVector(rng, dim), randomVector(rng, dim)
		components := func(q Quantization, v []float32) []byte {
			r := Config{Dim: dim, Quantization: q}.encode(nil, v)
			return r[:len(r)-recordTrailer]
		}
		a, b := components(Float32, x), components(Float32, y)
		require.Equal(t, math.Float32bits(dotFloatPortable(a, b)), math.Float32bits(dotFloat(a, b)), "%d floats", dim)
		require.InDelta(t, 1, dotFloat(a, a), 1e-4)
		a, b = components(Int8, x), components(Int8, y)
		require.Equal(t, dotInt8Portable(a, b), dotInt8(a, b), "%d integers", dim)
	}
	high, low := bytes.Repeat([]byte{0x7f}, MaxDim), bytes.Repeat([]byte{0x81}, MaxDim)
	require.EqualValues(t, -127*127*MaxDim, dotInt8(high, low))
}

func checkInvariants(t *testing.T, s *Set) {
	attributed := 0
	for id := range ID(s.Len()) {
		if found, ok := s.Find(s.Name(id)); !ok || found != id {
			t.Fatalf("element %d is not indexed", id)
		}
		attributed += min(len(s.Attributes(id)), 1)
		for layer := range s.Level(id) + 1 {
			links := s.Links(id, layer)
			for i, to := range links {
				if to == id || i > 0 && links[i-1] >= to || s.Level(to) < layer || !s.linked(to, id, layer) {
					t.Fatalf("invalid link from %d to %d in layer %d", id, to, layer)
				}
			}
		}
	}
	require.Equal(t, attributed, s.Attributed())
	if s.Len() > 0 {
		require.Equal(t, s.findEntry(), s.entry)
	}
}

func reachable(s *Set) int {
	seen := map[ID]bool{s.entry: true}
	for queue := []ID{s.entry}; len(queue) > 0; queue = queue[1:] {
		for _, id := range s.Links(queue[0], 0) {
			if !seen[id] {
				seen[id], queue = true, append(queue, id)
			}
		}
	}
	return len(seen)
}

func serialized(s *Set) (all []byte) {
	for piece := range s.Pieces(math.MaxInt) {
		all = append(all, piece...)
	}
	return all
}

func reloaded(t *testing.T, s *Set) (c *Set) {
	for piece := range s.Pieces(1000) {
		var err error
		c, err = LoadPiece(c, piece)
		require.NoError(t, err)
	}
	return c
}

// The replica is reloaded from time to time, and must still apply each write as the primary does.
func TestRandomOperations(t *testing.T) {
	for _, q := range []Quantization{Float32, Int8, Binary} {
		t.Run(q.String(), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(2, uint64(q)))
			config := Config{Dim: 20, Quantization: q, M: 6}
			primary, replica, model := New(config), New(config), map[string]string{}
			for round := range 6 {
				snapshot, before := primary.Clone(), serialized(primary)
				for range 600 {
					name, v := fmt.Append(nil, rng.IntN(1500)), randomVector(rng, config.Dim)
					attributes := [][]byte{nil, {}, name}[rng.IntN(3)]
					old, existed := model[string(name)]
					remove := rng.IntN(6) < round
					for _, s := range []*Set{primary, replica} {
						id, found := s.Find(name)
						require.Equal(t, existed, found)
						if !remove {
							require.Equal(t, !existed, s.Put(name, v, attributes, 20))
						} else if found {
							s.Remove(id)
						}
					}
					model[string(name)] = old
					if remove {
						delete(model, string(name))
					} else if attributes != nil {
						model[string(name)] = string(attributes)
					}
				}
				checkInvariants(t, primary)
				require.Equal(t, primary.Len(), reachable(primary))
				require.True(t, bytes.Equal(before, serialized(snapshot)), "a write reached a clone")
				require.True(t, bytes.Equal(serialized(primary), serialized(replica)), "the replica differs")
				var names []string
				for id := range primary.From(nil) {
					names = append(names, string(primary.Name(id)))
					require.Equal(t, model[names[len(names)-1]], string(primary.Attributes(id)))
				}
				require.Equal(t, slices.Sorted(maps.Keys(model)), names)
				replica = reloaded(t, replica)
			}
			for primary.Len() > 0 {
				primary.Remove(primary.entry)
			}
			require.Zero(t, primary.owner.Bytes())
		})
	}
}

func TestRecallSurvivesRemovals(t *testing.T) {
	const dim, elements, queries, count = 24, 3000, 50, 10
	rng := rand.New(rand.NewPCG(3, 3))
	var centers [][]float32
	for range 20 {
		centers = append(centers, randomVector(rng, dim))
	}
	clustered := func() []float32 {
		v := randomVector(rng, dim)
		for i, x := range centers[rng.IntN(len(centers))] {
			v[i] += 4 * x
		}
		return v
	}
	s := New(Config{Dim: dim, Quantization: Int8, M: 16})
	for i := range elements {
		s.Put(fmt.Append(nil, i), clustered(), []byte{byte(i % 10)}, 100)
	}
	recall := func(filter func([]byte) bool) float64 {
		hits := 0
		for range queries {
			q := Query{Vector: clustered(), Count: count, Effort: 30, FilterEffort: 1000}
			if filter != nil {
				q.Filter = func(attributes []byte) (bool, error) { return filter(attributes), nil }
			}
			found, err := s.Search(q)
			require.NoError(t, err)
			q.Exact = true
			exact, err := s.Search(q)
			require.NoError(t, err)
			for _, m := range exact {
				if slices.Contains(found, m) {
					hits++
				}
			}
		}
		return float64(hits) / (queries * count)
	}
	require.Greater(t, recall(nil), 0.95)
	require.Greater(t, recall(func(a []byte) bool { return a[0] == 0 }), 0.95)
	for s.Len() > elements/5 {
		s.Remove(ID(rng.IntN(s.Len())))
	}
	require.Greater(t, recall(nil), 0.95)
}

func TestEqualVectorsStayReachable(t *testing.T) {
	s := New(Config{Dim: 2, M: MinM})
	for i := range 1000 {
		s.Put(fmt.Append(nil, i), []float32{1, float32(i % 2)}, nil, 20)
	}
	checkInvariants(t, s)
	require.Equal(t, s.Len(), reachable(s))
}

func TestWriteAfterCloneCopiesLittle(t *testing.T) {
	rng := rand.New(rand.NewPCG(4, 4))
	s := New(Config{Dim: 256, M: 8})
	for i := range 1000 {
		s.Put(fmt.Append(nil, i), randomVector(rng, s.Dim), nil, 10)
	}
	s.Clone()
	s.Put([]byte("5"), randomVector(rng, s.Dim), nil, 10)
	copied := 0
	for _, page := range s.pages {
		if !s.owner.Shared(page) {
			copied++
		}
	}
	require.LessOrEqual(t, copied, 2)
	require.Greater(t, len(s.pages), 30)
}

func TestCompactionSparesClones(t *testing.T) {
	p := pool.New(arena.NewArena())
	p.Poison = true
	defer p.Close()
	rng, v := rand.New(rand.NewPCG(5, 5)), pool.Visitor{Budget: math.MaxInt}
	s := New(Config{Dim: 8, M: MinM})
	require.True(t, v.Attach(s, p))
	for i := range 2500 {
		s.Put(fmt.Append(nil, i), randomVector(rng, s.Dim), make([]byte, 500), 8)
	}
	for s.Len() > 300 {
		s.Remove(ID(rng.IntN(s.Len())))
	}
	want, before, clone := serialized(s), p.Stats().Slab, s.Clone()
	compact := func() {
		for cursor, first := uint64(0), true; first || cursor != 0; first = false {
			v.Budget = 7
			cursor = v.Compact(s, cursor)
		}
	}
	compact()
	require.True(t, bytes.Equal(want, serialized(clone)))
	clone.Owner().Release()
	for range 3 {
		compact()
	}
	require.True(t, bytes.Equal(want, serialized(s)))
	if !arena.Checked {
		require.Less(t, p.Stats().Slab, before*3/4)
	}
	v.Budget = math.MaxInt
	v.Free(s, 0)
	require.Zero(t, p.Stats().Blocks)
}

func projectedSet() *Set {
	s := New(Config{Dim: 2, InputDim: 3, Quantization: Int8, M: MinM})
	if err := s.SetProjection(bytes.Repeat([]byte{0, 0, 0x80, 0x3f}, 6)); err != nil { // all ones
		panic(err)
	}
	for i := range 8 {
		s.Put([]byte{byte(i)}, []float32{1, float32(i)}, []byte("{}"), 10)
	}
	return s
}

func TestPiecesKeepAStoredProjection(t *testing.T) {
	require.Equal(t, []float32{6, 6}, reloaded(t, projectedSet()).Project([]float32{1, 2, 3}))
}

func FuzzLoadPiece(f *testing.F) {
	var pieces [][]byte
	for piece := range projectedSet().Pieces(100) {
		pieces = append(pieces, bytes.Clone(piece))
	}
	for _, piece := range pieces {
		f.Add(pieces[0], piece)
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		s, err := LoadPiece(nil, first)
		if err != nil {
			return
		}
		before := serialized(s)
		if _, err := LoadPiece(s, second); err != nil {
			require.Equal(t, before, serialized(s))
		}
		s.Put([]byte("new"), make([]float32, s.Dim), nil, 10)
		s.Remove(0)
		checkInvariants(t, s)
	})
}

func TestDefaultProjectionEqualsItsStoredMatrix(t *testing.T) {
	config := Config{Dim: 23, InputDim: 101, M: MinM}
	computed, stored := New(config), New(config)
	for row := range config.Dim {
		stored.storeRows(row, computed.AppendRow(nil, row))
	}
	v := randomVector(rand.New(rand.NewPCG(1, 2)), config.InputDim)
	require.Equal(t, stored.Project(v), computed.Project(v))
}
