package ft

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

// Only a packed segment with many documents is read by binary search.
func TestPackedSegmentsAnswerLikeAnOpenOne(t *testing.T) {
	const schema = "i SCHEMA t TEXT u TEXT g TAG n NUMERIC"
	packed, open, random := newShard(t, schema), newShard(t, schema), rand.New(rand.NewPCG(1, 2))
	packed.openDocs = 500
	for i := range 2100 {
		text := fmt.Sprint(strings.Repeat("far ", i%50/49*300), "common rare", i%200)
		pairs := []string{[]string{"t", "u"}[i/200%2], text, "g", fmt.Sprint(i % 3), "n", fmt.Sprint(i)}[:4+2*min(i%7, 1)]
		packed.hset(fmt.Sprint(i%2000), pairs...)
		open.hset(fmt.Sprint(i%2000), pairs...)
		packed.settle()
	}
	assert.Equal(t, "[1 649]", packed.ask(t, `SEARCH '@g:{1} @u:"far common rare49" @n:[1 1500]' NOCONTENT DIALECT 2`))
	for i := range 200 {
		var slots slot.Set
		for range i % 5 {
			first := random.IntN(slot.Count)
			slots.AddRange(slot.Range{First: slot.Slot(first), Last: slot.Slot(min(first+random.IntN(9000), slot.Count-1))})
		}
		ask := func(s *shard, query string) string {
			sc := s.scope()
			sc.Slots = &slots
			a, err := s.answer(sc, argv("SEARCH", fmt.Sprintf(query, i), "NOCONTENT", "WITHSCORES", "DIALECT", "2"))
			require.NoError(t, err)
			return render(readReply(t, 2, a.Write))
		}
		for _, query := range []string{`@u:"common rare%d"`, "@n:[9 1900] @g:{0|1} *mon rare%d"} {
			require.Equal(t, ask(open, query), ask(packed, query), query)
		}
	}
}

func TestLargeWritesDoNotOutrunCompaction(t *testing.T) {
	s := newShard(t, "i SCHEMA g TAG CASESENSITIVE")
	for i := range 30 {
		s.hset("k", "g", fmt.Sprint(i, strings.Repeat("x", openBytes/4)))
	}
	used, _ := s.Memory()
	assert.Less(t, used, withReserve(5*openBytes))
}

func TestDeletedVectorsLeaveTheGraphLater(t *testing.T) {
	s := newShard(t, "i SCHEMA v VECTOR HNSW 10 M 4 EF_CONSTRUCTION 20 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")
	for i := range 2000 {
		s.hset(fmt.Sprint(i), "v", blobOf(float64(i)))
	}
	s.settle()
	for i := range 100 {
		s.set(fmt.Sprint(i), nil)
	}
	assert.Equal(t, 2000, s.vectors[0].graph.Len())
	s.hset("50", "v", blobOf(50))
	s.hset("60", "v", blobOf(-1))
	for _, pending := range []bool{true, false} {
		_, reclaimable := s.Memory()
		assert.Equal(t, pending, reclaimable != 0)
		assert.Equal(t, "[3 60 50 100]", s.ask(t, "SEARCH '*=>[KNN 3 @v $q]' NOCONTENT DIALECT 2 PARAMS 2 q", blobOf(0)))
		s.settle()
	}
	assert.Equal(t, 1902, s.vectors[0].graph.Len())
}

func TestRecallWhenQuantizationMakesVectorsEqual(t *testing.T) {
	s := newShard(t, fmt.Sprint("i SCHEMA n NUMERIC v VECTOR HNSW 10 M 4 EF_CONSTRUCTION 4 TYPE FLOAT32 DISTANCE_METRIC L2 DIM ", quantizedDim))
	random, vectors := rand.New(rand.NewPCG(1, 2)), make([][]float64, 10003)
	for i := range vectors {
		vectors[i] = slices.Repeat([]float64{1 << 16}, quantizedDim)
		for j := range 16 {
			vectors[i][j] += float64(random.IntN(50))
		}
		s.hset(fmt.Sprint(i), "n", fmt.Sprint(i), "v", blobOf(vectors[i]...))
	}
	s.settle()
	assert.GreaterOrEqual(t, s.recall(t, vectors[:10000], vectors[10000:]), 0.95)
}
