//go:build integration

package datatypes

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// searchBench runs each workload on Sextant and then on a peer: Redis with the module $SEXTANT_SEARCH_MODULE, or else the
// Sextant binary $SEXTANT_SEARCH_BASELINE, if either is set. It prints table rows, whatever b.N is.
type searchBench struct {
	*testing.B
	nodes       []*proc.Node
	empty       []int // resident bytes, by node
	queryRounds int
}

func startSearchBench(b *testing.B, schema string) *searchBench {
	s := &searchBench{B: b, queryRounds: 3, nodes: []*proc.Node{proc.NewNode(b, directives...)}}
	if module := os.Getenv("SEXTANT_SEARCH_MODULE"); module != "" {
		s.nodes = append(s.nodes, proc.NewNodeOf(b, proc.PinnedRedis(b), "--save", "", "--loadmodule", module, "TIMEOUT", "0"))
	} else if baseline := os.Getenv("SEXTANT_SEARCH_BASELINE"); baseline != "" {
		s.nodes = append(s.nodes, proc.NewNodeOf(b, baseline, directives...))
	}
	for _, n := range s.nodes {
		n.Patience = 10 * time.Minute
		n.Start().Must("FT.CREATE", "i", "SCHEMA", strings.Fields(schema))
		s.empty = append(s.empty, n.Memory("RssAnon"))
		b.Cleanup(n.Stop)
	}
	return s
}

// row prints a figure of each server, and their ratio. A figure is the median of some rounds, in which the servers take turns.
func (s *searchBench) row(name, unit string, rounds int, measure func(at int, n *proc.Node) float64) {
	samples := make([][]float64, len(s.nodes))
	for range rounds {
		for at, n := range s.nodes {
			samples[at] = append(samples[at], measure(at, n))
		}
	}
	var figures []float64
	for at := range s.nodes {
		slices.Sort(samples[at])
		figures = append(figures, samples[at][rounds/2])
		name += fmt.Sprintf(" | %.0f %s", figures[at], unit)
	}
	if len(figures) == 2 {
		name += fmt.Sprintf(" | %.2f", figures[1]/figures[0])
	}
	fmt.Println("|", name, "|")
}

// cpu prints the CPU time per call, including background indexing, and returns the replies of each server.
func (s *searchBench) cpu(name string, count, pipeline int, call func(i int) []string) (all [][]resp.Value) {
	const clients = 10
	calls := make([][]string, count)
	for i := range calls {
		calls[i] = call(i)
	}
	rounds := 1
	if calls[0][0] != "HSET" { // a query can be repeated
		rounds = s.queryRounds
	}
	all = make([][]resp.Value, len(s.nodes))
	s.row(name, "µs", rounds, func(at int, n *proc.Node) float64 {
		used := func() float64 { return number(s.B, n.Info("used_cpu_user")) + number(s.B, n.Info("used_cpu_sys")) }
		before, replies := used(), make([]resp.Value, count)
		var running sync.WaitGroup
		for first := range clients {
			conn := n.Dial()
			running.Go(func() {
				defer conn.Close()
				for i := first * pipeline; i < count; i += clients * pipeline {
					batch, err := conn.Pipeline(calls[i:min(i+pipeline, count)])
					assert.NoError(s, err)
					copy(replies[i:], batch)
				}
			})
		}
		running.Wait()
		for backlog := regexp.MustCompile("unlinked_vectors [1-9]"); backlog.MatchString(n.Must("FT.INFO", "i")); {
			time.Sleep(200 * time.Millisecond) // faster polling would add to the CPU time
		}
		for _, reply := range replies {
			require.NoError(s, reply.Err())
		}
		all[at] = replies
		return (used() - before) * 1e6 / float64(count)
	})
	return all
}

func (s *searchBench) memory(name string, docs int) {
	time.Sleep(3 * time.Second) // an idle server returns free memory
	s.row(name, "bytes", 1, func(at int, n *proc.Node) float64 { return float64((n.Memory("RssAnon") - s.empty[at]) / docs) })
}

// dataset reads a file of Debian's wordnet-base or dataset-fashion-mnist.
func dataset(b *testing.B, name string) []byte {
	data, err := os.ReadFile("/usr/share/" + name)
	if err != nil {
		b.Skip(err)
	}
	return data
}

