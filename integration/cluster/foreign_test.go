package cluster

import (
	"os"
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

// startStandalone starts Sextant in dir without cluster mode.
func startStandalone(t *testing.T, dir string, directives ...string) *process {
	p := &process{t: t, port: proc.FreePort(t), dir: dir}
	p.Process = proc.Prepare(t, append([]string{binary, "server", "--port", strconv.Itoa(p.port), "--bind", "127.0.0.1", "--dir", dir}, directives...)...)
	p.launch()
	return p
}

func (p *process) shutDown() {
	p.try("SHUTDOWN", "SAVE")
	require.Zero(p.t, p.Code(patience))
}

func TestAdoptedDirectoryStaysReadableByValkey(t *testing.T) {
	t.Parallel()
	for _, aof := range []string{"no", "yes"} {
		t.Run("appendonly "+aof, func(t *testing.T) {
			t.Parallel()
			valkey := startPeer(t, laterPeer(t, "valkey"), "--appendonly", aof)
			valkey.must("SET plain 1")
			valkey.shutDown()
			for _, line := range []string{"SET other 1", "HSETEX session PXAT 9999999999999 FIELDS 1 token t"} { // the first run needs no Valkey encoding
				ours := startStandalone(t, valkey.dir, "--appendonly", aof)
				ours.must(line)
				if aof == "yes" {
					ours.must("BGREWRITEAOF")
					ours.eventually(patience, "rewrites", func() bool { return ours.info("aof_rewrites") == "1" && ours.info("aof_rewrite_in_progress") == "0" })
				}
				if ours.try("EXISTS", "session") == "1" {
					c := ours.dial()
					require.NoError(t, c.Restore(t.Context(), "copy", 0, c.Dump(t.Context(), "session").Val()).Err())
					require.NoError(t, c.Close())
				}
				ours.shutDown()
			}
			valkey.launch()
			require.Equal(t, "4", valkey.try("DBSIZE"))
			for _, key := range []string{"session", "copy"} {
				require.Equal(t, "[9999999999999]", valkey.try("HPEXPIRETIME", key, "FIELDS", 1, "token"))
			}
			valkey.shutDown()

			startStandalone(t, valkey.dir, "--rdb-dialect", "redis").shutDown()
			require.Equal(t, "4", startPeer(t, laterPeer(t, "redis"), "--dir", valkey.dir).try("DBSIZE"))
		})
	}
}

func TestModuleKeysAreSkippedOnRequest(t *testing.T) {
	t.Parallel()
	from, to := startPeer(t, laterPeer(t, "redis")), newGrid(t, 3)
	to.formOurs(0)
	from.must("SET plain 1", "VADD vectors VALUES 2 1 2 a", "SAVE") // vector sets are a built-in module
	door, file := to.nodes[0].addr(), filepath.Join(from.dir, "dump.rdb")
	require.Contains(t, to.refused("restore", door, file, "--yes"), "--skip-module-keys")
	require.Contains(t, to.run(binary, "cluster", "restore", door, file, "--yes", "--skip-module-keys"), `1 keys of module type "vectorset" are skipped`)

	dir := t.TempDir()
	require.NoError(t, os.Link(file, filepath.Join(dir, "dump.rdb")))
	out, err := runFor(patience, binary, "server", "--port", strconv.Itoa(proc.FreePort(t)), "--bind", "127.0.0.1", "--dir", dir)
	require.Error(t, err)
	require.Contains(t, out, "no matching module type")
	loaded := startStandalone(t, dir, "--rdb-skip-module-keys", "yes")
	require.Equal(t, "1", loaded.try("DBSIZE"))
	from.must("SET more 1")
	loaded.must("REPLICAOF 127.0.0.1 " + strconv.Itoa(from.port))
	loaded.eventually(patience, "syncs", func() bool { return loaded.try("DBSIZE") == "2" })
	require.Contains(t, loaded.Out.String(), "Skipping the keys of module type 'vectorset'")
	loaded.kill()

	require.Contains(t, to.refused("import", door, "--from", from.addr(), "--yes", "--flush"), "--skip-module-keys")
	im := startImport(to, from.addr(), "--flush", "--skip-module-keys")
	im.await(`module type "vectorset" are skipped`, "Ready")
	from.must("VADD vectors VALUES 2 3 4 b", "RENAME vectors more", "SET last 1")
	im.Signal(syscall.SIGUSR1)
	im.await("[OK]")
	require.Equal(t, map[string]string{"plain": "1 expires -1", "last": "1 expires -1"}, contentsOf(t, to.nodes...))
}
