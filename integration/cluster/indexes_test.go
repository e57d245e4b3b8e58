//go:build integration

package cluster

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

func TestImportCopiesSearchIndexes(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, laterPeer(t, "redis"), "--loadmodule", buildModule(t, "search")), newGrid(t, 3)
	to.formOurs(0)
	target := to.Nodes[0]
	mustLines(target, "FT.CREATE old SCHEMA t TEXT")
	mustLines(from, "HSET a t oak n 1")
	im := startImport(to, from.Addr(), "--flush")
	im.await("Ready")
	mustLines(from, "FT._CREATEIFNX dropped SCHEMA t TEXT")
	target.Await("follows the definitions", func() bool { return target.Do("FT._LIST") == "[before dropped]" })
	mustLines(from, "FT._CREATEIFNX during SCHEMA t TEXT", "FT._ALTERIFNX before SCHEMA ADD t TEXT", "FT._ALIASADDIFNX live before",
		"_FT._DROPINDEXIFX dropped", "FT._CREATEIFNX shapes SCHEMA s GEOSHAPE", "HSET b t oak n 1", "FT.SYNUPDATE live trees ash", "FT.DICTADD brands zenith")
	im.verifyAndCutOver()
	require.Regexp(t, `\[WARNING\] skipped .*"shapes".*GEOSHAPE`, im.Out.String())
	require.Equal(t, "[before during]", target.Do("FT._LIST"))
	require.Equal(t, "[2 a b]", target.Do("FT.SEARCH", "live", "oak @n:[1 1]", "NOCONTENT"))
	require.Equal(t, "[ash [trees] elm [trees] oak [trees]]", target.Do("FT.SYNDUMP", "before"))
	require.Equal(t, "[acme zenith]", target.Do("FT.DICTDUMP", "brands"))

	mustLines(from, "CLIENT UNPAUSE")
	proc.AwaitEach(to.Nodes, "disconnected", func(p *proc.Node) bool { return !strings.Contains(p.Do("CLIENT", "LIST"), "sextant-import") })
	to.configure("ACL SETUSER default -@search")
	im = startImport(to, from.Addr(), "--flush", "--no-undo")
	im.await("Ready")
	im.verifyAndCutOver()
	require.Contains(t, im.Out.String(), "[WARNING] the search indexes are not copied")
}

func TestMovesCountSearchIndexes(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "", "--repl-backlog-size", "64kb")
	var writes [][]string
	for i := range 300 {
		writes = append(writes, []string{"HSET", inSlot0(fmt.Sprint(i)), "v", strings.Repeat("AAAA", 256)})
	}
	m.source.Send(writes...)
	for i := range 20 {
		mustLines(m.source, fmt.Sprint("FT.CREATE ", i, " SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 256 DISTANCE_METRIC L2"))
	}
	m.source.AwaitInfo("search_indexes_building", "0")
	m.source.Await("counts its indexes", func() bool { return m.source.Number("search_used_memory_indexes") > 1500<<10 })
	m.target.Must("CONFIG", "SET", "maxmemory", m.target.Number("used_memory")+1<<20)
	require.Contains(t, m.ToolFails(append(m.reshard(10), "--dry-run")...), "maxmemory leaves room for")
	m.export(0)
	awaitJob(m.source, "failed")
	require.Contains(t, lastJob(m.source, "message"), "OOM")
	require.Equal(t, "0", lastJob(m.source, "bytes_done"))
}

func TestSearchDefinitionsFollowTheDataFiles(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--appendonly", "yes", "--aof-use-rdb-preamble", "no", "--enable-debug-command", "yes")
	var aof []byte
	for _, line := range []string{"FT._CREATEIFNX shapes SCHEMA s GEOSHAPE", "_FT._CREATEIFNX saved SCHEMA t TEXT", "HSET doc t oak"} {
		aof = resp.AppendCommandStrings(aof, strings.Fields(line)...)
	}
	require.NoError(t, os.WriteFile(n.Path("appendonly.aof"), aof, 0o600))
	check := func() {
		t.Helper()
		require.Equal(t, []string{"saved"}, n.MustReply("FT._LIST").Texts())
		require.Contains(t, n.Do("FT.SEARCH", "saved", "oak"), "doc [t oak]")
	}
	n.Start().Await("names the skipped index", func() bool { return strings.Contains(n.Out.String(), `are skipped: FT._CREATEIFNX "shapes"`) })
	mustLines(n, "BGREWRITEAOF")
	n.Await("has rewritten", func() bool { return n.Info("aof_rewrite_scheduled")+n.Info("aof_rewrite_in_progress") == "00" })
	n.Restart()
	check()
	mustLines(n, "SAVE", "FT.DROPINDEX saved", "FT.CREATE unsaved SCHEMA t TEXT", "DEBUG RELOAD NOSAVE")
	check()
}

func TestRedisReplicatesAServerWithIndexes(t *testing.T) {
	t.Parallel()
	n := startPeer(t, proc.Binary())
	replica := startPeer(t, laterPeer(t, "redis"), "--replicaof", n.Host, fmt.Sprint(n.Port))
	replica.AwaitInfo("master_link_status", "up")
	n.Must("EVAL", "redis.call('FT.CREATE', 'i', 'SCHEMA', 't', 'TEXT') return redis.call('SET', 'kept', 1)", 0)
	mustLines(n, "HSET doc t oak", "FT.DROPINDEX i DD", "SET last 1")
	replica.Await("catches up", func() bool { return replica.Do("EXISTS", "last") == "1" })
	require.ElementsMatch(t, []string{"kept", "last"}, replica.MustReply("KEYS", "*").Texts())
	require.Zero(t, replica.Number("unexpected_error_replies"))
}
