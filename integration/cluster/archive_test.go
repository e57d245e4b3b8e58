//go:build integration

package cluster

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// archivedGrid is a cluster of three nodes with an endpoint, and its continuous backup in a directory.
type archivedGrid struct {
	*grid
	endpoint, dir string
	archiver      *proc.Process
}

func newArchivedGrid(t *testing.T, shards int) *archivedGrid {
	port := strconv.Itoa(proc.FreePort(t))
	g := &archivedGrid{grid: newGrid(t, 0, "--cluster-databases", "2", "--save", ""), dir: t.TempDir()}
	g.endpoint = g.NewNode("--cluster-endpoint-port", port).Start().Host + ":" + port
	g.StartNodes(2)
	g.formOurs(3/shards - 1)
	return g
}

func (g *archivedGrid) follow(flags ...string) {
	g.archiver = proc.Prepare(g.T, proc.Words(proc.Binary(), "cluster", "backup", g.Nodes[0].Addr(), g.dir, "--follow", "--max-pause", "10s", flags)...)
	g.archiver.Start()
	g.awaitEvent("saved the base", 1)
}

func (g *archivedGrid) awaitEvent(text string, count int) {
	g.Await(text, func() bool { return g.archiver.HasEnded() || strings.Count(g.archiver.Out.String(), text) >= count })
	require.True(g.T, g.archiver.Running())
}

// send runs commands, which are separated by semicolons, on the endpoint.
func (g *archivedGrid) send(script string) []resp.Value {
	var commands [][]string
	for line := range strings.SplitSeq(script, ";") {
		commands = append(commands, strings.Fields(line))
	}
	return proc.Send(g.endpoint, client.Options{IOTimeout: proc.Patience}, commands...)
}

func (g *archivedGrid) must(script string) {
	for _, reply := range g.send(script) {
		require.NoError(g.T, reply.Err(), script)
	}
}

// awaitArchived waits until the archive has all writes so far.
func (g *archivedGrid) awaitArchived() {
	since := time.Now().Add(200 * time.Millisecond)
	g.Await("the archive catches up", func() bool {
		elapsed := time.Since(since).Milliseconds()
		return int64(g.Nodes[0].Number("archive_lag_ms")) < elapsed
	})
}

// writesAcrossSlots need operands from other shards of the target. The key 2 looks like the other arguments of its command.
var writesAcrossSlots = []string{
	"ZADD 2 # a#", "ZINTERSTORE @zi 2 2 2 WEIGHTS 2 #", "RENAMENX @l2 @l3", "DEL @l3", "LMOVEM @l @l2 LEFT LEFT", "MSETNX @k# 1 @q# 2",
	"MSET w_# # v_# @", "HSET h_# f @", "RPUSH @i #", "SORT @i BY w_* GET v_* GET h_*->f GET none STORE @by", "COPY @s @sc DB 1 REPLACE",
	"GEOSEARCHSTORE @gs @g FROMLONLAT 5 5 BYRADIUS 900 km", "GEORADIUS @g 5 5 900 km STORE @gr", "CMS.INITBYDIM @cm2 9 2", "CMS.MERGE @cm2 2 @cms @cm2",
	"TDIGEST.MERGE @td2 1 @td", "MOVE @a 1", "SWAPDB 0 1", "SELECT 1;INCR @n;SELECT 0",
}

func TestArchiveOfRandomWrites(t *testing.T) {
	t.Parallel()
	writes := slices.Concat(writesOfEveryType, writesAcrossSlots)
	for seed := *importSeed; seed <= *importSeed+*importSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			from, to := newArchivedGrid(t, 1+int(seed%2)*2), newGrid(t, 4, "--cluster-databases", "2")
			to.formOurs(0)
			r := rand.New(rand.NewPCG(seed, 0))
			write := func(count int) {
				lines := make([]string, count)
				for i := range lines {
					fill := strings.NewReplacer("(@", "(@", "@", []string{"a:", "b:", "{c}"}[r.IntN(3)], "#", strconv.Itoa(r.IntN(20)))
					lines[i] = fill.Replace(writes[r.IntN(len(writes))])
				}
				require.GreaterOrEqual(t, len(from.send(strings.Join(lines, ";"))), count)
			}
			write(500)
			from.must("SET base " + strings.ReplaceAll(fmt.Sprint(r.Perm(300_000)), " ", ",")) // its payload exceeds a batch
			from.follow("--compress")
			for range *importRounds {
				write(1000)
			}
			from.must("SET large " + strings.Repeat("123456789", 1<<20)) // its tick is an object of its own
			from.awaitArchived()
			to.Tool("restore", to.Nodes[0].Addr(), from.dir, "--time", "latest", "--yes")
			require.Equal(t, contentsOf(t, from.Nodes...), contentsOf(t, to.Nodes...))
		})
	}
}

