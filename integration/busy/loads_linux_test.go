//go:build memory

package busy_test

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// load is what clients do while a job runs. It keeps the model up to date.
type load struct {
	name    string
	prepare func(c *cell) // before the job starts; may be nil
	run     func(c *cell) // on its own goroutine
}

var loads = []load{
	{name: "overwrites", run: overwrite},
	{name: "expiry-sweep", run: sweepExpiry},
	{name: "mass-expiry", prepare: scheduleExpiry, run: awaitExpiry},
	{name: "deletes", run: deleteMost},
	{name: "flush", run: flushAndRefill},
	{name: "eviction", prepare: allowEviction, run: evict},
	{name: "listeners", prepare: allowEviction, run: evictWithListeners},
	{name: "long-commands", prepare: addVectors, run: runLongCommands},
	{name: "reconnect-storm", run: reconnect},
	{name: "publish-burst", prepare: func(c *cell) { c.primary.extraMemory += c.publishQueue }, run: publish},
}

// overwrite replaces every value in random order: with one of the same size while the budget lasts, and then with a short one.
func overwrite(c *cell) {
	w := c.newWriter()
	for _, i := range c.rand.Perm(len(c.data.keys)) {
		k := &c.data.keys[i]
		c.writeBudget -= 2 * k.size
		if c.writeBudget < 0 {
			k.size = 8
		}
		k.from = c.rand.IntN(textBytes - largest)
		w.add(c.data.store(i)...)
	}
	w.flush()
}

func (c *cell) expire(w *writer, i int, at time.Time) {
	c.data.keys[i].expireAt = at.UnixMilli()
	w.add("PEXPIREAT", c.data.name(i), strconv.FormatInt(at.UnixMilli(), 10))
}

// sweepExpiry gives every key an expiry time, and then changes it.
func sweepExpiry(c *cell) {
	w := c.newWriter()
	for range 2 {
		for _, i := range c.rand.Perm(len(c.data.keys)) {
			c.expire(w, i, time.Now().Add(24*time.Hour))
		}
	}
	w.flush()
}

// scheduleExpiry makes three quarters of the keys expire together, shortly after the job's snapshot.
func scheduleExpiry(c *cell) {
	start := time.Now().Add(time.Duration(len(c.data.keys)) * 8 * time.Microsecond)
	c.massExpiry = start.Add(c.jobDelay + 300*time.Millisecond)
	w := c.newWriter()
	for i := range c.data.keys {
		if c.rand.IntN(4) > 0 {
			c.expire(w, i, c.massExpiry)
		}
	}
	w.flush()
	time.Sleep(time.Until(start))
}

// awaitExpiry counts the expired keys as its requests.
func awaitExpiry(c *cell) {
	time.Sleep(time.Until(c.massExpiry))
	conn := c.primary.Dial()
	for !c.jobDone.Load() {
		reply, err := conn.Do("INFO", "stats")
		if !assert.NoError(c.t, errorOf(reply, err)) {
			return
		}
		expired, _ := strconv.ParseInt(proc.Field(reply.Text(), "expired_keys"), 10, 64)
		c.requests.Store(expired)
		time.Sleep(50 * time.Millisecond) // the server gives no signal
	}
}

func deleteMost(c *cell) {
	w := c.newWriter()
	for _, i := range c.rand.Perm(len(c.data.keys))[:len(c.data.keys)*9/10] {
		c.data.keys[i].deleted = true
		w.add([]string{"DEL", "UNLINK"}[i%2], c.data.name(i))
	}
	w.flush()
}

// addKeys writes new keys of about so many bytes, within the budget.
func (c *cell) addKeys(w *writer, bytes int) {
	for bytes = min(bytes, c.writeBudget); bytes > 0; {
		i := c.data.add(c.rand)
		bytes -= c.data.keys[i].bytes()
		w.add(c.data.create(i)...)
	}
	w.flush()
}

