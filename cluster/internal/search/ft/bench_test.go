//go:build unix

package ft

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

// dataset reads a file of Debian's wordnet-base or dataset-fashion-mnist, below $SEXTANT_DATASETS or /usr/share.
func dataset(b *testing.B, name string) []byte {
	data, err := os.ReadFile(filepath.Join(cmp.Or(os.Getenv("SEXTANT_DATASETS"), "/usr/share"), name))
	if err != nil {
		b.Skip(err)
	}
	return data
}

// reportCPU reports the processor time of each of n calls, including garbage collection.
func reportCPU(b *testing.B, name string, n int, call func(i int)) {
	used := func() int64 {
		var u syscall.Rusage
		require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		return u.Utime.Nano() + u.Stime.Nano()
	}
	start := used()
	for i := range n {
		call(i)
	}
	b.ReportMetric(float64(used()-start)/1000/float64(n), "µs/"+name)
}

func (s *shard) reportWrites(b *testing.B, name string, docs []func() Source) {
	reportCPU(b, name, len(docs), func(i int) {
		s.set(strconv.Itoa(i), docs[i])
		s.settle()
	})
	used, _ := s.Memory()
	b.ReportMetric(float64(used)/float64(len(docs)), "B/"+name)
}

func (s *shard) reportQueries(b *testing.B, name string, n int, query func(i int) [][]byte) {
	w, queries := resp.NewWriter(nil, 2), make([][][]byte, n)
	for i := range queries {
		queries[i] = query(i)
	}
	reportCPU(b, name, n, func(i int) {
		a, err := s.answer(s.scope(), queries[i])
		if err != nil {
			b.Fatal(err)
		}
		w.Truncate(0)
		a.Write(w)
	})
}

// BenchmarkWordNet indexes the noun glosses, each with its lexicographer file as a tag and a number.
func BenchmarkWordNet(b *testing.B) {
	data := string(dataset(b, "wordnet/data.noun"))
	for b.Loop() {
		s := newShard(b, "i SCHEMA t TEXT g TAG SORTABLE n NUMERIC SORTABLE")
		var docs []func() Source
		var pairs []string
		for line := range strings.Lines(data) {
			if head, gloss, ok := strings.Cut(line, " | "); ok {
				docs = append(docs, s.hashOf(0, 0, "t", gloss, "g", head[9:11], "n", strconv.Itoa(len(docs)*7919%10000)))
				var words []string
				s.def.eachWord([]byte(gloss), func(w []byte) { words = append(words, string(w)) })
				pairs = append(pairs, strings.Join(words[:min(2, len(words))], " "))
			}
		}
		s.reportWrites(b, "insert", docs)
		s.reportQueries(b, "two-words", 4000, func(i int) [][]byte { return argv("SEARCH", pairs[20*i]) })
		s.reportQueries(b, "tag-range", 4000, func(i int) [][]byte {
			return argv("SEARCH", fmt.Sprintf("@g:{%02d} @n:[%d %d]", 3+i%26, i, i+1000), "SORTBY", "n")
		})
		s.reportQueries(b, "count-by-tag", 20, func(int) [][]byte { return argv("AGGREGATE * GROUPBY 1 @g REDUCE COUNT 0") })
		s.reportWrites(b, "overwrite", append(docs[1:], docs[0]))
	}
}

// BenchmarkFashion indexes 5,000 images, or $SEXTANT_IMAGES, and measures recall after it has replaced them all.
func BenchmarkFashion(b *testing.B) {
	const header, dim, queries = 16, 784, 100
	n, err := strconv.Atoi(cmp.Or(os.Getenv("SEXTANT_IMAGES"), "5000"))
	require.NoError(b, err)
	file, err := gzip.NewReader(bytes.NewReader(dataset(b, "datasets/fashion-mnist/train-images-idx3-ubyte.gz")))
	require.NoError(b, err)
	pixels := make([]byte, header+(2*n+queries)*dim)
	_, err = io.ReadFull(file, pixels)
	require.NoError(b, err)
	var images [][]float64
	for image := range slices.Chunk(pixels[header:], dim) {
		images = append(images, decodeVector[float64](&vectorOptions{component: typeUint8, dim: dim}, nil, image))
	}
	for b.Loop() {
		s := newShard(b, "i SCHEMA n NUMERIC v VECTOR HNSW 6 TYPE FLOAT32 DIM 784 DISTANCE_METRIC L2")
		var docs []func() Source
		for i, image := range images[:2*n] {
			docs = append(docs, s.hashOf(0, 0, "n", strconv.Itoa(i%n), "v", blobOf(image...)))
		}
		s.reportWrites(b, "insert", docs[:n])
		s.reportWrites(b, "overwrite", docs[n:])
		s.reportQueries(b, "knn", 10*queries, func(i int) [][]byte {
			return argv("SEARCH '*=>[KNN 10 @v $q EF_RUNTIME 100]' NOCONTENT DIALECT 2 PARAMS 2 q", blobOf(images[2*n+i%queries]...))
		})
		for _, percent := range []float64{0.1, 1, 10, 50, 100} {
			passing, name := int(float64(n)*percent/100), fmt.Sprintf("knn-%v%%", percent)
			s.reportQueries(b, name, 5*queries, func(i int) [][]byte { return knnArgs(passing, images[2*n+i%queries], "EF_RUNTIME 100") })
			recall := s.recall(b, images[n:n+passing], images[2*n:])
			b.ReportMetric(recall, "recall/"+name)
			assert.GreaterOrEqual(b, recall, 0.95)
		}
	}
}
