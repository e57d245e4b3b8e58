//go:build integration

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

// takeJob declares one key, and derives another.
const takeJob = `EVAL "return redis.call('incr', 'jobs:' .. redis.call('incr', KEYS[1]))" 1 jobs:id`

func TestKeyGroupsOnSeveralShards(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 3, 0, "--cluster-key-group", "bull", "--cluster-key-group", "mail", "in:", "out:")
	a, b := f.dial(f.Nodes[0]), f.dial(f.Nodes[1])
	b.want("OK", "SET bull:early 1")
	// The owner of the key can learn the groups before the entry node does.
	f.Await("the configured groups", func() bool { return b.do("KEYGROUP LIST") == "[bull bull: mail in: out:]" })

	require.Contains(t, a.do(`EVAL "return redis.call('get', 'bq:1')" 2 bq:wait bq:active`), "KEYGROUP ADD bee-queue bq:")
	require.Contains(t, a.do(takeJob), "KEYGROUP ADD jobs jobs:")
	blocked, watcher := f.dial(f.Nodes[2]), f.dial(f.Nodes[2])
	blocked.send("BLPOP jobs:wait 0")
	watcher.want("OK", "WATCH jobs:1")
	a.want("1|OK", "DEL jobs:id", "KEYGROUP ADD jobs jobs:")
	b.want("1|1", takeJob, "RPUSH jobs:wait x")
	require.Equal(t, "[jobs:wait x]", blocked.next())
	watcher.want("OK|QUEUED|(nil)", "MULTI", "DEL jobs:1", "EXEC")
	require.Contains(t, a.do("KEYGROUP DEL jobs"), "would change")
	a.want("1", `EVAL "return redis.call('get', KEYS[2] .. 1)" 4 1700000000 jobs: "" `+strings.Repeat("a1", 16))
	for i, other := range []string{"{a}n", "{b}n", "{c}n", "user1"} {
		a.want(fmt.Sprintf("[%d 1]", i+1), `EVAL "return {redis.call('incr', KEYS[1]), redis.call('incr', KEYS[2])}" 2 jobs:n `+other)
	}
	a.want("OK|OK|[1 2 3]", "MSET in:{a} 1 {b} 2 {c} 3", "RENAME {c} out:{c}", "MGET in:{a} {b} out:{c}")
	a.want("1|[1]", "RPUSH jobs:list 1", "SORT jobs:list GET jobs:*")
	for _, tag := range []string{"{a}", "{b}", "{c}"} {
		const script = `EVAL "pcall(redis.call, 'incr', ARGV[1]) return redis.call('incr', ARGV[1])" `
		b.want("2|4|4", script+"0 n"+tag, script+`1 "" n`+tag, "GET n"+tag)
	}

	// A write that races with a change either moves with it or arrives in the new slot.
	for i := range 6 {
		key := fmt.Sprint("race", i, ":k")
		a.send(fmt.Sprintf("KEYGROUP ADD r%d race%d:", i, i))
		for range i * i * i {
			b.want("(nil)", "GET "+key)
		}
		b.want("OK", []string{"SET ", "MSET {a} 1 {b} 2 "}[i%2]+key+" v")
		require.Equal(t, "OK", a.next())
		a.want("v|1", "GET "+key, "DEL "+key)
	}

	backup, to := filepath.Join(t.TempDir(), "backup"), newForwarding(t, 3, 0)
	f.Tool("backup", f.Nodes[0].Addr(), backup)
	to.Tool("restore", to.Nodes[0].Addr(), backup, "--yes")
	queries := []string{"KEYGROUP LIST", "DBSIZE", "MGET bull:early in:{a} jobs:1", takeJob}
	to.dial(to.Nodes[1]).want(a.do(queries...), queries...)

	source := startPeer(t, proc.Redis(t))
	source.Must("MSET", "jobs:id", 7, "in:{a}", "imported", "plain", 1)
	to.Tool("import", to.Nodes[0].Addr(), "--from", source.Addr(), "--yes", "--flush", "--cutover", "--max-pause", "20s")
	to.dial(to.Nodes[1]).want("1|[1 imported]|4", takeJob, "MGET jobs:8 in:{a}", "DBSIZE")
}

