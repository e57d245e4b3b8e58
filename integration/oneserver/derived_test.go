//go:build integration

package oneserver

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// followLinks reads a chain of keys, each of which names the next, so each run learns one of them.
const followLinks = `redis.call('incr', KEYS[2])
local key = redis.call('get', KEYS[1])
while key and key ~= 'end' do key = redis.call('get', key) end
return key`

func link(endpoint *proc.Node, length int) {
	previous := "a"
	for i := range length {
		endpoint.Must("SET", previous, fmt.Sprint("{a}", i))
		previous = fmt.Sprint("{a}", i)
	}
	endpoint.Must("SET", previous, "end")
}

func TestScriptsAcrossShardsUseDerivedKeys(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0)
	endpoint := c.at(1)
	run := func(name string, test func(*testing.T)) {
		endpoint.Must("FLUSHALL")
		t.Run(name, test)
	}
	run("many keys, with effects and messages once", func(t *testing.T) {
		const script = `for _, key in ipairs(KEYS) do
  for i = 1, tonumber(redis.call('incr', key)) + 2 do redis.call('incr', '{' .. key .. '}' .. i) end
end
redis.call('spublish', '{a}channel', 'x')
return redis.call('publish', 'news', ARGV[1])`
		listener, call := c.at(2).Dial(), []any{"EVAL", script, 100, "a"}
		ask(t, listener, "SUBSCRIBE", "news")
		for i := range 99 {
			call = append(call, fmt.Sprint("lock", i))
		}
		for _, round := range []string{"first", "second"} {
			require.Equal(t, "1", endpoint.Do(append(call, round)...))
			message, err := listener.Receive()
			require.NoError(t, err)
			require.Equal(t, round, message.Elems[2].Text())
		}
		require.Equal(t, "[2 2 2 1 (nil)]", endpoint.Do("MGET", "lock7", "{lock7}1", "{lock7}3", "{lock7}4", "{lock7}5"))
	})
	run("eight attempts", func(t *testing.T) {
		link(endpoint, 7)
		require.Equal(t, "end", endpoint.Do("EVAL", followLinks, 2, "a", "b"))
		link(endpoint, 8)
		require.Regexp(t, `^-CROSSSLOT.*After 8 attempts.*"\{a\}7".*key group`, endpoint.Do("EVAL", followLinks, 2, "a", "b"))
		require.Equal(t, "1", endpoint.Do("GET", "b"))
	})
	run("the time limit covers all attempts", func(t *testing.T) {
		const slow = "local began = os.clock() while os.clock() - began < 1 do end\n"
		link(endpoint, 7)
		require.Regexp(t, "more than 5 seconds.*key group", endpoint.Do("EVAL", slow+followLinks, 2, "a", "b"))
		require.Equal(t, "0", endpoint.Do("EXISTS", "b"))
	})
	run("a loop over a key without a copy ends", func(t *testing.T) {
		endpoint.Must("SET", "{a}ready", 1)
		require.Equal(t, "1", endpoint.Do("EVAL_RO", "while not redis.call('get', '{a}ready') do end return 1", 2, "a", "b"))
	})
	run("a trial's errors do not count", func(t *testing.T) {
		endpoint.Must("SET", "{a}name", "{b}other")
		require.Equal(t, "1", endpoint.Do("EVAL", "return redis.call('incr', redis.call('get', '{a}name') or 'c')", 2, "a", "b"))
	})
	run("other slots and whole slots stay refused", func(t *testing.T) {
		for _, call := range []string{"'get', 'c'", "'keys', '{a}*'", "'scan', 0, 'match', '{a}*'", "'sort', '{a}l', 'by', '{a}*'"} {
			require.Regexp(t, "^-CROSSSLOT.*no effect", endpoint.Do("EVAL", "redis.call('set', '{a}x', 1) redis.pcall("+call+")", 2, "a", "b"))
		}
		require.Equal(t, "0", endpoint.Do("DBSIZE"))
	})
	run("SORT does not run on copies that lack the keys of its pattern", func(t *testing.T) {
		endpoint.Must("RPUSH", "{a}list", 1)
		endpoint.Must("SET", "{a}name1", "x")
		store := []string{"SORT", "{a}list", "GET", "{a}name*", "STORE", "b"}
		require.Regexp(t, "^-CROSSSLOT", endpoint.Do(store))
		require.Regexp(t, "^-CROSSSLOT", proc.Text(endpoint.Send([]string{"MULTI"}, store, []string{"EXEC"})[2]))
		require.Equal(t, "1", endpoint.Do("SORT", "{a}list", "BY", "nosort", "GET", "#", "STORE", "b"))
		execAfterSort := func(command string) string {
			replies := endpoint.Send([]string{"MULTI"}, strings.Fields("SORT {a}list BY nosort GET {a}data:*"), strings.Fields(command), []string{"EXEC"})
			return proc.Text(replies[3])
		}
		require.NotContains(t, execAfterSort("SUNION {a}set {b}set"), "CROSSSLOT", "the pattern cannot match a copied key")
		require.Contains(t, execAfterSort("SUNIONSTORE {a}data:set {b}set"), "CROSSSLOT")
	})
	run("copies count toward the size limit", func(t *testing.T) {
		endpoint.Must("SET", "{a}large", strings.Repeat("x", 3<<20))
		endpoint.Must("CONFIG", "SET", "cluster-cross-shard-max-size", "1mb")
		defer endpoint.Must("CONFIG", "SET", "cluster-cross-shard-max-size", "64mb")
		require.Contains(t, endpoint.Do("EVAL", "return redis.call('strlen', '{a}large')", 2, "a", "b"), "cluster-cross-shard-max-size")
	})
	run("the order within a transaction", func(t *testing.T) {
		double := []string{"EVAL", "return redis.call('incrby', '{a}n', redis.call('get', '{a}n'))", "2", "a", "b"}
		replies := endpoint.Send([]string{"MULTI"}, []string{"SET", "{a}n", "3"}, double, []string{"INCR", "{a}n"}, double,
			[]string{"GET", "{a}n"}, []string{"EXEC"})
		require.Equal(t, "[OK 6 7 14 14]", proc.Text(replies[6]))
		replies = endpoint.Send([]string{"MULTI"}, []string{"GET", "{a}n"}, double, []string{"GET", "{a}n"}, []string{"EXEC"})
		require.Equal(t, "[14 28 28]", proc.Text(replies[4]))
	})
	run("another database", func(t *testing.T) {
		require.Equal(t, "1", endpoint.Do("EVAL", "redis.call('select', 1) return redis.call('incr', KEYS[1])", 2, "a", "b"))
		require.Equal(t, "1", endpoint.DoIn(1, "GET", "a"))
		require.Equal(t, "0", endpoint.Do("DBSIZE"))
	})
	run("concurrent clients derive keys from one counter", func(t *testing.T) {
		const clients, calls = 20, 10
		var all sync.WaitGroup
		for range clients {
			all.Go(func() {
				for range calls {
					assert.Equal(t, "1", endpoint.Do("EVAL", "return redis.call('incr', '{b}' .. redis.call('incr', KEYS[1]))", 2, "a", "b"))
				}
			})
		}
		all.Wait()
		require.Equal(t, strconv.Itoa(1+clients*calls), endpoint.Do("DBSIZE"))
	})
}

