package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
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
	pipe := g.client().Pipeline()
	for i := range n {
		pipe.Set(g.t.Context(), prefix+strconv.Itoa(i), strings.Repeat(prefix[:1], size), 0)
	}
	_, err := pipe.Exec(g.t.Context())
	require.NoError(g.t, err)
}

func (g *grid) configure(line string) {
	for _, p := range g.nodes {
		p.must(line)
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

func TestRestoreChecksCoverage(t *testing.T) {
	t.Parallel()
	g, dir := newGrid(t, 3), t.TempDir()
	g.formOurs(0)
	g.writeKeys("k", 900, 10)
	door, before := g.nodes[0].addr(), contentsOf(t, g.nodes...)
	g.run(binary, "cluster", "backup", door, dir)
	require.Contains(t, g.refused("restore", door, filepath.Join(dir, "shard-001.rdb"), "--flush", "--dry-run"), "does not cover")

	editManifest(t, dir, func(fields map[string]json.RawMessage) {
		var shards []json.RawMessage
		require.NoError(t, json.Unmarshal(fields["shards"], &shards))
		fields["shards"], _ = json.Marshal(shards[:2])
	})
	require.NoError(t, os.Remove(filepath.Join(dir, "shard-002.rdb")))
	require.Contains(t, g.refused("verify-backup", dir), "incomplete")
	require.Contains(t, g.refused("restore", door, dir, "--flush", "--yes"), "incomplete")

	// In the form of release 0.2.0 this is the backup of a cluster with unassigned slots.
	editManifest(t, dir, func(fields map[string]json.RawMessage) { delete(fields, "unassigned") })
	g.run(binary, "cluster", "verify-backup", dir)
	require.Contains(t, g.refused("restore", door, dir, "--flush", "--yes"), "does not cover")
	require.Equal(t, before, contentsOf(t, g.nodes...))
	g.run(binary, "cluster", "restore", door, dir, "--flush", "--yes", "--allow-partial")
	require.InDelta(t, 600, len(contentsOf(t, g.nodes...)), 30)
}

func TestFailedLoadLeavesTheClusterAsItWas(t *testing.T) {
	t.Parallel()
	g, dir, undoDir := newGrid(t, 3, "--repl-backlog-size", "64kb"), t.TempDir(), t.TempDir()
	g.formOurs(0)
	door, source := g.nodes[0].addr(), startPeer(t, proc.Redis(t))
	require.Equal(t, "1", source.try("EVAL", "for i = 1, 1200 do redis.call('SET', 'big'..i, string.rep('v', 10000)) end return 1", 0))
	g.writeKeys("big", 1200, 10000)
	g.run(binary, "cluster", "backup", door, dir)

	limit := g.nodes[0].number("used_memory") - 2<<20
	g.configure("CONFIG SET maxmemory " + strconv.Itoa(limit+3<<20))
	for _, mode := range []string{"--flush", "--replace"} { // the keys that the load removes make room for it
		g.run(binary, "cluster", "restore", door, dir, mode, "--dry-run")
	}
	g.run(binary, "cluster", "import", door, "--from", source.addr(), "--flush", "--dry-run")

	g.configure("FLUSHALL")
	g.writeKeys("big", 20, 1)
	g.writeKeys("own", 20, 1)
	require.Equal(t, "lib", g.nodes[1].try("FUNCTION", "LOAD", functionLibrary("lib", "v1")))
	g.configure("CONFIG SET maxmemory " + strconv.Itoa(limit))
	before := contentsOf(t, g.nodes...)
	for _, policy := range []string{"noeviction", "allkeys-random"} {
		g.configure("CONFIG SET maxmemory-policy " + policy)
		for _, verb := range [][]string{{"restore", door, dir, "--flush"}, {"restore", door, dir, "--replace"}, {"import", door, "--from", source.addr(), "--flush"}} {
			require.Contains(t, g.refused(append(verb, "--dry-run")...), "maxmemory leaves room for")
			require.Contains(t, g.refused(append(verb, "--yes", "--ignore-capacity", "--undo-dir", undoDir)...), "was rolled back")
			require.Equal(t, before, contentsOf(t, g.nodes...), "%s %v", policy, verb)
			require.Contains(t, g.nodes[1].try("FUNCTION", "LIST"), "lib")
		}
	}

	g.configure("CONFIG SET maxmemory 0")
	im := startImport(g, source.addr(), "--flush", "--no-verify", "--undo-dir", undoDir)
	im.await("Ready")
	im.Signal(syscall.SIGTERM)
	im.await("was rolled back")
	require.Equal(t, before, contentsOf(t, g.nodes...))
	left, err := os.ReadDir(undoDir)
	require.NoError(t, err)
	require.Empty(t, left)

	plan, err := runFor(patience, "env", "TMPDIR="+filepath.Join(undoDir, "missing"), binary, "cluster", "restore", door, dir, "--flush", "--dry-run")
	require.NoError(t, err, "the container image has no temporary directory: %s", plan)

	g.nodes[2].must("ACL SETUSER default -restore")
	require.Contains(t, g.refused("restore", door, dir, "--flush", "--dry-run"), "NOPERM")
}

func TestBackupFromReplicas(t *testing.T) {
	t.Parallel()
	g, dir := newGrid(t, 6), t.TempDir()
	g.formOurs(1)
	g.writeKeys("k", 300, 10)
	primary, door := g.nodes[0], g.nodes[0].addr()
	for _, p := range g.nodes[:3] {
		g.replicaOf(p).caughtUp(p)
	}
	g.replicaOf(g.nodes[1]).kill()
	syncs, before := primary.info("sync_full"), contentsOf(t, g.nodes...)
	out := g.run(binary, "cluster", "backup", door, dir, "--from-replicas")
	require.Contains(t, out, "[OK] 300 keys")
	require.Equal(t, 1, strings.Count(out, "no replica that is in sync"), out)
	require.Equal(t, syncs, primary.info("sync_full"))

	to := newGrid(t, 3)
	to.formOurs(0)
	to.run(binary, "cluster", "restore", to.nodes[0].addr(), dir, "--yes")
	require.Equal(t, before, contentsOf(t, to.nodes...))
}

func TestBackupNamesTheCauseOfItsFailure(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3)
	g.formOurs(0)
	g.writeKeys("k", 3000, 10)
	victim := g.nodes[1]
	victim.must("CONFIG SET rdb-key-save-delay 100000")
	interrupt := func(fault func(), cause string) {
		backup := &liveImport{process: &process{t: t, Process: proc.Prepare(t, binary, "cluster", "backup", g.nodes[0].addr(), t.TempDir())}}
		backup.Start()
		backup.await("receiving shards")
		fault()
		backup.await(victim.addr() + ": " + cause)
	}
	interrupt(func() { victim.must("CLIENT KILL TYPE replica") }, "the node ended it: the connection was closed by CLIENT KILL")
	interrupt(victim.kill, "the node no longer answers")
	require.Contains(t, g.refused("backup", g.nodes[0].addr(), t.TempDir(), "--wait", "0"), victim.addr()+": connection refused")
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
	for _, server := range append([]string{proc.Redis(t)}, proc.Peers(t, "redis-server")...) {
		t.Run(proc.PeerOf(server), func(t *testing.T) {
			t.Parallel()
			from, to := startPeer(t, server), newGrid(t, 3)
			to.formOurs(0)
			from.must("RPUSH done a b c", "HSET counters timed 1")
			from.try(words("HEXPIRE counters 9999 FIELDS 1 timed")...)
			im := startImport(to, from.addr(), "--no-verify")
			im.await("Ready")
			c := from.dial()
			for i := range 200 {
				for _, line := range smallWrites {
					c.Do(t.Context(), words(strings.ReplaceAll(line, "#", strconv.Itoa(i)))...)
				}
			}
			require.NoError(t, c.Close())
			im.Signal(syscall.SIGUSR1)
			im.await("[OK]")
			require.NotContains(t, from.try("INFO", "commandstats"), "cmdstat_dump")
			require.Equal(t, contentsOf(t, from), contentsOf(t, to.nodes...))
		})
	}
}

func TestExpiryResumesWhenTheImportDies(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, proc.Redis(t)), newGrid(t, 3)
	to.formOurs(0)
	im := startImport(to, from.addr())
	im.await("Ready")
	node := to.nodes[0]
	node.must("SET b 1 PX 1")
	node.eventually(patience, "hides the key", func() bool { return node.try("EXISTS", "b") == "0" })
	require.Equal(t, "0", node.info("expired_keys"))
	im.kill()
	node.eventually(patience, "expires the key", func() bool { return node.info("expired_keys") == "1" })
}

