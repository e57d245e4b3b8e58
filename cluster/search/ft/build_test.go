package ft

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// goroutines is a Pool that starts one for each job.
type goroutines int

func (g goroutines) Size() int { return int(g) }

func (goroutines) Run(n int, job func(int)) {
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { job(i) })
	}
	running.Wait()
}

func (s *shard) extract(key string, src func() Source) *Document {
	doc, source := new(Document), Source{}
	s.store(key, src)
	if src != nil {
		source = src()
	}
	s.def.Extract(doc, []byte(key), slot.OfString(key), source)
	return doc
}

func TestPutAllEqualsPut(t *testing.T) {
	const schema = "i SCHEMA t TEXT n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"
	one, all, random := newShard(t, schema), newShard(t, schema), rand.New(rand.NewPCG(1, 2))
	all.StartBuild(goroutines(3))
	all.openDocs = 20
	for round := range 40 {
		var docs []*Document
		for range random.IntN(200) {
			key, n := fmt.Sprint(random.IntN(900)), fmt.Sprint(random.IntN(99))
			if random.IntN(9) == 0 {
				n = "invalid"
			}
			src := one.hashOf(0, 0, "t", fmt.Sprint("oak w", random.IntN(5), " x", random.IntN(50)), "n", n, "v", blobOf(random.Float64()))
			if random.IntN(9) == 0 {
				src = nil
			}
			one.set(key, src)
			docs = append(docs, all.extract(key, src))
		}
		if round%5 > 0 {
			all.PutAll(docs, 3)
			continue
		}
		for _, doc := range docs {
			all.Put(doc)
		}
	}
	all.ResumeMerges()
	for range 2 {
		for _, query := range []string{"w1|x7 WITHSCORES", "'@n:[5 50]' SORTBY n", "'*=>[KNN 99 @v $q]'"} {
			line := "SEARCH " + query + " LIMIT 0 999 DIALECT 2 PARAMS 2 q"
			require.Equal(t, one.ask(t, line, blobOf(0.5)), all.ask(t, line, blobOf(0.5)))
		}
		all.settle()
	}
	assert.Equal(t, one.Info(Scope{}).Failures, all.Info(Scope{}).Failures)
	assert.Less(t, len(all.parts), 10)
}

func TestEstimateIsNearTheSizeOfTheIndex(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	zipf := rand.NewZipf(random, 1.1, 10, 1e6)
	text := func(n int, word func() uint64) string {
		var b strings.Builder
		for range n {
			fmt.Fprintf(&b, "w%x ", word()*0x9e3779b1%(1<<30))
		}
		return b.String()
	}
	for _, c := range []struct {
		schema string
		docs   int
		value  func(i int) string
	}{
		{"TEXT NOSTEM", 20000, func(int) string { return text(12, zipf.Uint64) }},
		{"TEXT NOSTEM WITHSUFFIXTRIE", 8000, func(int) string { return text(30, func() uint64 { return random.Uint64N(9000) }) }},
		{"TEXT", 30000, func(i int) string { // the first documents are much larger than the others
			if i < 300 {
				return text(1000, zipf.Uint64)
			}
			return text(3, zipf.Uint64)
		}},
		{"TAG SORTABLE", 20000, func(i int) string { return fmt.Sprint("unique-", i) }},
		{"NUMERIC", 20000, func(i int) string { return []string{"1", "invalid"}[i%2] }},
		{"VECTOR HNSW 8 EF_CONSTRUCTION 20 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2", 4096, func(int) string { return blobOf(random.Float64(), random.Float64()) }},
		{"VECTOR FLAT 6 TYPE UINT8 DIM 300 DISTANCE_METRIC L2", 4096, func(int) string { return strings.Repeat("x", 300) }},
	} {
		s := newShard(t, "i SCHEMA f "+c.schema)
		e, all := NewEstimator(s.def, 1), Volume{}
		for i := range c.docs {
			doc := s.extract(fmt.Sprint("key:", i), s.hashOf(0, 0, "f", c.value(i)))
			all.Add(e.Add(doc), 1)
			s.Put(doc)
		}
		s.startSegmentLocked()
		s.settle()
		used, _ := s.Memory()
		docs, estimate := e.Estimate(all)
		assert.EqualValues(t, s.Len(), docs)
		t.Logf("%s: %.2f", c.schema, float64(estimate)/float64(used))
		assert.InDelta(t, 1.05, float64(estimate)/float64(used), 0.17, c.schema) // a build tolerates an eighth more
	}
}

