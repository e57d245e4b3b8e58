//go:build integration

package cluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client/tlstest"
	"github.com/sextantdb/sextant/store/rdb"
)

// liveImport is a running sextant cluster import.
type liveImport struct {
	*proc.Process
	t    testing.TB
	read int // the output that await has consumed
}

func startImport(to *grid, from string, flags ...string) *liveImport {
	argv := append([]string{proc.Binary(), "cluster", "import", to.Nodes[0].Addr(), "--from", from, "--yes", "--max-pause", "20s"}, flags...)
	im := &liveImport{Process: proc.Prepare(to.T, argv...), t: to.T}
	im.Start()
	return im
}

// await waits for texts to be printed, in order.
func (im *liveImport) await(texts ...string) {
	im.t.Helper()
	for _, text := range texts {
		proc.Await(im.t, text, func() bool { return im.HasEnded() || strings.Contains(im.Out.String()[im.read:], text) })
		at := strings.Index(im.Out.String()[im.read:], text)
		require.GreaterOrEqual(im.t, at, 0, "the import ended without %q", text)
		im.read += at + len(text)
	}
}

func (im *liveImport) verifyAndCutOver() {
	im.t.Helper()
	im.Signal(syscall.SIGUSR2)
	im.await("verification requested")
	im.Signal(syscall.SIGUSR1)
	im.await("[OK]")
	require.Zero(im.t, im.Code(proc.Patience))
}

func startPeer(t *testing.T, server string, directives ...string) *proc.Node {
	return proc.NewNodeOf(t, server, append([]string{"--save", "", "--repl-diskless-sync-delay", "0", "--repl-backlog-size", "64mb"}, directives...)...).Start()
}

func words(line string) (argv []any) {
	for word := range strings.FieldsSeq(line) {
		argv = append(argv, word)
	}
	return argv
}

// mustLines runs commands that have to succeed. Spaces separate their arguments.
func mustLines(p *proc.Node, lines ...string) {
	p.T.Helper()
	for _, line := range lines {
		p.Must(strings.Fields(line))
	}
}

// importWrites are transactions. @ stands for a key prefix and # for a number. Older servers reject some of them.
var importWrites = []string{
	"INCR @n", "APPEND @a #", "INCRBYFLOAT @f 0.5", "MSET @n # @m #", "DEL @m @a", "RENAME @m @r", "COPY @h @hc REPLACE", "INCR @r",
	"RPUSH @l # #", "LMOVE @l @l2 LEFT RIGHT", "RPOPLPUSH @l2 @l", "RPOPLPUSH @l @l", "LPUSH @l2 #", "SORT @l LIMIT 0 5 STORE @sorted",
	"SADD @s # 1", "SPOP @s", "SMOVE @s @s2 1", "SUNIONSTORE @su @s @s2", "ZINCRBY @z 1.5 #", "ZUNIONSTORE @zu 2 @z @s", "ZMPOP 2 @zu @z MIN",
	"HINCRBY @h # 1", "HEXPIRE @h 9999 FIELDS 1 #", "HSETEX @h EX 9999 FIELDS 1 # 1", "HINCRBYFLOAT @h # 1", "MSETEX 2 @m 1 @r 2 EX 9999",
	"BITOP XOR @b @a @n", "SETBIT @b # 1", "PFADD @p #", "PFCOUNT @p", "PFMERGE @p2 @p", "EXPIRE @l 9999", "PERSIST @l", "SET @n # EX 9999",
	"XADD @x MAXLEN ~ 20 * f #", "XGROUP CREATE @x g 0 MKSTREAM", "XREADGROUP GROUP g c COUNT 1 STREAMS @x >", "XAUTOCLAIM @x g d 0 0 COUNT 1",
	"INCR @n;RPUSH @l #;DECR @m", "EVAL redis.call('incr',KEYS[1])redis.call('incr',KEYS[2]) 2 @n @m", "PUBLISH @c #",
	"SADDEX @s EX 9999 MEMBERS 2 # 1", "SEXPIRE @s2 99# LT MEMBERS 2 # 1", "SPERSIST @s MEMBERS 1 #", "SMOVE @s2 @s #", "SMOVE @s @s2 #",
	"SADDEX @s KEEPTTL MEMBERS 1 #", "SADDEX @s PXAT 1 MEMBERS 1 #", "SADDEX @brief PX 5 MEMBERS 1 #;SADD @brief 0;SPERSIST @brief MEMBERS 1 #",
	"PEXPIRE @t 1;INCR @t;PERSIST @t",
}

// writeRandomly writes until the test ends. The returned function waits for some more writes.
func writeRandomly(t *testing.T, c redis.UniversalClient, prefix string) (more func()) {
	return writeSeeded(t, c, prefix, 1, importWrites)
}

