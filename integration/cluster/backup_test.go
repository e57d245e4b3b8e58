//go:build integration

package cluster

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// sampleData pairs commands that create a value of each type with commands that read it back.
var sampleData = [][2]string{
	{`SET "bin\xff\x00" "\r\n" PXAT 9999999999999`, `PEXPIRETIME "bin\xff\x00"`},
	{`SET "" 12345`, `GET ""`},
	{"RPUSH list a b 3", "LRANGE list 0 -1"},
	{"SADD set 1 2 3", "SMEMBERS set"},
	{"ZADD zset 1.5 a -inf b", "ZRANGE zset 0 -1 WITHSCORES"},
	{"HSET hash f v g w", "HGETALL hash"},
	{"XADD stream 1-1 f v\nXGROUP CREATE stream g 0\nXREADGROUP GROUP g c STREAMS stream >", "XPENDING stream g"},
	{"SETRANGE large 1000000 end", "GETRANGE large -3 -1"},
}

func (g *grid) runSample(column int) []string {
	var script strings.Builder
	for _, pair := range sampleData {
		script.WriteString(pair[column] + "\n")
	}
	return answers(g.redisCLI(0, script.String()))
}

func (g *grid) writeSample()         { g.runSample(0) }
func (g *grid) readSample() []string { return g.runSample(1) }

func TestBackupAndRestoreUnderWrites(t *testing.T) {
	t.Parallel()
	from, to := newGrid(t, 3), newGrid(t, 8)
	from.formOurs(0)
	to.formOurs(1)
	from.writeSample()
	require.Equal(t, "1", from.redisCLILine(0, "HPEXPIREAT hash 9999999999999 FIELDS 1 f"))
	require.Equal(t, "1", from.redisCLILine(0, "SADDEX members PXAT 9999999999999 MEMBERS 1 m"))
	require.Equal(t, "lib", from.Nodes[1].Do("FUNCTION", "LOAD", functionLibrary("lib", "v1")))

	// A writer counts round the three shards, so at any one instant they hold three consecutive numbers.
	ring, client := []string{"a", "b", "c"}, from.client()
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	var written atomic.Int64
	writer.Go(func() {
		for n := int64(0); ctx.Err() == nil; {
			if client.Set(ctx, ring[n%3], n, 0).Err() == nil {
				n = written.Add(1)
			}
		}
	})
	defer writer.Wait()
	defer stop()
	from.Nodes[0].Await("writes", func() bool { return written.Load() > 3 })

	door, restored, dir := to.Nodes[0].Addr(), to.client(), ""
	for _, flags := range [][]string{nil, {"--replace"}, {"--flush"}} {
		dir = t.TempDir()
		before := written.Load()
		from.Tool("backup", from.Nodes[0].Addr(), dir)
		to.Tool(append([]string{"restore", door, dir, "--yes"}, flags...)...)
		var numbers []int64
		for _, key := range ring {
			n, err := restored.Get(ctx, key).Int64()
			require.NoError(t, err)
			numbers = append(numbers, n)
		}
		require.EqualValues(t, 2, slices.Max(numbers)-slices.Min(numbers), "one point in time: %v", numbers)
		require.GreaterOrEqual(t, slices.Max(numbers), before-1)
		require.Equal(t, !slices.Contains(flags, "--replace"), restored.SetNX(ctx, "extra", 1, 0).Val(), "only --replace keeps other keys")
	}
	stop()
	require.Equal(t, from.readSample(), to.readSample())
	require.Equal(t, "9999999999999", to.redisCLILine(0, "HPEXPIRETIME hash FIELDS 1 f"))
	require.Equal(t, "9999999999999", to.redisCLILine(0, "SPEXPIRETIME members MEMBERS 1 m"))
	for _, n := range to.Nodes {
		require.Contains(t, n.Do("FUNCTION", "LIST"), "lib")
	}

	require.Contains(t, to.ToolFails("restore", door, dir, "--yes"), "not empty")
	require.Contains(t, to.ToolFails("backup", door, dir), "not empty")
	to.Tool("verify-backup", dir)
	require.NoError(t, os.Truncate(filepath.Join(dir, "shard-002.rdb"), 50))
	require.Contains(t, to.ToolFails("restore", door, dir, "--yes", "--flush"), "shard-002.rdb")
	require.Equal(t, from.readSample(), to.readSample(), "a damaged backup flushes nothing")
}

