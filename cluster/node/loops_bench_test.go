package node

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/lua"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
)

const (
	benchKeys   = 1 << 19
	benchSlice  = 1 << 16 // requests per measurement
	benchRound  = 512     // requests per round of a loop
	benchScript = "redis.call('GET', KEYS[1]) return redis.call('SET', KEYS[1], ARGV[1])"
)

// BenchmarkLoops feeds prepared requests through dispatch, store, journal and AOF in the production configuration, without
// sockets or a load generator. One operation is a slice of requests on a node with one loop, followed by the same slice on a node
// with several, so that a change in the host's speed affects both. The metrics are medians over the slices.
func BenchmarkLoops(b *testing.B) {
	value := strings.Repeat("x", 64)
	sets := benchRequests(func(key string) string { return request("SET", key, value) })
	gets := benchRequests(func(key string) string { return request("GET", key) })
	sha := lua.Digest([]byte(benchScript))
	evals := benchRequests(func(key string) string { return request("EVALSHA", sha, "1", key, value) })
	one := benchNode(b, 1, sets)
	for loops := 2; loops <= max(processors, 2); loops *= 2 {
		b.Run(fmt.Sprint("loops=", loops), func(b *testing.B) {
			several := benchNode(b, loops, sets)
			b.Run("GET", func(b *testing.B) { compareLoops(b, one.feedLoops, several.feedLoops, gets) })
			b.Run("SET", func(b *testing.B) { compareLoops(b, one.feedLoops, several.feedLoops, sets) })
			b.Run("EVALSHA", func(b *testing.B) { compareLoops(b, one.feedLoops, several.feedLoops, evals) })
			b.Run("apply", func(b *testing.B) { compareLoops(b, one.applier(b), several.applier(b), sets) })
			require.Equal(b, "0", several.dial().info("total_error_replies"))
		})
		b.Run(fmt.Sprint("replica/loops=", loops), func(b *testing.B) {
			compareLoops(b, withDiscardingReplica(b, benchNode(b, 1, sets)).feedLoops, withDiscardingReplica(b, benchNode(b, loops, sets)).feedLoops, sets)
		})
		b.Run(fmt.Sprint("evicting/loops=", loops), func(b *testing.B) {
			one, several := benchNode(b, 1, sets), benchNode(b, loops, sets)
			compareLoops(b, evicting(b, one).feedLoops, evicting(b, several).feedLoops, sets)
		})
	}
	require.Equal(b, "0", one.dial().info("total_error_replies")) // last, because feedLoops uses every open connection
}

// benchNode starts a node with one connection per loop and runs the requests of fill on it.
func benchNode(b *testing.B, loops int, fill []byte) *testNode {
	s := serve(b, "event-loops", strconv.Itoa(loops), "cluster-enabled", "yes", "appendonly", "yes", "hz", "10",
		"auto-aof-rewrite-percentage", "0", "maxmemory", "4gb", "maxmemory-policy", "allkeys-lru")
	c := s.dial()
	c.do("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	eventually(b, func() bool { return c.do("SET", "k", "v") == "OK" }, "the cluster is up")
	c.do("SCRIPT", "LOAD", benchScript)
	for range loops - 1 {
		s.dial().do("PING") // connections go to the loops in turn
	}
	c.do("CONFIG", "RESETSTAT")
	s.feedLoops(fill, len(fill)/benchKeys)
	return s
}

// withDiscardingReplica attaches a replica that only reads the stream, so that it takes little CPU from the loops.
func withDiscardingReplica(b *testing.B, s *testNode) *testNode {
	c := s.dial()
	c.send("PSYNC", "?", "-1")
	require.NoError(b, c.SetDeadline(time.Time{}))
	go func() {
		_, _ = io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{c.Conn}, make([]byte, 1<<20))
	}() // ends with the connection
	probe := s.dial()
	defer s.hangUp(probe)
	eventually(b, func() bool { return strings.Contains(probe.info("slave0"), "state=online") }, "the replica is online")
	return s
}

// evicting lowers maxmemory until half of the keys have been evicted.
func evicting(b *testing.B, s *testNode) *testNode {
	c := s.dial()
	defer s.hangUp(c)
	used, err := strconv.ParseInt(c.info("used_memory"), 10, 64)
	require.NoError(b, err)
	require.Equal(b, "OK", c.do("CONFIG", "SET", "maxmemory", strconv.FormatInt(used-s.store.UsedBytes()/2, 10)))
	eventually(b, func() bool { return s.store.DBSize(0) < benchKeys*3/4 }, "the node evicts")
	return s
}

