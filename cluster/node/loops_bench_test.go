package node

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/lua"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
)

const (
	benchKeys   = 1 << 19
	benchRound  = 512 // requests per round of a loop
	benchScript = "redis.call('GET', KEYS[1]) return redis.call('SET', KEYS[1], ARGV[1])"
)

// BenchmarkLoops feeds prepared requests through dispatch, store, journal and AOF in the production configuration, without
// sockets or a load generator. ns/op is elapsed time, so it halves if two loops scale perfectly.
func BenchmarkLoops(b *testing.B) {
	value := strings.Repeat("x", 64)
	sets := benchRequests(func(key string) string { return request("SET", key, value) })
	gets := benchRequests(func(key string) string { return request("GET", key) })
	sha := lua.Digest([]byte(benchScript))
	evals := benchRequests(func(key string) string { return request("EVALSHA", sha, "1", key, value) })
	for loops := 1; loops <= max(processors, 2); loops *= 2 {
		b.Run(fmt.Sprint("loops=", loops), func(b *testing.B) {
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
			feedLoops(s, sets, benchKeys)
			b.Run("GET", func(b *testing.B) { feedLoops(s, gets, b.N) })
			b.Run("SET", func(b *testing.B) { feedLoops(s, sets, b.N) })
			b.Run("EVALSHA", func(b *testing.B) { feedLoops(s, evals, b.N) })
			b.Run("apply", func(b *testing.B) { feedApplier(b, s, sets) })
			require.Equal(b, "0", s.dial().info("total_error_replies"))
		})
	}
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

// feedLoops runs n requests, divided among the node's connections, on their event loops.
func feedLoops(s *testNode, stream []byte, n int) {
	var running sync.WaitGroup
	size := len(stream) / benchKeys
	s.disp.Each(func(_ *session.Session, c *server.Conn) bool {
		l := c.Loop()
		at, left := l.Index()*len(stream)/s.loops, n/s.loops
		var batch benchBatch
		var next [store.WarmAhead]server.Next
		var round func()
		round = func() {
			for range benchRound / len(next) {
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
				at %= len(stream)
			}
			if left -= benchRound; left > 0 {
				c.Do(round)
			} else {
				running.Done()
			}
		}
		running.Add(1)
		c.Do(round)
		return true
	})
	running.Wait()
}

// feedApplier applies and journals b.N commands as a replica with a backlog does.
func feedApplier(b *testing.B, s *testNode, stream []byte) {
	const chunkCommands = 2048
	a := s.disp.NewApplier(session.Primary)
	size := len(stream) / benchKeys
	var batch benchBatch
	for n := 0; n < b.N; n += chunkCommands {
		chunk := stream[n%benchKeys*size:][:chunkCommands*size]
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