func TestBackupDuringMigration(t *testing.T) {
	t.Parallel()
	m, dir := newSlotMove(t, 0), t.TempDir()
	door := m.source.Addr()
	m.open()
	require.Equal(t, "OK", m.migrate(m.target.Port, proc.Patience, "moved"))
	m.interrupt("deleted", "changed")()
	m.diverge()
	m.Tool("backup", door, dir)
	m.Tool("fix", door, "--yes")
	m.Tool("restore", door, dir, "--yes", "--flush")
	m.requireLatest(m.target)

	require.Equal(t, "OK", m.target.Do("CONFIG", "SET", "maxmemory", 1))
	require.Contains(t, m.ToolFails("restore", door, dir, "--yes", "--replace"), "OOM")

	// A failed backup leaves its directory empty, so the second attempt gets as far as the missing shard.
	dir = t.TempDir()
	require.Equal(t, "OK", m.target.Do("CLIENT", "PAUSE", 600000, "WRITE"))
	require.Contains(t, m.ToolFails("backup", door, dir, "--wait", "0"), "already paused")
	require.Equal(t, "write", m.target.Info("paused_actions"))
	m.target.Kill()
	require.Contains(t, m.ToolFails("backup", door, dir, "--wait", "0"), "no reachable primary")
}

// sourceServers returns the servers to import from: all of them in a soak run, and otherwise one.
func sourceServers(t *testing.T) []string {
	if os.Getenv("SEXTANT_SOAK") == "" {
		return []string{proc.Redis(t)}
	}
	return append([]string{proc.Redis(t)}, proc.Peers(t, "redis-server")...)
}

// newPeerGrid starts and forms a cluster of Redis or Valkey servers.
func newPeerGrid(t *testing.T, server string, replicas int, directives ...string) *grid {
	if strings.HasPrefix(proc.PeerOf(server), "redis-server=8.12") { // it does not start without TLS otherwise
		directives = append(directives, "--cluster-bus-port-protected-mode", "no")
	}
	g := &grid{proc.NewCluster(t, append([]string{"--repl-diskless-sync-delay", "0"}, directives...)...)}
	g.Program = server
	g.StartNodes(3 + 3*replicas)
	g.CreateWithRedisCLI(replicas)
	proc.AwaitEach(g.Nodes, "formed", func(p *proc.Node) bool { return p.ClusterInfo("cluster_state") == "ok" })
	return g
}

func TestRestoreFromRedisAndValkey(t *testing.T) {
	t.Parallel()
	for _, server := range sourceServers(t) {
		t.Run(proc.PeerOf(server), func(t *testing.T) {
			t.Parallel()
			from, to := newPeerGrid(t, server, 0), newGrid(t, 4)
			to.formOurs(0)
			from.writeSample()
			theirs, ours := t.TempDir(), t.TempDir()
			from.MustRun(filepath.Join(filepath.Dir(server), "redis-cli"), "--cluster", "backup", from.Nodes[0].Addr(), theirs)
			from.Tool("backup", from.Nodes[0].Addr(), ours)
			for _, dir := range []string{theirs, ours} {
				require.Contains(t, to.Tool("restore", to.Nodes[0].Addr(), dir, "--yes", "--flush"), "[OK] 8 keys")
				require.Equal(t, from.readSample(), to.readSample())
			}
		})
	}
}

