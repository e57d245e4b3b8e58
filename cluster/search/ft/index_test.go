package ft

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

func heapBytes() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties sync.Pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestMemoryIsCountedAndReturned(t *testing.T) {
	before := heapBytes()
	s := newShard(t, "i SCHEMA t TEXT g TAG SORTABLE n NUMERIC")
	s.openDocs = 256
	var first int64
	for round := range 11 {
		for _, i := range rand.New(rand.NewPCG(uint64(round), 0)).Perm(5000) {
			s.hset(fmt.Sprint("key", i), "t", fmt.Sprint("some words ", round, "x", i), "g", fmt.Sprint(i%50), "n", fmt.Sprint(i))
			clear(s.data)
			s.Maintain()
		}
		used, _ := s.Memory()
		first = cmp.Or(first, used)
		require.Less(t, used, first*5/4)
	}
	used, _ := s.Memory()
	assert.InEpsilon(t, withReserve(heapBytes()-before), used, 0.2)

	for i := range 5000 {
		s.Delete(fmt.Append(nil, "key", i))
	}
	_, reclaimable := s.Memory()
	assert.Greater(t, reclaimable, first/2)
	assert.Empty(t, slices.Collect(s.Keys(Scope{})))
	s.settle()
	used, reclaimable = s.Memory()
	assert.Zero(t, reclaimable)
	assert.Less(t, used, withReserve(80<<10))
}

func TestChangedDocumentsAreTestedAgain(t *testing.T) {
	s := newShard(t, "i SCHEMA n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")
	for i := range 30 {
		s.hset(fmt.Sprint("k", i), "n", fmt.Sprint(i), "v", blobOf(float64(i)))
	}
	s.store("k0", nil)
	s.store("k1", s.hashOf(0, 0, "n", "100", "v", blobOf(1)))
	s.store("k2", s.hashOf(0, 0, "n", "40", "v", blobOf(40)))
	s.store("k3", s.hashOf(0, 0, "n", "3", "v", "x"))
	s.store("k5", s.hashOf(0, 0, "n", "1", "v", blobOf(1)))
	assert.Equal(t, "[27 k5 [n 1] k4 [n 4]]", s.ask(t, "SEARCH '@n:[0 50]' SORTBY n LIMIT 0 2 RETURN 1 n"))
	assert.Equal(t, "[2 k5 [d 1] k4 [d 16]]", s.ask(t, "SEARCH '@n:[0 50]=>[KNN 2 @v $q AS d]' RETURN 1 d DIALECT 2 PARAMS 2 q", blobOf(0)))
}

func TestQueriesMissNothingDuringOverwrites(t *testing.T) {
	s := newShard(t, "i SCHEMA t TEXT n NUMERIC v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2")
	s.openDocs = 16
	write := func(i, round int) {
		s.hset(fmt.Sprint("k", i), "t", fmt.Sprint("always w", round), "n", fmt.Sprint(i), "v", blobOf(float64(i), float64(round%3)/100))
		s.Maintain()
	}
	for i := range 600 { // several batches of a scan
		write(i, 0)
	}
	var stop atomic.Bool
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop.Store(true)
	writer.Go(func() {
		for i := 0; !stop.Load(); i++ {
			write(i%5, i)
		}
	})
	for range 100 {
		for query, total := range map[string]string{"alw*": "600", "always=>[KNN 3 @v $q]": "3", "@n<4=>[KNN 3 @v $q]": "3", "@v:[VECTOR_RANGE 10 $q]": "4"} {
			require.Equal(t, "["+total+" k0 [n 0] k1 [n 1]]", s.ask(t, "SEARCH '"+query+"' SORTBY n LIMIT 0 2 RETURN 1 n DIALECT 2 PARAMS 2 q", blobOf(0, 0)), query)
		}
	}
}

func knnArgs(passing int, q []float64, options string) [][]byte {
	filter := fmt.Sprintf("@n:[0 (%d]", passing)
	return argv("SEARCH '"+filter+"=>[KNN 10 @v $q "+options+"]' NOCONTENT DIALECT 2 PARAMS 2 q", blobOf(q...))
}

