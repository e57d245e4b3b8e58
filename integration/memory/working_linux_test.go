//go:build memory

package memory_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/rss"
	"github.com/sextantdb/sextant/integration/internal/sample"
	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/resp"
)

// behaviours are the kinds of clients that take working memory. Each runs on a full cache.
var behaviours = []struct {
	name     string
	endpoint bool // it also runs through the endpoint
	run      func(*cache)
}{
	{"every read", true, everyRead},
	{"cursors", true, cursorReaders},
	{"pipelines", true, func(c *cache) {
		c.occupy()
		c.crowd("LINDEX", many, bytes.Repeat(encode("LINDEX list 0"), 500**scale), 500**scale)
	}},
	{"transactions", true, func(c *cache) { c.crowd("EXEC", 3*many, encode("MULTI", "LRANGE list 0 -1", "EXEC"), 3) }},
	{"large requests", false, func(c *cache) { c.crowd("EXISTS", 3*many, encode("EXISTS "+strings.Repeat(filler, *scale)), 1) }},
	{"readers of a changing value", true, func(c *cache) { c.crowd("GET", 3*many, encode("SETRANGE string 0 x", "GET string"), 2) }},
	{"readers of one value", true, readersOfOneValue},
	{"replies below a megabyte", true, func(c *cache) { c.crowd("LRANGE", 5*many, encode(fmt.Sprint("LRANGE list 0 ", 150**scale)), 1) }},
	{"pages beside exports", true, pagesBesideExports},
	{"paused subscribers", false, pausedSubscribers},
	{"readers on several shards", true, readersOfSeveralShards},
	{"stalled clients", true, stalledClients},
	{"stalled listeners", false, stalledListeners},
	{"KEYS beside writes", false, func(c *cache) {
		c.kept = keptForSharing
		c.repeat(2, 1, "KEYS *x", func() {}, 2000)
	}},
	{"VSIM beside VADD", false, searchesBesideUpdates},
	{"large writes beside subscribers", false, largeWritesBesideSubscribers},
}

func TestWorkingMemoryKeepsTheCacheAndTheBound(t *testing.T) {
	for column, node := range []struct {
		name      string
		loops     int
		clustered bool
	}{{"4", 4, false}, {"1", 1, false}, {"endpoint", 2, true}} {
		t.Run(node.name, func(t *testing.T) {
			t.Parallel()
			c := startCache(t, node.loops, node.clustered)
			c.addFixtures()
			for row, b := range behaviours {
				runs := b.endpoint
				if !node.clustered {
					runs = sample.Includes(row, column, 2) // on one of the two standalone nodes
				}
				if !runs {
					continue
				}
				passed := t.Run(b.name, func(t *testing.T) {
					c.t, c.T, c.clients.T, c.writer.t = t, t, t, t
					c.Await("working memory is freed", func() bool { return c.number("memory", "mem_working") < 1<<20 })
					c.fill()
					c.kept = keptForSlowClients
					b.run(c)
					t.Logf("peak so far: %d of %d MB", rss.Peak(c.Node)>>20, c.bound>>20)
				})
				require.True(t, passed, "the peak of the process would fail the other behaviours too")
			}
		})
	}
}

// readersOfOneValue use the key a, which another node owns in a cluster, and the key b, which the cache owns.
func readersOfOneValue(c *cache) {
	c.kept = keptForSharing
	for _, key := range []string{"a", "b"} {
		c.clients.Must("SET", key, strings.Repeat(filler, *scale))
		c.crowd("GET", many, encode("GET "+key), 1)
		c.clients.Must("DEL", key)
	}
}

// pagesBesideExports has smaller requests overtake the large ones that wait.
func pagesBesideExports(c *cache) {
	var exports []net.Conn
	defer func() { closeAll(exports) }()
	for c.number("memory", "mem_working_waiters") < 20 { // they cannot be closed, so only one is admitted every five seconds
		require.Less(c.t, len(exports), 1000)
		exports = append(exports, c.dialClient().do("CLIENT NO-EVICT ON").send(c.export()).conn)
	}
	page := filler[:100_000]
	for _, key := range []string{"a", "b"} {
		c.clients.Must("SET", key, page)
		require.Len(c.t, c.clients.Must("GET", key), len(page))
		require.Len(c.t, c.clients.Must("EVAL", "return redis.call('getdel', KEYS[1])", 1, key), len(page))
	}
	// In a cluster, this node owns b, so the reply refers to the stored string.
	c.clients.Must("SET", "b", "")
	c.clients.Must("SETRANGE", "b", 2<<20-1, "x")
	require.Len(c.t, c.clients.Must("GET", "b"), 2<<20)
	c.clients.Must("DEL", "b")
	require.Len(c.t, c.clients.MustReply("LRANGE", "list", 0, 99).Elems, 100)
	require.Positive(c.t, c.number("memory", "mem_working_waiters"))
}