const graphSchema = "i SCHEMA n NUMERIC v VECTOR HNSW 10 M 8 EF_CONSTRUCTION 40 TYPE FLOAT32 DIM 8 DISTANCE_METRIC L2"

func randomVectors(seed uint64, n int) [][]float64 {
	random, vectors := rand.New(rand.NewPCG(seed, 2)), make([][]float64, n)
	for i := range vectors {
		for range 8 {
			vectors[i] = append(vectors[i], float64(random.IntN(1000)))
		}
	}
	return vectors
}

// unlinkedShard returns an index at the end of its scan.
func unlinkedShard(t *testing.T, vectors [][]float64) *shard {
	s := newShard(t, graphSchema)
	s.StartBuild(goroutines(4))
	for i, v := range vectors {
		s.hset(fmt.Sprint(i), "n", fmt.Sprint(i), "v", blobOf(v...))
	}
	s.settle()
	require.Less(t, s.Linked(), 0.01)
	return s
}

func (s *shard) saveGraphs(t *testing.T) []byte {
	var file bytes.Buffer
	s.FreezeGraphs()
	require.NoError(t, s.WriteGraphs(&file))
	s.ThawGraphs()
	return file.Bytes()
}

func (s *shard) requireConnected(t *testing.T) {
	graph, reached := s.vectors[0].graph, []value.VectorID{0}
	seen := map[value.VectorID]bool{0: true}
	for i := 0; i < len(reached); i++ {
		for _, to := range graph.Links(reached[i], 0) {
			if !seen[to] {
				seen[to], reached = true, append(reached, to)
			}
		}
	}
	require.Equal(t, s.Len(), len(reached))
	require.Equal(t, s.Len(), graph.Len())
}

