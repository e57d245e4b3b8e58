//go:build integration

package cluster

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

// savedServer returns the RDB file of a server that has run the commands.
func savedServer(t *testing.T, commands ...[]string) string {
	n := proc.NewNode(t, "--save", "").Start()
	for _, reply := range n.Send(append(commands, []string{"SAVE"})...) {
		require.NoError(t, reply.Err())
	}
	n.Stop()
	return n.Path("dump.rdb")
}

func oneShardWithDatabases(t *testing.T, directives ...string) (*grid, *proc.Node) {
	g := seededGrid(t, 1, 0, append([]string{"--cluster-databases", "4"}, directives...)...)
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	return g, g.Nodes[0]
}

func loadLibraryReturning(name, result string) []string {
	return []string{"FUNCTION", "LOAD", "REPLACE", fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return '%s' end)", name, result)}
}

func largeKeys(prefix string, count int) (commands [][]string) {
	for i := range count {
		commands = append(commands, []string{"SET", fmt.Sprint(prefix, i), strings.Repeat("v", 100_000)})
	}
	return commands
}

// failRestore runs a restore that must roll back. It calls meanwhile after the undo copy is taken.
func failRestore(t *testing.T, n *proc.Node, file string, o backup.RestoreOptions, meanwhile func(undoCopy string)) {
	o.Replace, o.IgnoreCapacity, o.UndoDir = true, true, t.TempDir()
	plan, err := backup.PlanRestore(t.Context(), session.Options{UndoSaved: func(_, path string) { meanwhile(path) }}, n.Addr(), file, o)
	require.NoError(t, err)
	_, err = plan.Apply(t.Context())
	var failure *session.Error
	require.ErrorAs(t, err, &failure)
	require.Contains(t, failure.Advice, "was rolled back")
}

func TestRollbackBesideACacheKeepsDeletedKeysDeleted(t *testing.T) {
	t.Parallel()
	g, n := oneShardWithDatabases(t, "--maxmemory", "16mb", "--maxmemory-cache-databases", "1")
	n.Must("MSET", "{job}finished", 1, "{job}waiting", 1)
	fillCacheDatabase(g.Nodes, 200, 50_000)
	failRestore(t, n, savedServer(t, largeKeys("new", 200)...), backup.RestoreOptions{}, func(string) { n.Must("DEL", "{job}finished") })
	require.Positive(t, n.Number("evicted_keys"))
	require.Equal(t, "[{job}waiting]", n.Do("KEYS", "*"))
}

func TestRestoreCountsTheCacheKeysThatRemain(t *testing.T) {
	t.Parallel()
	g, n := oneShardWithDatabases(t, "--maxmemory", "16mb", "--maxmemory-cache-databases", "1")
	fillCacheDatabase(g.Nodes, 400, 50_000)
	n.Must("ACL", "SETUSER", "ops", "on", ">secret", "~*", "&*", "+@all", "-memory")
	restore := []string{"restore", n.Addr(), savedServer(t, largeKeys("new", 200)...), "--into-database", "1", "--replace", "--yes", "--user", "ops", "-a", "secret"}
	out := g.Tool(restore...)
	var restored int
	_, err := fmt.Sscan(regexp.MustCompile(`\[OK\] (\d+) keys`).FindStringSubmatch(out)[1], &restored)
	require.NoError(t, err)
	require.InDelta(t, len(proc.Send(n.Addr(), client.Options{DB: 1}, []string{"KEYS", "new*"})[0].Elems), restored, 3)
	require.Less(t, restored, 200)

	n.Must("ACL", "SETUSER", "ops", "-exists")
	require.Contains(t, g.Tool(restore...), "More keys may have been restored")
}

func replacing(t *testing.T) (o backup.RestoreOptions) {
	o.Replace, o.UndoDir = true, t.TempDir()
	return o
}

// restoreAndRemove restores a file, and removes it as soon as its keys are loaded.
func restoreAndRemove(t *testing.T, n *proc.Node, file string, o backup.RestoreOptions) backup.Restored {
	removeAfterLoad := func(phase string, _, _ int) {
		if phase == "waiting for replicas" {
			_ = os.Remove(file)
		}
	}
	plan, err := backup.PlanRestore(t.Context(), session.Options{Progress: removeAfterLoad}, n.Addr(), file, o)
	require.NoError(t, err)
	restored, err := plan.Apply(t.Context())
	require.NoError(t, err)
	require.NoFileExists(t, file)
	return restored
}