// pausedSubscribers would need more than the budget for their own copies of the messages.
func pausedSubscribers(c *cache) {
	const subscribers, messages = 30, 20_000
	c.kept = keptForSharing
	var conns []net.Conn
	for range subscribers {
		conns = append(conns, c.dial().do("SUBSCRIBE news").conn)
	}
	defer closeAll(conns)
	var want []byte
	for i := range messages {
		message := fmt.Sprint(i, filler[:100])
		want = resp.AppendCommandStrings(want, "message", "news", message)
		c.writer.buffer("PUBLISH news " + message)
		if i%1000 == 999 {
			c.writer.do()
		}
	}
	c.writeUntil("subscribers", 20, func() bool { return true })
	got := make([]byte, len(want))
	for _, conn := range conns {
		_, err := io.ReadFull(conn, got)
		require.NoError(c.t, err)
		require.True(c.t, bytes.Equal(want, got))
	}
}

// readersOfSeveralShards use the keys a and c, which other nodes own in a cluster.
func readersOfSeveralShards(c *cache) {
	value := strings.Repeat(filler, *scale)
	c.clients.Must("MSET", "a", value, "c", value[:len(value)/2])
	defer c.clients.Must("DEL", "a", "c")
	c.occupy()
	c.crowd("MGET", many, encode("MGET a c"), 1)
	if c.clients == c.Node {
		return
	}

	// A read that has to wait must not see the write behind it, and a transaction that starts over must have its reply.
	c.clients.Must("SET", "c", value)
	var stalled []net.Conn
	c.Await("a shortage", func() bool {
		stalled = append(stalled, c.dialClient().send(c.export()).conn)
		return c.number("memory", "mem_working_waiters") > 0
	})
	pipeline := c.dialClient().send("GET c", "APPEND c x", "GET c")
	transaction := c.dialClient().send("MULTI", "STRLEN string", "GET a", "EXEC")
	c.writeUntil("a shortage", 2000, func() bool { return true })
	closeAll(stalled)
	read := func(conn *rawConn, count int) (replies []resp.Value) {
		for r := resp.NewReader(conn.conn, resp.ReadLimits{}); len(replies) < count; {
			v, err := r.ReadValue()
			require.NoError(c.t, err)
			replies = append(replies, v)
		}
		return replies
	}
	replies := read(pipeline, 3)
	require.Equal(c.t, []int{len(value), len(value) + 1}, []int{len(replies[0].Text()), len(replies[2].Text())})
	require.Equal(c.t, len(value), len(read(transaction, 4)[3].Elems[1].Text()))
}

// repeat has some clients run a command several times, and calls meanwhile and writes keys until they have finished.
func (c *cache) repeat(clients, times int, command string, meanwhile func(), keys int) {
	results := make(chan error, clients)
	for range clients {
		conn := c.dial().conn
		go func() {
			_, err := conn.Write(bytes.Repeat(encode(command), times))
			if err == nil {
				err = readReplies(conn, times)
			}
			results <- err
		}()
	}
	c.writeUntil(strings.Fields(command)[0], keys, func() bool { meanwhile(); return len(results) == clients })
	for range clients {
		require.NoError(c.t, <-results)
	}
}

func readReplies(from io.Reader, count int) (err error) {
	for r := resp.NewReader(from, resp.ReadLimits{}); count > 0 && err == nil; count-- {
		var v resp.Value
		if v, err = r.ReadValue(); err == nil {
			err = v.Err()
		}
	}
	return err
}

