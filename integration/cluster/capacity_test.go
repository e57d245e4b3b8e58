package cluster

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

// fillShard writes n keys of 10 kB to a primary, each in one of its own slots.
func (g *grid) fillShard(p *process, prefix string, n int) {
	c := p.dial()
	defer func() { _ = c.Close() }()
	for i := 0; n > 0; {
		pipe := c.Pipeline()
		for end := i + n; i < end; i++ {
			pipe.SetRange(g.t.Context(), prefix+strconv.Itoa(i), 10000, "v")
		}
		results, _ := pipe.Exec(g.t.Context()) // the keys of other shards get MOVED
		for _, result := range results {
			if result.Err() == nil {
				n--
			}
		}
		require.Less(g.t, i, 100000, "the primary refuses writes")
	}
}

func (p *process) number(field string) int {
	n, err := strconv.Atoi(p.info(field))
	require.NoError(p.t, err, field)
	return n
}

func TestMovesCheckTheTargetsMemory(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3, "--repl-backlog-size", "64kb")
	g.formOurs(0)
	source, target := g.nodes[0], g.nodes[1]
	g.fillShard(source, "s", 1500)
	g.fillShard(target, "t", 1000)
	target.must("CONFIG SET maxmemory " + strconv.Itoa(target.number("used_memory")+1<<20))
	reshard := []string{"reshard", source.addr(), "--from", source.id(), "--to", target.id(), "--slots", "5000"}
	for _, policy := range []string{"noeviction", "volatile-lru", "allkeys-lru"} {
		target.must("CONFIG SET maxmemory-policy " + policy)
		for _, verb := range [][]string{
			reshard, append(reshard, "--key-by-key"),
			{"del-node", target.addr(), source.id(), "--drain"},
			{"rebalance", target.addr(), "--weight", source.id() + "=0"},
		} {
			require.Contains(t, g.refused(append(verb, "--dry-run")...), "maxmemory leaves room for", policy)
		}
		require.Contains(t, g.refused(append(reshard, "--yes")...), "Nothing was changed")
		source.must("CLUSTER MIGRATESLOTS SLOTSRANGE 0 4999 NODE " + target.id())
		source.awaitJob("failed")
		require.Contains(t, source.lastJob("message"), "OOM")
		target.awaitClean()
		require.Equal(t, "1000", target.try("DBSIZE"), policy)
	}

	small := g.run(binary, "cluster", "reshard", source.addr(), "--from", source.id(), "--to", target.id(), "--slots", "700", "--yes")
	require.Contains(t, small, "will evict about")
	g.run(binary, "cluster", "reshard", source.addr(), "--from", source.id(), "--to", target.id(), "--slots", "4300", "--yes", "--ignore-capacity")
	keys, err := strconv.Atoi(target.try("DBSIZE"))
	require.NoError(t, err)
	require.Greater(t, keys, 900, "the cache is still full")
}

func TestGrowingImportLeavesTheTargetSomeKeys(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--repl-backlog-size", "64kb")
	tag := 0
	for slot.OfString(strconv.Itoa(tag)) != 9 { // the copy stays in this slot, so it forwards all writes to slot 0
		tag++
	}
	const fill = "for i = 1, 5000 do redis.call('SET', KEYS[1]..i, string.rep('v', 200)) end return 1"
	require.Equal(t, "1", m.source.try("EVAL", fill, 1, "{"+strconv.Itoa(tag)+"}"))
	m.fillShard(m.target, "t", 1000)
	m.target.must("CONFIG SET maxmemory-policy allkeys-lru maxmemory " + strconv.Itoa(m.target.number("used_memory")))
	m.stage()
	m.source.eventually(patience, "has copied slot 0", func() bool { done, _ := strconv.Atoi(m.source.lastJob("keys_done")); return done > 3 })
	for i := 0; i < 100 && m.source.lastJob("state") != "failed"; i++ {
		m.repeat(20, "call('SET', k..'grown"+strconv.Itoa(i)+"-'..i, string.rep('v', 50000))")
	}
	m.source.awaitJob("failed")
	require.Contains(t, m.source.lastJob("message"), "OOM")
	require.Less(t, m.target.number("evicted_keys"), 850)
}

func TestFailedJobEvictsNothing(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "", "--repl-backlog-size", "64kb")
	m.repeat(50, "call('SET', k..i, string.rep('v', 10000))")
	m.fillShard(m.target, "t", 2000)
	saveOnce(m.source)
	obstacle := filepath.Join(m.target.dir, "dump.rdb")
	require.NoError(t, os.MkdirAll(filepath.Join(obstacle, "occupied"), 0o755)) // the job fails after the copy
	limit := m.target.number("used_memory") + 200<<10
	m.target.set("maxmemory-policy", "allkeys-lru", "maxmemory", limit)
	m.export(0)
	m.source.awaitJob("failed")
	require.Contains(t, m.source.lastJob("message"), "cannot store the copy")
	m.target.awaitClean()
	require.Equal(t, "2000", m.target.try("DBSIZE"))

	require.NoError(t, os.RemoveAll(obstacle))
	m.move()
	m.target.eventually(patience, "evicts after the handoff", func() bool {
		return m.target.try("SET", inSlot0("written"), 1) == "OK" && m.target.number("evicted_keys") > 0
	})
}
