//go:build integration

package cluster

import (
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// dangerousCommands are those that operators commonly take away.
var dangerousCommands = strings.Fields("FLUSHALL FLUSHDB KEYS CONFIG DEBUG SHUTDOWN SAVE BGSAVE BGREWRITEAOF MIGRATE MONITOR REPLICAOF SLAVEOF SWAPDB ACL")

func TestToolsOnAHardenedCluster(t *testing.T) {
	t.Parallel()
	var renamed []string
	denied := strings.Fields("--user default on nopass ~* &* +@all")
	for _, name := range dangerousCommands {
		renamed, denied = append(renamed, "--rename-command", name, ""), append(denied, "-"+name)
	}
	for name, directives := range map[string][]string{"renamed": renamed, "denied": denied} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testToolsWith(t, append([]string{"--save", "", "--repl-diskless-sync-delay", "0", "--user", "standby", "on", ">secret", "~*", "+@all"}, directives...))
		})
	}
}

func testToolsWith(t *testing.T, directives []string) {
	a, b := &site{archivedGrid: &archivedGrid{grid: newGrid(t, 3, directives...), dir: t.TempDir()}}, &site{archivedGrid: &archivedGrid{grid: newGrid(t, 3, directives...)}}
	b.dir = a.dir
	works := func(args ...string) {
		t.Helper()
		a.Tool(append(args, "--dry-run")...)
		a.Tool(append(args, "--yes")...)
	}
	refused := func(command string, args ...string) {
		t.Helper()
		for _, mode := range []string{"--dry-run", "--yes"} {
			require.Contains(t, strings.ToUpper(a.ToolFails(append(args, mode)...)), command)
		}
	}
	works(append([]string{"create"}, a.Addrs()...)...)
	b.formOurs(0)

	source, backup := startPeer(t, proc.Redis(t)), t.TempDir()
	source.Must("MSET", "a", 1, "b", 2, "c", 3)
	im := startImport(a.grid, source.Addr())
	im.await("Ready")
	im.Signal(syscall.SIGTERM)
	require.Equal(t, 1, im.Code(proc.Patience))
	a.awaitNoImport()
	works("import", a.entry(), "--from", source.Addr(), "--flush", "--cutover", "--max-pause", "20s", "--undo-dir", t.TempDir())
	works("backup", a.entry(), backup, "--max-pause", "10s")
	works("restore", a.entry(), backup, "--replace", "--undo-dir", t.TempDir())
	refused("FLUSHALL", "restore", a.entry(), backup, "--flush")
	works("reshard", a.entry(), "--to", a.Nodes[1].ID, "--slots", "2", "--key-by-key") // they are empty
	refused("MIGRATE", "reshard", a.entry(), "--from", a.entry(), "--to", a.Nodes[1].ID, "--slots", "4000", "--key-by-key")
	works("reshard", a.entry(), "--to", a.Nodes[1].ID, "--slots", "2")
	works("rebalance", a.entry(), "--threshold", "0.001")
	works("fix", a.entry())

	a.follow()
	refused("NOT EMPTY", "restore", a.entry(), backup)
	login := []string{"--user", "standby", "--pass", "secret"} // a standby's batches need the permission for FLUSHALL
	require.Contains(t, b.run(0, "restore", append(login, "--follow", "--dry-run")...), "read-only standby")
	b.startFollower(login...)
	works(append([]string{"promote", b.entry(), b.dir, "--from", a.entry()}, login...)...)
	require.Equal(t, []string{"2", "3", "1"}, []string{b.Nodes[0].Do("GET", "b"), b.Nodes[1].Do("GET", "c"), b.Nodes[2].Do("GET", "a")})
	works("stop-archive", b.entry())

	replica := b.NewNode().Start()
	works("add-node", replica.Addr(), b.entry(), "--replica-of", b.Nodes[2].Addr())
	b.AwaitReady()
	works("failover", b.entry(), replica.Addr())
	works("del-node", b.entry(), b.Nodes[2].Addr())
	b.Tool("status", b.entry())
	b.Tool("check", b.entry())
}

