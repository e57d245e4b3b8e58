//go:build integration

package datatypes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

func startVectorRedis(t testing.TB) *proc.Node {
	return proc.NewNodeOf(t, proc.PinnedRedis(t), directives...).Start()
}

// equalUnordered compares the rows of two flat replies in any order, because equal scores have none. Numbers may differ by rounding.
func equalUnordered(t *testing.T, want, got []resp.Value, width int, call []string) {
	rows := func(all []resp.Value) [][]resp.Value {
		return slices.SortedFunc(slices.Chunk(all, width), func(a, b []resp.Value) int { return strings.Compare(a[0].Text(), b[0].Text()) })
	}
	var compare func(want, got []resp.Value)
	compare = func(want, got []resp.Value) {
		require.Len(t, got, len(want), "%q", call)
		for i, w := range want {
			require.Equal(t, w.Kind, got[i].Kind, "%q", call)
			if score, err := strconv.ParseFloat(proc.Text(w), 64); err == nil {
				require.InDelta(t, score, number(t, proc.Text(got[i])), 1e-5, "%q", call)
			} else if len(w.Elems) > 0 {
				compare(w.Elems, got[i].Elems)
			} else {
				require.Equal(t, w, got[i], "%q", call)
			}
		}
	}
	compare(slices.Concat(rows(want)...), slices.Concat(rows(got)...))
}

func number(t testing.TB, text string) float64 {
	f, err := strconv.ParseFloat(text, 64)
	require.NoError(t, err)
	return f
}

func TestVectorSetsAgreeWithRedis(t *testing.T) {
	t.Parallel()
	redis, ours := startVectorRedis(t), proc.NewNode(t, directives...).Start()
	for _, protocol := range []int{2, 3} {
		var clients [2]*client.Client
		for i, n := range []*proc.Node{redis, ours} {
			n.Must("FLUSHALL")
			n.Must("SET", "string", "x")
			clients[i] = n.Dial()
			_, err := clients[i].Do("HELLO", strconv.Itoa(protocol))
			require.NoError(t, err)
		}
		g := vectorCalls{rand.New(rand.NewPCG(13, uint64(protocol)))}
		for range 40 {
			calls := make([][]string, 100)
			for i := range calls {
				calls[i] = g.next()
			}
			wanted, err := clients[0].Pipeline(calls)
			require.NoError(t, err)
			replies, err := clients[1].Pipeline(calls)
			require.NoError(t, err)
			for i, call := range calls {
				compareVectorReplies(t, call, protocol, wanted[i], replies[i])
			}
		}
	}
}

func compareVectorReplies(t *testing.T, call []string, protocol int, want, got resp.Value) {
	require.Equal(t, want.Kind, got.Kind, "%q: %s and %s", call, proc.Text(want), proc.Text(got))
	switch {
	case len(want.Elems) == 0:
	case call[0] == "VINFO": // some fields describe the graph, and Redis does not count the attributes of VADD CAS
		require.Len(t, got.Elems, len(want.Elems))
		for i := 0; i < len(want.Elems); i += 2 {
			if name := want.Elems[i].Text(); name == "max-level" || name == "attributes-count" || strings.HasSuffix(name, "-uid") {
				got.Elems[i+1] = want.Elems[i+1]
			}
		}
	case call[0] == "VEMB": // a float that lies between two decimals may be printed as either
		require.Len(t, got.Elems, len(want.Elems))
		for i, w := range want.Elems {
			if f, err := strconv.ParseFloat(string(w.Str), 64); err == nil && f == number(t, string(got.Elems[i].Str)) {
				got.Elems[i].Str = w.Str
			}
		}
	case call[0] == "VSIM" || call[0] == "VRANDMEMBER":
		width := 1
		for _, option := range []string{"WITHSCORES", "WITHATTRIBS"} {
			if slices.Contains(call, option) && (protocol == 2 || width == 1) {
				width++
			}
		}
		equalUnordered(t, want.Elems, got.Elems, width, call)
		return
	}
	require.Equal(t, proc.Text(want), proc.Text(got), "%q", call)
	require.Equal(t, want, got, "%q", call)
}