func TestRestoreIntoRedisOmitsTheKeyGroups(t *testing.T) {
	t.Parallel()
	from, to, dir := newGrid(t, 3), newPeerGrid(t, proc.Redis(t), 0), t.TempDir()
	from.formOurs(0)
	from.Nodes[0].AwaitReply("OK", "KEYGROUP", "ADD", "mail", "inbox:", "outbox:")
	from.Tool("backup", from.Nodes[0].Addr(), dir)
	require.Contains(t, to.Tool("restore", to.Nodes[0].Addr(), dir, "--yes"), "Redis and Valkey have no key groups")
}

func TestRestoreOfLostSlotsKeepsLiveData(t *testing.T) {
	t.Parallel()
	g, dir := newArchivedGrid(t, 3), t.TempDir()
	g.must("MSET {b}lost old {b}rewritten old {a}updated old {a}deleted old") // {b} is in slot 3300
	list := filepath.Join(t.TempDir(), "existing")
	requireListed := func() {
		t.Helper()
		listed, err := os.ReadFile(list)
		require.NoError(t, err)
		require.Equal(t, "0 \"{b}rewritten\"\n", string(listed))
	}
	g.Tool("backup", g.Nodes[0].Addr(), dir, "--max-pause", "10s")
	g.must("DEL {b}lost {a}deleted;MSET {b}rewritten new {a}updated new")
	lost := []string{"restore", g.Nodes[0].Addr(), dir, "--lost-slots", "7,3000-3400", "--list-existing", list, "--yes"}
	require.Contains(t, g.Tool(append(lost, "--dry-run")...), "already has 1 key of the backup")
	requireListed()
	g.Nodes[0].Must("CONFIG", "SET", "maxmemory", "1")
	require.Contains(t, g.ToolFails(append(lost, "--ignore-capacity")...), "Omit --list-existing")
	requireListed()
	g.Nodes[0].Must("CONFIG", "SET", "maxmemory", "0")
	require.Regexp(t, `(?s)WARNING\] 1 keys already existed.*\[OK\] 1 keys.* 1 keys already existed, and were not restored\.\s*$`, g.Tool(lost...))
	requireListed()
	require.Equal(t, []string{"old", "new", "new", ""}, g.send("MGET {b}lost {b}rewritten {a}updated {a}deleted")[0].Texts())
	require.Contains(t, g.ToolFails("restore", g.Nodes[0].Addr(), dir, "--lost-slots", "7", "--dry-run"), "no keys in slots 7")
	require.Contains(t, g.ToolFails("restore", g.Nodes[0].Addr(), dir, "--lost-slots", "3300", "--flush", "--yes"), "cannot be combined")

	refill := []string{"restore", g.Nodes[0].Addr(), "--lost-slots", "3300", "--yes"}
	require.Contains(t, g.Tool(append(refill, dir)...), "no key was added")
	g.must("DEL {b}lost")
	require.NotContains(t, g.Tool(append(refill, dir)...), "no key was added")

	g.must("DEL {b}lost")
	require.Regexp(t, `(?s)cannot be undone.*"keys":2,"expired":0,"existing":1,`, g.Tool(append(lost, "--replace", "--json")...))
	requireListed()
	require.Equal(t, []string{"old", "old", "new", ""}, g.send("MGET {b}lost {b}rewritten {a}updated {a}deleted")[0].Texts())
	require.Contains(t, g.ToolFails("restore", g.Nodes[0].Addr(), dir, "--lost-slots", "9-x"), "expected slot ranges")

	expired := filepath.Join(t.TempDir(), "dump.rdb") // {b}lost, with the expiry time 1
	require.NoError(t, os.WriteFile(expired, []byte("REDIS0009\xfc\x01"+strings.Repeat("\x00", 8)+"\x07{b}lost\x01x\xff"+strings.Repeat("\x00", 8)), 0o600))
	require.NotContains(t, g.Tool(append(refill, expired, "--replace")...), "already")
	require.Equal(t, "old", g.send("GET {b}lost")[0].Text())

	g.follow()
	g.awaitArchived()
	for _, from := range [][]string{{g.dir}, {g.dir, "--time", "latest"}} {
		require.Contains(t, g.ToolFails(append(refill, from...)...), "Restore the last time before the loss")
	}
}