func writeSeeded(t *testing.T, c redis.UniversalClient, prefix string, seed uint64, writes []string) (more func()) {
	var writer sync.WaitGroup
	var written atomic.Int64
	writer.Go(func() {
		for rng, ctx := rand.New(rand.NewPCG(seed, 2)), t.Context(); ctx.Err() == nil; time.Sleep(200 * time.Microsecond) {
			fill := strings.NewReplacer("(@", "(@", "@", fmt.Sprintf(prefix, rng.IntN(8)), "#", strconv.Itoa(rng.IntN(20)))
			lines := strings.Split(fill.Replace(writes[rng.IntN(len(writes))]), ";")
			pipe := c.Pipeline()
			if len(lines) > 1 {
				pipe = c.TxPipeline()
			}
			for _, line := range lines {
				pipe.Do(ctx, words(line)...)
			}
			if _, err := pipe.Exec(ctx); err == nil {
				written.Add(1)
			}
		}
	})
	t.Cleanup(func() {
		_ = c.Close()
		writer.Wait()
	})
	return func() {
		goal := written.Load() + 500
		require.Eventually(t, func() bool { return written.Load() > goal }, 2*proc.Patience, 5*time.Millisecond)
	}
}

// contentsOf reads all keys of the running primaries with ordinary commands.
func contentsOf(t *testing.T, nodes ...*proc.Node) map[string]string {
	all, ctx := map[string]string{}, context.Background()
	for _, p := range nodes {
		if p.HasEnded() || p.Info("role") != "master" {
			continue
		}
		c := dial(p)
		for _, key := range c.Keys(ctx, "*").Val() {
			kind := c.Type(ctx, key).Val()
			switch kind {
			case "set":
				members := slices.Sorted(slices.Values(c.SMembers(ctx, key).Val()))
				all[key] = fmt.Sprint(members)
				for _, m := range members {
					if at, _ := c.Do(ctx, "SPEXPIRETIME", key, "MEMBERS", 1, m).Int64Slice(); len(at) > 0 && at[0] > 0 {
						all[key] += fmt.Sprint(" ", m, at)
					}
				}
			case "hash":
				all[key] = fmt.Sprint(c.HGetAll(ctx, key).Val())
				for _, field := range slices.Sorted(slices.Values(c.HKeys(ctx, key).Val())) {
					if at := c.HPExpireTime(ctx, key, field).Val(); len(at) > 0 && at[0] > 0 {
						all[key] += fmt.Sprint(" ", field, at)
					}
				}
			case "zset":
				all[key] = fmt.Sprint(c.ZRangeWithScores(ctx, key, 0, -1).Val())
			case "vectorset":
				elements, err := c.Do(ctx, "VRANGE", key, "-", "+").StringSlice()
				require.NoError(t, err)
				for _, e := range elements {
					vector, err := c.Do(ctx, "VEMB", key, e).Float64Slice()
					require.NoError(t, err)
					all[key] += fmt.Sprintf("%s %.4f %v ", e, vector, c.Do(ctx, "VGETATTR", key, e).Val())
				}
			default:
				require.Contains(t, typeReads, kind)
				for _, line := range typeReads[kind] {
					argv := words(line)
					argv[1] = key
					all[key] += fmt.Sprint(c.Do(ctx, argv...).Val())
				}
			}
			all[key] += fmt.Sprint(" expires ", c.Do(ctx, "PEXPIRETIME", key).Val())
		}
		require.NoError(t, c.Close())
	}
	require.NotEmpty(t, all)
	return all
}

func forEachSource(t *testing.T, test func(t *testing.T, server string)) {
	t.Parallel()
	for _, server := range sourceServers(t) {
		t.Run(proc.PeerOf(server), func(t *testing.T) {
			t.Parallel()
			test(t, server)
		})
	}
}

func TestImportClusterAcrossSourceFailover(t *testing.T) {
	forEachSource(t, func(t *testing.T, server string) {
		from, to := newPeerGrid(t, server, 1), newGrid(t, 4)
		to.formOurs(0)
		from.writeSample()
		more := writeRandomly(t, from.client(), "{%d}")
		more()
		im := startImport(to, from.Nodes[0].Addr())
		im.await("Ready")
		require.Equal(t, "lib", from.Nodes[1].Do("FUNCTION", "LOAD", functionLibrary("lib", "v1")))
		mustLines(from.Nodes[1], "FLUSHALL")

		successor := from.ReplicaOf(from.Nodes[0])
		successor.Await("in sync", func() bool { return successor.Info("master_link_status") == "up" })
		from.Nodes[0].Kill()
		mustLines(successor, "CLUSTER FAILOVER TAKEOVER")
		im.await(successor.Addr())
		more()
		im.verifyAndCutOver()
		require.NotContains(t, im.Out.String(), "differs")
		require.Equal(t, contentsOf(t, from.Nodes...), contentsOf(t, to.Nodes...))
		for _, n := range to.Nodes {
			require.Contains(t, n.Do("FUNCTION", "LIST"), "lib")
		}
	})
}

