//go:build integration

package oneserver

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/lua"
)

func testFullShardRunsScriptsThatFreeMemory(t *testing.T, c *cluster) {
	entry := c.at(1)
	entry.MustRetry("RPUSH", "b", "first", "second")
	c.Nodes[0].Must("CONFIG", "SET", "maxmemory", 1)
	defer c.Nodes[0].Must("CONFIG", "SET", "maxmemory", 0)
	run := func(script string) string { return entry.Do("EVAL", script, 2, "b", "a") }
	const take = "return redis.call('rpush', KEYS[2], redis.call('lpop', KEYS[1]))"
	require.Equal(t, "1", run(take))
	require.Contains(t, run("return redis.call('rpush', KEYS[1], 'x')"), "OOM")
	require.Contains(t, run("#!lua\n"+take), "OOM")
	require.Equal(t, "[second]", entry.Do("LRANGE", "b", 0, -1))
	require.Equal(t, "2", run("#!lua flags=allow-oom\nreturn redis.call('rpush', KEYS[1], 'x')"))
	require.Equal(t, "2", run("return redis.call('del', KEYS[1], KEYS[2])"))
}

func testScriptFlushReachesAllEntryNodes(t *testing.T, c *cluster) {
	const script, digest = "return 1", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
	conn := c.at(1).Dial()
	for _, unused := range []string{"c", "a"} {
		require.Equal(t, "1", ask(t, conn, "EVAL", script, 1, "a"))
		require.Equal(t, "1", ask(t, conn, "EVALSHA", digest, 1, "b"))
		c.at(2).Must("SCRIPT", "FLUSH")
		require.Regexp(t, "^-NOSCRIPT", ask(t, conn, "EVALSHA", digest, 1, unused))
	}
}

func testRedirectedScriptsCountNoError(t *testing.T, c *cluster) {
	c.at(1).Must("CONFIG", "RESETSTAT")
	for _, key := range []string{"a", "b", "c"} {
		for _, call := range []string{"call", "pcall"} {
			require.Equal(t, "0", c.at(1).Do("EVAL", "return redis."+call+"('EXISTS', ARGV[1])", 0, "{"+key+"}none"))
		}
	}
	for _, n := range c.Nodes {
		require.Zero(t, n.Number("total_error_replies"))
		require.NotRegexp(t, `(failed|rejected)_calls=[1-9]`, n.Must("INFO", "commandstats"))
	}
}

// generateScripts sends each of n new scripts with EVAL for one key, and then with EVALSHA for each of the three shards.
func generateScripts(t *testing.T, endpoint *proc.Node, first, n int) {
	var requests [][]string
	for i := first; i < first+n; i++ {
		text := fmt.Sprint("return ", i)
		requests = append(requests, []string{"EVAL", text, "1", "a"})
		for _, key := range []string{"a", "b", "c"} {
			requests = append(requests, []string{"EVALSHA", lua.Digest([]byte(text)), "1", key})
		}
	}
	for i, reply := range endpoint.Send(requests...) {
		require.Equal(t, strconv.Itoa(first+i/4), proc.Text(reply), requests[i])
	}
}

func TestOnlyLoadedScriptsArePinned(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--appendonly", "yes")
	owner, endpoint := c.Nodes[0], c.at(1)
	evaluated := lua.Digest([]byte("return 'evaluated'"))
	endpoint.Must("EVAL", "return 'evaluated'", 1, "a")
	endpoint.Must("EVAL", "return 'loaded'", 1, "a")
	loaded := endpoint.Must("SCRIPT", "LOAD", "return 'loaded'")
	generateScripts(t, endpoint, 0, 1100) // more than an entry node remembers
	for _, n := range c.Nodes {
		require.LessOrEqual(t, n.Number("number_of_cached_scripts"), 2*500+1)
	}

	t.Log("a new owner gets both kinds of script from the entry node")
	owner.Restart()
	c.AwaitReady()
	endpoint.Must("EVAL", "return 'evaluated'", 1, "a")
	replies := endpoint.Send([]string{"MULTI"}, []string{"EVALSHA", evaluated, "1", "b"}, []string{"EVALSHA", loaded, "1", "b"}, []string{"EXEC"})
	require.Equal(t, "[evaluated loaded]", proc.Text(replies[3]))
	generateScripts(t, endpoint, 2000, 600)
	require.Equal(t, "[0 1]", owner.Do("SCRIPT", "EXISTS", evaluated, loaded))

	t.Log("EVAL makes an evicted script available on every shard again")
	endpoint.Must("EVAL", "return 'evaluated'", 1, "a")
	require.Equal(t, "evaluated", endpoint.Do("EVALSHA", evaluated, 1, "b"))

	t.Log("a few hundred scripts stay")
	generateScripts(t, endpoint, 3000, 400)
	for i := 3000; i < 3400; i += 7 {
		require.Equal(t, strconv.Itoa(i), endpoint.Do("EVALSHA", lua.Digest(fmt.Append(nil, "return ", i)), 1, "b"))
	}
}