// hangUp closes an extra connection, which feedLoops would otherwise use.
func (s *testNode) hangUp(c *client) {
	require.NoError(s.t, c.Close())
	eventually(s.t, func() bool {
		open := 0
		s.disp.Each(func(*session.Session, *server.Conn) bool {
			open++
			return true
		})
		return open == s.loops
	}, "each loop has one connection")
}

// feeder runs all requests of stream, each of which has size bytes.
type feeder func(stream []byte, size int)

func compareLoops(b *testing.B, one, several feeder, stream []byte) {
	size := len(stream) / benchKeys
	var oneNs, severalNs, speedups []float64
	for at := 0; b.Loop(); at = (at + benchSlice) % benchKeys {
		timed := func(feed feeder) float64 {
			began := time.Now()
			feed(stream[at*size:][:benchSlice*size], size)
			return float64(time.Since(began)) / benchSlice
		}
		x, y := timed(one), timed(several)
		oneNs, severalNs, speedups = append(oneNs, x), append(severalNs, y), append(speedups, x/y)
	}
	median := func(v []float64) float64 { return slices.Sorted(slices.Values(v))[len(v)/2] }
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(oneNs), "one-ns/request")
	b.ReportMetric(median(severalNs), "several-ns/request")
	b.ReportMetric(median(speedups), "speedup")
}

// benchRequests encodes one request per key, in random order. All have the same length.
func benchRequests(encode func(key string) string) (stream []byte) {
	for _, n := range rand.New(rand.NewPCG(1, 2)).Perm(benchKeys) {
		stream = append(stream, encode(fmt.Sprintf("key:%012d", n))...)
	}
	return stream
}

// benchBatch is a reusable batch of parsed requests.
type benchBatch struct {
	args  [][]byte
	calls [store.WarmAhead][][]byte
}

func (p *benchBatch) parse(stream []byte) (size int) {
	p.args = p.args[:0]
	for i := range p.calls {
		args, n := resp.Whole(stream[size:], p.args, resp.Limits{})
		p.calls[i], p.args, size = args[len(p.args):], args, size+n
	}
	return size
}

// feedLoops is a feeder whose event loops take rounds from stream until none is left.
func (s *testNode) feedLoops(stream []byte, size int) {
	var running sync.WaitGroup
	var taken atomic.Int64
	s.disp.Each(func(_ *session.Session, c *server.Conn) bool {
		l := c.Loop()
		var batch benchBatch
		var next [store.WarmAhead]server.Next
		var round func()
		round = func() {
			end := int(taken.Add(int64(benchRound * size)))
			if end > len(stream) {
				running.Done()
				return
			}
			for at := end - benchRound*size; at < end; {
				batch.parse(stream[at:])
				for i, argv := range batch.calls {
					next[i] = server.Next{Conn: c, Argv: argv}
				}
				s.disp.Foresee(l, next[:])
				for i := range next {
					l.Note, l.Request = next[i].Note, stream[at:at+size]
					s.disp.Command(c, next[i].Argv)
					at += size
				}
				c.Out.Truncate(0)
			}
			c.Do(round)
		}
		running.Add(1)
		c.Do(round)
		return true
	})
	running.Wait()
}

// applier returns a feeder that applies and journals commands as a replica with a backlog does.
func (s *testNode) applier(b *testing.B) feeder {
	const chunkCommands = 2048
	a := s.disp.NewApplier(session.Primary)
	var batch benchBatch
	return func(stream []byte, size int) {
		for chunk := range slices.Chunk(stream, chunkCommands*size) {
			for at := a.ApplyParallel(chunk, func(_ [][]byte, err error) { b.Fatal(err) }); at < len(chunk); {
				at += batch.parse(chunk[at:])
				a.Ahead(batch.calls[:])
				for _, argv := range batch.calls {
					if err := a.Apply(argv); err != nil {
						b.Fatal(err)
					}
				}
			}
			s.repl.Stream.AppendRaw(chunk, nil, 0)
			s.awaitApplying(nil)
		}
	}
}
