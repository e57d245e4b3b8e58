//go:build memory

package memory_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/soak"
	"github.com/sextantdb/sextant/integration/proc"
)

// recordWrites returns commands that store a record as each of six types in slot 0, about 2.5 KB in all.
func recordWrites(t *testing.T, id int) [][]string {
	document, key := proc.Document(id), func(kind string, n int) string { return fmt.Sprintf("{06S}%s:%d", kind, n) }
	var record map[string]json.RawMessage
	require.NoError(t, json.Unmarshal([]byte(document), &record))
	var fields []string
	for _, name := range slices.Sorted(maps.Keys(record)) {
		fields = append(fields, name, string(record[name]))
	}
	return [][]string{
		{"SET", key("string", id), document},
		proc.Words("HSET", key("hash", id), fields, "visits", 1),
		{"JSON.SET", key("json", id), "$", document},
		proc.Words("SADD", key("set", id), fields),
		{"RPUSH", key("list", id%3), document},
		proc.Words("XADD", key("stream", id%3), "*", fields),
	}
}

// Every node has a maxmemory that is a tenth above the compressed data, and far below the plain data. The soak has 2 GB of that.
func TestMixedRecordsFitInEveryCopy(t *testing.T) {
	records := 30_000
	if soak.Enabled() {
		records = 800_000
	}
	c := proc.NewCluster(t, "--value-compression", "yes", "--save", "", "--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0",
		"--cluster-node-timeout", "60000")
	nodes := c.StartNodes(3)
	c.Create(0)
	first, second := nodes[0], nodes[1]
	const timeout, batch, moveBufferBytes = 10 * proc.Patience, 100, 4 << 20
	first.Patience, second.Patience = timeout, timeout
	writeAll := func(commands func(id int) [][]string) {
		for from := 0; from < records; from += batch {
			var writes [][]string
			for id := from; id < from+batch; id++ {
				writes = append(writes, commands(id)...)
			}
			for _, reply := range first.Send(writes...) {
				require.NoError(t, reply.Err())
			}
		}
	}
	size := func(n *proc.Node) int {
		n.AwaitInfo("compression_backlog_keys", "0")
		return n.Number("used_memory_dataset") + n.Number("mem_compression")
	}
	writeAll(func(id int) [][]string { return recordWrites(t, id) })
	original := size(first)
	limit := fmt.Sprint(first.Number("used_memory") + original/10)
	require.Greater(t, first.Number("compression_saved_bytes"), original)
	first.Must("CONFIG", "SET", "maxmemory", limit)
	first.Directives = append(first.Directives, "--maxmemory", limit)
	second.Must("CONFIG", "SET", "maxmemory", first.Number("maxmemory")+moveBufferBytes)

	writeAll(func(id int) [][]string {
		return [][]string{
			{"HINCRBY", fmt.Sprint("{06S}hash:", id), "visits", "1"},
			{"HEXPIRE", fmt.Sprint("{06S}hash:", id), "86400", "FIELDS", "1", "visits"},
			{"JSON.NUMINCRBY", fmt.Sprint("{06S}json:", id), "$.cart_items", "1"},
		}
	})
	digest := first.Must("DEBUG", "DIGEST")
	check := func(event string, n *proc.Node) {
		t.Logf("%s: %d KB of originally %d KB", event, size(n)>>10, original>>10)
		require.Less(t, size(n), original*11/10, event)
		require.Equal(t, digest, n.Must("DEBUG", "DIGEST"), event)
	}
	check("update", first)

	first.Must("SAVE")
	first.Restart()
	c.AwaitReady()
	check("restart", first)

	backup := filepath.Join(t.TempDir(), "backup")
	runTool(t, timeout, "backup", first.Addr(), backup)
	runTool(t, timeout, "restore", first.Addr(), backup, "--yes", "--flush", "--no-undo")
	check("restore", first)

	runTool(t, timeout, "reshard", first.Addr(), "--from", first.ID, "--to", second.ID, "--slots", "1", "--yes")
	check("slot move", second)

	replica := c.Join(c.NewNode("--maxmemory", limit).Start(), second)
	replica.Patience = timeout
	replica.MustRetry("CLUSTER", "REPLICATE", second.ID)
	replica.AwaitInfo("master_link_status", "up")
	replica.AwaitCaughtUp(second)
	check("full sync", replica)

	c.Failover(second, replica)
	// The write comes first, because the digest of the soak's data blocks the node for longer than the node timeout.
	replica.Must("HINCRBY", "{06S}hash:0", "visits", "0")
	check("failover", replica)
}