func TestImportStandaloneAcrossTargetFailover(t *testing.T) {
	forEachSource(t, func(t *testing.T, server string) {
		from, to := startPeer(t, server), newGrid(t, 6, "--cluster-node-timeout", "2000")
		to.formOurs(1)
		more := writeRandomly(t, dial(from), "%d:")
		im := startImport(to, from.Addr())
		im.await("Ready")
		to.Nodes[0].Kill()
		im.await("starting over", "verified")
		im.Signal(syscall.SIGUSR2)
		im.await("verification requested", "Ready")
		mustLines(from, "CLIENT KILL TYPE replica")
		im.await("resumed")
		more()
		im.verifyAndCutOver()
		require.NotContains(t, im.Out.String(), "differs")
		require.Equal(t, contentsOf(t, from), contentsOf(t, to.Nodes...))
	})
}

func TestImportKeepsWhatExpiresOnTheTargetWhileLagging(t *testing.T) {
	forEachSource(t, func(t *testing.T, server string) {
		from, to := startPeer(t, server), newGrid(t, 3)
		to.formOurs(0)
		im := startImport(to, from.Addr(), "--no-verify")
		im.await("Ready")
		im.Freeze()
		mustLines(from, "SET counter 41 PX 500", "INCR counter", "EXPIRE counter 9999", "RPUSH list a", "PEXPIRE list 500", "PERSIST list", "HSET h f 41 g 1")
		if from.Do(strings.Fields("HPEXPIRE h 500 FIELDS 1 f")) == "[1]" {
			mustLines(from, "HINCRBY h f 1", "HPERSIST h FIELDS 1 f")
		}
		mustLines(from, "SET clock 1 PX 500")
		from.Await("expiry", func() bool { return from.Do("EXISTS", "clock") == "0" })
		im.Signal(syscall.SIGCONT)
		im.Signal(syscall.SIGUSR1)
		im.await("[OK]")
		require.Equal(t, contentsOf(t, from), contentsOf(t, to.Nodes...))
	})
}

func TestImportDropsWritesThatASourceFailoverLost(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, proc.Redis(t)), newGrid(t, 3)
	replica := startPeer(t, proc.Redis(t), "--replicaof", "127.0.0.1", strconv.Itoa(from.Port))
	to.formOurs(0)
	mustLines(from, "SET kept 1")
	replica.Await("in sync", func() bool { return replica.Do("GET", "kept") == "1" })
	im := startImport(to, from.Addr(), "--no-verify")
	im.await("Ready")
	mustLines(replica, "REPLICAOF NO ONE")
	mustLines(from, "INCR kept", "SET lost 1")
	im.await("2 commands")
	from.Kill()
	im.await("copying the shard again")
	im.Signal(syscall.SIGUSR1)
	im.await("[OK]")
	require.Equal(t, map[string]string{"kept": "1 expires -1"}, contentsOf(t, to.Nodes...))
}

func TestImportOverTLSRepairsDifferences(t *testing.T) {
	t.Parallel()
	files, port := tlstest.New(t).Files(t.TempDir(), "source"), strconv.Itoa(proc.FreePort(t))
	from := startPeer(t, proc.Redis(t), "--tls-port", port, "--tls-cert-file", files.Cert, "--tls-key-file", files.Key, "--tls-ca-cert-file", files.CA)
	mustLines(from, "MSET changed 1 missing 1 timed 1", "HSET hash f 1", "ACL SETUSER importer on >secret %R~* +ping +info +role +command +psync +replconf "+
		"+scan +exists +dump +pexpiretime +memory|usage +multi +exec +function|list +cluster|nodes +cluster|info +client|pause +client|unpause")
	to := newGrid(t, 3)
	to.formOurs(0)
	im := startImport(to, "127.0.0.1:"+port, "--from-user", "importer", "--from-pass", "secret",
		"--from-tls", "--from-cacert", files.CA, "--from-cert", files.Cert, "--from-key", files.Key)
	im.await("Ready")
	require.Contains(t, to.ToolFails("import", to.Nodes[0].Addr(), "--from", from.Addr(), "--yes", "--flush"), "another import")
	to.redisCLI(0, "INCR changed\nDEL missing\nEXPIRE timed 9999\nHSET hash f 2\nSET extra 1\n")
	im.verifyAndCutOver()
	require.Contains(t, im.Out.String(), "5 repaired")
	require.Equal(t, contentsOf(t, from), contentsOf(t, to.Nodes...))
}

