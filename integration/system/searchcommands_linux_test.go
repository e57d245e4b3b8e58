//go:build integration

package system

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// converse sends lines of "command => text" on one connection, and expects each reply to contain its text.
func converse(t *testing.T, n *proc.Node, script string) {
	t.Helper()
	conn := n.Dial()
	defer conn.Close()
	for line := range strings.Lines(strings.TrimSpace(script)) {
		request, want, _ := strings.Cut(line, "=>")
		reply, err := conn.Do(strings.Fields(request)...)
		require.NoError(t, err, line)
		assert.Contains(t, proc.Text(reply), strings.TrimSpace(want), line)
	}
}

func matchCount(n *proc.Node, index string) int64 {
	return n.MustReply("FT.SEARCH", index, "*", "LIMIT", 0, 0).Elems[0].Int
}

func TestSearchStandalone(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0").Start()
	converse(t, n, `
		HSET p:1 t oak
		MULTI
		FT.CREATE i PREFIX 1 p: SCHEMA t TEXT
		HSET p:2 t oaks
		FT.SEARCH i oak NOCONTENT SORTBY t
		EXEC => 2 p:1 p:2
		EVAL return(redis.call('FT.SEARCH','i','*','NOCONTENT')) 0 => 2 p:1 p:2
		FT.CREATE i SCHEMA t TEXT => Index already exists
		FT.ALIASADD i i => Alias conflicts with an existing index name
		FT.ALIASADD live i => OK
		FT.CREATE j ON JSON SCHEMA $.n AS n NUMERIC => OK
		JSON.SET doc $ {"n":1}
		JSON.NUMINCRBY doc $.n 1
		FT.SEARCH j * RETURN 1 n => n 2
		ACL SETUSER u on nopass +@all %R~p:*
		AUTH u x
		FT.SEARCH live oak => p:1
		FT.SEARCH j * => NOPERM
		FT.ALIASUPDATE live j => NOPERM
		FT.DROPINDEX i DD => NOPERM`)
	n.Must("EVAL", `for i = 1, 3000 do redis.call('JSON.SET', i, '$', '{"n":1}') end`, 0) // enough for DD to work in steps
	n.Restart()
	replica := proc.NewNode(t).Start()
	replica.Must("REPLICAOF", n.Host, n.Port)
	replica.AwaitCaughtUp(n)
	converse(t, n, `
		FT.DROPINDEX j DD => OK
		PUBLISH not-in-the-aof x
		FT.SEARCH live * NOCONTENT => 2 p:1 p:2`)
	replica.AwaitCaughtUp(n)
	converse(t, replica, `
		FT.SEARCH live * NOCONTENT => 2 p:1 p:2
		FT.INFO j => Unknown index name
		EXISTS doc 1 3000 => 0
		FT.DROPINDEX i => READONLY`)
	n.Must("SWAPDB", 0, 1)
	require.Zero(t, matchCount(n, "i"))
	n.Must("SWAPDB", 0, 1)
	require.EqualValues(t, 2, matchCount(n, "i"))
	converse(t, n, "FLUSHDB\nFT.SEARCH i * => i: no such index")
}

func TestSearchAtMaxmemory(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--maxmemory-policy", "allkeys-random").Start()
	n.Must("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
	n.AwaitInfo("search_indexes_building", "0") // an unfinished scan would stall under noeviction
	n.Must("CONFIG", "SET", "maxmemory", n.Number("used_memory")+4<<20)
	var writes [][]string
	for i := range 8000 {
		writes = append(writes, []string{"HSET", fmt.Sprint(i), "t", fmt.Sprint("word", i), "pad", strings.Repeat("x", 1000)})
	}
	n.Send(writes...)
	n.Must("CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory", 1<<20)
	keys := n.MustReply("DBSIZE").Int
	require.True(t, keys > 500 && keys < 8000, "%d keys", keys)
	require.Equal(t, keys, matchCount(n, "i"))
	converse(t, n, `
		SWAPDB 0 1
		SWAPDB 0 1
		FT.SEARCH i * => OOM The search index
		INFO health => search-index-out-of-memory
		CONFIG SET maxmemory 0`)
	n.AwaitInfo("search_indexes_building", "0")
	require.Equal(t, keys, matchCount(n, "i"))
}

func TestSearchThroughOpenSlotAndRestore(t *testing.T) {
	t.Parallel()
	proc.SkipIfShort(t, "starts a cluster")
	alone := proc.NewNode(t).Start()
	alone.Must("FT.CREATE", "i", "SCHEMA", "t", "TEXT")
	for i, key := range strings.Fields("{b}1 {b}2 {b}3 a c d") {
		alone.Must("HSET", key, "t", "oak"+strings.Repeat(" elm", i))
	}
	c := proc.NewCluster(t, "--cluster-node-timeout", "15000")
	nodes := c.StartNodes(3)
	c.Create(0)
	from, to := nodes[0], nodes[1]
	sameAnswers := func() {
		t.Helper()
		for _, query := range []string{"FT.SEARCH i oak WITHSCORES", "FT.AGGREGATE i elm GROUPBY 0 REDUCE COUNT 0 AS n"} {
			assert.Equal(t, alone.Must(strings.Fields(query)), nodes[2].Do(strings.Fields(query)))
		}
		converse(t, to, fmt.Sprint("FT.INFO i => num_docs ", matchCount(alone, "i")))
	}
	alone.Must("SAVE")
	c.Tool("restore", from.Addr(), alone.Path("dump.rdb"), "--yes")
	sameAnswers()

	const open = 3300 // of {b}
	to.Must("CLUSTER", "SETSLOT", open, "IMPORTING", from.ID)
	from.Must("CLUSTER", "SETSLOT", open, "MIGRATING", to.ID)
	from.Must("MIGRATE", to.Host, to.Port, "{b}1", 0, 30000)
	converse(t, to, "ASKING\nHSET {b}2 t stale-oak-elm => 1")
	sameAnswers()
	from.Must("SET", "{b}2", "no document")
	alone.Must("SET", "{b}2", "no document")
	sameAnswers()
	from.Must("MIGRATE", to.Host, to.Port, "", 0, 30000, "REPLACE", "KEYS", "{b}2", "{b}3")
	to.Must("CLUSTER", "SETSLOT", open, "NODE", to.ID)
	from.Must("CLUSTER", "SETSLOT", open, "NODE", to.ID)
	sameAnswers()

	cursor := strconv.FormatInt(from.MustReply("FT.AGGREGATE", "i", "*", "LOAD", 1, "@__key", "WITHCURSOR", "COUNT", 4).Elems[1].Int, 10)
	to.Must("FT.ALTER", "i", "SCHEMA", "ADD", "n", "NUMERIC")
	converse(t, to, "FT.CURSOR READ i "+cursor+" => {b}3\nFT.CURSOR READ i "+cursor+" => Cursor not found")

	c.AwaitHealthy(from)
	dir := filepath.Join(t.TempDir(), "backup")
	c.Tool("backup", from.Addr(), dir)
	converse(t, to, "FT.DROPINDEX i DD => OK\nFT.INFO i => Unknown index name\nDEL {b}2 => 1")
	c.Tool("restore", from.Addr(), dir, "--yes") // needs an empty cluster
	sameAnswers()
	c.Kill(from)
	converse(t, to, "FT.SEARCH i * TIMEOUT 200 => -")
}
