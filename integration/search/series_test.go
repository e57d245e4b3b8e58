//go:build integration

package search

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/slot"
)

// meters are series that get the value 1 at each millisecond, with a rule that sums buckets of three.
type meters struct {
	names []string
	added int // samples of each
}

func createMeters(n *proc.Node, count int, format string) *meters {
	m := new(meters)
	for i := range count {
		name := fmt.Sprintf(format, i)
		m.names = append(m.names, name)
		n.MustRetry("TS.CREATE", name, "CHUNK_SIZE", 48, "LABELS", "kind", "raw")
		n.MustRetry("TS.CREATE", name+":sums", "LABELS", "kind", "sums")
		n.MustRetry("TS.CREATERULE", name, name+":sums", "AGGREGATION", "sum", 3)
	}
	return m
}

// add gives each meter a sample, in turn with a pipeline, a transaction, one command and a script.
func (m *meters) add(t *testing.T, n *proc.Node) {
	var adds [][]string
	madd := []string{"TS.MADD"}
	for _, name := range m.names {
		adds = append(adds, proc.Words("TS.ADD", name, m.added, 1))
		madd = append(madd, adds[len(adds)-1][1:]...)
	}
	switch m.added % 4 {
	case 1:
		adds = append(append([][]string{{"MULTI"}}, adds...), []string{"EXEC"})
	case 2:
		adds = [][]string{madd}
	case 3:
		const script = "for _, key in ipairs(KEYS) do redis.call('TS.ADD', key, ARGV[1], 1) end"
		adds = [][]string{proc.Words("EVAL", script, len(m.names), m.names, m.added)}
	}
	for _, reply := range n.Send(adds...) {
		assert.NotRegexp(t, `-[A-Z]{3}`, proc.Text(reply))
	}
	m.added++
}

// check requires that no bucket has lost a sample.
func (m *meters) check(n *proc.Node) {
	reply := n.MustReply(strings.Fields("TS.MRANGE - + LATEST AGGREGATION sum 1000000000 FILTER kind=sums"))
	require.Len(n.T, reply.Elems, len(m.names))
	for _, s := range reply.Elems {
		require.Equal(n.T, fmt.Sprintf("[[0 %d]]", m.added), proc.Text(s.Elems[2]), s.Elems[0].Text())
	}
}

// during writes and queries until move has returned.
func (m *meters) during(t *testing.T, writer, reader *proc.Node, move func()) {
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	clients.Go(func() {
		for ctx.Err() == nil && !t.Failed() {
			m.add(t, writer)
		}
	})
	clients.Go(func() {
		for ctx.Err() == nil && !t.Failed() {
			reply := reader.Reply("TS.QUERYINDEX", "kind=(raw,sums)")
			assert.Len(t, reply.Elems, 2*len(m.names), "%.200s", proc.Text(reply))
		}
	})
	move()
}

func TestStandaloneRulesSurviveFilesAndSyncs(t *testing.T) {
	t.Parallel()
	start := func(directives ...string) *proc.Node {
		n := proc.NewNode(t, proc.Words("--save", "", "--enable-debug-command", "yes", "--repl-diskless-sync-delay", 0, directives)...)
		n.Env = proc.DefaultLoops()
		return n.Start()
	}
	primary := start("--appendonly", "yes", "--aof-use-rdb-preamble", "no")
	var all []*meters
	for i := range 4 {
		all = append(all, createMeters(primary, 40, fmt.Sprint("m", i, ":%d")))
	}
	write := func(rounds int) {
		var clients sync.WaitGroup
		for _, m := range all {
			clients.Go(func() {
				for range rounds {
					m.add(t, primary)
				}
			})
		}
		clients.Wait()
	}
	check := func(n *proc.Node) {
		sum := meters{added: all[0].added}
		for _, m := range all {
			sum.names = append(sum.names, m.names...)
		}
		sum.check(n)
	}
	write(20)
	replica := start("--replicaof", primary.Host, fmt.Sprint(primary.Port))
	primary.Must("BGREWRITEAOF")
	write(50)
	primary.AwaitAOF()
	replica.AwaitCaughtUp(primary)
	write(51)
	replica.AwaitCaughtUp(primary)
	check(replica)
	require.Equal(t, primary.Must("DEBUG", "DIGEST"), replica.Must("DEBUG", "DIGEST"))
	primary.Restart()
	write(5)
	check(primary)

	primary.Must("RESTORE", "m0:0", 0, primary.Must("DUMP", "m0:0"), "REPLACE")
	require.Contains(t, primary.Must("TS.INFO", "m0:0"), "rules []", "as in Redis, DUMP omits rules")
}

