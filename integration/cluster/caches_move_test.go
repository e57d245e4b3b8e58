//go:build integration

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp/client"
)

const backlogKeys = 170

// tagOn returns a hash tag of one of n's slots.
func tagOn(n *proc.Node) string {
	for i := 0; ; i++ {
		if tag := fmt.Sprint("{tag", i, "}"); n.Reply("EXISTS", tag).Err() == nil {
			return tag
		}
	}
}

// backlogBesideAFullCache returns two shards of 32 MiB. The source has a queue of 17 MB in one slot, and the target's cache is full.
func backlogBesideAFullCache(t *testing.T) (g *grid, source, target *proc.Node) {
	g = seededGrid(t, 2, 0, "--cluster-databases", "3", "--maxmemory", "32mb", "--maxmemory-cache-databases", "1", "--repl-backlog-size", "1mb")
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	source, target = g.Nodes[0], g.Nodes[1]
	for _, reply := range source.Send(largeKeys(tagOn(source), backlogKeys)...) {
		require.NoError(t, reply.Err())
	}
	fillCacheDatabase(g.Nodes[1:], 1600, 50_000)
	require.Positive(t, target.Number("evicted_keys"))
	return g, source, target
}

func TestMoveBetweenDifferentCacheListsKeepsItsLimit(t *testing.T) {
	t.Parallel()
	g, source, target := backlogBesideAFullCache(t)
	drain := []string{"del-node", target.Addr(), source.ID, "--drain", "--yes"}
	source.Must("CONFIG", "SET", "maxmemory-cache-databases", "2")
	require.Contains(t, g.ToolFails(drain...), "Nothing was changed")
	require.Contains(t, g.ToolFails(append(drain, "--ignore-capacity")...), "do not fit under maxmemory")
	require.Contains(t, g.ToolFails("shape", target.Addr(), "--shards", "1", "--replicas", "0", "--yes"), "Nothing was changed")

	source.Must("CONFIG", "SET", "maxmemory-cache-databases", "1")
	g.Tool(drain...)
	require.Equal(t, fmt.Sprint(backlogKeys), target.Do("DBSIZE"))
	require.NotEqual(t, "0", target.DoIn(1, "DBSIZE"), "the move has evicted more than it needs")
}

// The estimate of the caches comes from a sample, which rarely has the one key that holds most of their memory.
func TestMoveMeasuresACacheWithOneLargeKey(t *testing.T) {
	t.Parallel()
	g, source, target := backlogBesideAFullCache(t)
	tag := tagOn(target)
	commands := [][]string{{"FLUSHDB", "SYNC"}, {"SETRANGE", tag, "18000000", "v"}}
	for i := range 60_000 {
		commands = append(commands, []string{"SET", fmt.Sprint(tag, i), "v"})
	}
	proc.Send(target.Addr(), client.Options{DB: 1}, commands...)
	g.Tool("del-node", target.Addr(), source.ID, "--drain", "--yes")
	require.Equal(t, fmt.Sprint(backlogKeys), target.Do("DBSIZE"))
}

// startSlowMove starts a tool, and returns once the target has evicted keys for the backlog.
func startSlowMove(t *testing.T, target *proc.Node, args ...string) *proc.Process {
	before := target.Number("evicted_keys")
	tool := proc.Prepare(t, proc.Words(proc.Binary(), "cluster", args, "--rate", 3, "--yes")...)
	tool.Start()
	target.Await("evictions during the copy", func() bool { return target.Number("evicted_keys") > before+20 })
	return tool
}

func TestDrainThatHasEvictedIsNotRepeated(t *testing.T) {
	t.Parallel()
	_, source, target := backlogBesideAFullCache(t)
	tool := startSlowMove(t, target, "del-node", target.Addr(), source.ID, "--drain")
	target.Must("FLUSHALL") // fails the job, and a second one would succeed
	require.Equal(t, 1, tool.Code(proc.Patience))
	require.Contains(t, tool.Out.String(), "the job is not repeated")
	require.Equal(t, fmt.Sprint(backlogKeys), source.Do("DBSIZE"))
}

func TestShapeDoesNotRepeatAMoveThatHasEvicted(t *testing.T) {
	t.Parallel()
	g, source, target := backlogBesideAFullCache(t)
	shrink := strings.Fields("shape " + target.Addr() + " --shards 1 --replicas 0 --retire " + source.ID)
	tool := startSlowMove(t, target, shrink...)
	source.Must("CLUSTER", "CANCELSLOTMIGRATIONS")
	require.Equal(t, 1, tool.Code(proc.Patience))
	require.Contains(t, tool.Out.String(), "has evicted cache keys and then failed")
	require.Equal(t, fmt.Sprint(backlogKeys), source.Do("DBSIZE"))

	g.Tool(append(shrink, "--yes")...)
	require.Equal(t, fmt.Sprint(backlogKeys), target.Do("DBSIZE"))
}

func TestProtectedBytesCountEveryKey(t *testing.T) {
	t.Parallel()
	_, n := oneShardWithDatabases(t, "--maxmemory-cache-databases", "1")
	const keys = 5000
	n.Must("EVAL", "for i = 1, ARGV[1] do redis.call('SET', string.format('{q}%04d', i), 'v') end", 1, "{q}", keys)
	n.Must("SETRANGE", "{q}large", 5_000_000, "v")
	n.DoIn(1, "SET", "{q}0001", "v")
	small, at := n.MustReply("MEMORY", "USAGE", "{q}0001").Int, n.Do("CLUSTER", "KEYSLOT", "{q}")
	protected := keys*small + n.MustReply("MEMORY", "USAGE", "{q}large").Int
	require.Equal(t, fmt.Sprintf("[[%s [key-count %d memory-bytes %d protected-bytes %d]]]", at, keys+2, protected+small, protected),
		n.Do("CLUSTER", "SLOT-STATS", "ORDERBY", "protected-bytes", "LIMIT", 1, "DETAILED", "PROTECTED", "BUDGET", 10))
}

func TestDrainNamesTheSlotWhoseCacheDoesNotFit(t *testing.T) {
	t.Parallel()
	g, source, target := backlogBesideAFullCache(t)
	tag := tagOn(source)
	source.Must("FLUSHALL", "SYNC")
	proc.Send(source.Addr(), client.Options{DB: 1}, largeKeys(tag, backlogKeys)...)
	target.Send(largeKeys(tagOn(target), backlogKeys)...)
	drain := []string{"del-node", target.Addr(), source.ID, "--drain", "--yes"}
	require.Contains(t, g.ToolFails(drain...), "The protected keys fit, but slot "+source.Do("CLUSTER", "KEYSLOT", tag))
	source.DoIn(1, "FLUSHDB", "SYNC")
	g.Tool(drain...)
}