func TestImportStreamGrantsNoPrivileges(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3)
	g.formOurs(0)
	node := g.nodes[0]
	node.must("SET {b}secret hidden", "RPUSH {b}list secret", "ACL SETUSER app on nopass ~{b}list ~{b}bits +client +sort +setbit +trimslots")
	c := node.dial().Conn()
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
	require.Equal(t, "hidden", node.try("GET", "{b}secret"))
}

func TestImportKeepsACopyThatMayBeNeeded(t *testing.T) {
	t.Parallel()
	from, to, undoDir := startPeer(t, proc.Redis(t)), newGrid(t, 3), t.TempDir()
	to.formOurs(0)
	from.must("MSET a 1 b 2")
	im := startImport(to, from.addr())
	im.await("Ready")
	im.Signal(syscall.SIGTERM)
	im.await("not rolled back, because it was empty")
	require.Equal(t, contentsOf(t, from), contentsOf(t, to.nodes...))

	from.must("SET c 3")
	want := contentsOf(t, from)
	im = startImport(to, from.addr(), "--flush", "--undo-dir", undoDir)
	im.await("Ready")
	from.kill()
	im.Signal(syscall.SIGTERM)
	im.await("only copy", undoDir)
	require.Equal(t, want, contentsOf(t, to.nodes...))
	left, err := os.ReadDir(undoDir)
	require.NoError(t, err)
	require.Len(t, left, 1)
}