func TestGuardKnowsTheScriptsOfReplicas(t *testing.T) {
	t.Parallel()
	c := newReaderCluster(t)
	for range 3 {
		c.newNode().Start()
	}
	c.form(1)
	primary, replica := c.Nodes[0], c.Nodes[1]
	target := c.Join(c.newNode().Start(), primary)
	refusal := func() string {
		reply := primary.Do("CLUSTER", "SETSLOT", 0, "MIGRATING", target.ID)
		if reply == "OK" {
			primary.Must("CLUSTER", "SETSLOT", 0, "STABLE")
		}
		return reply
	}
	replica.Await("serves scripts", func() bool {
		c.readers[replica].Must("EVAL_RO", "return 1", 1, "a")
		return replica.Number("endpoint_reader_local_reads") > 0
	})
	call := []any{"EVAL_RO", "return redis.call('exists', KEYS[2], 'jobs:total')", 70}
	for i := range 70 {
		call = append(call, fmt.Sprint("jobs:{x}", i))
	}
	c.readers[replica].Must(call...)
	primary.Await("knows the script", func() bool { return refusal() != "OK" })
	require.Regexp(t, "jobs:total.*KEYGROUP ADD jobs jobs:", refusal())
	require.NotContains(t, primary.Do("KEYGROUP", "PROPOSALS"), "jobs", "the script has run only on the replica")

	t.Log("a replica that does not answer is skipped")
	replica.Freeze()
	primary.Await("skips the replica", func() bool { return refusal() == "OK" })
	replica.Signal(syscall.SIGCONT)
	primary.Await("hears from the replica", func() bool { return refusal() != "OK" })

	t.Log("an undeclared key in a declared slot counts too, because its name may never settle")
	c.at(0).Must("EVAL", "return redis.call('get', '{b}' .. redis.call('time')[2])", 2, "a", "b")
	replica.Freeze()
	primary.Await("skips the replica", func() bool { return !strings.Contains(refusal(), "jobs:total") })
	require.Contains(t, refusal(), "{b}")
	replica.Signal(syscall.SIGCONT)

	primary.Must("KEYGROUP", "DISMISS")
	require.Equal(t, "OK", refusal())
}
