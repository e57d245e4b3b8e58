package node

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// bytesAllocated returns how much the process allocated on Go's heap while f ran.
func bytesAllocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestOutputLimitStopsAReplyWhileItIsBuilt(t *testing.T) {
	const copies = 400
	big, many := strings.Repeat("x", 1<<20), func(s string) string { return strings.Repeat(s, copies) }
	for counter, limit := range map[string][]string{
		"client_output_buffer_limit_disconnections": {"client-output-buffer-limit", "normal 3mb 0 0"},
		"evicted_clients": {"maxmemory-clients", "6mb"},
	} {
		s := serve(t)
		admin := s.dial()
		admin.do("SET", "k", big)
		admin.do("HSET", "h", "f", big)
		admin.do("SADD", "s", big)
		admin.do("ZADD", "z", "1", big)
		admin.do("RPUSH", "from", "a", "b")
		require.Equal(t, "OK", admin.do("CONFIG", "SET", limit[0], limit[1]))
		for _, requests := range []string{
			"MGET" + many(" k"),
			"HMGET h" + many(" f"),
			"SRANDMEMBER s -400",
			"EVAL k=redis.call('get','k')return{" + many("k,") + "} 0",
			"MULTI;" + many("GET k;") + "LMOVE from to LEFT LEFT;RPOPLPUSH to to;ZSCAN z 0;HSCAN h 0;SSCAN s 0;EXEC",
			"XREAD BLOCK 0 STREAMS" + many(" x") + many(" 0"),
		} {
			c, closed := s.dial(), admin.info(counter)
			allocated := bytesAllocated(func() {
				for request := range strings.SplitSeq(requests, ";") {
					words := strings.Fields(request)
					if words[0] == "EVAL" {
						words[1] = "local " + words[1]
					}
					c.send(words...)
					if words[0] == "XREAD" {
						eventually(t, func() bool { return admin.info("blocked_clients") == "1" }, "XREAD does not block")
						admin.do("XADD", "x", "*", "f", big)
					}
				}
				eventually(t, func() bool { return admin.info(counter) != closed }, "%.20s: the client stays connected", requests)
			})
			require.Less(t, allocated, uint64(copies/2)<<20, "%.20s", requests)
		}
		require.Equal(t, "[a]", admin.do("LRANGE", "to", "0", "-1"), "writes complete although their replies are dropped")

		admin.send("CLIENT", "REPLY", "SKIP")
		admin.send(strings.Fields("MGET" + many(" k"))...)
		require.Equal(t, "PONG", admin.do("PING"))
	}
}

func TestInflatedRepliesHaveADefaultLimit(t *testing.T) {
	c := serve(t, "script-memory-limit", "4mb").dial()
	c.do("SADD", "s", strings.Repeat("x", 1<<20))
	c.do("HSET", "h", "f", "v")
	c.do("ZADD", "z", "1", "m")
	for _, request := range []string{"SRANDMEMBER s -1000", "HRANDFIELD h -4000000000000000000 WITHVALUES", "ZRANDMEMBER z -1000000000"} {
		require.Equal(t, "-ERR reply is too long", c.do(strings.Fields(request)...))
	}
	require.Equal(t, "[m m]", c.do("ZRANDMEMBER", "z", "-2"))

	c.do("SETRANGE", "k", "1000000", "x")
	mget := append([]string{"EVAL", "return #redis.call('mget', unpack(KEYS))", "400"}, slices.Repeat([]string{"k"}, 400)...)
	require.Contains(t, c.do(mget...), "exceeds script-memory-limit")
	require.Equal(t, "1000001", c.do("EVAL", "return #redis.call('get', 'k')", "0"))
}

func TestBufferedWritesOfAScriptAreLimited(t *testing.T) {
	c := serve(t, "script-memory-limit", "1mb", "appendonly", "yes").dial()
	const script = "for i = 1, ARGV[1] do redis.call('set', i % ARGV[2], ('x'):rep(1e4)) end return 1"
	require.Contains(t, c.do("EVAL", script, "0", "10000", "1"), "exceed script-memory-limit")
	require.Equal(t, "1", c.do("EVAL", script, "0", "1000", "1000"), "a script may load more data than its limit")
}

func TestKeysBufferedForBlockedClientsAreLimited(t *testing.T) {
	s := serve(t, "script-memory-limit", "1mb")
	c := s.dial()
	const unreplicated = "redis.set_repl(redis.REPL_NONE) " // so that only key names are buffered
	require.Equal(t, "1", c.do("EVAL", unreplicated+"for i = 1, 1e5 do redis.call('xadd', i % 2, 'maxlen', 0, '*', 'f', 'v') end return 1", "0"))
	s.dial().send("BLPOP", "q", "0")
	awaitBlocked(s, true, 1)
	require.Contains(t, c.do("EVAL", unreplicated+"for i = 1, 1000 do redis.call('set', ('k'):rep(1e4), 1) end", "0"), "exceed script-memory-limit")
}
