//go:build integration

package datatypes

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

const (
	embeddingDim  = 384
	recallDocs    = 20_000
	recallQueries = 200
	recallK       = 10
)

// recallBench is an index of embeddings on three shards. Document i has the number i % 1000.
type recallBench struct {
	*testing.B
	endpoint *proc.Node
	queries  [][]float32
	docs     [][]float32
}

// BenchmarkRecallOfEmbeddings prints the recall of KNN with default settings, whatever b.N is. scripts/soak.sh embeddings runs it.
func BenchmarkRecallOfEmbeddings(b *testing.B) {
	data, err := os.ReadFile(os.Getenv("SEXTANT_EMBEDDINGS"))
	if err != nil {
		b.Skip(err)
	}
	floats := make([]float32, len(data)/4)
	_, err = binary.Decode(data, binary.LittleEndian, floats)
	require.NoError(b, err)
	vectors := slices.Collect(slices.Chunk(floats, embeddingDim))
	require.GreaterOrEqual(b, len(vectors), recallQueries+recallDocs*3/2)

	r := startRecallBench(b, vectors[:recallQueries])
	vectors = vectors[recallQueries:]
	r.store(vectors[:recallDocs])
	before := r.measure()
	r.store(vectors[recallDocs:][:recallDocs/2])
	after := r.measure()
	for i, passing := range recallFilters {
		fmt.Printf("| %g %% | %.3f | %.3f |\n", float64(passing)/10, before[i], after[i])
	}
}

// recallFilters are the documents in a thousand that each filter passes.
var recallFilters = []int{1000, 500, 100, 10, 1}

func startRecallBench(b *testing.B, queries [][]float32) *recallBench {
	c, port := proc.NewCluster(b, "--save", ""), proc.FreePort(b)
	c.NewNode("--cluster-endpoint-port", strconv.Itoa(port)).Start()
	c.StartNodes(2)
	c.Create(0)
	c.AwaitReady()
	r := &recallBench{B: b, endpoint: proc.NewNodeAt(b, port), queries: queries, docs: make([][]float32, recallDocs)}
	r.endpoint.MustRetry("FT.CREATE", strings.Fields("i SCHEMA n NUMERIC v VECTOR HNSW 6 TYPE FLOAT32 DISTANCE_METRIC COSINE DIM"), embeddingDim)
	return r
}

// store replaces the first documents, and waits for the graphs, because a query finds unlinked vectors exactly.
func (r *recallBench) store(vectors [][]float32) {
	copy(r.docs, vectors)
	for i, v := range vectors {
		r.endpoint.Must("HSET", i, "n", i%1000, "v", blob(v))
	}
	for !strings.Contains(r.endpoint.Must("FT.INFO", "i"), "unlinked_vectors 0") {
		time.Sleep(200 * time.Millisecond)
	}
}

// measure returns the recall for each of recallFilters.
func (r *recallBench) measure() []float64 {
	recalls := make([]float64, len(recallFilters))
	for _, query := range r.queries {
		order := r.nearestFirst(query)
		for i, passing := range recallFilters {
			filter := fmt.Sprintf("@n:[0 (%d]", passing)
			if passing == 1000 {
				filter = "*"
			}
			found := r.endpoint.MustReply("FT.SEARCH", "i", fmt.Sprint(filter, "=>[KNN ", recallK, " @v $q]"),
				"NOCONTENT", "DIALECT", 2, "PARAMS", 2, "q", blob(query)).Texts()[1:]
			for _, doc := range slices.DeleteFunc(slices.Clone(order), func(doc int) bool { return doc%1000 >= passing })[:recallK] {
				if slices.Contains(found, strconv.Itoa(doc)) {
					recalls[i] += 1.0 / (recallK * recallQueries)
				}
			}
		}
	}
	return recalls
}

// nearestFirst orders all documents exactly. The vectors have unit length.
func (r *recallBench) nearestFirst(query []float32) []int {
	order, cosines := make([]int, len(r.docs)), make([]float64, len(r.docs))
	for doc, v := range r.docs {
		order[doc] = doc
		for i, x := range v {
			cosines[doc] += float64(x) * float64(query[i])
		}
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(cosines[b], cosines[a]) })
	return order
}
