//go:build integration

package cluster

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// The documents take about 13 MB, or less than half of that compressed. They are few enough for an import to measure them all.
const documents, documentRoom = 20_000, 9 << 20

func writeDocuments(n *proc.Node) (digest string) {
	writeDocumentKeys(n)
	return n.Must("DEBUG", "DIGEST")
}

func writeDocumentKeys(n *proc.Node) {
	for from := 0; from < documents; from += 500 {
		write := []string{"MSET"}
		for id := from; id < from+500; id++ {
			document := proc.Document(id)
			write = append(write, inSlot0(fmt.Sprint(id)), document+document[len(document)-230:])
		}
		n.Must(write)
	}
}

func TestDataThatFitsOnlyCompressed(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3, "--enable-debug-command", "yes", "--repl-backlog-size", "100kb", "--repl-diskless-sync-delay", "0")
	g.formOurs(0)
	first, second := g.Nodes[0], g.Nodes[1]
	limit := fmt.Sprint(second.Number("used_memory") + documentRoom)
	digest := writeDocuments(first)
	holds := func(n *proc.Node) {
		t.Helper()
		require.Equal(t, digest, n.Must("DEBUG", "DIGEST"))
		require.Greater(t, n.Number("compression_saved_bytes"), documents*200)
	}
	move := func(from, to *proc.Node) []string {
		return []string{"reshard", from.Addr(), "--from", from.ID, "--to", to.ID, "--slots", "1", "--yes"}
	}

	second.Must("CONFIG", "SET", "maxmemory", limit, "value-compression", "yes")
	g.Tool(move(first, second)...)
	holds(second)
	first.Await("the moved keys are freed", func() bool { return first.Number("used_memory_dataset") < 1<<20 })

	first.Must("CONFIG", "SET", "maxmemory", limit, "value-compression", "no")
	require.Contains(t, g.ToolFails(move(second, first)...), "would receive about")
	require.Contains(t, g.ToolFails(append(move(second, first), "--ignore-capacity")...), "do not fit")
	require.Empty(t, first.Info("cmdstat_set"), "the target refuses before the copy")
	first.Must("CONFIG", "SET", "value-compression", "yes")
	g.Tool(move(second, first)...)
	holds(first)

	backup := filepath.Join(t.TempDir(), "backup")
	g.Tool("backup", first.Addr(), backup)
	redis := proc.NewNodeOf(t, proc.PinnedRedis(t), "--enable-debug-command", "yes", "--repl-diskless-sync-delay", "0").Start()
	writeDocuments(redis)
	loads := [][]string{{"restore", first.Addr(), backup, "--yes", "--flush"}, {"import", first.Addr(), "--from", redis.Addr(), "--yes", "--flush", "--cutover", "--no-verify", "--max-pause", "20s"}}
	for _, load := range loads {
		first.Must("CONFIG", "SET", "value-compression", "no")
		require.Contains(t, g.ToolFails(load...), "would receive about")
		require.Contains(t, g.Tool(append(load, "--ignore-capacity", "--dry-run")...), "its keys fit only compressed")
		first.Must("CONFIG", "SET", "value-compression", "yes")
		g.Tool(load...)
		holds(first)
	}

	compressing := []string{"--maxmemory", limit, "--value-compression", "yes"}
	replica := g.Replicate(g.Join(g.NewNode(compressing...).Start(), first), first)
	replica.AwaitCaughtUp(first)
	holds(replica)

	g.Tool(move(first, second)...)
	first.Await("the moved keys are freed", func() bool { return first.Number("used_memory_dataset") < 1<<20 })
	replica.Must("CONFIG", "SET", "value-compression", "no")
	second.Await("the replica is known", func() bool { return strings.Contains(second.Must("CLUSTER", "NODES"), "slave "+first.ID) })
	require.Contains(t, g.ToolFails(move(second, first)...), replica.Addr()+" has value-compression off")
	replica.Must("CONFIG", "SET", "value-compression", "yes")
	g.Tool(move(second, first)...)
	replica.Must("CONFIG", "SET", "value-compression", "no")
	for _, load := range loads {
		require.Contains(t, g.ToolFails(load...), replica.Addr()+" has value-compression off")
	}

	source := proc.NewNode(t, "--enable-debug-command", "yes").Start()
	writeDocuments(source)
	source.Must("CONFIG", "SET", "value-compression", "yes")
	source.AwaitInfo("compression_scan_in_progress", "0")
	holds(source)
	source.Must("SAVE")
	source.Directives = append(source.Directives, compressing...)
	source.Restart()
	holds(source)
	source.Must("SET", "room", "left")
}