func TestRulesAndQueriesSurviveSlotMoves(t *testing.T) {
	t.Parallel()
	c, endpoints := startShards(t, "--cluster-endpoint-retry-timeout", fmt.Sprint(proc.Patience.Milliseconds()))
	m := createMeters(endpoints[0], 60, "{b}%d")
	m.names = append(m.names, createMeters(endpoints[0], 3, "{a%d}").names...)
	load(endpoints[0], 20_000, func(i int) []string { return proc.Words("SET", fmt.Sprint("{b}filler", i), i) }) // the copy takes many steps
	tag := int(slot.OfString("b"))
	m.during(t, endpoints[0], c.Nodes[2], func() { clustertest.Reshard(c, c.Nodes[0], c.Nodes[1], tag+1) })
	require.Equal(t, "0", c.Nodes[0].Must("CLUSTER", "COUNTKEYSINSLOT", tag))
	m.check(endpoints[1])

	from, to := c.Nodes[1], c.Nodes[0]
	to.Must("CLUSTER", "SETSLOT", tag, "IMPORTING", from.Must("CLUSTER", "MYID"))
	from.Must("CLUSTER", "SETSLOT", tag, "MIGRATING", to.Must("CLUSTER", "MYID"))
	from.Must("MIGRATE", to.Host, to.Port, "", 0, 60_000, "KEYS", "{b}0:sums", "{b}1")
	require.Regexp(t, "^-TRYAGAIN", from.Do("TS.ADD", "{b}0", 1_000_000, 1))
	require.Regexp(t, "TRYAGAIN", from.Do("EVAL", "return redis.call('TS.ADD', KEYS[1], 1000000, 1)", 1, "{b}0"))
	require.Regexp(t, "^-TRYAGAIN", proc.Text(to.Send([]string{"ASKING"}, proc.Words("TS.ADD", "{b}1", 1_000_000, 1))[1]))
	require.Len(t, endpoints[2].MustReply("TS.MGET", "FILTER", "kind=(raw,sums)").Elems, 2*len(m.names))
	c.Tool("fix", from.Addr(), "--yes")
	for range 4 {
		m.add(t, endpoints[2])
	}
	m.check(endpoints[2])
}

func TestRulesStayInOneSlot(t *testing.T) {
	t.Parallel()
	c, endpoints := startShards(t)
	e := endpoints[0]
	m := createMeters(e, 1, "{b}%d")
	e.Must("TS.CREATE", "{a}")
	for _, n := range []*proc.Node{e, c.Nodes[0]} {
		require.Regexp(t, "^-CROSSSLOT.*hash tag or key group", n.Do("TS.CREATERULE", "{b}0", "{a}", "AGGREGATION", "sum", 1))
	}
	require.Regexp(t, "^-CROSSSLOT.*compaction rule", e.Do("RENAME", "{b}0:sums", "{a}"))
	e.Must("KEYGROUP", "ADD", "g", "g:")
	grouped := createMeters(e, 1, "g:%d")
	require.Regexp(t, "compaction rule", e.Do("KEYGROUP", "ADD", "h", "g:0:"))
	m.names = append(m.names, grouped.names...)
	for range 4 {
		m.add(t, e)
	}
	// The copy must see the write to its source, although they share no key.
	replies := e.Send([]string{"MULTI"}, proc.Words("TS.MADD", "{b}0", 9, 0, "g:0", 9, 0), proc.Words("COPY", "{b}0:sums", "{a}copy"), []string{"EXEC"})
	require.Equal(t, "[[9 9] 1]", proc.Text(replies[3]))
	require.Equal(t, "[[0 3] [3 1]]", e.Must("TS.RANGE", "{a}copy", "-", "+"))
	e.Must("DEL", "{a}copy")
	m.check(e)
	// A destination leads to its source, and that to a second destination.
	e.Must("TS.CREATE", "{b}0:peaks")
	e.Must("TS.CREATERULE", "{b}0", "{b}0:peaks", "AGGREGATION", "max", 3)
	require.Equal(t, "1", e.Do("COPY", "{b}0:sums", "{a}copy"))
}

