//go:build integration

package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// writeKeys sets the keys prefix0 to prefix(n-1) to a value of size bytes.
func (g *grid) writeKeys(prefix string, n, size int) {
	const batchBytes = 1 << 20 // the client's timeouts apply to a whole pipeline
	pipe := g.client().Pipeline()
	for i := range n {
		pipe.Set(g.T.Context(), prefix+strconv.Itoa(i), strings.Repeat(prefix[:1], size), 0)
		if i == n-1 || pipe.Len()*size >= batchBytes {
			_, err := pipe.Exec(g.T.Context())
			require.NoError(g.T, err)
		}
	}
}

func (g *grid) configure(line string) {
	for _, p := range g.Nodes {
		mustLines(p, line)
	}
}

// editManifest applies edit to the fields of a backup's manifest.
func editManifest(t *testing.T, dir string, edit func(fields map[string]json.RawMessage)) {
	path, fields := filepath.Join(dir, "manifest.json"), map[string]json.RawMessage{}
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &fields))
	edit(fields)
	text, err = json.Marshal(fields)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, text, 0o600))
}

func testRestoreChecksCoverage(t *testing.T, g *grid) {
	dir := t.TempDir()
	g.writeKeys("k", 900, 10)
	door, before := g.Nodes[0].Addr(), contentsOf(t, g.Nodes...)
	g.Tool("backup", door, dir)
	require.Contains(t, g.ToolFails("restore", door, filepath.Join(dir, "shard-001.rdb"), "--flush", "--dry-run"), "does not cover")

	editManifest(t, dir, func(fields map[string]json.RawMessage) {
		var shards []json.RawMessage
		require.NoError(t, json.Unmarshal(fields["shards"], &shards))
		fields["shards"], _ = json.Marshal(shards[:2])
	})
	require.NoError(t, os.Remove(filepath.Join(dir, "shard-002.rdb")))
	require.Contains(t, g.ToolFails("verify-backup", dir), "incomplete")
	require.Contains(t, g.ToolFails("restore", door, dir, "--flush", "--yes"), "incomplete")

	// In the form of release 0.2.0 this is the backup of a cluster with unassigned slots.
	editManifest(t, dir, func(fields map[string]json.RawMessage) { delete(fields, "unassigned") })
	g.Tool("verify-backup", dir)
	require.Contains(t, g.ToolFails("restore", door, dir, "--flush", "--yes"), "does not cover")
	require.Equal(t, before, contentsOf(t, g.Nodes...))
	g.Tool("restore", door, dir, "--flush", "--yes", "--allow-partial")
	require.InDelta(t, 600, len(contentsOf(t, g.Nodes...)), 30)
}

func TestFailedLoadLeavesTheClusterAsItWas(t *testing.T) {
	t.Parallel()
	g, dir, undoDir := newGrid(t, 3, "--repl-backlog-size", "64kb"), t.TempDir(), t.TempDir()
	g.formOurs(0)
	door, source := g.Nodes[0].Addr(), startPeer(t, proc.Redis(t))
	require.Equal(t, "1", source.Do("EVAL", "for i = 1, 1200 do redis.call('SET', 'big'..i, string.rep('v', 10000)) end return 1", 0))
	g.writeKeys("big", 1200, 10000)
	g.Tool("backup", door, dir)

	limit := g.Nodes[0].Number("used_memory") - 2<<20
	g.configure("CONFIG SET maxmemory " + strconv.Itoa(limit+3<<20))
	for _, mode := range []string{"--flush", "--replace"} { // the keys that the load removes make room for it
		g.Tool("restore", door, dir, mode, "--dry-run")
	}
	g.Tool("import", door, "--from", source.Addr(), "--flush", "--dry-run")

	g.configure("FLUSHALL")
	g.writeKeys("big", 20, 1)
	g.writeKeys("own", 20, 1)
	require.Equal(t, "lib", g.Nodes[1].Do("FUNCTION", "LOAD", functionLibrary("lib", "v1")))
	g.configure("CONFIG SET maxmemory " + strconv.Itoa(limit))
	before := contentsOf(t, g.Nodes...)
	for _, policy := range []string{"noeviction", "allkeys-random"} {
		g.configure("CONFIG SET maxmemory-policy " + policy)
		for _, verb := range [][]string{{"restore", door, dir, "--flush"}, {"restore", door, dir, "--replace"}, {"import", door, "--from", source.Addr(), "--flush"}} {
			require.Contains(t, g.ToolFails(append(verb, "--dry-run")...), "maxmemory leaves room for")
			require.Contains(t, g.ToolFails(append(verb, "--yes", "--ignore-capacity", "--undo-dir", undoDir)...), "was rolled back")
			require.Equal(t, before, contentsOf(t, g.Nodes...), "%s %v", policy, verb)
			require.Contains(t, g.Nodes[1].Do("FUNCTION", "LIST"), "lib")
		}
	}

	g.configure("CONFIG SET maxmemory 0")
	im := startImport(g, source.Addr(), "--flush", "--no-verify", "--undo-dir", undoDir)
	im.await("Ready")
	im.Signal(syscall.SIGTERM)
	im.await("was rolled back")
	require.Equal(t, before, contentsOf(t, g.Nodes...))
	left, err := os.ReadDir(undoDir)
	require.NoError(t, err)
	require.Empty(t, left)

	plan, err := proc.Run("env", "TMPDIR="+filepath.Join(undoDir, "missing"), proc.Binary(), "cluster", "restore", door, dir, "--flush", "--dry-run")
	require.NoError(t, err, "the container image has no temporary directory: %s", plan)

	mustLines(g.Nodes[2], "ACL SETUSER default -restore")
	require.Contains(t, g.ToolFails("restore", door, dir, "--flush", "--dry-run"), "NOPERM")
}

