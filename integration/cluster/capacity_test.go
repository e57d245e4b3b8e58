//go:build integration

package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/slot"
)

// fillShard writes n keys of 10 kB to a primary, each in one of its own slots.
func (g *grid) fillShard(p *proc.Node, prefix string, n int) {
	c := dial(p)
	defer func() { _ = c.Close() }()
	for i := 0; n > 0; {
		pipe := c.Pipeline()
		for end := i + n; i < end; i++ {
			pipe.SetRange(g.T.Context(), prefix+strconv.Itoa(i), 10000, "v")
		}
		results, _ := pipe.Exec(g.T.Context()) // the keys of other shards get MOVED
		for _, result := range results {
			if result.Err() == nil {
				n--
			}
		}
		require.Less(g.T, i, 100000, "the primary refuses writes")
	}
}

func TestMovesCheckTheTargetsMemory(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3, "--repl-backlog-size", "64kb")
	g.formOurs(0)
	source, target := g.Nodes[0], g.Nodes[1]
	g.fillShard(source, "s", 1500)
	g.fillShard(target, "t", 1000)
	mustLines(target, "CONFIG SET maxmemory "+strconv.Itoa(target.Number("used_memory")+1<<20))
	reshard := []string{"reshard", source.Addr(), "--from", source.ID, "--to", target.ID, "--slots", "5000"}
	for _, policy := range []string{"noeviction", "volatile-lru", "allkeys-lru"} {
		mustLines(target, "CONFIG SET maxmemory-policy "+policy)
		for _, verb := range [][]string{
			reshard, append(reshard, "--key-by-key"),
			{"del-node", target.Addr(), source.ID, "--drain"},
			{"rebalance", target.Addr(), "--weight", source.ID + "=0"},
		} {
			require.Contains(t, g.ToolFails(append(verb, "--dry-run")...), "maxmemory leaves room for", policy)
		}
		require.Contains(t, g.ToolFails(append(reshard, "--yes")...), "Nothing was changed")
		mustLines(source, "CLUSTER MIGRATESLOTS SLOTSRANGE 0 4999 NODE "+target.ID)
		awaitJob(source, "failed")
		require.Contains(t, lastJob(source, "message"), "OOM")
		awaitClean(target)
		require.Equal(t, "1000", target.Do("DBSIZE"), policy)
	}

	small := clustertest.Reshard(g.Cluster, source, target, 700)
	require.Contains(t, small, "will evict about")
	clustertest.Reshard(g.Cluster, source, target, 4300, "--ignore-capacity")
	keys, err := strconv.Atoi(target.Do("DBSIZE"))
	require.NoError(t, err)
	require.Greater(t, keys, 900, "the cache is still full")
}

func TestScaleInPlacesALargeSlotWhereItFits(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3, "--repl-backlog-size", "64kb", "--maxmemory-policy", "allkeys-lru")
	g.formOurs(0)
	slices.SortFunc(g.Nodes, func(a, b *proc.Node) int { return a.Port - b.Port })
	leaving := g.Nodes[2]
	first, _ := leaving.View(leaving).Slots.Next(0)
	g.fillShard(leaving, tagOf(first), 500)
	scale := []string{"scale", g.Nodes[0].Addr(), "--shards", "2", "--replicas", "0"}
	for _, full := range g.Nodes[:2] {
		full.Must("CONFIG", "SET", "maxmemory", full.Number("used_memory")+2<<20)
		g.Tool(append(scale, "--dry-run")...)
		full.Must("CONFIG", "SET", "maxmemory", 0)
	}
	g.Nodes[0].Must("CONFIG", "SET", "maxmemory", g.Nodes[0].Number("used_memory")+2<<20)
	g.Tool(append(scale, "--yes")...)
	require.Equal(t, "500", g.Nodes[1].Do("DBSIZE"))
}

// tagOf returns a hash tag of slot s.
func tagOf(s slot.Slot) string {
	for i := 0; ; i++ {
		if tag := "{" + strconv.Itoa(i) + "}"; slot.OfString(tag) == s {
			return tag
		}
	}
}

// fillSlot writes n values of size bytes to a slot of the source.
func (m *slotMove) fillSlot(s slot.Slot, n, size int) {
	const fill = "for i = 1, tonumber(ARGV[1]) do redis.call('SET', KEYS[1]..i, string.rep('v', tonumber(ARGV[2]))) end return 1"
	require.Equal(m.T, "1", m.source.Do("EVAL", fill, 1, tagOf(s), n, size))
}

// newMoveIntoCache returns a move whose target is a nearly full cache with 20 MB of keys, so its allowance is 1 to 1.5 MB.
func newMoveIntoCache(t *testing.T) *slotMove {
	m := newSlotMove(t, 0, "--save", "", "--repl-backlog-size", "64kb")
	m.fillShard(m.target, "t", 2000)
	m.target.Must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", m.target.Number("used_memory")+200<<10)
	return m
}