func TestImportStops(t *testing.T) {
	t.Parallel()
	from, single, to := newPeerGrid(t, proc.Redis(t), 0), startPeer(t, proc.Redis(t)), newGrid(t, 3)
	to.formOurs(0)
	door := to.Nodes[0].Addr()
	require.Contains(t, to.ToolFails("import", from.Nodes[0].Addr(), "--from", door, "--yes", "--flush"), "not a Sextant node")
	mustLines(single, "MSET a 1 b 2")
	for _, c := range []struct {
		source         *proc.Node
		cause, message string
	}{
		{from.Nodes[0], "CLUSTER SETSLOT 0 MIGRATING " + from.Nodes[1].ID, "slots are moving"},
		{single, "MOVE a 3", "cluster-databases is too low"},
	} {
		im := startImport(to, c.source.Addr())
		im.await("Ready")
		mustLines(c.source, c.cause)
		im.await(c.message, "rolled back", "To start again, repeat the command.")
		require.Equal(t, 1, im.Code(proc.Patience))
		proc.AwaitEach(to.Nodes, "disconnected", func(p *proc.Node) bool { return !strings.Contains(p.Do("CLIENT", "LIST"), "sextant-import") })
		require.Contains(t, to.ToolFails("import", door, "--from", c.source.Addr(), "--yes", "--flush"), c.message)
	}
	for _, p := range to.Nodes {
		require.Equal(t, "0", p.Do("DBSIZE"), "a failed import leaves nothing behind")
	}
	to.writeKeys("own", 1, 1)
	require.Contains(t, to.ToolFails("import", door, "--from", single.Addr(), "--yes"), "not empty")
}

func TestImportPausesTheSourceOnlyAfterACompleteCutover(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, proc.Redis(t)), newGrid(t, 3)
	to.formOurs(0)
	mustLines(from, "ACL SETUSER default -client|pause")
	im := startImport(to, from.Addr())
	im.await("Ready")
	im.Signal(syscall.SIGUSR1)
	im.await("cutover attempt 3 of 3 failed")
	mustLines(from, "SET before 1", "ACL SETUSER default +client|pause")
	im.verifyAndCutOver()
	late := make(chan string, 1)
	go func() { late <- from.Do("SET", "after", 1) }()
	from.Await("a paused write", func() bool { return from.Info("blocked_clients") == "1" })
	require.Equal(t, contentsOf(t, from), contentsOf(t, to.Nodes...))
	mustLines(from, "CLIENT UNPAUSE")
	require.Equal(t, "OK", <-late)
}

func testImportNamesWhatIsWrongWithItsSource(t *testing.T, to *grid) {
	from := startPeer(t, proc.Redis(t))
	dryRun := []string{"import", to.Nodes[0].Addr(), "--dry-run", "--from", from.Addr()}
	from.Must("REPLICAOF", "127.0.0.1", proc.FreePort(t))
	require.Contains(t, to.ToolFails(dryRun...), "Name the primary")
	from.Must("CONFIG", "SET", "requirepass", "secret")
	require.Contains(t, to.ToolFails(dryRun...), "SEXTANT_FROM_AUTH")
}

func TestFailedImportAdvisesFlushIfItLeavesKeys(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, proc.Redis(t)), newGrid(t, 3)
	to.formOurs(0)
	mustLines(from, "MSET a 1 b 2")
	im := startImport(to, from.Addr(), "--no-undo")
	im.await("Ready")
	mustLines(from, "MOVE a 3")
	im.await("repeat the command with --flush")
}

// The source is Sextant, behind a proxy that turns the type of its JSON document into that of an unknown module.
func TestDryRunOfAnImportNamesAnUnsupportedKey(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, proc.Binary()), newGrid(t, 3)
	to.formOurs(0)
	mustLines(from, "MSET a 1 b 2", "JSON.SET document $ 1")
	dryRun := func(source string) []string {
		return []string{"import", to.Nodes[0].Addr(), "--from", source, "--dry-run"}
	}
	require.NotContains(t, to.Tool(dryRun(disguise(t, from))...), "not checked")

	payload := []byte(from.Must("DUMP", "document"))
	foreign := slices.Clone(payload[:len(payload)-8])
	foreign[3]++
	foreign = binary.LittleEndian.AppendUint64(foreign, rdb.CRC64(0, foreign))
	source := disguise(t, from, string(payload), string(foreign))
	out := to.ToolFails(dryRun(source)...)
	require.Contains(t, out, `key "document" holds unsupported data`)
	require.Contains(t, out, "Nothing was changed. Add --skip-module-keys")
	to.Tool(append(dryRun(source), "--skip-module-keys")...)
}
