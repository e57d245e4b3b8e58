package cluster

import (
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestDeclaredShapeSurvivesScalingAndStops(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 2, 1)
	slices.SortFunc(g.Nodes, func(a, b *proc.Node) int { return a.Port - b.Port })
	entry := g.Nodes[0]
	declare := func(shards string, flags ...string) []string {
		return append([]string{"shape", entry.Addr(), "--shards", shards, "--replicas", "1", "--yes"}, flags...)
	}
	g.Start(g.Nodes[:3]...)
	entry.Await("two more nodes", func() bool { return entry.ClusterInfo("cluster_known_nodes") == "3" })
	require.NotContains(t, g.ToolFails("check", entry.Addr()), "cluster fix")
	require.Contains(t, g.Tool(declare("1", "--if-formed")...), "Nothing was declared")
	g.Start(g.Nodes[3])
	awaitFormation("member", g.Nodes...)
	g.writeKeys("k", 200, 10)
	want := contentsOf(t, g.primaries()...)

	g.Tool("shape", entry.Addr(), "--pause")
	job := proc.Prepare(t, append([]string{proc.Binary(), "cluster"}, declare("1")...)...)
	job.Start()
	entry.Await("the declaration", func() bool { return entry.ClusterInfo("cluster_shape_shards") == "1" })
	require.Contains(t, g.Tool("status", entry.Addr()), "next step towards shape version 1: drain")
	g.Tool(declare("2")...)
	g.Await("the end of the superseded request", job.HasEnded)
	require.Contains(t, entry.Do("CLUSTER", "SHAPE", "SET", 1, 1, 1, 0, 0), "SUPERSEDED")
	g.Tool("shape", entry.Addr(), "--resume")

	primary := g.primaries()[1]
	leaving := []*proc.Node{g.ReplicaOf(primary), primary}
	for _, n := range leaving {
		g.Tool("prepare-stop", n.Addr(), "--linger", "0", "--timeout", proc.Patience.String())
	}
	require.True(t, primary.View(primary).Slots.Empty())
	for _, n := range leaving {
		n.Stop()
	}
	require.Equal(t, want, contentsOf(t, g.primaries()...))

	g.Start(leaving...)
	g.Tool(declare("2", "--wait", "settled")...)
	require.Len(t, g.primaries(), 2)
	require.Equal(t, want, contentsOf(t, g.primaries()...))
}

func TestDisposableShardReturnsEmpty(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 3, 0, "--cluster-node-timeout", "1500", "--cluster-disposable-data", "yes")
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	g.writeKeys("k", 30, 10)
	kept, lost := g.Nodes[0].Do("DBSIZE"), g.Nodes[1:] // and with them the quorum
	g.Kill(lost...)
	for _, n := range lost {
		emptyDirectory(n)
	}
	g.Start(lost...)
	awaitFormation("member", g.Nodes...)
	g.AwaitAll("service", func(n *proc.Node) bool {
		return n.ClusterInfo("cluster_state") == "ok" && n.ClusterInfo("cluster_size") == strconv.Itoa(len(g.Nodes))
	})
	require.Equal(t, kept, g.Nodes[0].Do("DBSIZE"))
}