func TestArchiveUndoesAFlush(t *testing.T) {
	t.Parallel()
	key, err := age.GenerateX25519Identity()
	require.NoError(t, err)
	identity := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(identity, []byte(key.String()), 0o600))
	from, to := newArchivedGrid(t, 3), newGrid(t, 4)
	to.formOurs(0)
	verify := []string{"verify-backup", from.dir, "--identity", identity}
	restore := func(at string) []string {
		return []string{"restore", to.Nodes[0].Addr(), from.dir, "--identity", identity, "--flush", "--yes", "--time", at}
	}
	from.must("FT.CREATE dropped SCHEMA t TEXT;SET session 1 PX 2000")
	from.follow("--encrypt-to", key.Recipient().String())
	from.must("PERSIST session;FT.DROPINDEX dropped;FT.CREATE docs SCHEMA t TEXT;HSET doc t oak")
	from.must("ACL SETUSER app on >secret;KEYGROUP ADD b grouped:;SET grouped:1 plaintext;SET grouped:2 1")
	from.Nodes[1].Must("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
	for i := range 50 {
		from.must(fmt.Sprint("SET key", i, " 1"))
	}
	from.Await("the archive has the user and the library", func() bool {
		out, _ := proc.Run(proc.Words(proc.Binary(), "cluster", restore("latest"), "--dry-run")...)
		return strings.Contains(out, `user "app"`) && strings.Contains(out, "1 function libraries")
	})
	from.awaitArchived()
	before := contentsOf(t, from.Nodes...)
	from.Nodes[0].Must("FLUSHALL")
	from.must("SET b 2")
	from.awaitArchived()
	from.archiver.Signal(syscall.SIGTERM)
	require.Zero(t, from.archiver.Code(proc.Patience))

	flush := regexp.MustCompile(`FLUSHALL in 546\d slots; the last time before it is (\S+)`).FindStringSubmatch(from.Tool(verify...))
	require.NotEmpty(t, flush)
	require.Contains(t, from.Tool(append(verify, "--flushes")...), flush[0])
	to.Tool(restore("latest")...)
	require.Equal(t, contentsOf(t, from.Nodes...), contentsOf(t, to.Nodes...), "a flush covers only its shard")
	to.Tool(restore(flush[1])...)
	require.Equal(t, before, contentsOf(t, to.Nodes...))
	require.Equal(t, []string{"docs"}, to.Nodes[0].MustReply("FT._LIST").Texts())
	require.Contains(t, to.Nodes[0].Do("FT.SEARCH", "docs", "oak"), "doc [t oak]")
	require.Equal(t, "1", to.Nodes[3].Do("FCALL", "one", 0))
	require.Contains(t, to.Nodes[0].Do("ACL", "USERS"), "app")
	require.Contains(t, to.Nodes[0].Do("KEYGROUP", "LIST"), "grouped:")

	require.Contains(t, to.ToolFails(restore("noon")...), "expected latest, or a time")
	require.Contains(t, to.ToolFails(restore("2001-01-01T00:00:00Z")...), "the next restorable time is")
	require.Contains(t, to.ToolFails(restore("2101-01-01T00:00:00Z")...), "the log ends at")
	require.Contains(t, to.ToolFails("restore", to.Nodes[0].Addr(), from.dir), "Add --time")
	require.Contains(t, to.ToolFails("verify-backup", from.dir), "--identity")
	require.Contains(t, to.ToolFails("backup", to.Nodes[0].Addr(), from.dir, "--follow"), "is the archive of cluster")
	require.Contains(t, to.ToolFails("backup", from.Nodes[0].Addr(), t.TempDir(), "--follow"), "stop-archive")
	objects, err := filepath.Glob(filepath.Join(from.dir, "log/*/000000000???"))
	require.NoError(t, err)
	for _, object := range objects {
		data, err := os.ReadFile(object)
		require.NoError(t, err)
		require.NotContains(t, string(data), "plaintext")
	}
	require.NoError(t, os.Remove(objects[len(objects)-2]))
	require.Contains(t, to.ToolFails(verify...), "is missing")
	require.Contains(t, to.ToolFails(restore("latest")...), "is missing")
	require.Equal(t, before, contentsOf(t, to.Nodes...))
}

func TestArchiveRecoversFromGapsAndPrunes(t *testing.T) {
	t.Parallel()
	g := newArchivedGrid(t, 3)
	entry := g.Nodes[0].Addr()
	g.follow()
	g.must("MSET a 1 b 1 c 1")
	g.awaitArchived()
	g.Kill(g.Nodes[2])
	inGap := time.Now().Add(300 * time.Millisecond)
	g.awaitEvent("waiting for shard", 1)
	g.Start(g.Nodes[2]) // without its data
	g.awaitEvent("saved the base", 2)
	require.Contains(t, g.Tool("verify-backup", g.dir), "the log has a gap")
	require.Regexp(t, "has a gap after .* the next restorable time", g.ToolFails("restore", entry, g.dir, "--time", inGap.Format(time.RFC3339Nano)))

	g.archiver.Kill()
	g.Tool("stop-archive", entry, "--yes")
	g.AwaitAll("the archive ends", func(n *proc.Node) bool { return n.Info("archive_id") == "" })
	g.must("INCR b")
	g.follow("--keep-for", "1s", "--base-every", "1s")
	require.Contains(t, g.archiver.Out.String(), "the log has a gap")
	g.Await("retention deletes the gaps", func() bool {
		g.must("INCR c")
		return !strings.Contains(g.Tool("verify-backup", g.dir), "gap") && strings.Count(g.archiver.Out.String(), "saved the base") > 1
	})
	g.Await("retention deletes the first object", func() bool { // it deletes the bases first, which already hides the gaps
		_, err := os.Stat(filepath.Join(g.dir, "log/000000000/000000000001"))
		return os.IsNotExist(err)
	})
	g.awaitArchived()
	g.archiver.Kill()
	want := contentsOf(t, g.Nodes...)
	g.Tool("restore", entry, g.dir, "--time", "latest", "--flush", "--yes")
	require.Equal(t, want, contentsOf(t, g.Nodes...))
}