func TestRestoreIntoAnEmptyCacheCountsWithoutTheBackup(t *testing.T) {
	t.Parallel()
	_, n := oneShardWithDatabases(t, "--maxmemory", "16mb", "--maxmemory-cache-databases", "1")
	file := savedServer(t, slices.Concat(largeKeys("job", 20), [][]string{{"SELECT", "1"}}, largeKeys("page", 200))...)
	restored := restoreAndRemove(t, n, file, backup.RestoreOptions{})
	require.False(t, restored.Inexact)
	require.Positive(t, restored.Evicted)
	require.Equal(t, "20", n.Do("DBSIZE"))
	require.InDelta(t, proc.Send(n.Addr(), client.Options{DB: 1}, []string{"DBSIZE"})[0].Int+20, restored.Keys, 3)
}

func TestFailedCountOfCacheKeysKeepsTheRestore(t *testing.T) {
	t.Parallel()
	g, n := oneShardWithDatabases(t, "--maxmemory", "16mb", "--maxmemory-cache-databases", "1")
	fillCacheDatabase(g.Nodes, 400, 50_000)
	file := savedServer(t, slices.Concat(largeKeys("job", 20), [][]string{{"SELECT", "1"}}, largeKeys("page", 200))...)
	require.True(t, restoreAndRemove(t, n, file, replacing(t)).Inexact)
	require.Equal(t, "20", n.Do("DBSIZE"))
}

func TestRestoreBesideACacheNeedsRoomForItsLargestKey(t *testing.T) {
	t.Parallel()
	_, n := oneShardWithDatabases(t, "--maxmemory", "60mb", "--maxmemory-cache-databases", "1")
	plan := func(size int) error {
		value := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it never fails
		n.Must("DEL", "jobs")
		n.Must("SETRANGE", "jobs", size-1, "x")
		_, err := backup.PlanRestore(t.Context(), session.Options{}, n.Addr(), savedServer(t, []string{"SET", "jobs", string(value)}), replacing(t))
		return err
	}
	require.NoError(t, plan(28<<20))
	require.ErrorContains(t, plan(40<<20), "maxmemory")
}

func TestRestoreReplacesSmallKeysOfAnAlmostFullNode(t *testing.T) {
	t.Parallel()
	g, n := oneShardWithDatabases(t, "--maxmemory-cache-databases", "1")
	file := savedServer(t, largeKeys("job", 400)...)
	n.Send(largeKeys("job", 400)...)
	for i := range 40 {
		n.Must("APPEND", fmt.Sprint("job", i), strings.Repeat("v", 100_000))
	}
	n.Must("CONFIG", "SET", "maxmemory", n.Number("used_memory")*104/100) // the cache gets less than the margin of a migration
	fillCacheDatabase(g.Nodes, 2000, 2000)
	plan, err := backup.PlanRestore(t.Context(), session.Options{}, n.Addr(), file, replacing(t))
	require.NoError(t, err)
	_, err = plan.Apply(t.Context())
	require.NoError(t, err)
	require.Equal(t, "100000", n.Do("STRLEN", "job0"))
}

func TestRestoreToATimeGrantsTheOverdraftOnlyToCaches(t *testing.T) {
	t.Parallel()
	from := newArchivedGrid(t, 1)
	proc.Send(from.endpoint, client.Options{IOTimeout: proc.Patience}, largeKeys("k", 200)...)
	from.follow()
	from.awaitArchived()
	g, n := oneShardWithDatabases(t, "--maxmemory", "16mb", "--maxmemory-cache-databases", "1")
	restore := []string{"restore", n.Addr(), from.dir, "--time", "latest", "--flush", "--yes"}
	require.Contains(t, g.ToolFails(restore...), "only the keys outside the cache databases")
	n.Must("CONFIG", "SET", "maxmemory-cache-databases", "0")
	require.Contains(t, g.Tool(restore...), "may exceed maxmemory until the restore ends")
}

