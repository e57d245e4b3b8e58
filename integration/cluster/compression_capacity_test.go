//go:build integration

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestStatusAndLogWarnOfASmallDisk(t *testing.T) {
	t.Parallel()
	g := newGrid(t, 3, "--appendonly", "yes")
	g.formOurs(0)
	n := g.Nodes[1]
	warns := func() bool { return strings.Contains(g.Tool("status", g.Nodes[0].Addr()), "the data files need about") }
	require.False(t, warns())
	require.NoError(t, os.WriteFile(n.Path("dump.rdb"), nil, 0o600))
	require.NoError(t, os.Truncate(n.Path("dump.rdb"), 8<<40)) // a sparse file, from which the node estimates its next snapshot
	n.AwaitOutput("The disk is too small")
	require.True(t, warns())
	g.Tool("check", n.Addr())
	n.Must("SAVE")
	n.Await("the warning ends", func() bool { return !warns() })
}

func TestRestoreNamesTheSettingThatMakesTheDataFit(t *testing.T) {
	t.Parallel()
	g := newArchivedGrid(t, 3)
	g.must("CONFIG SET value-compression yes")
	g.Nodes[0].Must("CONFIG", "SET", "repl-backlog-size", "100kb")
	limit := g.Nodes[0].Number("used_memory") + documentRoom
	writeDocumentKeys(g.Nodes[0])
	backup := filepath.Join(t.TempDir(), "backup")
	g.Tool("backup", g.Nodes[0].Addr(), backup)
	g.must(fmt.Sprint("FLUSHALL;CONFIG SET value-compression no maxmemory ", limit))

	restore := []string{"restore", g.Nodes[0].Addr(), backup, "--yes", "--settings"}
	const remedy = "CONFIG SET value-compression yes"
	refusal := g.ToolFails(restore...)
	require.Contains(t, refusal, remedy)
	require.NotContains(t, refusal, "--ignore-capacity")
	g.must(remedy)
	g.Tool(restore...)
	require.EqualValues(t, documents, g.Nodes[0].MustReply("DBSIZE").Int)
}

func TestAStandbyLoadsABaseIntoItsMargin(t *testing.T) {
	t.Parallel()
	a, b := &site{archivedGrid: newArchivedGrid(t, 1)}, &site{archivedGrid: newArchivedGrid(t, 1)}
	b.dir = a.dir
	b.configure("CONFIG SET repl-backlog-size 100kb")
	a.writeKeys("k", 16000, 4000)
	a.follow()
	data := a.Nodes[0].Number("used_memory_dataset")
	b.configure(fmt.Sprint("CONFIG SET maxmemory ", b.Nodes[0].Number("used_memory")+data-data/32))
	b.follower = b.start("restore", "--follow")
	b.awaitFollower("following", 1)
	require.EqualValues(t, 16000, b.Nodes[0].MustReply("DBSIZE").Int)
}

func TestAFullReplicaExpandsNoValueThatItsPrimaryCompresses(t *testing.T) {
	t.Parallel()
	flags := []string{"--value-compression", "yes", "--maxmemory-policy", "allkeys-lru", "--repl-diskless-sync-delay", "0"}
	primary := proc.NewNode(t, flags...).Start()
	writeDocumentKeys(primary)
	replica := proc.NewNode(t, proc.Words(flags, "--maxmemory", "2mb", "--replicaof", primary.Host, primary.Port)...).Start()
	replica.AwaitCaughtUp(primary)
	replica.Must("CONFIG", "SET", "value-compression", "no")
	before := replica.Number("compression_values")
	var edits [][]string
	for id := range 2000 {
		edits = append(edits, []string{"APPEND", inSlot0(fmt.Sprint(id)), " "})
	}
	primary.Send(edits...)
	replica.AwaitCaughtUp(primary)
	require.Greater(t, replica.Number("compression_values"), before-100)
}