func TestKeyGroupsBeforeSecondShard(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 3, 2, "--cluster-node-timeout", "2000", "--appendonly", "yes")
	primary, replica, away := f.Nodes[0], f.Nodes[1], f.Nodes[2]
	second, c := f.Join(f.add(), primary), f.dial(replica)
	c.want("1", takeJob)
	require.Equal(t, "[jobs jobs:]", primary.Do("KEYGROUP", "PROPOSALS"))
	move := []any{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot.OfString("jobs"), slot.OfString("jobs"), "NODE", second.ID}
	require.NotContains(t, primary.Do("INFO", "health"), "KEYGROUP")
	const refusal = `script [0-9a-f]{40} \(key .?"jobs:1.*KEYGROUP DISMISS.*KEYGROUP ADD jobs jobs:`
	require.Regexp(t, refusal, primary.Do(move...))
	require.Regexp(t, `(?s)script [0-9a-f]{40}.*KEYGROUP DISMISS.*KEYGROUP ADD jobs jobs:`, f.Tool("status", primary.Addr()))
	require.NotContains(t, primary.Do("INFO", "health"), "jobs:1", "the HTTP port shows findings without a login")

	f.Stop(away)
	var stop atomic.Bool
	var writer sync.WaitGroup
	jobs := 1
	writer.Go(func() {
		for ; !stop.Load(); jobs++ {
			reply := proc.Send(f.addr(primary), client.Options{}, []string{"EVAL", strings.Split(takeJob, `"`)[1], "1", "jobs:id"})
			assert.Equal(t, "1", proc.Text(reply[0]))
		}
	})
	replies := c.do("KEYGROUP ADD jobs jobs:", "KEYGROUP DEL jobs", "KEYGROUP ADD jobs jobs:")
	stop.Store(true)
	writer.Wait()
	require.Equal(t, "OK|OK|OK", replies)
	hasAll := func(n *proc.Node) {
		n.AwaitReply(strconv.Itoa(jobs+1), "CLUSTER", "COUNTKEYSINSLOT", slot.OfString("jobs"))
	}
	for _, n := range []*proc.Node{primary, replica, away.Start()} {
		hasAll(n)
	}

	// A data file brings its groups to a new cluster.
	primary.Must("SAVE")
	loading := proc.NewCluster(t).NewNode("--key-load-delay", "2000000000")
	loading.WriteFile("dump.rdb", primary.ReadFile("dump.rdb"))
	loading.Launch().AwaitOutput("The key groups are now [jobs jobs:]")
	f.Kill(loading)
	clone := proc.NewCluster(t).NewNode()
	clone.WriteFile("dump.rdb", primary.ReadFile("dump.rdb"))
	hasAll(clone.Start())
	clone.MustRetry("CLUSTER", "ADDSLOTSRANGE", 0, slot.OfString("jobs")-1, slot.OfString("jobs")+1, slot.Count-1)
	clone.AwaitReply("[jobs jobs:]", "KEYGROUP", "LIST")

	primary.AwaitReply("OK", move...)
	primary.AwaitReply("0", "DBSIZE")
	second.Restart()
	hasAll(second)
	c.want("1", takeJob)
}

// Dramatiq, Channels and Bull list their keys in scripts.
func TestScriptListsKeysOfItsSlot(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 3, 0)
	c := f.dial(f.Nodes[0])
	const (
		keys = `EVAL "return redis.call('keys', ARGV[1])" `
		scan = `EVAL "return redis.call('scan', 0, 'match', ARGV[1])" `
	)
	c.want("OK|OK", "KEYGROUP ADD dramatiq", "MSET dramatiq:acks.1 1 dramatiq:other 1 {a}1 1 {b}1 1 {c}1 1")
	for _, start := range []string{"dramatiq:acks.", "{a}", "{b}", "{c}"} {
		for _, args := range []string{"0 " + start + "*", "1 " + start + " " + start + "*"} {
			c.want("["+start+"1]|[0 ["+start+"1]]", keys+args, scan+args)
		}
	}
	c.want("OK|QUEUED|QUEUED|[OK [dramatiq:acks.1]]", "MULTI", "MSET {a}1 2 {b}1 2", keys+"1 dramatiq dramatiq:a*", "EXEC")
	for _, args := range []string{"0 *", "1 dramatiq drama*", "1 dramatiq {a}*"} {
		require.Contains(t, c.do(keys+args), "whole keyspace")
		require.Contains(t, c.do(scan+args), "whole keyspace")
	}
	f.Nodes[0].Must("CLUSTER", "SETSLOT", slot.OfString("b"), "MIGRATING", f.Nodes[1].ID)
	require.Contains(t, c.do(keys+"1 {b}1 {b}*"), "whole keyspace", "an open slot's keys may be on two shards")
}

func TestKeyGroupIsJournaledBeforeItsKeys(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 3, 0, "--cluster-node-timeout", "2000", "--appendonly", "yes")
	owner, late, c := f.Nodes[0], f.Nodes[1], f.dial(f.Nodes[2])
	late.Must("CLIENT", "PAUSE", 600_000, "WRITE") // a paused primary cannot journal, and so cannot vote
	c.send("KEYGROUP ADD b {a}")
	twoVotes := regexp.MustCompile(`ready\W+[0-9a-f]{40}\W+[0-9a-f]{40}`)
	owner.Await("has voted", func() bool {
		state, _ := os.ReadFile(owner.Path("nodes.conf.shared")) // it may not exist yet
		return twoVotes.Match(state)
	})
	owner.Must("CLIENT", "PAUSE", 600_000, "WRITE")
	late.Must("CLIENT", "UNPAUSE")
	require.Equal(t, "OK", c.next())
	owner.AwaitReply("[b {a}]", "KEYGROUP", "LIST")
	owner.Await("accepts the key", func() bool {
		return owner.Send([]string{"CLIENT", "UNPAUSE"}, []string{"SET", "{a}", "first"})[1].Err() == nil
	})
	owner.Stop()
	require.Regexp(t, `(?s)"committed":true.*first`, owner.ReadFile("appendonlydir/appendonly.aof.1.incr.aof"))
}

