//go:build integration

package cluster

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestRestoreNeedsRoomForTheBlessedKeysOfACache(t *testing.T) {
	t.Parallel()
	g := seededGrid(t, 1, 0, "--maxmemory-cache-databases", "0")
	g.Start(g.Nodes...)
	awaitFormation("member", g.Nodes...)
	n, dir := g.Nodes[0], filepath.Join(t.TempDir(), "backup")
	const keys, blessed, size = 300, 200, 50_000
	for i := range keys {
		n.MustRetry("SET", fmt.Sprint("k", i), strings.Repeat("v", size))
		if i < blessed {
			n.Must("BLESS", "SET", fmt.Sprint("k", i), "NO-EVICT")
		}
	}
	g.Tool("backup", n.Addr(), dir)
	full := n.Number("used_memory")
	n.Must("FLUSHALL", "SYNC")

	n.Must("CONFIG", "SET", "maxmemory", full-(keys-blessed+50)*size)
	require.Contains(t, g.ToolFails("restore", n.Addr(), dir, "--dry-run"), "and blessed keys")

	n.Must("CONFIG", "SET", "maxmemory", full-20*size)
	require.Contains(t, g.Tool("restore", n.Addr(), dir, "--yes"), "will evict keys")
	require.EqualValues(t, blessed, n.Number("blessed_keys"))
}

func TestImportNeverDropsABlessing(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, proc.Binary()), newGrid(t, 3)
	to.formOurs(0)
	mustLines(from, "ACL SETUSER importer on >secret ~* +@all -bless", "SADD a 1", "SADD b 2", "SADD union 0",
		"TS.CREATE {t}raw", "TS.CREATE {t}sums", "TS.CREATERULE {t}raw {t}sums AGGREGATION sum 10")
	source, login := disguise(t, from), []string{"--from-user", "importer", "--from-pass", "secret"}

	im := startImport(to, source, login...)
	im.await("Ready")
	mustLines(from, "BLESS SET union NO-EVICT", "SUNIONSTORE union a b") // the import copies the result
	im.Signal(syscall.SIGUSR1)
	im.await("refuses BLESS GET", "+bless|get")
	require.Equal(t, 1, im.Code(proc.Patience))
	to.awaitNoImport()
	mustLines(from, "CLIENT UNPAUSE")
	require.Contains(t, to.ToolFails(proc.Words("import", to.Nodes[0].Addr(), "--from", source, "--flush", "--dry-run", login)...), "lacks +bless|get")

	mustLines(from, "ACL SETUSER importer +bless|get", "BLESS SET {t}raw NO-EVICT")
	im = startImport(to, source, append(login, "--flush")...)
	im.await("Ready")
	require.Equal(t, "1", askOwner(to, "TS.ADD", "{t}raw", 1, 1)) // the verification copies both series again
	mustLines(from, "SUNIONSTORE union a")
	im.verifyAndCutOver()
	for key, want := range map[string]string{"union": "[NO-EVICT]", "{t}raw": "[NO-EVICT]", "{t}sums": "[]"} {
		require.Equal(t, want, askOwner(to, "BLESS", "GET", key), key)
	}
}

// askOwner returns the reply of the first node that does not redirect the command.
func askOwner(g *grid, argv ...any) (reply string) {
	for _, n := range g.Nodes {
		reply = n.Do(argv...)
		if !strings.HasPrefix(reply, "-MOVED") {
			break
		}
	}
	return reply
}
