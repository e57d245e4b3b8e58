//go:build integration

package cluster

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func testBackupToolsRefuseURLs(t *testing.T, g *grid) {
	dir := filepath.Join(t.TempDir(), "s3:", "local")
	entry := g.Nodes[0].Addr()
	g.Tool("backup", entry, dir)
	for _, args := range [][]string{
		{"backup", entry, "azure://bucket/x"},
		{"backup", entry, "gs://bucket/x", "--keep", "2"},
		{"backup", entry, "S3:/bucket/x", "--dry-run"},
		{"verify-backup", "file://" + dir},
		{"restore", entry, "azure://bucket/x", "--yes"},
		{"restore", entry, dir, "--yes", "--undo-dir", "s3://bucket/x"},
	} {
		require.Contains(t, g.ToolFails(args...), "URLs are not supported")
	}
	require.NoDirExists(t, "s3:")
}

func TestBackupInterruptsBackgroundSaves(t *testing.T) {
	t.Parallel()
	g, dir := newGrid(t, 3), t.TempDir()
	g.formOurs(0)
	g.writeKeys("k", 3000, 10)
	entry, saving := g.Nodes[0].Addr(), g.Nodes[:2]
	g.configure("CONFIG SET rdb-key-save-delay 1000000")
	saving[0].Must("CONFIG", "SET", "save", "1 1")
	saving[1].Must("BGSAVE")
	for _, n := range saving {
		n.AwaitInfo("rdb_bgsave_in_progress", "1")
	}
	require.Contains(t, g.ToolFails("backup", entry, dir, "--wait", "0"), "another snapshot is in progress")

	backup := &liveImport{t: t, Process: proc.Prepare(t, proc.Binary(), "cluster", "backup", entry, dir, "--wait", "6s", "--max-pause", "20s")}
	backup.Start()
	backup.await("receiving shards")
	g.configure("CONFIG SET rdb-key-save-delay 0")
	backup.await("[OK] 3000 keys")
	for _, n := range saving {
		require.Contains(t, backup.Out.String(), "interrupted a background save of "+n.Addr())
		n.AwaitInfo("rdb_changes_since_last_save", "0")
	}
}

func TestRestoreOfAFullCacheReportsEvictions(t *testing.T) {
	t.Parallel()
	g, dir := newGrid(t, 3, "--maxmemory-policy", "allkeys-lru", "--repl-backlog-size", "64kb"), t.TempDir()
	g.formOurs(0)
	g.writeKeys("k", 1200, 10000)
	entry, limit := g.Nodes[0].Addr(), g.Nodes[0].Number("used_memory")-1<<20
	g.Tool("backup", entry, dir)
	g.configure("FLUSHALL SYNC")
	g.configure("CONFIG SET maxmemory " + strconv.Itoa(limit))
	require.Contains(t, g.ToolFails("restore", entry, dir, "--yes"), "--ignore-capacity")

	out := g.Tool("restore", entry, dir, "--yes", "--ignore-capacity")
	var evicted, restored int
	_, report, _ := strings.Cut(out, "the nodes evicted")
	_, err := fmt.Sscanf(report, "%d keys to stay under maxmemory\n[OK] %d keys", &evicted, &restored)
	require.NoError(t, err, out)
	require.Equal(t, 1200, evicted+restored)
	require.Greater(t, restored, 600)
	g.configure("CONFIG SET maxmemory 0")
	require.InDelta(t, restored, len(contentsOf(t, g.Nodes...)), 60, "a new connection can evict a few more keys")
}

func testImportCopiesReplacedVectors(t *testing.T, to *grid) {
	from := startPeer(t, proc.PinnedRedis(t))
	mustLines(from, "VADD loaded VALUES 2 1 0 e", "VADD old VALUES 2 1 0 e")
	im := startImport(to, from.Addr())
	im.await("Ready")
	mustLines(from, "VADD added VALUES 2 1 0 e", "RENAME old renamed")
	from.Must("RESTORE", "restored", 0, from.MustReply("DUMP", "loaded").Text())
	im.await("1 recopied")
	keys := []string{"loaded", "added", "renamed", "restored"}
	for _, key := range keys {
		mustLines(from, "VADD "+key+" VALUES 2 0 1 e")
	}
	im.Signal(syscall.SIGUSR1)
	im.await("[OK]")
	for _, key := range keys {
		var replies []string // two of them are redirections
		for _, n := range to.Nodes {
			replies = append(replies, n.Do("VEMB", key, "e"))
		}
		require.Contains(t, replies, from.Must("VEMB", key, "e"), key)
	}
}

func testImportFromAnotherJSONModule(t *testing.T, to *grid) {
	from := startPeer(t, laterPeer(t, "valkey"), "--loadmodule", buildModule(t, "textjson"))
	mustLines(from, `JSON.SET cart $ {"pen":1}`, "JSON.SET early $ [25000000000000000001]", "JSON.SET latin $ \"Ren\xe9\"")
	im := startImport(to, from.Addr())
	im.await("Ready. First correct")
	im.Signal(syscall.SIGUSR1)
	im.await(`key "early"`, `key "latin"`, "2 keys of", "not rolled back", "--max-altered")
	require.Equal(t, 1, im.Code(proc.Patience))
	require.Regexp(t, `^calls=0,|^$`, from.Info("cmdstat_client|unpause"), "the source was paused")
	require.Contains(t, to.redisCLI(0, "JSON.GET cart\n"), "pen")

	im = startImport(to, from.Addr(), "--flush", "--strict", "--max-altered", "3")
	im.await(`key "early"`, "1 verified", "Ready")
	mustLines(from, "JSON.DEL cart $.pen", "JSON.SET late $ [1234567890123456.78]", "RENAME early renamed")
	im.Signal(syscall.SIGUSR1)
	im.await(`[WARNING] key "late"`, `[WARNING] key "latin"`, `[WARNING] key "renamed"`, "[ERR]", "3 keys altered")
	require.Equal(t, 3, im.Code(proc.Patience))
	require.Equal(t, 3, strings.Count(im.Out.String(), "[WARNING] key"))
	require.Contains(t, to.redisCLI(0, "JSON.GET cart\n"), "{}")
}