// An application's script may be rare on one shard, where a standalone server would see it constantly and keep it.
func TestScriptInUseSurvivesGeneratedOnes(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0)
	endpoint, keys := c.at(1), []string{"a", "b", "c"}
	digest := lua.Digest([]byte("return 'reused'"))
	conn := endpoint.Dial() // a new connection could use another link, which would load the script again
	callOnEachShard := func() {
		for _, key := range keys {
			require.Equal(t, "reused", ask(t, conn, "EVALSHA", digest, 1, key), key)
		}
	}
	endpoint.Must("EVAL", "return 'reused'", 1, "a")
	callOnEachShard()
	var generated [][]string
	for i := range 600 * len(keys) {
		generated = append(generated, []string{"EVAL", fmt.Sprint("return ", i), "1", keys[i%len(keys)]})
	}
	endpoint.Send(generated...)
	callOnEachShard()
	for _, n := range c.Nodes {
		require.Equal(t, 501, n.Number("number_of_cached_scripts"))
	}

	t.Log("the generated scripts are reused too")
	endpoint.Must("EVAL", "return 'reused'", 1, "a") // the entry node has forgotten it
	callOnEachShard()
	for first := 2000; first < 4200; first += 100 {
		generateScripts(t, endpoint, first, 100)
		require.Equal(t, "reused", ask(t, conn, "EVALSHA", digest, 1, "a"))
	}
	callOnEachShard()
}

// The owner evicts a script while its entry node sees no other one.
func TestEntryNodeSuppliesEvictedScripts(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0, "--event-loops", "1")
	owner, conn := c.Nodes[0], c.at(1).Dial()
	const count = "return redis.call('INCR', KEYS[1])"
	call := "EVALSHA " + lua.Digest([]byte(count)) + " 1 b"
	require.Equal(t, "1", ask(t, conn, "EVAL", count, 1, "b"))
	require.Equal(t, "2", replyTo(c.at(1), call))
	unknown := "EVALSHA " + strings.Repeat("0", 40) + " 1 b"
	for i, step := range []struct{ requests, want string }{
		{"GET b;" + call + ";GET b;" + call, `^2;3;3;4$`},
		{"MULTI;INCR b;" + call + ";EXEC", `;\[5 6\]$`},
		{"MULTI;" + unknown + ";" + call + ";EXEC", `;\[-NOSCRIPT[^;]* 7\]$`},
		{"WATCH b;MULTI;" + call + ";EXEC", `;\[8\]$`},
		{call + ";" + unknown + ";" + call, `^9;-NOSCRIPT[^;]*;10$`},
	} {
		generateScripts(t, c.at(2), 1000*i, 501)
		require.Equal(t, "[0]", owner.Do("SCRIPT", "EXISTS", lua.Digest([]byte(count))))
		var requests [][]string
		for request := range strings.SplitSeq(step.requests, ";") {
			requests = append(requests, strings.Fields(request))
		}
		var got []string
		for _, reply := range c.at(1).Send(requests...) {
			got = append(got, proc.Text(reply))
		}
		require.Regexp(t, step.want, strings.Join(got, ";"), step.requests)
	}

	t.Log("a transaction calls more scripts than its owner caches")
	transaction := [][]string{{"MULTI"}}
	var want []string
	for i := range 600 {
		text := fmt.Sprint("return -", i+1)
		want = append(want, ask(t, conn, "EVAL", text, 1, "a"))
		transaction = append(transaction, []string{"EVALSHA", lua.Digest([]byte(text)), "1", "b"})
	}
	for range 2 {
		replies := c.at(1).Send(append(transaction, []string{"EXEC"})...)
		require.Equal(t, fmt.Sprint(want), proc.Text(replies[len(replies)-1]))
	}
	require.LessOrEqual(t, owner.Number("number_of_cached_scripts"), 2*500)

	t.Log("an owner lacks a script that was loaded through another entry node")
	loaded := c.at(2).Must("SCRIPT", "LOAD", "return 'loaded'")
	owner.Must("SCRIPT", "FLUSH")
	require.Equal(t, "loaded", ask(t, conn, "EVALSHA", loaded, 1, "b"))

	t.Log("a script that does not compile stays unknown")
	require.Regexp(t, "^-ERR", ask(t, conn, "EVAL", "return (", 1, "b"))
	require.Regexp(t, "^-NOSCRIPT", ask(t, conn, "EVALSHA", lua.Digest([]byte("return (")), 1, "b"))
}

func TestLoadedScriptsSurviveARollingRestart(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 0)
	digest := c.at(0).Must("SCRIPT", "LOAD", "return 'loaded'")
	hasScript := func(n *proc.Node) bool { return n.Do("SCRIPT", "EXISTS", digest) == "[1]" }
	for _, n := range c.Nodes {
		n.Restart()
		c.AwaitReady()
		c.AwaitAll("has the script", hasScript)
	}

	t.Log("a call waits while the entry node, which owns its key, has no answer from the others")
	c.Nodes[0].Stop()
	c.Nodes[1].Must("CLIENT", "PAUSE", 2000, "ALL")
	c.Nodes[2].Must("CLIENT", "PAUSE", 2000, "ALL")
	c.Nodes[0].Start()
	c.at(0).MustRetry("GET", "b")
	require.Equal(t, "loaded", c.at(0).Do("EVALSHA", digest, 1, "b"))
	c.AwaitReady()

	t.Log("a new member gets the script")
	c.Tool("add-node", c.newNode().Start().Addr(), c.Nodes[0].Addr(), "--yes")
	c.AwaitAll("has the script", hasScript)
}