// flushAndRefill writes more than would fit beside the flushed data. FLUSHALL would cancel a save, as it does in Redis.
func flushAndRefill(c *cell) {
	for i := range c.data.keys {
		c.data.keys[i].deleted = true
	}
	w := c.newWriter()
	w.add("FLUSHDB", []string{"SYNC", "ASYNC"}[c.rand.IntN(2)])
	c.addKeys(w, c.maxMemory-c.scale.data+c.scale.data/4)
}

// allowEviction lowers the primary's maxmemory to a little above what it uses.
func allowEviction(c *cell) {
	policy := []string{"allkeys-lru", "allkeys-lfu", "allkeys-random"}[c.rand.IntN(3)]
	c.primary.maxMemory = c.primary.Number("used_memory") + 4*mb
	c.primary.Must("CONFIG", "SET", "maxmemory", strconv.Itoa(c.primary.maxMemory), "maxmemory-policy", policy)
	c.target.Must("CONFIG", "SET", "maxmemory-policy", policy)
}

func evict(c *cell) { c.addKeys(c.newWriter(), c.scale.data/2) }

// evictWithListeners evicts keys while tracking clients and event subscribers listen. None may be disconnected or miss a key.
func evictWithListeners(c *cell) {
	const listeners, channel, last = 10, "__keyevent@0__:evicted", unrelatedKey + "last"
	admin := c.primary.Dial()
	evicted := func() int {
		n, _ := strconv.Atoi(proc.Field(c.do(admin, "INFO", "stats").Text(), "evicted_keys"))
		return n
	}
	c.do(admin, "CONFIG", "SET", "notify-keyspace-events", "Ee")
	var listening sync.WaitGroup
	var heard [listeners]int
	for i := range heard {
		conn := c.primary.Dial()
		if i%2 == 0 {
			c.do(conn, "SUBSCRIBE", channel)
		} else {
			c.do(conn, "HELLO", "3")
			c.do(conn, "CLIENT", "TRACKING", "ON", "BCAST")
		}
		listening.Go(func() { heard[i] = c.countKeysUntil(conn, last) })
	}
	before := evicted()
	evict(c)
	want := evicted() - before
	c.do(admin, "PUBLISH", channel, last)
	c.do(admin, "SET", last, "")
	c.do(admin, "DEL", last)
	listening.Wait()
	assert.GreaterOrEqual(c.t, slices.Min(heard[:]), want)
}

// countKeysUntil counts the keys in a listener's events or invalidations, until one names the last key.
func (c *cell) countKeysUntil(conn *client.Client, last string) (n int) {
	for {
		m, err := conn.Receive()
		if !assert.NoError(c.t, err) {
			return n
		}
		keys := m.Elems[len(m.Elems)-1:]
		if m.Elems[0].Text() == "invalidate" {
			keys = keys[0].Elems
		}
		n += len(keys)
		if slices.ContainsFunc(keys, func(key resp.Value) bool { return string(key.Str) == last }) {
			return n
		}
	}
}

// do sends a request that must succeed. Any goroutine.
func (c *cell) do(conn *client.Client, argv ...string) resp.Value {
	reply, err := conn.Do(argv...)
	assert.NoError(c.t, errorOf(reply, err), argv[0])
	return reply
}

const vectors, document = unrelatedKey + "vectors", unrelatedKey + "document"

func addVectors(c *cell) {
	w := c.newWriter()
	for i := range c.scale.data >> 16 {
		w.add("VADD", vectors, "VALUES", "3", "1", strconv.Itoa(c.rand.IntN(100)), strconv.Itoa(c.rand.IntN(100)), strconv.Itoa(i))
	}
	w.flush()
	c.requests.Store(0)
}

