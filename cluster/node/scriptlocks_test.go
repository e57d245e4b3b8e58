package node

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
)

// untilReleased is Lua that waits for a subscriber of "release". It takes no stripe, and gives up after a minute.
const untilReleased = ` local till = redis.call('TIME')[1] + 60
	while redis.call('PUBSUB', 'NUMSUB', 'release')[2] == 0 and tonumber(redis.call('TIME')[1]) < till do end `

// lockedStripes returns the lowest of several counts, because housekeeping also locks stripes for a moment.
func lockedStripes(s *store.Store) int {
	least := s.Stripes()
	for range 20 {
		locked := 0
		for stripe := range s.Stripes() {
			var x store.Txn
			if x.TryBeginStripe(s, nowMs(), stripe) {
				x.End()
			} else {
				locked++
			}
		}
		least = min(least, locked)
	}
	return least
}

func TestAScriptLocksOnlyTheStripesThatItUses(t *testing.T) {
	for name, c := range map[string]struct {
		body    string
		keys    []string
		multi   bool
		stripes int
	}{
		"declared":   {body: "redis.call('SET', KEYS[1], 1)", keys: []string{"1", "a"}, stripes: 1},
		"undeclared": {body: "redis.call('SET', KEYS[1], 1) redis.call('SET', 'b', 1)", keys: []string{"1", "a"}, stripes: 2},
		"no keys":    {body: "redis.call('SET', 'b', 1)", keys: []string{"0"}, stripes: 2},
		"in MULTI":   {body: "redis.call('SET', KEYS[1], 1) redis.call('SET', 'b', 1)", keys: []string{"1", "a"}, multi: true, stripes: 2},
	} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, "event-loops", "16", "busy-reply-threshold", "0")
			runner, other := s.dial(), s.dial()
			for range 2 { // the node may remember something about the first run
				call := append([]string{"EVAL", c.body + untilReleased + "return 7"}, c.keys...)
				if c.multi {
					require.Equal(t, "OK", runner.do("MULTI"))
					require.Equal(t, "QUEUED", runner.do(call...))
					call = []string{"EXEC"}
				}
				runner.send(call...)
				eventually(t, func() bool { return lockedStripes(s.store) == c.stripes }, "the script holds %d stripes", c.stripes)
				require.Equal(t, "[subscribe release 1]", other.do("SUBSCRIBE", "release"))
				require.Contains(t, runner.read(), "7")
				require.Equal(t, "[unsubscribe release 0]", other.do("UNSUBSCRIBE", "release"))
			}
		})
	}
}

func TestALoopServesOthersWhileARequestWaitsForAScript(t *testing.T) {
	for _, request := range [][]string{{"GET", "a"}, {"EVAL", "return redis.call('GET', KEYS[1])", "1", "a"}, {"FLUSHALL"}} {
		t.Run(request[0], func(t *testing.T) {
			s := serve(t, "event-loops", "2", "busy-reply-threshold", "0")
			runner, waiter, _, neighbor := s.dial(), s.dial(), s.dial(), s.dial() // waiter and neighbor share a loop
			runner.send("EVAL", untilReleased+"return redis.call('SET', KEYS[1], 'OK')", "1", "a")
			eventually(t, s.disp.ScriptAlive, "it runs")
			waiter.send(request...)
			eventually(t, func() bool { return s.disp.Stats.LockWaits.Load() > 0 }, "the request waits")
			waiter.send("PING")
			require.Equal(t, "PONG", neighbor.do("PING"))
			require.Equal(t, "[subscribe release 1]", neighbor.do("SUBSCRIBE", "release"))
			require.Equal(t, []string{"OK", "OK", "PONG"}, []string{runner.read(), waiter.read(), waiter.read()})
		})
	}
}

func TestAScriptSeesOneTimeOnUndeclaredKeys(t *testing.T) {
	s := serve(t, "event-loops", "4", "busy-reply-threshold", "0")
	runner, reader, releaser := s.dial(), s.dial(), s.dial()
	runner.send("EVAL", "redis.call('SET', KEYS[1], 1)"+untilReleased+"return redis.call('PTTL', 'lock')", "1", "a")
	eventually(t, s.disp.ScriptAlive, "it runs")
	began := nowMs()
	eventually(t, func() bool { return nowMs() > began+1 }, "the clock passes that of the script")
	reader.send("SET", "lock", "1", "PX", "5000")
	eventually(t, func() bool { return s.disp.Stats.LockWaits.Load() > 0 }, "the write waits")
	releaser.do("SUBSCRIBE", "release")
	require.Equal(t, []string{"-2", "OK"}, []string{runner.read(), reader.read()})
}

