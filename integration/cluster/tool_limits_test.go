//go:build integration

package cluster

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestImportFindsWhatAnOverflowingBitfieldHasCreated(t *testing.T) {
	forEachSource(t, func(t *testing.T, server string) {
		from, to := startPeer(t, server), newGrid(t, 3)
		to.formOurs(0)
		mustLines(from, "SET extended x")
		im := startImport(to, from.Addr())
		im.await("Ready")
		mustLines(from, "BITFIELD created OVERFLOW FAIL INCRBY u2 100 9", "BITFIELD extended OVERFLOW FAIL SET u2 100 9")
		im.Signal(syscall.SIGUSR1)
		im.await("[OK]")
		require.Equal(t, contentsOf(t, from), contentsOf(t, to.Nodes...))
	})
}

func TestReplicatedBitfieldsNeedNoScanAtTheCutover(t *testing.T) {
	forEachSource(t, func(t *testing.T, server string) {
		from, to := startPeer(t, server), newGrid(t, 3)
		to.formOurs(0)
		mustLines(from, "MSET a 1 b 2 c 3", "BITFIELD counter INCRBY u32 0 1")
		im := startImport(to, from.Addr())
		im.await("Ready")
		mustLines(from, "BITFIELD counter INCRBY u32 0 1", "BITFIELD counter INCRBY u32 0 1")
		before := from.Info("cmdstat_scan")
		im.Signal(syscall.SIGUSR1)
		im.await("[OK]")
		require.Equal(t, before, from.Info("cmdstat_scan"))
		require.NotContains(t, im.Out.String(), "not all keys were verified")
		require.Equal(t, contentsOf(t, from), contentsOf(t, to.Nodes...))
	})
}

func TestRestoreOfAFullCacheToATime(t *testing.T) {
	t.Parallel()
	g := newArchivedGrid(t, 3)
	// The reply to an archiver that catches up may evict keys for a quarter of maxmemory, and the backlog takes 1 MB.
	limit := g.Nodes[0].Number("used_memory") + 6<<20
	g.configure(fmt.Sprint("CONFIG SET maxmemory-policy allkeys-lru maxmemory ", limit))
	fill := func(prefix string) {
		for i := range 600 {
			g.must(fmt.Sprint("SET ", prefix, i, " ", strings.Repeat("v", 40_000)))
		}
	}
	fill("base")
	g.follow()
	fill("log")
	g.awaitArchived()
	g.archiver.Kill()
	require.Positive(t, g.Nodes[0].Number("evicted_keys"))
	limit -= 1 << 20 // as if the target had more overhead
	g.configure(fmt.Sprint("CONFIG SET maxmemory ", limit))
	g.configure("FLUSHALL SYNC")
	g.configure("CONFIG RESETSTAT")
	g.Tool("restore", g.Nodes[0].Addr(), g.dir, "--time", "latest", "--ignore-capacity", "--yes")
	for _, n := range g.Nodes {
		require.Empty(t, n.Info("cmdstat_config|set"), "a killed tool would leave the change behind")
		n.Await("the eviction of the excess", func() bool { return n.Number("evicted_keys") > 0 })
		require.NotEqual(t, "0", n.Do("DBSIZE"))
	}
}
