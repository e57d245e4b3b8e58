//go:build !portable

package node

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
)

// withCPUs gives the test the default event loops of a machine. The test must not be parallel.
func withCPUs(t *testing.T, cpus int) {
	t.Setenv("SEXTANT_EVENT_LOOPS", "")
	t.Setenv("SEXTANT_TEST_MOVE_CONNECTIONS", "")
	before := processors
	processors = cpus
	t.Cleanup(func() { processors = before })
}

func TestDefaultLoops(t *testing.T) {
	for cpus, loops := range map[int]int{1: 1, 3: 1, 4: 3, 8: 6, 16: 12, 64: 32} {
		withCPUs(t, cpus)
		require.Equal(t, loops, loopCount(&config.Values{IOThreads: 1}), "%d CPUs", cpus)
	}
	c := serve(t, "event-loops", "3").dial()
	require.Equal(t, []string{"3", "0"}, []string{c.info("event_loops_active"), c.info("event_loop_moves")})
}

func TestMaxmemoryLimitsTheDefaultLoops(t *testing.T) {
	withCPUs(t, 64)
	for megabytes, loops := range map[int64]int{1: 6, 20: 6, 100: 12, 256: 32, 1 << 20: 32} {
		v := &config.Values{MaxMemory: megabytes << 20}
		require.Equal(t, loops, loopCount(v), "%d MB", megabytes)
		require.Equal(t, reservedFiles(&config.Values{}), reservedFiles(v))
	}
	require.Equal(t, 20, loopCount(&config.Values{MaxMemory: 1 << 20, EventLoops: 20}))
	require.Equal(t, 20, loopCount(&config.Values{MaxMemory: 1 << 20, IOThreads: 20}))
	withCPUs(t, 4)
	require.Equal(t, 3, loopCount(&config.Values{MaxMemory: 1 << 20}))
}

func TestLogNamesLoopsThatTakeMuchOfMaxmemory(t *testing.T) {
	var out strings.Builder
	log := logging.New(&out, "", "notice", false)
	warnOfLoopMemory(log, 32, 0)
	warnOfLoopMemory(log, 32, 256<<20)
	warnOfLoopMemory(log, 6, 1<<20)
	require.Empty(t, out.String())
	warnOfLoopMemory(log, 32, 20<<20)
	require.Contains(t, out.String(), "The 32 event loops take about 16 MB")
	require.Contains(t, out.String(), "'event-loops 6'")
}

func TestGatheredClientsAreServedBesideAScript(t *testing.T) {
	withCPUs(t, 8)
	s := serve(t, "busy-reply-threshold", "0") // the script's loop never serves others
	script, other, subscriber, blocked := s.dial(), s.dial(), s.dial(), s.dial()
	subscriber.do("SUBSCRIBE", "news")
	eventually(t, func() bool {
		for _, c := range []*client{script, subscriber, blocked} {
			c.do("PING")
		}
		return other.info("event_loops_active") == "1" && other.info("event_loop_moves") != "0"
	}, "the clients have gathered")
	blocked.send("BLPOP", "list", "0")
	eventually(t, func() bool { return other.info("blocked_clients") == "1" }, "the client is blocked")

	t.Cleanup(s.disp.EndScripts)
	script.send("EVAL_RO", endless, "1", "{a}")
	eventually(t, s.disp.ScriptAlive, "the script runs")
	require.Equal(t, "1", other.do("INCR", "b"))
	require.Equal(t, "1", other.do("PUBLISH", "news", "text"))
	require.Equal(t, "[message news text]", subscriber.read())
	require.Equal(t, "1", other.do("RPUSH", "list", "job"))

	s.disp.EndScripts()
	script.read()
	require.Equal(t, "[list job]", blocked.read())
}

func TestASlowScriptIsKilledWithTheDefaultLoops(t *testing.T) {
	withCPUs(t, 8)
	s := serve(t, "busy-reply-threshold", "50")
	runner := s.dial()
	runner.do("PING")
	slow(t, s, busyScript, runner, "EVAL", endless, "1", "key")
	require.Equal(t, "OK", s.dial().do("SCRIPT", "KILL"))
	require.Contains(t, runner.read(), "Script killed by user with SCRIPT KILL")
}

func TestIdleLoopsExpireTheirKeys(t *testing.T) {
	withCPUs(t, 8)
	c := serve(t).dial()
	c.do("EVAL", "for i = 1, 2000 do redis.call('SET', i, 'v', 'PX', 20) end", "0")
	eventually(t, func() bool { return c.info("expired_keys") == "2000" }, "all keys have expired")
}
