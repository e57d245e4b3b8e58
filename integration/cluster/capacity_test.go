package cluster

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// fillShard writes n keys of 10 kB to a primary, each in one of its own slots.
func (g *grid) fillShard(p *process, prefix string, n int) {
	c := p.dial()
	defer func() { _ = c.Close() }()
	for i := 0; n > 0; i++ {
		if c.SetRange(g.t.Context(), prefix+strconv.Itoa(i), 10000, "v").Err() == nil {
			n--
		}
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
	m.fill()
	m.fillShard(m.target, "t", 1000)
	m.target.must("CONFIG SET maxmemory-policy allkeys-lru maxmemory " + strconv.Itoa(m.target.number("used_memory")))
	m.stage()
	for i := 0; i < 10000 && m.source.lastJob("state") != "failed"; i++ {
		m.source.try("SETRANGE", inSlot0("grown"+strconv.Itoa(i)), 0, string(make([]byte, 50000)))
	}
	require.Contains(t, m.source.lastJob("message"), "OOM")
	require.Less(t, m.target.number("evicted_keys"), 850)
}