func TestLoadedRulesAcrossSlotsAreReported(t *testing.T) {
	t.Parallel()
	standalone := proc.NewNode(t, "--save", "").Start()
	m := createMeters(standalone, 2, "g:%d")
	createMeters(standalone, 1, "{tagged}%d")
	standalone.Must("TS.ALTER", "{tagged}0:sums", "LABELS", "kind", "other")
	standalone.Shutdown("SAVE")

	n := proc.NewNode(t, "--save", "", "--appendonly", "no", "--cluster-enabled", "yes").Start()
	n.Must("CLUSTER", "ADDSLOTS", 0) // a new node would refuse the file
	n.Shutdown("NOSAVE")
	n.WriteFile("dump.rdb", standalone.ReadFile("dump.rdb"))
	n.Start()
	n.AwaitOutput("The loaded data has 2, such as the one from g:")
	var claims [][]string // the node has claimed the slots of its keys
	for s := range slot.Count {
		claims = append(claims, proc.Words("CLUSTER", "ADDSLOTS", s))
	}
	n.Send(claims...)
	n.MustRetry("KEYGROUP", "ADD", "g", "g:")
	m.add(t, n)
	m.check(n)
}

func TestIncrementsNeedNoReadPermission(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--save", "").Start()
	n.Must("ACL", "SETUSER", "writer", "+@all", "%W~m:*")
	for _, name := range []string{"TS.INCRBY", "TS.DECRBY"} {
		require.Equal(t, "OK", n.Do("ACL", "DRYRUN", "writer", name, "m:1", 1))
	}
}

func TestLabelQueriesRespectKeyPermissionsAndDatabases(t *testing.T) {
	t.Parallel()
	_, endpoints := startShards(t, "--cluster-databases", "2")
	e := endpoints[0]
	e.Must("TS.ADD", "mine", 1, 1, "LABELS", "owner", "me", "all", "1")
	e.Must("TS.ADD", "theirs", 1, 1, "LABELS", "all", "1")
	require.Equal(t, "[]", e.DoIn(1, "TS.QUERYINDEX", "all=1"))
	e.Must("ACL", "SETUSER", "app", "on", ">app", "~mine", "+@timeseries")
	e.Client.Username, e.Client.Password = "app", "app"
	require.Equal(t, "[[mine [] [1 1]]]", e.Do("TS.MGET", "FILTER", "owner=me"))
	require.Regexp(t, "^-NOPERM", e.Do("TS.MGET", "FILTER", "all=1"))
	require.Regexp(t, "^-NOPERM", e.Do("TS.MRANGE", "-", "+", "FILTER", "all=1"))
}

func TestSoleShardWithoutALeaseAnswersNoLabelQuery(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, "--save", "", "--cluster-node-timeout", "2000")
	c.StartNodes(3)
	c.Create(2)
	c.AwaitReady()
	primary := c.Nodes[0]
	primary.MustRetry("TS.CREATE", "sensor", "LABELS", "a", "b")
	primary.AwaitReply("[sensor]", "TS.QUERYINDEX", "a=b")
	c.AwaitAll("has three voters", func(n *proc.Node) bool { return clustertest.VotersSettled(n) })
	c.Nodes[1].Freeze()
	c.Nodes[2].Freeze()
	primary.Await("the lease has ended", func() bool { return strings.HasPrefix(primary.Do("TS.GET", "sensor"), "-CLUSTERDOWN") })
	for range 5 { // a busy event loop passes a query on to the general path
		reply := proc.Send(primary.Addr(), client.Options{IOTimeout: 200 * time.Millisecond}, []string{"TS.QUERYINDEX", "a=b"})[0]
		require.Error(t, reply.Err(), proc.Text(reply))
	}
}