// stalledClients stop in the middle of a request or a reply. Small commands go on, and a large one waits until they are closed. Two workers,
// of which one was blocked, and a subscriber stall first and hold the most, but keep their connections.
func stalledClients(c *cache) {
	const batch = 4
	worker, woken, subscriber := c.dialClient(), c.dialClient(), c.dialClient().do("SUBSCRIBE alerts")
	var stalled []net.Conn
	defer func() { closeAll(append(stalled, worker.conn, woken.conn, subscriber.conn)) }()
	woken.send(fmt.Sprint("BLMPOP 0 1 a LEFT COUNT ", batch))
	c.Await("a worker is blocked", func() bool { return c.number("clients", "blocked_clients") > 0 })
	c.clients.Must("RPUSH", "a", slices.Repeat([]string{filler}, batch))
	for range batch {
		c.clients.Must("RPUSH", "a", filler)
		c.clients.Must("PUBLISH", "alerts", filler)
	}
	worker.send(fmt.Sprint("LPOP a ", batch))
	c.Await("the jobs are popped", func() bool { return c.clients.MustReply("EXISTS", "a").Int == 0 })

	upload := encode("EXISTS " + strings.Repeat(filler, *scale))
	evicted := c.number("stats", "evicted_clients")
	for i := 0; c.number("memory", "mem_working_waiters") == 0; i++ {
		var started atomic.Bool
		requests := [][]byte{upload[:len(upload)-10], encode(c.export())}
		conn := c.dialClient().conn
		stalled = append(stalled, conn)
		go func() {
			_, _ = conn.Write(requests[i%2])
			if i%2 == 1 {
				_, _ = conn.Read(make([]byte, 1))
			}
			started.Store(true)
		}()
		c.writeUntil("stalling", 20, func() bool { return started.Load() || c.number("memory", "mem_working_waiters") > 0 })
	}
	for _, command := range []string{"WATCH a", "SUBSCRIBE a", "BLPOP a 0.001", "XREADGROUP GROUP 1 c COUNT 1 STREAMS stream >", "LINDEX list 0"} {
		require.NoError(c.t, c.clients.Send(strings.Fields(command))[0].Err())
	}
	for c.number("stats", "evicted_clients") == evicted { // a request may be admitted when the client with the overdraft has stalled
		require.Less(c.t, len(stalled), 1000)
		conn := c.dialClient().send(c.export()).conn
		stalled = append(stalled, conn)
		_, err := conn.Read(make([]byte, 1))
		require.NoError(c.t, err)
	}
	require.NoError(c.t, readReplies(worker.conn, 1))
	require.NoError(c.t, readReplies(woken.conn, 1))
	require.NoError(c.t, readReplies(subscriber.conn, batch))
}

// limitListeners lowers the output limit. Notices may together take that limit outside maxmemory, which by default is a large part of
// so small a cache.
func (c *cache) limitListeners() (restore func()) {
	c.Must("CONFIG", "SET", "client-output-buffer-limit", fmt.Sprint("pubsub ", 7**scale, "mb 0 0"))
	return func() { c.Must("CONFIG", "SET", "client-output-buffer-limit", "pubsub 32mb 8mb 60") }
}

func stalledListeners(c *cache) {
	defer c.limitListeners()()
	c.Must("CONFIG", "SET", "notify-keyspace-events", "KEA")
	defer c.Must("CONFIG", "SET", "notify-keyspace-events", "")
	for range 4 {
		c.dial().do("PSUBSCRIBE *")
		c.dial().do("HELLO 3", "CLIENT TRACKING ON BCAST")
		c.dial().send("MONITOR")
	}
	evicted := c.number("stats", "evicted_clients")
	c.writeUntil("listeners", 500, func() bool { return c.number("stats", "evicted_clients") >= evicted+4 })
}

func searchesBesideUpdates(c *cache) {
	const dimensions = 2048
	elements := 6000 * *scale
	vector := make([]byte, 4*dimensions)
	add := func(i int) {
		for d := range 16 {
			vector[4*d+2], vector[4*d+3] = byte(rand.Int()), 0x3f
		}
		c.writer.unsent = resp.AppendCommandStrings(c.writer.unsent, "VADD", "docs", "FP32", string(vector), fmt.Sprint(i), "NOQUANT", "EF", "4", "M", "4")
	}
	for i := range elements {
		add(i)
		if i%100 == 99 {
			c.writer.do()
		}
	}
	defer c.Must("DEL", "docs")
	c.fill()
	c.repeat(32, 3, "VSIM docs ELE 1 TRUTH", func() {
		for range 200 {
			add(rand.IntN(elements))
		}
	}, 20)
}

func largeWritesBesideSubscribers(c *cache) {
	if !soak.Enabled() { // on a busy machine, these subscribers stall too
		defer c.limitListeners()()
	}
	c.Must("CONFIG", "SET", "notify-keyspace-events", "Ee")
	defer c.Must("CONFIG", "SET", "notify-keyspace-events", "")
	for range 20 {
		conn := c.dial().do("SUBSCRIBE __keyevent@0__:evicted").conn
		require.NoError(c.t, conn.SetDeadline(time.Time{}))
		go func() { _, _ = io.Copy(io.Discard, conn) }()
	}
	const writes, megabytes = 6, 4
	for i := range writes {
		c.Must("SET", fmt.Sprint("large", i), strings.Repeat(filler, megabytes**scale))
	}
	c.keys -= int64((writes + 1) * megabytes << 20 * *scale / 1000) // the values evict keys, and so does one request
	c.kept = keptForSharing
	c.writeUntil("subscribers", 1, func() bool { return true })
	if soak.Enabled() { // eviction waits for them only for a limited time
		require.EqualValues(c.t, 20, c.MustReply("PUBSUB", "NUMSUB", "__keyevent@0__:evicted").Elems[1].Int)
	}
}