// The estimate measures a tenth of these keys. The hash tag's only large values are among them.
func TestImportEstimateCountsRareLargeValuesOnce(t *testing.T) {
	t.Parallel()
	const room = 24 << 20
	from, to := startPeer(t, proc.PinnedRedis(t), "--enable-debug-command", "yes"), newGrid(t, 3)
	to.formOurs(0)
	from.Must("DEBUG", "POPULATE", 200_000, "key", 100)
	from.Must("DEBUG", "POPULATE", 2_000, inSlot0("key"), 100)
	const enlargeFirstKeys = `local keys = redis.call('SCAN', 0, 'MATCH', ARGV[1], 'COUNT', 5000)[2]
		for i = 1, 4 do redis.call('SET', keys[i], string.rep('x', 900000)) end`
	from.Must("EVAL", enlargeFirstKeys, 0, inSlot0("key")+"*")
	for _, n := range to.Nodes {
		n.Must("CONFIG", "SET", "maxmemory", n.Number("used_memory")+room)
	}
	require.NotContains(t, to.Tool("import", to.Nodes[0].Addr(), "--from", from.Addr(), "--dry-run"), "would receive about")
}

func TestIdleTimeAfterLeavingAdaptiveEviction(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--maxmemory-policy", "allkeys-adaptive").Start()
	n.Must("SET", "source", "v")
	n.Must("RESTORE", "k", 0, n.Must("DUMP", "source"), "IDLETIME", 5000)
	n.Must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
	n.Await("the idle time is converted", func() bool {
		idle, _ := strconv.Atoi(n.Must("OBJECT", "IDLETIME", "k"))
		return idle/1000 == 5
	})
}

func TestBitopOfManyCompressedOperands(t *testing.T) {
	t.Parallel()
	var digests []string
	for _, compression := range []string{"no", "yes"} {
		n := proc.NewNode(t, "--enable-debug-command", "yes", "--value-compression", compression).Start()
		var keys []string
		for i := range 40 {
			keys = append(keys, fmt.Sprint(i))
			n.Must("SET", keys[i], strings.Repeat("@", 60_000+50*i)+proc.Document(i))
		}
		require.Equal(t, compression == "yes", n.Number("compression_saved_bytes") > 2<<20)
		for _, op := range []string{"AND", "OR", "XOR", "DIFF", "DIFF1", "ANDOR", "ONE"} {
			n.Must("BITOP", op, op, keys)
			n.Must("BITOP", op, op+"2", keys, "absent", keys[3])
		}
		digests = append(digests, n.Must("DEBUG", "DIGEST"))
	}
	require.Equal(t, digests[0], digests[1])
}

// The values that wait for compression are in other stripes than the large writes, and housekeeping is too slow to make room.
func TestWaitingValuesAreCompressedBeforeEviction(t *testing.T) {
	t.Parallel()
	const hashes, largeValues = 3000, 12
	noise := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	for _, policy := range []string{"noeviction", "allkeys-lru"} {
		n := proc.NewNode(t, "--value-compression", "yes", "--maxmemory-policy", policy, "--hz", "1").Start()
		n.Must("CONFIG", "SET", "maxmemory", n.Number("used_memory")+20<<20)
		var writes [][]string
		for id := range hashes {
			writes = append(writes, []string{"HSET", fmt.Sprint(id), "text", strings.Repeat(proc.Document(id), 8)})
		}
		for i := range largeValues {
			writes = append(writes, []string{"SET", fmt.Sprint("large", i), string(noise)})
		}
		for _, reply := range n.Send(writes...) {
			require.NoError(t, reply.Err())
		}
		require.Equal(t, fmt.Sprint(hashes+largeValues), n.Must("DBSIZE"))
	}
}