func TestRestoreIntoADatabase(t *testing.T) {
	t.Parallel()
	g, n := oneShardWithDatabases(t)
	n.Must("SET", "k", "queue")
	file := savedServer(t, []string{"SET", "k", "cache"})
	restore := func(file string, flags ...string) []string {
		return append([]string{"restore", n.Addr(), file, "--yes", "--into-database"}, flags...)
	}
	require.Contains(t, g.ToolFails("restore", n.Addr(), file, "--yes"), "--flush deletes the keys of all databases")
	require.Contains(t, g.ToolFails("import", n.Addr(), "--from", proc.NewNode(t).Start().Addr(), "--yes"), "--into-database")
	g.Tool(restore(file, "2")...)
	require.Contains(t, g.ToolFails(restore(file, "2")...), "database 2 is not empty")
	require.Contains(t, g.Tool(restore(file, "2", "--replace")...), "database-2.rdb --into-database 2 --replace")

	for _, flags := range [][]string{{"--flush"}, {"--time", "latest"}, {"--follow"}, {"--lost-slots", "1"}} {
		require.Contains(t, g.ToolFails(append(restore(file, "3"), flags...)...), "cannot be combined", flags)
	}
	require.Contains(t, g.ToolFails(restore(file, "-1")...), "must be between")
	require.Contains(t, g.ToolFails(restore(file, "4")...), "cannot take the backup")
	two := savedServer(t, []string{"SET", "a", "1"}, []string{"SELECT", "5"}, []string{"SET", "b", "1"})
	require.Contains(t, g.ToolFails(restore(two, "3")...), "databases [0 5]")
	indexed := savedServer(t, strings.Fields("FT.CREATE docs SCHEMA t TEXT"))
	require.Contains(t, g.ToolFails(restore(indexed, "3")...), "only in database 0")

	require.Equal(t, "queue", n.Do("GET", "k"))
	require.Equal(t, "cache", n.DoIn(2, "GET", "k"))
	require.Equal(t, "0", n.DoIn(3, "DBSIZE"))
}

func TestRollbackOfARestoreIntoADatabaseKeepsOtherChanges(t *testing.T) {
	t.Parallel()
	g, n := oneShardWithDatabases(t, "--maxmemory", "16mb")
	index := func(name, field string) []string { return []string{"FT.CREATE", name, "SCHEMA", field, "TEXT"} }
	n.Must("SET", "replaced", "old")
	n.Must(loadLibraryReturning("replaced", "old"))
	n.MustRetry(index("replaced", "old"))
	n.MustRetry(index("dropped", "old"))
	n.DoIn(1, "SET", "deleted", "old")
	file := savedServer(t, append(largeKeys("new", 200), []string{"SET", "replaced", "new"}, loadLibraryReturning("replaced", "new"),
		loadLibraryReturning("added", "new"), index("replaced", "new"), index("added", "new"))...)

	failRestore(t, n, file, backup.RestoreOptions{IntoDatabase: new(0)}, func(undoCopy string) {
		require.Contains(t, g.Tool("restore", n.Addr(), undoCopy, "--into-database", "3", "--yes"), "[OK] 1 keys")
		n.DoIn(1, "DEL", "deleted")
		n.Must(loadLibraryReturning("concurrent", "kept"))
		n.Must(index("concurrent", "kept"))
		n.Must("FT.DROPINDEX", "dropped")
	})
	require.Equal(t, "[replaced]", n.Do("KEYS", "*"))
	require.Equal(t, "old", n.Do("GET", "replaced"))
	require.Equal(t, "0", n.DoIn(1, "DBSIZE"))
	require.Equal(t, "old", n.DoIn(3, "GET", "replaced"))
	require.Equal(t, "old", n.Do("FCALL", "replaced", 0))
	require.Equal(t, "kept", n.Do("FCALL", "concurrent", 0))
	require.NotContains(t, n.Do("FUNCTION", "LIST"), "added")
	require.ElementsMatch(t, []string{"replaced", "concurrent"}, n.MustReply("FT._LIST").Texts())
	require.Contains(t, n.Do("FT.INFO", "replaced"), "old")
}
