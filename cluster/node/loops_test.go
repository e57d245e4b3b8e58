package node

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/slot"
)

func TestLoopCountPrecedence(t *testing.T) {
	t.Setenv("SEXTANT_EVENT_LOOPS", "5")
	require.Equal(t, 1, loopCount(&config.Values{EventLoops: 1, IOThreads: 8}))
	require.Equal(t, 8, loopCount(&config.Values{IOThreads: 8}))
	require.Equal(t, 5, loopCount(&config.Values{IOThreads: 1}))
	require.Equal(t, 128, serve(t).store.Stripes())
}

func TestLoopsWaitForEachOthersAOFWrite(t *testing.T) {
	t.Parallel()
	d := &faulty{FS: disk.OS{}}
	s := buildOn(t, d, t.TempDir(), proc.FreePort(t), "appendonly", "yes", "appendfsync", "no", "event-loops", "2")
	require.NoError(t, s.Start())
	first, second := s.dial(), s.dial() // on different loops
	first.do("SET", "k", "v")
	// A write that coincides with the background writer is left to it, as with a single loop. That is rare, so try again.
	eventually(t, func() bool {
		require.NoError(t, s.aof.Flush(false))
		d.hangs.Lock()
		var resumed atomic.Bool
		first.send("SET", "first", "v")
		eventually(t, func() bool { return d.writing.Load() > 0 }, "the first write has reached the disk")
		done := make(chan struct{})
		time.AfterFunc(100*time.Millisecond, func() { resumed.Store(true); d.hangs.Unlock(); close(done) })
		second.do("SET", "second", "v")
		waited := resumed.Load()
		<-done
		first.read()
		return waited
	}, "the second reply waits for the file")
}

