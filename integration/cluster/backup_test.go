package cluster

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// refused runs a cluster verb that must fail, and returns its output.
func (g *grid) refused(args ...string) string {
	g.t.Helper()
	out, err := runFor(time.Minute, binary, append([]string{"cluster"}, args...)...)
	require.Error(g.t, err, out)
	return out
}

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
	require.Equal(t, "lib", from.nodes[1].try("FUNCTION", "LOAD", functionLibrary("lib", "v1")))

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
	from.nodes[0].eventually(migrationPatience, "writes", func() bool { return written.Load() > 3 })

	door, restored, dir := to.nodes[0].addr(), to.client(), ""
	for _, flags := range [][]string{nil, {"--replace"}, {"--flush"}} {
		dir = t.TempDir()
		before := written.Load()
		from.run(binary, "cluster", "backup", from.nodes[0].addr(), dir)
		to.run(binary, append([]string{"cluster", "restore", door, dir, "--yes"}, flags...)...)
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
	for _, n := range to.nodes {
		require.Contains(t, n.try("FUNCTION", "LIST"), "lib")
	}

	require.Contains(t, to.refused("restore", door, dir, "--yes"), "not empty")
	require.Contains(t, to.refused("backup", door, dir), "not empty")
	to.run(binary, "cluster", "verify-backup", dir)
	require.NoError(t, os.Truncate(filepath.Join(dir, "shard-002.rdb"), 50))
	require.Contains(t, to.refused("restore", door, dir, "--yes", "--flush"), "shard-002.rdb")
	require.Equal(t, from.readSample(), to.readSample(), "a damaged backup flushes nothing")
}

func TestBackupDuringMigration(t *testing.T) {
	t.Parallel()
	m, dir := newSlotMove(t, 0), t.TempDir()
	door := m.source.addr()
	m.open()
	require.Equal(t, "OK", m.migrate(m.target.port, migrationPatience, "moved"))
	m.interrupt("deleted", "changed")()
	m.diverge()
	m.run(binary, "cluster", "backup", door, dir)
	m.run(binary, "cluster", "fix", door, "--yes")
	m.run(binary, "cluster", "restore", door, dir, "--yes", "--flush")
	m.requireLatest(m.target)

	require.Equal(t, "OK", m.target.try("CONFIG", "SET", "maxmemory", 1))
	require.Contains(t, m.refused("restore", door, dir, "--yes", "--replace"), "OOM")

	// A failed backup leaves its directory empty, so the second attempt gets as far as the missing shard.
	dir = t.TempDir()
	require.Equal(t, "OK", m.target.try("CLIENT", "PAUSE", 600000, "WRITE"))
	require.Contains(t, m.refused("backup", door, dir, "--wait", "0"), "already paused")
	require.Equal(t, "write", m.target.info("paused_actions"))
	m.target.kill()
	require.Contains(t, m.refused("backup", door, dir, "--wait", "0"), "no reachable primary")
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
	g := &grid{t: t}
	for _, port := range proc.FreePorts(t, 3+3*replicas) {
		p := &process{t: t, port: port, dir: t.TempDir()}
		p.args = append([]string{"server", "--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", p.dir, "--cluster-enabled", "yes",
			"--repl-diskless-sync-delay", "0"}, directives...)
		p.Process = proc.Prepare(t, append([]string{server}, p.args[1:]...)...)
		p.launch()
		g.nodes = append(g.nodes, p)
	}
	g.run("redis-cli", append(append([]string{"--cluster", "create"}, g.addrs()...), "--cluster-replicas", strconv.Itoa(replicas), "--cluster-yes")...)
	everywhere(g.nodes, migrationPatience, "formed", func(p *process) bool { return p.state() == "ok" })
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
			from.run(filepath.Join(filepath.Dir(server), "redis-cli"), "--cluster", "backup", from.nodes[0].addr(), theirs)
			from.run(binary, "cluster", "backup", from.nodes[0].addr(), ours)
			for _, dir := range []string{theirs, ours} {
				require.Contains(t, to.run(binary, "cluster", "restore", to.nodes[0].addr(), dir, "--yes", "--flush"), "[OK] 8 keys")
				require.Equal(t, from.readSample(), to.readSample())
			}
		})
	}
}
