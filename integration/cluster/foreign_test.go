//go:build integration

package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// laterPeer returns the newest tested server of a family, "redis" or "valkey".
func laterPeer(t *testing.T, family string) string {
	for _, server := range proc.Peers(t, "redis-server") {
		if strings.HasPrefix(proc.PeerOf(server), family) {
			return server
		}
	}
	t.Skip("no " + family + " server is installed")
	return ""
}

func TestAdoptedDirectoryStaysReadableByValkey(t *testing.T) {
	t.Parallel()
	for _, aof := range []string{"no", "yes"} {
		t.Run("appendonly "+aof, func(t *testing.T) {
			t.Parallel()
			valkey := startPeer(t, laterPeer(t, "valkey"), "--appendonly", aof)
			mustLines(valkey, "SET plain 1")
			valkey.Shutdown("SAVE")
			for _, line := range []string{"SET other 1", "HSETEX session PXAT 9999999999999 FIELDS 1 token t"} { // the first run needs no Valkey encoding
				ours := proc.NewNode(t, "--appendonly", aof).In(valkey.Dir).Start()
				mustLines(ours, line)
				if aof == "yes" {
					mustLines(ours, "BGREWRITEAOF")
					ours.Await("rewrites", func() bool { return ours.Info("aof_rewrites") == "1" && ours.Info("aof_rewrite_in_progress") == "0" })
				}
				if ours.Do("EXISTS", "session") == "1" {
					c := dial(ours)
					require.NoError(t, c.Restore(t.Context(), "copy", 0, c.Dump(t.Context(), "session").Val()).Err())
					require.NoError(t, c.Close())
				}
				ours.Shutdown("SAVE")
			}
			valkey.Start()
			require.Equal(t, "4", valkey.Do("DBSIZE"))
			for _, key := range []string{"session", "copy"} {
				require.Equal(t, "[9999999999999]", valkey.Do("HPEXPIRETIME", key, "FIELDS", 1, "token"))
			}
			valkey.Shutdown("SAVE")

			proc.NewNode(t, "--rdb-dialect", "redis", "--appendonly", "no").In(valkey.Dir).Start().Shutdown("SAVE")
			require.Equal(t, "4", startPeer(t, laterPeer(t, "redis"), "--dir", valkey.Dir).Do("DBSIZE"))
		})
	}
}

// buildModule compiles a Redis module in testdata.
func buildModule(t *testing.T, name string) string {
	if _, err := exec.LookPath("cc"); err != nil {
		t.Skip("no C compiler is installed")
	}
	library := filepath.Join(t.TempDir(), name+".so")
	out, err := proc.Run("cc", "-std=c23", "-shared", "-fPIC", "-o", library, "testdata/"+name+".c")
	require.NoError(t, err, out)
	return library
}

func TestModuleKeysAreSkippedOnRequest(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, laterPeer(t, "redis"), "--loadmodule", buildModule(t, "opaque")), newGrid(t, 3)
	to.formOurs(0)
	mustLines(from, "SET plain 1", "OPAQUE.SET opaque", "SAVE")
	door, file := to.Nodes[0].Addr(), filepath.Join(from.Dir, "dump.rdb")
	require.Contains(t, to.ToolFails("restore", door, file, "--yes"), "--skip-module-keys")
	require.Contains(t, to.Tool("restore", door, file, "--yes", "--skip-module-keys"), `1 keys of module type "opaque-ty" are skipped`)

	dir := t.TempDir()
	require.NoError(t, os.Link(file, filepath.Join(dir, "dump.rdb")))
	out, err := proc.Run(proc.Binary(), "server", "--port", strconv.Itoa(proc.FreePort(t)), "--bind", "127.0.0.1", "--dir", dir)
	require.Error(t, err)
	require.Contains(t, out, "no matching module type")
	loaded := proc.NewNode(t, "--rdb-skip-module-keys", "yes").In(dir).Start()
	require.Equal(t, "1", loaded.Do("DBSIZE"))
	mustLines(from, "SET more 1")
	mustLines(loaded, "REPLICAOF 127.0.0.1 "+strconv.Itoa(from.Port))
	loaded.Await("syncs", func() bool { return loaded.Do("DBSIZE") == "2" })
	loaded.AwaitOutput("Skipping the keys of module type 'opaque-ty'")
	loaded.Kill()

	require.Contains(t, to.ToolFails("import", door, "--from", from.Addr(), "--yes", "--flush"), "--skip-module-keys")
	im := startImport(to, from.Addr(), "--flush", "--skip-module-keys")
	im.await(`module type "opaque-ty" are skipped`, "Ready")
	mustLines(from, "OPAQUE.SET opaque", "RENAME opaque more", "SET last 1")
	im.Signal(syscall.SIGUSR1)
	im.await("[OK]")
	require.Equal(t, map[string]string{"plain": "1 expires -1", "last": "1 expires -1"}, contentsOf(t, to.Nodes...))
}