func (m *slotMove) reshard(slots int) []string {
	return []string{"reshard", m.source.Addr(), "--from", m.source.ID, "--to", m.target.ID, "--slots", strconv.Itoa(slots)}
}

func TestJobAboveTheAllowanceIsRefusedBeforeItEvicts(t *testing.T) {
	t.Parallel()
	m := newMoveIntoCache(t)
	m.fillSlot(0, 400, 10000)

	m.source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 9, "NODE", m.target.ID, "NOEVICT")
	awaitJob(m.source, "failed")
	require.Contains(t, lastJob(m.source, "message"), "would evict its own keys before the handoff")
	m.target.Await("ends its job", func() bool { return m.target.Info("slot_migrations_active") == "0" })
	for _, flag := range []string{"--dry-run", "--yes"} {
		require.Contains(t, m.ToolFails(append(m.reshard(1), flag)...), "would evict its own keys during the copy of slot 0")
	}
	require.Equal(t, "2000", m.target.Do("DBSIZE"))

	m.Tool(append(m.reshard(1), "--yes", "--ignore-capacity")...)
	require.Contains(t, m.source.Do("GET", inSlot0("moved")), "MOVED")
	require.Positive(t, m.target.Number("evicted_keys"))
}

// The tools of release 0.2.0, Redis and Valkey do not split a move into small jobs.
func TestPlainCommandsMoveLargeJobsIntoACache(t *testing.T) {
	t.Parallel()
	m := newMoveIntoCache(t)
	m.fillSlot(0, 300, 10000)
	m.fillSlot(10, 300, 10000)

	m.export(0)
	awaitJob(m.source, "success")
	m.target.Must("CLUSTER", "MIGRATION", "IMPORT", 10, 10)
	m.source.Await("redirects the slot", func() bool { return strings.HasPrefix(m.source.Do("EXISTS", tagOf(10)), "-MOVED") })
}

func TestToolHalvesAJobThatItUnderestimated(t *testing.T) {
	t.Parallel()
	m := newMoveIntoCache(t)
	allowance := m.target.Number("maxmemory") / 20
	for s := range slot.Slot(4) {
		m.fillSlot(s, 4, allowance/10) // two slots fit into the allowance, and four do not
	}
	m.fillSlot(100, 5000, 1)
	m.source.Must("ACL", "SETUSER", "default", "-cluster|slot-stats") // the tool estimates from the average key size
	m.Tool(append(m.reshard(4), "--yes")...)
	require.Positive(t, m.source.Number("slot_migrations_failed"))
	require.Contains(t, m.source.Do("GET", tagOf(3)+"1"), "MOVED")
}

func TestGrowingImportFails(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		options    []any
		minEvicted int
		maxEvicted int
	}{
		"with NOEVICT, before the target evicts": {[]any{"NOEVICT"}, 0, 0},
		"while some keys remain":                 {nil, 500, 1850}, // of 2,000; the target estimates its evictable bytes from key counts
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMoveIntoCache(t)
			m.fillSlot(9, 2000, 200) // the copy stays in this slot, so it forwards all writes to slot 0
			m.source.Must(append([]any{"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 9, "NODE", m.target.ID, "RATE", slowRate}, c.options...)...)
			m.source.Await("has copied slot 0", func() bool { done, _ := strconv.Atoi(lastJob(m.source, "keys_done")); return done > 3 })
			for i := 0; i < 100 && lastJob(m.source, "state") != "failed"; i++ {
				m.repeat(20, "call('SET', k..'grown"+strconv.Itoa(i)+"-'..i, string.rep('v', 50000))")
			}
			awaitJob(m.source, "failed")
			require.Contains(t, lastJob(m.source, "message"), "OOM")
			evicted := m.target.Number("evicted_keys")
			require.GreaterOrEqual(t, evicted, c.minEvicted)
			require.LessOrEqual(t, evicted, c.maxEvicted)
		})
	}
}

func TestFailedJobEvictsNothing(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "", "--repl-backlog-size", "64kb")
	m.repeat(50, "call('SET', k..i, string.rep('v', 10000))")
	m.fillShard(m.target, "t", 2000)
	saveOnce(m.source)
	obstacle := filepath.Join(m.target.Dir, "dump.rdb")
	require.NoError(t, os.MkdirAll(filepath.Join(obstacle, "occupied"), 0o755)) // the job fails after the copy
	limit := m.target.Number("used_memory") + 200<<10
	m.target.Must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", limit)
	m.export(0)
	awaitJob(m.source, "failed")
	require.Contains(t, lastJob(m.source, "message"), "cannot store the copy")
	awaitClean(m.target)
	require.Equal(t, "2000", m.target.Do("DBSIZE"))

	require.NoError(t, os.RemoveAll(obstacle))
	m.move()
	m.target.Await("evicts after the handoff", func() bool {
		return m.target.Do("SET", inSlot0("written"), 1) == "OK" && m.target.Number("evicted_keys") > 0
	})
}