func TestDryRunsCheckWhatTheRealRunNeeds(t *testing.T) {
	t.Parallel()
	a, b := newSites(t, 1)
	a.must("SET k 1")
	b.must("SET k 1")
	for missing, args := range map[string][]string{
		"psync":            {"backup", a.entry(), t.TempDir()},
		"client|pause":     {"restore", a.entry(), backupOf(b), "--flush"},
		"cluster|failover": {"failover", a.entry(), a.Nodes[1].Addr()},
		"cluster|reset":    {"del-node", a.entry(), a.Nodes[1].Addr()},
	} {
		a.must("ACL SETUSER limited reset on >secret ~* +@all -" + missing)
		require.Contains(t, a.ToolFails(append(args, "--dry-run", "--user", "limited", "--pass", "secret")...), "lacks +"+missing)
	}
	a.follow()
	a.awaitArchived()
	require.Contains(t, b.run(1, "restore", "--follow", "--dry-run"), "not empty")
	b.startFollower("--flush")
	b.must("ACL SETUSER promoter on >secret ~* +@all -cluster|archive")
	require.Contains(t, b.run(1, "promote", "--force", "--dry-run", "--user", "promoter", "--pass", "secret"), "lacks +cluster|archive")
}

func TestDryRunsOfScaleShapeAndCallCheckTheirCommands(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 2, 1)
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	entry := g.Nodes[0]
	g.Tool("shape", entry.Addr(), "--shards", "2", "--replicas", "1", "--yes")
	g.AwaitReady()
	without := func(rule, verb string, args ...string) []string {
		g.configure("ACL SETUSER limited reset on >secret ~* +@all -" + rule)
		return append([]string{verb, entry.Addr(), "--dry-run", "--user", "limited", "--pass", "secret"}, args...)
	}
	for _, test := range [][]string{
		{"cluster|shape", "shape", "--shards", "3", "--replicas", "0"},
		{"cluster|shape", "scale", "--shards", "3"},
		{"cluster|replicate", "scale", "--shards", "3"},
		{"cluster|migrateslots", "scale", "--shards", "3", "--rate", "1"},
		{"cluster|forget", "scale", "--shards", "1", "--replicas", "1"},
		{"cluster|reset", "scale", "--shards", "1", "--replicas", "1"},
	} {
		require.Contains(t, g.ToolFails(without(test[0], test[1], test[2:]...)...), "lacks +"+test[0])
	}
	require.Contains(t, g.Tool(without("config|set", "call", "CONFIG", "SET", "timeout", "77")...), "will refuse CONFIG: the user lacks")
	require.Contains(t, g.Tool(without("config|set", "call", "NOSUCH")...), "will refuse NOSUCH: the node lacks")
	require.NotContains(t, g.Tool(without("get", "call", "CONFIG", "SET", "timeout", "77")...), "will refuse")
	require.Equal(t, "[timeout 0]", entry.Do("CONFIG", "GET", "timeout"))
}

func backupOf(s *site) (dir string) {
	dir = s.T.TempDir()
	s.Tool("backup", s.entry(), dir, "--max-pause", "10s")
	return dir
}

func TestToolsNeedOnlyTheCommandsThatTheySend(t *testing.T) {
	t.Parallel()
	without := func(commands string) (directives []string) {
		for name := range strings.FieldsSeq(commands) {
			directives = append(directives, "--rename-command", name, "")
		}
		return append(directives, "--save", "")
	}
	renamed, dir := without("EVAL EVALSHA SCRIPT FCALL FUNCTION DUMP"), t.TempDir()
	a, b := &site{archivedGrid: &archivedGrid{grid: newGrid(t, 3, renamed...), dir: dir}}, &site{archivedGrid: &archivedGrid{grid: newGrid(t, 3, renamed...), dir: dir}}
	a.formOurs(0)
	b.formOurs(0)
	source := startPeer(t, proc.Redis(t), without("FUNCTION DUMP SCAN EXISTS")...)
	source.Must("SET", "b", "imported")
	require.Contains(t, a.ToolFails("import", a.entry(), "--from", source.Addr(), "--dry-run"), "unknown command DUMP")
	a.Tool("import", a.entry(), "--from", source.Addr(), "--no-verify", "--cutover", "--max-pause", "20s", "--yes")

	a.follow()
	a.awaitArchived()
	b.run(0, "restore", "--time", "latest", "--flush")
	b.startFollower("--flush")
	b.run(0, "promote", "--from", a.entry())
	require.Equal(t, "imported", b.Nodes[0].Do("GET", "b"))
}

func TestARestoreChecksTheCommandsOfTheLogBeforeItFlushes(t *testing.T) {
	t.Parallel()
	a := &site{archivedGrid: newArchivedGrid(t, 3)}
	a.follow()
	a.awaitArchived()
	a.must("SET k 1;UNLINK k;SET k 1;FLUSHDB;SET k 2")
	a.awaitArchived()
	for _, hidden := range []string{"FLUSHDB", "UNLINK"} {
		b := &site{archivedGrid: &archivedGrid{grid: newGrid(t, 3, "--rename-command", hidden, ""), dir: a.dir}}
		b.formOurs(0)
		require.Contains(t, b.run(1, "restore", "--time", "latest", "--flush", "--dry-run"), hidden)
	}
}