// BenchmarkSearchText indexes WordNet's noun glosses, each with its lexicographer file as a tag and a number.
func BenchmarkSearchText(b *testing.B) {
	var glosses, tags, pairs []string
	word := regexp.MustCompile(`\b[a-z]{4,}\b`)
	for line := range strings.Lines(string(dataset(b, "wordnet/data.noun"))) {
		if head, gloss, ok := strings.Cut(line, " | "); ok {
			glosses, tags = append(glosses, strings.TrimSpace(gloss)), append(tags, "f"+head[9:11])
			if words := word.FindAllString(gloss, 2); len(words) == 2 {
				pairs = append(pairs, strings.Join(words, " "))
			}
		}
	}
	s, docs := startSearchBench(b, "t TEXT g TAG SORTABLE n NUMERIC SORTABLE"), len(glosses)
	write := func(key, i int) []string {
		return proc.Words("HSET", fmt.Sprint("doc:", key), "t", glosses[i], "g", tags[i], "n", i*7919%10000)
	}
	s.cpu("`HSET` of a text, a tag and a number", docs, 32, func(i int) []string { return write(i, i) })
	s.memory("Memory per text document", docs)
	s.cpu("Two words, ranked", 5000, 1, func(i int) []string { return proc.Words("FT.SEARCH", "i", pairs[15*i]) })
	s.cpu("A tag and a range, sorted", 5000, 1, func(i int) []string {
		return proc.Words("FT.SEARCH", "i", fmt.Sprintf("@g:{f%02d} @n:[%d %d]", 3+i%26, i, i+1000), "SORTBY", "n")
	})
	s.cpu("A count of all documents by tag", 20, 1, func(int) []string { return strings.Fields("FT.AGGREGATE i * GROUPBY 1 @g REDUCE COUNT 0") })
	s.cpu("`HSET` that replaces a text document", docs, 32, func(i int) []string { return write(i*7919%docs, i) })
}

// BenchmarkSearchVectors indexes 10,000 images of Fashion-MNIST, or $SEXTANT_IMAGES up to 29,900, and replaces them with others.
func BenchmarkSearchVectors(b *testing.B) {
	const dim, queries, k = 784, 100, 10
	unzip := func(name string, header int) []byte {
		file, err := gzip.NewReader(bytes.NewReader(dataset(b, "datasets/fashion-mnist/train-"+name+"-ubyte.gz")))
		require.NoError(b, err)
		data, err := io.ReadAll(file)
		require.NoError(b, err)
		return data[header:]
	}
	images, classes := slices.Collect(slices.Chunk(unzip("images-idx3", 16), dim)), unzip("labels-idx1", 8)
	vector := func(image int) string {
		v := make([]float32, dim)
		for i, pixel := range images[image] {
			v[i] = float32(pixel)
		}
		return blob(v)
	}
	s := startSearchBench(b, "n NUMERIC class NUMERIC v VECTOR HNSW 6 TYPE FLOAT32 DIM 784 DISTANCE_METRIC L2")
	docs := int(number(b, cmp.Or(os.Getenv("SEXTANT_IMAGES"), "10000")))
	for round, name := range []string{"`HSET` of a vector", "`HSET` that replaces a vector"} {
		first := queries + round*docs
		s.cpu(name, docs, 32, func(i int) []string {
			return proc.Words("HSET", i, "n", i%1000, "class", classes[first+i], "v", vector(first+i))
		})
		s.memory("Memory per vector document", docs)
		var nearest [queries][]int
		for q := range nearest {
			nearest[q] = byDistance(images[first:first+docs], images[q])
		}
		search := func(name, filter string, passes func(doc int) bool) {
			for _, replies := range s.cpu("KNN 10, "+name, 10*queries, 1, func(i int) []string {
				return proc.Words("FT.SEARCH", "i", filter+"=>[KNN 10 @v $q EF_RUNTIME 100]", "NOCONTENT", "DIALECT", 2, "PARAMS", 2, "q", vector(i%queries))
			}) {
				found := 0.0
				for q, order := range nearest {
					for _, doc := range slices.DeleteFunc(slices.Clone(order), func(doc int) bool { return !passes(doc) })[:k] {
						if slices.Contains(replies[q].Texts()[1:], strconv.Itoa(doc)) {
							found++
						}
					}
				}
				fmt.Printf("  recall %.3f", found/(k*queries))
			}
			fmt.Println()
		}
		search("no filter", "*", func(int) bool { return true })
		for _, n := range []int{500, 100, 10, 1} {
			search(fmt.Sprint("a filter passes ", float64(n)/10, " %"), fmt.Sprintf("@n:[0 (%d]", n), func(doc int) bool { return doc%1000 < n })
		}
		search("a filter passes five of ten classes", "@class:[0 4]", func(doc int) bool { return classes[first+doc] <= 4 })
		s.queryRounds = 1 // the queries after the replacement mainly check recall
	}
}

// byDistance returns the positions of the images, nearest first.
func byDistance(images [][]byte, target []byte) []int {
	order, distances := make([]int, len(images)), make([]int, len(images))
	for i, image := range images {
		sum := 0
		for j, pixel := range image {
			d := int(pixel) - int(target[j])
			sum += d * d
		}
		order[i], distances[i] = i, sum
	}
	slices.SortFunc(order, func(a, b int) int { return distances[a] - distances[b] })
	return order
}