func TestRestoreChecksCapacityByTargetGroups(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 3, 0)
	c, backup := f.dial(f.Nodes[0]), filepath.Join(t.TempDir(), "backup")
	for _, tag := range []string{"{a}", "{b}", "{c}"} {
		c.want("8000001", "SETRANGE bull:"+tag+" 8000000 x")
	}
	f.Tool("backup", f.Nodes[0].Addr(), backup)
	c.want("OK|OK", "FLUSHALL SYNC", "KEYGROUP ADD bull")
	for _, n := range f.Nodes {
		n.Must("CONFIG", "SET", "repl-backlog-size", "1mb", "maxmemory", "20mb")
	}
	require.Contains(t, f.ToolFails("restore", f.Nodes[0].Addr(), backup, "--yes"), "If the estimate is wrong")
}

// Release 0.10.0 accepts characters after Unicode 15.0 if Go 1.27 has built it.
func TestGroupWithARecentCharacterIsConfiguredAndRestored(t *testing.T) {
	t.Parallel()
	const prefix = "\U0001FAE9:"
	source := newForwarding(t, 3, 0, "--cluster-key-group", "g", prefix)
	source.Nodes[0].AwaitReply("[g "+prefix+"]", "KEYGROUP", "LIST")
	source.dial(source.Nodes[0]).want("OK", "SET "+prefix+"1 kept")
	target := newForwarding(t, 3, 0)
	backup := filepath.Join(t.TempDir(), "backup")
	target.Tool("backup", source.Nodes[0].Addr(), backup)
	target.Tool("restore", target.Nodes[0].Addr(), backup, "--yes")
	target.Nodes[0].AwaitReply("[g "+prefix+"]", "KEYGROUP", "LIST")
	target.dial(target.Nodes[0]).want("kept", "GET "+prefix+"1")
}

func TestKeysDoNotMoveUnderAnArchiveOrInAStandby(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 3)
	a.follow()
	b.startFollower()
	a.must("MSET job:{a} 1 job:{b} 2 job:{c} 3")
	b.awaitCopy(a)
	require.Contains(t, a.Nodes[0].Do("KEYGROUP", "ADD", "b", "job:"), "continuous backup")
	require.Contains(t, b.Nodes[0].Do("KEYGROUP", "ADD", "b", "job:"), "standby")
	a.must("INCR job:{a}")
	b.awaitCopy(a)
}

func TestScriptWithoutProposalHoldsBackASecondShard(t *testing.T) {
	t.Parallel()
	f := newForwarding(t, 3, 2)
	primary := f.Nodes[0]
	f.dial(primary).want("0", `EVAL "return #redis.call('scan', 0)[2]" 0`)
	move := []any{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 0, "NODE", f.Join(f.add(), primary).ID}
	require.Regexp(t, "the whole keyspace.*KEYGROUP DISMISS.*needs a hash tag", primary.Do(move...))
	primary.Must("KEYGROUP", "DISMISS")
	require.Equal(t, "OK", primary.Do(move...))
}

func TestPatternScriptNamesItsGroup(t *testing.T) {
	t.Parallel()
	const purge = `EVAL "local n = 0 for _, k in ipairs(redis.call('keys', ARGV[1])) do n = n + redis.call('del', k) end return n" 0 site:posts:*`
	const advice = "KEYGROUP ADD site:posts site:posts:"
	one := newForwarding(t, 3, 2)
	one.dial(one.Nodes[0]).want("0", purge)
	require.Contains(t, one.Nodes[0].Do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 0, "NODE", one.Join(one.add(), one.Nodes[0]).ID), advice)

	f := newForwarding(t, 3, 0)
	c := f.dial(f.Nodes[0])
	c.want("OK", "MSET site:posts:1 a site:posts:2 b site:posts:3 c")
	require.Contains(t, c.do(purge), advice)
	c.want("OK|3", advice, purge)
}

func TestAMisspelledGroupIsRefusedButAStoredOneIsKept(t *testing.T) {
	t.Parallel()
	source := newForwarding(t, 3, 0, "--cluster-key-group", "arq", "arq:*", "--cluster-key-group", "bull")
	n := source.Nodes[0]
	n.AwaitReply("[bull bull:]", "KEYGROUP", "LIST")
	require.Contains(t, source.Tool("status", n.Addr()), `write "arq:" instead of "arq:*"`)
	require.Contains(t, n.Do("KEYGROUP", "ADD", "arq", "arq:*"), `write "arq:"`)

	const groups = "[arq arq:* bull bull:]"
	n.MustRetry("KEYGROUP", "ADD", "arq arq:*")
	n.Restart()
	n.AwaitReply(groups, "KEYGROUP", "LIST")
	source.AwaitHealthy(n)

	target := newForwarding(t, 3, 0)
	backup := filepath.Join(t.TempDir(), "backup")
	target.Tool("backup", n.Addr(), backup)
	target.Tool("restore", target.Nodes[0].Addr(), backup, "--yes")
	target.Nodes[0].AwaitReply(groups, "KEYGROUP", "LIST")
}
