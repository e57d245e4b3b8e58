//go:build integration

package search

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// startLibrary returns a server whose index is several times as large as its keys.
func startLibrary(t *testing.T) (n *proc.Node, indexBytes int) {
	n = proc.NewNode(t, "--save", "").Start()
	n.Must("FT.CREATE", "i", "PREFIX", 1, "doc:", "SCHEMA", "t", "TEXT", "NOSTEM")
	load(n, 5000, func(i int) []string {
		text := "oak"
		for k := range 40 {
			text += fmt.Sprintf(" %x", 1<<20+i*40+k)
		}
		return proc.Words("HSET", fmt.Sprint("doc:", i), "t", text)
	})
	n.AwaitReply("[5000]", "FT.SEARCH", "i", "oak", "LIMIT", 0, 0)
	n.Must("SAVE")
	n.Restart() // so that no segment is open
	n.AwaitInfo("search_indexes_building", "0")
	return n, n.Number("search_used_memory_indexes")
}

func TestWritesAfterARestartLeaveRoomForTheIndex(t *testing.T) {
	t.Parallel()
	n, _ := startLibrary(t)
	n.Directives = append(n.Directives, "--maxmemory", fmt.Sprint(n.Number("used_memory")+2<<20))
	n.Restart()
	stored := 0
	for n.Do("SET", stored, strings.Repeat("x", 256<<10)) == "OK" {
		stored++
	}
	require.Less(t, stored, 16, "writes took the memory of the index")
	n.AwaitReply("[5000]", "FT.SEARCH", "i", "oak", "LIMIT", 0, 0)
}

func TestRestoreAndImportCountTheIndex(t *testing.T) {
	t.Parallel()
	source, indexBytes := startLibrary(t)
	c := proc.NewCluster(t, "--save", "", "--repl-backlog-size", "64kb")
	target := c.StartNodes(1)[0]
	target.Must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
	c.AwaitHealthy(target)
	target.AwaitReply("OK", "FT._RESTORE", "[]") // the shared state accepts changes
	withoutIndex := target.Number("used_memory") + source.Number("used_memory_dataset")
	needsRoomForTheIndex := func(tool ...string) {
		target.Must("CONFIG", "SET", "maxmemory", withoutIndex+indexBytes/2)
		require.Contains(t, c.ToolFails(tool...), "maxmemory leaves room for")
		target.Must("CONFIG", "SET", "maxmemory", withoutIndex+indexBytes*3/2)
		c.Tool(tool...)
	}
	needsRoomForTheIndex("restore", target.Addr(), source.Path("dump.rdb"), "--dry-run")

	source.Stop()
	redis := proc.NewNodeOf(t, proc.PinnedRedis(t), "--save", "").In(source.Dir).Start()
	target.AwaitReply("OK", "FT._CREATEIFNX", "i", "SCHEMA", "t", "TEXT", "NOSTEM")
	needsRoomForTheIndex("import", target.Addr(), "--from", redis.Addr(), "--dry-run")
}
