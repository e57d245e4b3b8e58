//go:build integration

package cluster

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// The tests here cover the records and the archive format that release 0.4.0 introduced.

func sinceFourthRelease(t *testing.T, test func(t *testing.T, release string)) {
	t.Parallel()
	proc.EachRelease(t, "0.4.0", func(t *testing.T, version string) { test(t, proc.ReleaseOf(t, version)) })
}

// restartInto stops all nodes cleanly and starts them with another binary.
func (g *grid) restartInto(program string) {
	g.Stop(g.Nodes...)
	for _, n := range g.Nodes {
		n.Program = program
	}
	g.Start(g.Nodes...)
	g.AwaitReady()
}

func TestShapeKeyGroupsAndIndexesOfTheRelease(t *testing.T) {
	sinceFourthRelease(t, func(t *testing.T, release string) {
		g := seededGrid(t, 3, 0, "--appendonly", "yes")
		for _, n := range g.Nodes {
			n.Program = release
		}
		g.Start(g.Nodes...)
		awaitFormation("member", g.Nodes...)
		g.AwaitHealthy(g.Nodes[0])
		g.MustRun(release, "cluster", "shape", g.Nodes[0].Addr(), "--shards", "3", "--replicas", "0", "--wait", "settled", "--yes")
		g.Nodes[0].MustRetry("KEYGROUP", "ADD", "mail", "inbox:")
		g.Nodes[0].MustRetry("FT.CREATE", "docs", "SCHEMA", "title", "TEXT")
		require.NoError(t, g.client().HSet(t.Context(), "doc", "title", "oak").Err())

		for _, program := range []string{release, proc.Binary(), release} {
			g.restartInto(program)
			for _, n := range g.Nodes {
				n.Await("the shape", func() bool { return n.ClusterInfo("cluster_shape_version") == "1" })
				n.AwaitReply(n.Must("CLUSTER", "KEYSLOT", "{mail}"), "CLUSTER", "KEYSLOT", "inbox:1")
				n.AwaitReply("[1 doc]", "FT.SEARCH", "docs", "oak", "NOCONTENT")
			}
		}
	})
}

func TestArchiveAndStandbyOfTheRelease(t *testing.T) {
	sinceFourthRelease(t, func(t *testing.T, release string) {
		active, standby := newSites(t, 3)
		for _, s := range []*site{active, standby} {
			s.Directives = append(s.Directives, "--appendonly", "yes")
			s.restartInto(release)
		}
		startTool := func(s *site, verb, event string, flags ...string) *proc.Process {
			tool := proc.Prepare(t, proc.Words(release, "cluster", verb, s.entry(), s.dir, "--follow", "--yes", flags)...)
			tool.Serve(proc.Patience, func() bool { return strings.Contains(tool.Out.String(), event) })
			return tool
		}
		active.must("MSET a base b base c base;FT.CREATE docs SCHEMA t TEXT")
		archiver := startTool(active, "backup", "saved the base", "--max-pause", "10s")
		follower := startTool(standby, "restore", "following")
		active.must("MSET a log b log;HSET doc t oak")
		standby.awaitCopy(active)
		active.awaitArchived()
		archiver.Kill()
		follower.Kill()

		restored := newGrid(t, 3, "--cluster-databases", "2")
		restored.formOurs(0)
		restored.Tool("restore", restored.Nodes[0].Addr(), active.dir, "--time", "latest", "--yes")
		require.Equal(t, contentsOf(t, active.Nodes...), contentsOf(t, restored.Nodes...))

		active.restartInto(proc.Binary())
		standby.restartInto(proc.Binary())
		standby.requireReadOnly()
		active.archiver = active.start("backup", "--follow", "--max-pause", "10s")
		standby.startFollower()
		active.must("MSET a upgraded c upgraded")
		standby.awaitCopy(active)
	})
}