func TestKeyspaceQueriesDoNotNeedEveryStripe(t *testing.T) {
	t.Parallel()
	s := serve(t, "cluster-enabled", "yes", "event-loops", "1")
	c := s.dial()
	c.do("CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	eventually(t, func() bool { return c.do("SET", "key:0", "v") == "OK" }, "the cluster is up")
	require.Equal(t, "OK", c.do("DEBUG", "POPULATE", "20000"))
	sl := strconv.Itoa(int(slot.OfString("key:0")))
	count := c.do("CLUSTER", "COUNTKEYSINSLOT", sl)

	found, err := strconv.Atoi(c.do("CLUSTER", "COUNTKEYSINSLOT", "0"))
	require.NoError(t, err)

	busy := s.store.Stripes() // the next slot of the first stripe that has keys; a scan skips the empty ones
	for c.do("CLUSTER", "COUNTKEYSINSLOT", strconv.Itoa(busy)) == "0" {
		busy += s.store.Stripes()
	}

	// Background work that needs all stripes waits for the first without holding the others.
	var other store.Txn
	other.BeginStripe(s.store, nowMs(), 0)
	release := sync.OnceFunc(other.End)
	defer release()
	require.Equal(t, "20000", c.do("DBSIZE"))
	require.Equal(t, count, c.do("CLUSTER", "COUNTKEYSINSLOT", sl))
	require.Contains(t, c.do("CLUSTER", "GETKEYSINSLOT", sl, "100"), "key:0")
	var first string
	eventually(t, func() bool {
		first = c.do("SCAN", "1", "COUNT", "100000")
		return strings.HasPrefix(first, "["+strconv.Itoa(busy)+" ")
	}, "the scan stops at the next slot of the busy stripe")
	release()

	found += strings.Count(first, "key:")
	for cursor := strconv.Itoa(busy); cursor != "0"; {
		page := c.do("SCAN", cursor, "COUNT", "1000")
		found += strings.Count(page, "key:")
		cursor, _, _ = strings.Cut(page[1:], " ")
	}
	require.Equal(t, 20000, found)
}

func TestAShortScanOfASmallDatabaseDoesNotNeedEveryStripe(t *testing.T) {
	t.Parallel()
	s := serve(t, "event-loops", "1")
	c := s.dial()
	require.Equal(t, "OK", c.do("DEBUG", "POPULATE", "500"))
	var other store.Txn
	other.BeginStripe(s.store, nowMs(), s.store.Stripes()-1)
	release := sync.OnceFunc(other.End)
	defer release()
	eventually(t, func() bool { return strings.Contains(c.do("SCAN", "0"), "key:") }, "the first page")
	release()
	require.Equal(t, 500, strings.Count(c.do("SCAN", "0", "MATCH", "*", "COUNT", "1000"), "key:"))
}

func TestDBSizeNeverSeesHalfATransaction(t *testing.T) {
	t.Parallel()
	s := serve(t, "event-loops", "2")
	w, r := s.dial(), s.dial()
	var writing sync.WaitGroup
	writing.Go(func() {
		for range 300 {
			w.do("MSET", "a", "1", "b", "1", "c", "1")
			w.do("DEL", "a", "b", "c")
		}
	})
	for range 600 {
		assert.Contains(t, []string{"0", "3"}, r.do("DBSIZE"))
	}
	writing.Wait()
}

// orderedWrites returns writes whose result depends on their order. In database 0, "first" is always incremented before "second".
func orderedWrites(units int) (stream []byte) {
	random := rand.New(rand.NewPCG(3, 4))
	for i := range units {
		tag, n := fmt.Sprintf("{%d}", random.IntN(200)), strconv.Itoa(i)
		choices := []string{
			request("APPEND", tag+"s", n), request("RPUSH", tag+"l", n), request("LPOP", tag+"l"), request("HSET", tag+"h", "f", n),
			request("MSET", tag+"s", n, tag+"t", n), request("DEL", tag+"t", tag+"h"), request("SET", tag+"t", n, "PXAT", "99999999999999"),
			request("INCR", "first") + request("INCR", "second"),
			request("MULTI") + request("INCR", "second") + request("APPEND", tag+"s", n) + request("INCR", "first") + request("EXEC"),
		}
		if random.IntN(1000) == 0 { // these end a parallel run
			choices = []string{
				request("COPY", tag+"s", "{7}s", "REPLACE"), request("SELECT", "1") + request("APPEND", "s", n) + request("SELECT", "0"),
				request("MULTI") + request("INCR", "second") + request("PUBLISH", "c", n) + request("INCR", "first") + request("EXEC"),
			}
		}
		stream = append(stream, choices[random.IntN(len(choices))]...)
	}
	return stream
}

func TestParallelApplyEqualsSerialApply(t *testing.T) {
	t.Parallel()
	stream := append([]byte(request("SET", "text", "x")+request("INCR", "text")), orderedWrites(10000)...)
	var results []string
	for _, loops := range []string{"1", "3"} {
		s := serve(t, "event-loops", loops)
		c, a := s.dial(), s.disp.NewApplier(session.Primary)
		parallel, failures, done := 0, 0, make(chan struct{}, 1)
		go func() {
			for rest := stream; len(rest) > 0; {
				n := a.ApplyParallel(rest[:min(len(rest), 30000)], func([][]byte, error) { failures++ })
				parallel, rest = parallel+n, rest[n:]
				for i := 0; i < 20 && len(rest) > 0; i++ {
					argv, n := resp.Whole(rest, nil, resp.Limits{})
					rest = rest[n:]
					if a.Apply(argv) != nil {
						failures++
					}
				}
			}
			done <- struct{}{}
		}()
		for len(done) == 0 {
			var first, second int
			_, _ = fmt.Sscanf(c.do("MGET", "first", "second"), "[%d %d]", &first, &second) // absent keys count as 0
			assert.Contains(t, []int{0, 1}, first-second, "a reader saw writes out of order")
		}
		<-done
		require.Equal(t, 1, failures)
		require.Equal(t, loops != "1", parallel > len(stream)/2)
		results = append(results, c.do("DEBUG", "DIGEST")+" "+c.do("DBSIZE"))
	}
	require.Equal(t, results[0], results[1])
}

// The goroutines of a batch borrow its stripes. A client that takes the script token meanwhile must not make them wait for those.
func TestParallelApplyBesideTheScriptToken(t *testing.T) {
	t.Parallel()
	batch := []byte(strings.Repeat(request("INCR", "a")+request("INCR", "b"), 5000))
	for name, takeToken := range map[string][][]string{
		"script":      {{"EVAL", "return redis.call('get', KEYS[1])", "1", "a"}},
		"transaction": {{"MULTI"}, {"CONFIG", "GET", "hz"}, {"EXEC"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, "event-loops", "3")
			c, a := s.dial(), s.disp.NewApplier(session.Primary)
			done := make(chan struct{}, 1)
			go func() {
				for left := 20; left > 0; runtime.Gosched() {
					if a.ApplyParallel(batch, func(_ [][]byte, err error) { assert.NoError(t, err) }) > 0 {
						left--
					}
				}
				done <- struct{}{}
			}()
			for len(done) == 0 {
				for _, argv := range takeToken {
					c.do(argv...)
				}
			}
			require.Equal(t, "[100000 100000]", c.do("MGET", "a", "b"))
		})
	}
}