func TestASubscriberDoesNotSeeHalfAScript(t *testing.T) {
	for channel, body := range map[string]string{"news": "redis.call('PUBLISH', 'news', 'x')", "__keyevent@0__:set": "redis.call('SET', KEYS[1], 'x')"} {
		t.Run(channel, func(t *testing.T) {
			s := serve(t, "event-loops", "4", "busy-reply-threshold", "0", "notify-keyspace-events", "E$")
			runner, subscriber, releaser := s.dial(), s.dial(), s.dial()
			subscriber.do("SUBSCRIBE", channel)
			before := nowMs()
			runner.send("EVAL", body+untilReleased+"return redis.call('SET', 'b', 'new')", "1", "a")
			require.Contains(t, subscriber.read(), "message")
			read := make(chan string)
			go func() { // with a clock that is not past the script's
				read <- string(s.disp.NewLocal(0, 0).Do([][]byte{[]byte("GET"), []byte("b")}, before))
			}()
			select {
			case reply := <-read:
				require.Fail(t, "the read did not wait", reply)
			case <-time.After(50 * time.Millisecond):
			}
			releaser.do("SUBSCRIBE", "release")
			require.Equal(t, []string{"OK", "$3\r\nnew\r\n"}, []string{runner.read(), <-read})
		})
	}
}

// Each writer declares one counter and moves a unit to another that it does not declare, so the writers lock in opposite orders.
func TestScriptsWithUndeclaredKeysAreAtomicOnManyLoops(t *testing.T) {
	const counters, rounds = 8, 200
	s := serve(t, "event-loops", "16")
	keys := make([]string, counters)
	for i := range keys {
		keys[i] = "counter" + strconv.Itoa(i)
		require.Equal(t, "OK", s.dial().do("SET", keys[i], "0"))
	}
	const sum = "local n = 0 for _, k in ipairs(ARGV) do n = n + redis.call('GET', k) end return n"
	replies := map[*client]func(string){}
	for i := range counters {
		writer, script, plain := s.dial(), s.dial(), s.dial()
		for round := range rounds {
			writer.send("EVAL", "redis.call('DECR', KEYS[1]) redis.call('INCR', ARGV[1]) return 0", "1", keys[i], keys[(i+round)%counters])
			script.send(append([]string{"EVAL_RO", sum, "1", keys[i]}, keys...)...)
			plain.send(append([]string{"MGET"}, keys...)...)
		}
		replies[writer] = func(reply string) { require.Equal(t, "0", reply) }
		replies[script] = replies[writer]
		replies[plain] = func(reply string) {
			total := 0
			for _, field := range strings.Fields(strings.Trim(reply, "[]")) {
				n, err := strconv.Atoi(field)
				require.NoError(t, err)
				total += n
			}
			require.Zero(t, total, reply)
		}
	}
	for c, check := range replies {
		for range rounds {
			check(c.read())
		}
	}
}

func TestABlockedClientIsServedBeforeOthersSeeAScriptsPush(t *testing.T) {
	s := serve(t, "event-loops", "4", "busy-reply-threshold", "0")
	blocked, runner, releaser := s.dial(), s.dial(), s.dial()
	blocked.send("BRPOPLPUSH", "jobs", "active", "0")
	eventually(t, func() bool { return s.disp.Stats.Blocked.Load() == 1 }, "the client blocks")
	var destination store.Txn // stands for a slow command
	destination.Begin(s.store, nowMs(), s.store.Slot([]byte("active")))
	runner.send("EVAL", "redis.call('LPUSH', KEYS[1], 'job')"+untilReleased+"return 1", "1", "jobs")
	eventually(t, s.disp.ScriptAlive, "it runs")
	length := make(chan string)
	go func() { length <- string(s.disp.NewLocal(0, 0).Do([][]byte{[]byte("LLEN"), []byte("jobs")}, nowMs())) }()
	eventually(t, func() bool { return s.disp.Stats.LockWaits.Load() > 0 }, "the reader waits")
	releaser.do("SUBSCRIBE", "release")
	time.AfterFunc(100*time.Millisecond, destination.End) // the delay only helps to catch an early read
	require.Equal(t, []string{":0\r\n", "1", "job"}, []string{<-length, runner.read(), blocked.read()})
}