// Each server loads the other's graph and goes on editing it. The contents must stay equal, as import verification requires.
func TestVectorSetsMoveToRedisAndBack(t *testing.T) {
	t.Parallel()
	from, to := startVectorRedis(t), proc.NewNode(t, directives...).Start()
	churn(from, 0, 400)
	for round := range uint64(3) {
		for _, k := range vectorKeys {
			to.Must("RESTORE", k.name, 0, string(from.MustReply("DUMP", k.name).Str), "REPLACE")
			first := from.MustReply("VRANGE", k.name, "-", "+", 1).Elems[0].Text()
			links := func(n *proc.Node) []string {
				return strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(n.Must("VLINKS", k.name, first)))
			}
			require.ElementsMatch(t, links(from), links(to))
			require.Contains(t, to.MustReply("VSIM", k.name, "ELE", first).Texts(), first)
		}
		churn(from, round+1, 150)
		churn(to, round+1, 150)
		for _, k := range vectorKeys {
			require.Equal(t, fingerprint(parse(from, k.name)), fingerprint(parse(to, k.name)), k.name)
		}
		from, to = to, from
	}
}

// BenchmarkVectorSets reports the CPU time, memory and recall of both servers, whatever b.N is. The vectors are linear images of
// points with fewer dimensions, plus noise, which resembles embeddings.
func BenchmarkVectorSets(b *testing.B) {
	const elements, queries, latent = 20_000, 1000, 32
	for _, c := range []struct {
		dim          int
		quantization string
	}{{128, "Q8"}, {768, "Q8"}, {128, "NOQUANT"}} {
		b.Run(fmt.Sprint(c.quantization, "-", c.dim), func(b *testing.B) {
			rng := rand.New(rand.NewPCG(1, 1))
			basis := make([]float32, latent*c.dim)
			for i := range basis {
				basis[i] = float32(rng.NormFloat64())
			}
			blobs := make([]string, elements+queries)
			for i := range blobs {
				v := make([]float32, c.dim)
				for axis := range slices.Chunk(basis, c.dim) {
					weight := float32(rng.NormFloat64())
					for j, x := range axis {
						v[j] += weight * x
					}
				}
				for j := range v {
					v[j] += float32(rng.NormFloat64())
				}
				blobs[i] = blob(v)
			}
			for name, n := range map[string]*proc.Node{"redis": startVectorRedis(b), "sextant": proc.NewNode(b, directives...).Start()} {
				measureVectors(b, name, n, c.quantization, blobs[:elements], blobs[elements:])
				n.Stop()
			}
		})
	}
}

func measureVectors(b *testing.B, name string, n *proc.Node, quantization string, elements, queries []string) {
	cpu := func() float64 { return number(b, n.Info("used_cpu_user")) + number(b, n.Info("used_cpu_sys")) }
	timed := func(blobs []string, call func(i int) []string) (replies []resp.Value, micros float64) {
		var calls [][]string
		for i := range blobs {
			calls = append(calls, call(i))
		}
		before := cpu()
		for batch := range slices.Chunk(calls, 50) {
			replies = append(replies, send(n, batch)...)
		}
		return replies, (cpu() - before) * 1e6 / float64(len(blobs))
	}
	search := func(options ...string) ([]resp.Value, float64) {
		return timed(queries, func(i int) []string { return append([]string{"VSIM", "k", "FP32", queries[i], "NOTHREAD"}, options...) })
	}
	used, resident := n.Number("used_memory"), n.Memory("RssAnon")
	_, micros := timed(elements, func(i int) []string {
		return []string{"VADD", "k", "FP32", elements[i], fmt.Sprint("element:", i), quantization}
	})
	fmt.Printf("%s %s: VADD %.0f µs; %d bytes used and %d resident per element\n", b.Name(), name, micros,
		(n.Number("used_memory")-used)/len(elements), (n.Memory("RssAnon")-resident)/len(elements))
	truth, _ := search("TRUTH")
	for _, effort := range []string{"25", "50", "75", "100", "150", "200"} {
		replies, micros := search("EF", effort)
		var hits, total float64
		for i, reply := range replies {
			for _, element := range truth[i].Texts() {
				total++
				if slices.Contains(reply.Texts(), element) {
					hits++
				}
			}
		}
		fmt.Printf("%s %s: VSIM EF %s %.0f µs, recall %.4f\n", b.Name(), name, effort, micros, hits/total)
	}
}