// recall is the share of the ten nearest of some vectors that KNN finds. Vector i has the key i, and i in the field n.
func (s *shard) recall(t testing.TB, vectors, queries [][]float64) float64 {
	found, k := 0, min(10, len(vectors))
	for _, q := range queries {
		var distances []float64
		for _, v := range vectors {
			distances = append(distances, s.def.field("v").vector.distance(q, v))
		}
		bound := slices.Sorted(slices.Values(distances))[k-1]
		a, err := s.answer(s.scope(), knnArgs(len(vectors), q, ""))
		require.NoError(t, err)
		require.Len(t, a.rows, k)
		for _, r := range a.rows {
			if i, _ := strconv.Atoi(string(r.key)); distances[i] <= bound {
				found++
			}
		}
	}
	return float64(found) / float64(k*len(queries))
}

func TestRecallAfterEveryVectorIsReplaced(t *testing.T) {
	for _, c := range []struct {
		metric string
		dim    int
		offset float64
	}{{"L2", 8, 1000}, {"L2", quantizedDim, 0}, {"IP", quantizedDim, 0}, {"COSINE", quantizedDim, 0}} {
		s := newShard(t, fmt.Sprintf("i SCHEMA n NUMERIC v VECTOR HNSW 10 M 8 EF_CONSTRUCTION 40 TYPE FLOAT32 DIM %d DISTANCE_METRIC %s", c.dim, c.metric))
		random, vectors := rand.New(rand.NewPCG(1, 2)), make([][]float64, 1220)
		for range 2 {
			for i := range vectors {
				v := make([]float64, 8)
				for j := range v {
					v[j] = float64(float32(c.offset + random.NormFloat64()))
				}
				vectors[i] = slices.Repeat(v, c.dim/8)
				s.hset(fmt.Sprint(i), "n", fmt.Sprint(i), "v", blobOf(vectors[i]...))
				if i < 1150 {
					s.settle()
				}
			}
		}
		require.EqualValues(t, 70, s.Info(Scope{}).Unlinked)
		for _, passing := range []int{1, 12, 120, 600, 1200} {
			assert.GreaterOrEqual(t, s.recall(t, vectors[:passing], vectors[1200:]), 0.95, "%v, %d pass", c, passing)
		}
	}
}

func TestLimits(t *testing.T) {
	s := newShard(t, "i SCHEMA t TEXT g TAG")
	var words []string
	for i := range MaxExpansions + 1 {
		words = append(words, fmt.Sprint("w", i))
	}
	s.hset("k", "t", strings.Join(words, " "))
	for what, args := range map[string][]string{
		"length of the query": {strings.Repeat("x", MaxQueryBytes+1)},
		"nesting":             {strings.Repeat("(-", MaxQueryDepth)},
		"query terms":         {strings.Join(words, "|")},
		"patterns match":      {"w*"},
		"length of a pattern": {"%" + strings.Repeat("x", MaxPatternBytes+1) + "%"},
		"with its parameters": {strings.Repeat("$p ", 5), "PARAMS", "2", "p", strings.Repeat("x", MaxRequestBytes/4)},
		"number of steps":     append([]string{"*"}, slices.Repeat([]string{"FILTER", "1"}, MaxColumns)...),
		"of a computed value": append([]string{"*"}, slices.Repeat([]string{"APPLY", `format("%s%s",@t,@t)`, "AS", "t"}, 30)...),
	} {
		assert.Regexp(t, what+".* exceeds the limit", s.ask(t, "AGGREGATE", args...))
	}

	sc := s.scope()
	sc.Reserve = func(int64) error { return resp.Error("OOM") }
	_, err := s.answer(sc, argv("SEARCH *"))
	assert.EqualError(t, err, "OOM")
	sc.Reserve, sc.Deadline = nil, time.Now().Add(20*time.Millisecond)
	_, err = s.answer(sc, argv("AGGREGATE * APPLY \"split('a,a,a,a')\" AS x GROUPBY 40"+strings.Repeat(" @x", 40)))
	assert.Equal(t, ErrTimeout, err)

	s.hset("k", "t", strings.Repeat("x", MaxDocumentBytes+1))
	assert.Contains(t, s.Info(Scope{}).LastError, "exceeds the limit")
	assert.Zero(t, s.Info(Scope{}).Docs)
}