func TestReplicaWithSeveralLoopsCatchesUp(t *testing.T) {
	t.Parallel()
	primary, replica := serve(t, "repl-diskless-sync-delay", "0"), serve(t, "event-loops", "3", "appendonly", "yes")
	p, r := primary.dial(), replica.dial()
	r.do("REPLICAOF", "127.0.0.1", strconv.Itoa(primary.port))
	eventually(t, func() bool { return r.info("master_link_status") == "up" && !replica.aof.Waiting() }, "the replica is connected")
	r.do("CLIENT", "PAUSE", "600000", "WRITE") // builds a backlog
	_, err := p.Write([]byte(request("CLIENT", "REPLY", "OFF") + string(orderedWrites(10000))))
	require.NoError(t, err)
	p.do("CLIENT", "REPLY", "ON")
	r.do("CLIENT", "UNPAUSE")
	require.Equal(t, "1", p.do("WAIT", "1", "0"))
	want := p.do("DEBUG", "DIGEST")
	require.Equal(t, want, r.do("DEBUG", "DIGEST"))
	require.Equal(t, "OK", r.do("DEBUG", "LOADAOF"))
	require.Equal(t, want, r.do("DEBUG", "DIGEST"))
}

func TestWorkPostedDuringARoundDoesNotWaitForATick(t *testing.T) {
	t.Parallel()
	s := serve(t)
	c := s.dial()
	id, err := strconv.ParseInt(c.do("CLIENT", "ID"), 10, 64)
	require.NoError(t, err)
	_, conn, _ := s.disp.Client(id)
	const posts = 200
	loop, ticks, done := conn.Loop(), map[int64]bool{}, make(chan struct{})
	var post func(left int)
	post = func(left int) {
		ticks[loop.Ticked()] = true
		if left == 0 {
			close(done)
			return
		}
		loop.Post(func() { post(left - 1) })
	}
	post(posts)
	<-done
	require.Less(t, len(ticks), posts/4)
}

func TestScriptDelaysOnlyTheClientsOfItsStripe(t *testing.T) {
	t.Parallel()
	s := serve(t, "event-loops", "2", "busy-reply-threshold", "0")
	var onLoop [2][]*client
	for i := range 8 {
		c := s.dial()
		c.do("PING")
		onLoop[i%2] = append(onLoop[i%2], c)
	}
	script, waiting, leaving, other := onLoop[0][0], onLoop[1][0], onLoop[1][1], onLoop[1][2]
	t.Cleanup(s.disp.EndScripts)
	script.send("EVAL_RO", "while true do end", "1", "{a}")
	eventually(t, s.disp.ScriptAlive, "the script runs")

	write := func(c *client, requests string) {
		_, err := c.Write([]byte(requests))
		require.NoError(t, err)
	}
	write(waiting, request("INCR", "b")+request("CLIENT", "REPLY", "SKIP")+request("INCR", "{a}n")+"INCR {a}n\r\n")
	require.Equal(t, "1", waiting.read())
	write(leaving, request("INCR", "b")+"SET {a}left \"x y\"\r\n")
	require.Equal(t, "2", leaving.read())
	require.NoError(t, leaving.Close())
	require.Equal(t, "3", other.do("INCR", "b"))

	s.disp.EndScripts()
	require.Equal(t, "2", waiting.read())
	eventually(t, func() bool { return other.do("GET", "{a}left") == "x y" }, "the write of the closed connection runs")
	require.Equal(t, "2", other.do("GET", "{a}n"))
}

func TestRoleChangeBesideAnEndlessScriptAnswersBusy(t *testing.T) {
	t.Parallel()
	for name, requests := range map[string]func(replid string) [][]string{
		"REPLICAOF":      func(string) [][]string { return [][]string{{"REPLICAOF", "NO", "ONE"}} },
		"in EXEC":        func(string) [][]string { return [][]string{{"MULTI"}, {"REPLICAOF", "NO", "ONE"}, {"EXEC"}} },
		"PSYNC FAILOVER": func(replid string) [][]string { return [][]string{{"PSYNC", replid, "1", "FAILOVER"}} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := serve(t, "event-loops", "2", "busy-reply-threshold", "500")
			script := s.dial()
			script.do("REPLICAOF", "127.0.0.1", strconv.Itoa(proc.FreePort(t)))
			c := s.dial()
			all := requests(c.info("master_replid"))
			for _, words := range all[:len(all)-1] {
				c.do(words...)
			}
			t.Cleanup(s.disp.EndScripts)
			script.send("EVAL_RO", "while true do end", "1", "k")
			eventually(t, s.disp.ScriptAlive, "the script runs")
			require.Contains(t, c.do(all[len(all)-1]...), "BUSY")
			require.Equal(t, "OK", c.do("SCRIPT", "KILL"))
			script.read()
			require.Equal(t, "slave", script.info("role"))
			require.Equal(t, "OK", script.do("REPLICAOF", "NO", "ONE"))
			require.Equal(t, "1", script.do("EVAL", "return 1", "0"), "scripts run again")
		})
	}
}