func TestFullClusterTakesItsOwnBackup(t *testing.T) {
	t.Parallel()
	for _, size := range []int{100, 200_000} {
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			t.Parallel()
			g, own, larger := newGrid(t, 3, "--repl-backlog-size", "64kb", "--save", ""), t.TempDir(), t.TempDir()
			g.formOurs(0)
			full, value, keys := g.Nodes[0], strings.Repeat("v", size), 0
			fill := func(limit int, backup string) {
				full.Must("CONFIG", "SET", "maxmemory", limit)
				for refused := false; !refused; {
					var writes [][]string
					for i := range 1 + 2000/size {
						writes = append(writes, []string{"SET", "{b}" + strconv.Itoa(keys+i), value})
					}
					keys += len(writes)
					refused = full.Send(writes...)[0].Err() != nil
				}
				g.Tool("backup", full.Addr(), backup, "--max-pause", "10s")
			}
			restore := []string{"restore", full.Addr(), "--flush", "--yes", "--undo-dir", t.TempDir()}
			fill(26<<20, larger)
			full.Must("FLUSHALL", "SYNC")
			fill(20<<20, own)
			before := full.Do("DBSIZE")

			require.Contains(t, g.Tool(append(restore, own)...), "[OK] "+before+" keys")
			require.Equal(t, before, full.Do("DBSIZE"))
			require.Contains(t, g.ToolFails(append(restore, larger)...), "Nothing was changed")
			require.Contains(t, g.ToolFails(append(restore, larger, "--ignore-capacity")...), "was rolled back")
			require.Equal(t, before, full.Do("DBSIZE"))

			full.Must("CONFIG", "SET", "maxmemory", 20<<20-512<<10)
			require.Contains(t, g.Tool(append(restore, own, "--dry-run")...), "may refuse writes")
			full.Must("ACL", "SETUSER", "default", "-eval")
			require.Contains(t, g.ToolFails(append(restore, own)...), "Nothing was changed")
		})
	}
}

func TestRollbackOfAFullNode(t *testing.T) {
	t.Parallel()
	g, larger := newGrid(t, 3, "--repl-backlog-size", "64kb", "--save", ""), t.TempDir()
	g.formOurs(0)
	full, value := g.Nodes[0], strings.Repeat("v", 20_000)
	fill := func(limit int) (keys string) {
		full.Must("FLUSHALL", "SYNC")
		full.Must("CONFIG", "SET", "maxmemory", limit, "maxmemory-policy", "noeviction")
		for i := 0; full.Reply("SET", fmt.Sprint("{b}", i), value).Err() == nil; i++ {
		}
		return full.Do("DBSIZE")
	}
	fill(20 << 20)
	g.Tool("backup", full.Addr(), larger, "--max-pause", "10s")
	full.Must("CONFIG", "SET", "maxmemory", 20<<20-512<<10)
	require.Contains(t, g.Tool("restore", full.Addr(), larger, "--flush", "--no-undo", "--yes", "--json"), `"full_shards":1`)

	before := fill(16 << 20)
	full.Must("CONFIG", "SET", "maxmemory-policy", "volatile-lru")
	g.configure("ACL SETUSER restorer on >secret " + restoreRules)
	restore := []string{"restore", full.Addr(), larger, "--ignore-capacity", "--yes", "--undo-dir", t.TempDir(), "--user", "restorer", "--pass", "secret"}
	for _, mode := range []string{"--flush", "--replace"} {
		out := g.ToolFails(append(restore, mode)...)
		require.Contains(t, out, "was rolled back to its previous data.")
		require.NotContains(t, out, "rollback may fail")
		require.Equal(t, before, full.Do("DBSIZE"))
	}

	// The printed command, with a copy of the data in place of the one that a killed tool leaves.
	own := t.TempDir()
	g.Tool("backup", full.Addr(), own, "--max-pause", "10s")
	flags := regexp.MustCompile(`previous data with: sextant cluster restore \S+ \S+ (.*) --user`).FindStringSubmatch(g.ToolFails(append(restore, "--flush")...))
	undo := proc.Words("restore", full.Addr(), own, strings.Fields(flags[1]), "--yes")
	require.Contains(t, g.Tool(undo...), "[OK] "+before+" keys")

	g.configure("ACL SETUSER restorer -eval -del")
	require.Regexp(t, `(?s)rollback may fail.*\+eval.*rollback will fail.*lacks \+del`, g.Tool(append(restore, "--replace", "--dry-run")...))

	full.Must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
	require.NotContains(t, g.Tool(append(restore, "--flush", "--dry-run")...), "rollback may fail")
	require.Contains(t, g.Tool(undo...), "[OK]")
}