func TestImportIntoAClusterOfTheRelease(t *testing.T) {
	t.Parallel()
	proc.EachRelease(t, "0.2.0", func(t *testing.T, version string) {
		from, to := startPeer(t, proc.Redis(t)), newGrid(t, 3)
		to.formOurs(0)
		for _, p := range to.nodes[1:] { // as during an upgrade
			p.Argv[0] = proc.ReleaseOf(t, version)
			crash(p)
		}
		to.nodes[0].eventually(patience, "check passes", func() bool {
			_, err := runFor(patience, binary, "cluster", "check", to.nodes[0].addr())
			return err == nil
		})
		from.must("RPUSH done a b c")
		im := startImport(to, from.addr(), "--no-verify")
		im.await("Ready")
		require.Contains(t, im.Out.String(), "refuses CLIENT IMPORT-STREAM")
		im.Freeze()
		for i := range 20 {
			for _, line := range smallWrites {
				from.try(words(strings.ReplaceAll(line, "#", strconv.Itoa(i)))...)
			}
			from.must(fmt.Sprintf("SET timed%d 41 PX 1000", i), fmt.Sprintf("INCR timed%d", i), fmt.Sprintf("PERSIST timed%d", i))
		}
		from.must("SET clock 1 PX 1000")
		from.awaitReply("0", "EXISTS", "clock")
		im.Signal(syscall.SIGCONT)
		im.Signal(syscall.SIGUSR1)
		im.await("[OK]")
		require.Equal(t, contentsOf(t, from), contentsOf(t, to.nodes...))
	})
}

func TestRollbackLeavesTheKeysThatTheRestoreDidNotReach(t *testing.T) {
	t.Parallel()
	g, dir := newGrid(t, 3), t.TempDir()
	g.formOurs(0)
	g.writeKeys("k", 9000, 10)
	door := g.nodes[0].addr()
	g.run(binary, "cluster", "backup", door, dir)
	g.configure("CONFIG SET maxmemory 1") // the first shard of the backup fails at its first batch
	g.refused("restore", door, dir, "--replace", "--yes", "--ignore-capacity", "--undo-dir", t.TempDir())
	untouched := 0
	for _, p := range g.nodes {
		if !strings.Contains(p.try("INFO", "commandstats"), "cmdstat_del:") {
			untouched++
		}
	}
	require.Equal(t, 2, untouched)
}