func TestGraphIsLinkedInParallelAndRestored(t *testing.T) {
	vectors, queries := randomVectors(1, 3000), randomVectors(2, 20)
	s := unlinkedShard(t, vectors)
	s.RestoreGraphs(nil)
	s.settle()
	s.requireConnected(t)
	require.GreaterOrEqual(t, s.recall(t, vectors, queries), 0.98)
	require.True(t, s.Linked() == 1 && s.Unsaved())
	file := s.saveGraphs(t)
	require.False(t, s.Unsaved())

	t.Run("unchanged", func(t *testing.T) {
		s := unlinkedShard(t, vectors)
		saved, err := s.DecodeGraphs(file)
		require.NoError(t, err)
		s.RestoreGraphs(saved)
		s.settle()
		require.False(t, s.Unsaved())
		require.True(t, bytes.Equal(file, s.saveGraphs(t)))
	})
	t.Run("changed before and meanwhile", func(t *testing.T) {
		vectors, others := slices.Clone(vectors[:2900]), randomVectors(3, 2900)
		copy(vectors[500:], others[:200])
		s, random := unlinkedShard(t, vectors), rand.New(rand.NewPCG(1, 2))
		saved, err := s.DecodeGraphs(file)
		require.NoError(t, err)
		for s.RestoreGraphs(saved); s.vectors[0].state == restoringGraph; s.Maintain() {
			for range 20 {
				i := 200 + random.IntN(len(vectors)-200)
				vectors[i] = others[i]
				if i%2 == 0 {
					s.set(fmt.Sprint(i), nil)
				}
				s.hset(fmt.Sprint(i), "n", fmt.Sprint(i), "v", blobOf(vectors[i]...))
			}
			require.Less(t, s.Linked(), 1.0)
			require.EqualValues(t, 1, s.recall(t, vectors, queries[:1]))
		}
		s.settle()
		s.requireConnected(t)
		require.GreaterOrEqual(t, s.recall(t, vectors, queries), 0.98)
	})
	t.Run("unusable", func(t *testing.T) {
		s := unlinkedShard(t, vectors[:2000])
		saved, err := s.DecodeGraphs(file)
		require.True(t, saved == nil && err == nil, "a third is gone")
		for at := 0; at < len(file); at += 997 {
			damaged := slices.Clone(file)
			damaged[at] ^= 1
			for _, b := range [][]byte{damaged, file[:at]} {
				_, err = s.DecodeGraphs(b)
				require.Equal(t, errGraphDamaged, err)
			}
		}
	})
	t.Run("repeated elements", func(t *testing.T) {
		d := decoder{rest: file[len(graphMagic) : len(file)-crc32.Size]}
		n := d.integer(len(file))
		repeated := append(appendInt([]byte(graphMagic), 2*n), bytes.Repeat(d.rest, 2)...)
		saved, err := unlinkedShard(t, vectors).DecodeGraphs(binary.LittleEndian.AppendUint32(repeated, crc32.Checksum(repeated, graphChecksum)))
		require.True(t, saved == nil && err == nil)
	})
	t.Run("slow save", func(t *testing.T) {
		s.FreezeGraphs()
		for i, v := range randomVectors(4, 1000) {
			s.hset(fmt.Sprint(i), "v", blobOf(v...))
		}
		require.Equal(t, ErrGraphThawed, s.WriteGraphs(io.Discard))
		s.settle()
		s.requireConnected(t)
	})
}

// countingPool counts the calls of Run.
type countingPool struct {
	goroutines
	runs int // owned by the writer
}

func (p *countingPool) Run(n int, job func(int)) {
	p.runs++
	p.goroutines.Run(n, job)
}

func TestGraphBuildEndsUnderSteadyWrites(t *testing.T) {
	const initial, perStep = 1200, 64
	vectors := randomVectors(1, 20000)
	s, pool := unlinkedShard(t, vectors[:initial]), &countingPool{goroutines: 4}
	s.pool = pool
	s.RestoreGraphs(nil)
	for next := initial; s.BuildsGraphs(); s.MaintainBriefly() {
		require.Less(t, next+perStep, len(vectors), "the build does not end")
		for range perStep {
			s.Put(s.extract(fmt.Sprint(next), s.hashOf(0, 0, "v", blobOf(vectors[next]...))))
			next++
		}
	}
	require.Positive(t, pool.runs)
	require.GreaterOrEqual(t, s.vectors[0].graph.Len(), initial)
	require.Less(t, s.Linked(), 1.0)
}

// FuzzSavedGraphs adds a valid checksum to its input.
func FuzzSavedGraphs(f *testing.F) {
	build := func(t testing.TB) *shard {
		s := newShard(t, graphSchema)
		s.StartBuild(serial{})
		for i, v := range randomVectors(1, 12) {
			s.hset(fmt.Sprint(i), "v", blobOf(v...))
		}
		return s
	}
	s, file := build(f), new(bytes.Buffer)
	s.RestoreGraphs(nil)
	s.settle()
	s.FreezeGraphs()
	require.NoError(f, s.WriteGraphs(file))
	f.Add(file.Bytes()[:file.Len()-crc32.Size])
	f.Fuzz(func(t *testing.T, b []byte) {
		s := build(t)
		saved, _ := s.DecodeGraphs(binary.LittleEndian.AppendUint32(slices.Clone(b), crc32.Checksum(b, graphChecksum)))
		s.RestoreGraphs(saved)
		s.settle()
		require.Equal(t, 12, s.vectors[0].graph.Len())
	})
}