func TestBackupFromReplicas(t *testing.T) {
	t.Parallel()
	g, dir := newGrid(t, 6), t.TempDir()
	g.formOurs(1)
	g.writeKeys("k", 300, 10)
	primary, door := g.Nodes[0], g.Nodes[0].Addr()
	for _, p := range g.Nodes[:3] {
		g.ReplicaOf(p).AwaitCaughtUp(p)
	}
	g.ReplicaOf(g.Nodes[1]).Kill()
	syncs, before := primary.Info("sync_full"), contentsOf(t, g.Nodes...)
	out := g.Tool("backup", door, dir, "--from-replicas")
	require.Contains(t, out, "[OK] 300 keys")
	require.Equal(t, 1, strings.Count(out, "no replica that is in sync"), out)
	require.Equal(t, syncs, primary.Info("sync_full"))

	to := newGrid(t, 3)
	to.formOurs(0)
	to.Tool("restore", to.Nodes[0].Addr(), dir, "--yes")
	require.Equal(t, before, contentsOf(t, to.Nodes...))
}

func TestBackupNamesTheCauseOfItsFailure(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3)
	g.formOurs(0)
	g.writeKeys("k", 3000, 10)
	victim := g.Nodes[1]
	mustLines(victim, "CONFIG SET rdb-key-save-delay 100000")
	interrupt := func(fault func(), cause string) {
		backup := &liveImport{t: t, Process: proc.Prepare(t, proc.Binary(), "cluster", "backup", g.Nodes[0].Addr(), t.TempDir())}
		backup.Start()
		backup.await("receiving shards")
		fault()
		backup.await(victim.Addr() + ": " + cause)
	}
	interrupt(func() { mustLines(victim, "CLIENT KILL TYPE replica") }, "the node ended it: the connection was closed by CLIENT KILL")
	interrupt(victim.Kill, "the node no longer answers")
	require.Contains(t, g.ToolFails("backup", g.Nodes[0].Addr(), t.TempDir(), "--wait", "0"), victim.Addr()+": connection refused")
}

// smallWrites change large keys, and leave out the data or depend on an expiry time. Older servers reject some of them.
var smallWrites = []string{
	"LPUSH waiting #", "LMOVE waiting running RIGHT LEFT", "BLMOVE running done RIGHT LEFT 1", "RPOPLPUSH done {done}2", "LMOVE {done}2 done LEFT RIGHT",
	"RPUSH template #", "COPY template job REPLACE", "LMOVE job done RIGHT LEFT", "COPY job {job}2 REPLACE",
	"RENAME done renamed", "RENAMENX renamed done", "LMPOP 1 done RIGHT", "ZADD scores # #", "ZMPOP 1 scores MIN",
	"XADD log IDMP producer # * f #", "XADD log IDMP producer # * f #", "XADD log IDMPAUTO auto * f #",
	"HINCRBY counters new# 1", "HPEXPIRE counters 1 FIELDS 1 new#", "HINCRBY counters new# 1", "HINCRBYFLOAT counters float# 1", "HPERSIST counters FIELDS 1 new#",
	"INCR fresh#", "PEXPIRE fresh# 1", "INCR fresh#", "PERSIST fresh#",
}