// runLongCommands repeats KEYS, pipelined vector searches, a wildcard read of a document and its RESTORE.
func runLongCommands(c *cell) {
	conn := c.primary.Dial()
	text := "[" + strings.Repeat("0.5,", c.scale.data>>10) + "1]"
	c.do(conn, "JSON.SET", document, "$", text)
	payload := string(c.do(conn, "DUMP", document).Str)
	searches := slices.Repeat([][]string{{"VSIM", vectors, "ELE", "0", "COUNT", "10", "TRUTH"}}, 100)
	for again := true; again; again = !c.jobDone.Load() && !c.t.Failed() {
		assert.Len(c.t, c.do(conn, "KEYS", "*vectors").Elems, 1)
		replies, err := conn.Pipeline(searches)
		assert.NoError(c.t, err)
		for _, r := range replies {
			assert.Len(c.t, r.Elems, 10)
		}
		c.writeBudget -= len(payload)
		if c.writeBudget > 0 {
			c.do(conn, "RESTORE", document, "0", payload, "REPLACE")
		}
		assert.Equal(c.t, len(text), len(c.do(conn, "JSON.GET", document, "$[*]").Str))
		c.requests.Add(int64(len(replies)))
		time.Sleep(c.jobTime / 8) // leaves CPU time to the cells that run in parallel
	}
	c.do(conn, "DEL", vectors, document)
}

// reconnect has all clients connect with the handshake of a client library, and then drop their connections, again and again.
func reconnect(c *cell) {
	const dialers = 50
	handshake := [][]string{{"HELLO", "3"}, {"CLIENT", "SETINFO", "LIB-NAME", "storm"}, {"INFO"}, {"CLUSTER", "SLOTS"}, {"PING"}}
	for again := true; again; again = !c.jobDone.Load() && !c.t.Failed() {
		conns := make([]*client.Client, c.clients)
		var dialing sync.WaitGroup
		for first := range dialers {
			dialing.Go(func() {
				for i := first; i < len(conns) && !c.t.Failed(); i += dialers {
					var err error
					if conns[i], err = client.Dial(c.t.Context(), c.primary.Addr(), client.Options{Timeout: c.waitLimit, IOTimeout: c.waitLimit}); !assert.NoError(c.t, err) {
						return
					}
					replies, err := conns[i].Pipeline(handshake)
					assert.NoError(c.t, err)
					for _, r := range replies {
						assert.NoError(c.t, r.Err())
					}
					c.requests.Add(int64(len(replies)))
				}
			})
		}
		dialing.Wait()
		for _, conn := range conns {
			if conn != nil {
				_ = conn.Conn().(*net.TCPConn).SetLinger(0) // TIME_WAIT would use up the ports
				_ = conn.Close()
			}
		}
		time.Sleep(c.jobTime / 4) // leaves CPU time to the cells that run in parallel
	}
}

// publish sends bursts of three times the queue limit to a subscriber on another node, which must receive all in order.
func publish(c *cell) {
	const size = 200_000
	subscriber, publisher := c.third.Dial(), c.primary.Dial()
	if !assert.NoError(c.t, errorOf(subscriber.Do("SUBSCRIBE", "news"))) {
		return
	}
	for again := true; again; again = !c.jobDone.Load() && !c.t.Failed() {
		burst := make([][]string, 3*c.publishQueue/size)
		for i := range burst {
			burst[i] = []string{"PUBLISH", "news", c.data.text[c.rand.IntN(textBytes-size):][:size]}
		}
		var receiving sync.WaitGroup
		receiving.Go(func() {
			for i, sent := range burst {
				m, err := subscriber.Receive()
				if !assert.NoError(c.t, err) || !assert.True(c.t, len(m.Elems) == 3 && string(m.Elems[2].Str) == sent[2], "message %d", i) {
					return
				}
				c.requests.Add(1)
			}
		})
		replies, err := publisher.Pipeline(burst)
		assert.NoError(c.t, err)
		for _, r := range replies {
			assert.NoError(c.t, r.Err())
		}
		receiving.Wait()
		time.Sleep(200 * time.Millisecond) // the gap between bursts
	}
}