func TestImportFollowsSmallWritesWithoutCopying(t *testing.T) {
	t.Parallel()
	run := sharedGrid(t)
	for _, server := range append([]string{proc.Redis(t)}, proc.Peers(t, "redis-server")...) {
		run(proc.PeerOf(server), func(t *testing.T, to *grid) {
			from := startPeer(t, server)
			mustLines(from, "RPUSH done a b c", "HSET counters timed 1")
			from.Do(strings.Fields("HEXPIRE counters 9999 FIELDS 1 timed"))
			im := startImport(to, from.Addr(), "--no-verify")
			im.await("Ready")
			c := dial(from)
			for i := range 200 {
				for _, line := range smallWrites {
					c.Do(t.Context(), words(strings.ReplaceAll(line, "#", strconv.Itoa(i)))...)
				}
			}
			require.NoError(t, c.Close())
			im.Signal(syscall.SIGUSR1)
			im.await("[OK]")
			require.NotContains(t, from.Do("INFO", "commandstats"), "cmdstat_dump")
			require.Equal(t, contentsOf(t, from), contentsOf(t, to.Nodes...))
		})
	}
}

func TestExpiryResumesWhenTheImportDies(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, proc.Redis(t)), newGrid(t, 3)
	to.formOurs(0)
	im := startImport(to, from.Addr())
	im.await("Ready")
	node := to.Nodes[0]
	mustLines(node, "SET b 1 PX 1")
	node.Await("hides the key", func() bool { return node.Do("EXISTS", "b") == "0" })
	require.Equal(t, "0", node.Info("expired_keys"))
	im.Kill()
	node.Await("expires the key", func() bool { return node.Info("expired_keys") == "1" })
}

func testImportStreamGrantsNoPrivileges(t *testing.T, g *grid) {
	node := g.Nodes[0]
	mustLines(node, "SET {b}secret hidden", "RPUSH {b}list secret", "ACL SETUSER app on nopass ~{b}list ~{b}bits +client +sort +setbit +trimslots")
	defer node.Must("ACL", "DELUSER", "app")
	c := dial(node).Conn()
	defer func() { _ = c.Close() }()
	require.NoError(t, c.AuthACL(t.Context(), "app", "any").Err())
	require.NoError(t, c.Do(t.Context(), "CLIENT", "IMPORT-STREAM").Err())
	for line, refusal := range map[string]string{
		"SORT {b}list BY nosort GET {b}*": "denied",
		"SETBIT {b}bits 4294967296 1":     "out of range",
		"TRIMSLOTS RANGES 1 0 5000":       "served by this node",
	} {
		assert.ErrorContains(t, c.Do(t.Context(), words(line)...).Err(), refusal, line)
	}
	require.Equal(t, "hidden", node.Do("GET", "{b}secret"))
}

func TestImportKeepsACopyThatMayBeNeeded(t *testing.T) {
	t.Parallel()
	from, to, undoDir := startPeer(t, proc.Redis(t)), newGrid(t, 3), t.TempDir()
	to.formOurs(0)
	mustLines(from, "MSET a 1 b 2")
	im := startImport(to, from.Addr())
	im.await("Ready")
	im.Signal(syscall.SIGTERM)
	im.await("not rolled back, because it was empty")
	require.Equal(t, contentsOf(t, from), contentsOf(t, to.Nodes...))

	mustLines(from, "SET c 3")
	want := contentsOf(t, from)
	im = startImport(to, from.Addr(), "--flush", "--undo-dir", undoDir)
	im.await("Ready")
	from.Kill()
	im.Signal(syscall.SIGTERM)
	im.await("only copy", undoDir)
	require.Equal(t, want, contentsOf(t, to.Nodes...))
	left, err := os.ReadDir(undoDir)
	require.NoError(t, err)
	require.Len(t, left, 1)
}

func TestRollbackLeavesTheKeysThatTheRestoreDidNotReach(t *testing.T) {
	t.Parallel()
	g, dir := newGrid(t, 3), t.TempDir()
	g.formOurs(0)
	g.writeKeys("k", 9000, 10)
	door := g.Nodes[0].Addr()
	mustLines(g.Nodes[0], "FT.CREATE saved SCHEMA t TEXT", "FT.CREATE altered SCHEMA t TEXT")
	g.Tool("backup", door, dir)
	mustLines(g.Nodes[0], "FT.DROPINDEX saved", "FT.ALTER altered SCHEMA ADD n NUMERIC")
	indexes := g.Nodes[0].Must("FT._DUMP")
	g.configure("CONFIG SET maxmemory 1") // the first shard of the backup fails at its first batch
	g.ToolFails("restore", door, dir, "--replace", "--yes", "--ignore-capacity", "--undo-dir", t.TempDir())
	untouched := 0
	for _, p := range g.Nodes {
		if !strings.Contains(p.Do("INFO", "commandstats"), "cmdstat_del:") {
			untouched++
		}
	}
	require.Equal(t, 2, untouched)
	require.Equal(t, indexes, g.Nodes[0].Must("FT._DUMP"))

	g.configure("CONFIG SET maxmemory 0")
	g.configure("ACL SETUSER default -@search")
	require.Contains(t, g.Tool("restore", door, dir, "--flush", "--yes", "--no-undo"), "2 search indexes are not restored")
}
