package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/disk"
)

// fullFS fails to create files and directories while the file named by full exists.
type fullFS struct {
	disk.OS
	full string
}

func (f fullFS) Create(path string) (disk.File, error) {
	if _, err := os.Stat(f.full); err == nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.ENOSPC}
	}
	return f.OS.Create(path)
}

func TestStartWithoutSpaceForTheFirstAOF(t *testing.T) {
	t.Parallel()
	s := serve(t)
	require.Equal(t, "OK", s.dial().do("SET", "k", "saved"))
	s.shutDownCleanly("SAVE")

	full := write(t, s.dir, "full", "")
	s = buildOn(t, fullFS{full: full}, s.dir, s.port, "appendonly", "yes", "appendfsync", "always")
	require.NoError(t, s.Start())
	c := s.dial()
	require.Equal(t, "saved", c.do("GET", "k"))
	require.Contains(t, c.do("SET", "k", "lost"), "MISCONF")
	require.NoError(t, os.Remove(full))
	eventually(t, func() bool { return c.do("SET", "new", "1") == "OK" }, "writes are accepted")
	require.True(t, s.commits.Fsync())
	require.Equal(t, "[saved 1]", s.again("appendonly", "yes").dial().do("MGET", "k", "new"))
}

// Symbolic links to /dev/full make each file that a start creates fail as on a full disk.
func TestClusterNodeStartsOnAFullDisk(t *testing.T) {
	t.Parallel()
	options := []string{"cluster-enabled", "yes", "cluster-node-timeout", "1000", "appendonly", "yes"}
	s := serve(t, options...)
	c := s.dial()
	require.Equal(t, "OK", c.do("CLUSTER", "ADDSLOTSRANGE", "0", "16383"))
	eventually(t, func() bool { return c.do("SET", "k", "v") == "OK" }, "the node serves")
	s.Stop()
	for _, name := range []string{"nodes.conf.new", "appendonlydir/temp-appendonly.aof.probe"} {
		require.NoError(t, os.Symlink("/dev/full", filepath.Join(s.dir, name)))
	}
	s = s.again(options...)
	s.awaitLog("The disk is full")
	c = s.dial()
	eventually(t, func() bool { return c.do("GET", "k") == "v" }, "the node serves reads")
	eventually(t, func() bool { return c.do("SET", "k", "w") == "OK" }, "the next probe finds space")
}

func TestKeptGenerationYieldsToLiveData(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"BGSAVE", "BGREWRITEAOF", "start"} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			kept := filepath.Join(dir, "dump.rdb.replaced")
			require.NoError(t, os.Mkdir(kept, 0o755))
			// The disk is full for as long as the kept file exists.
			s := buildOn(t, fullFS{full: write(t, kept, "dump.rdb", "old")}, dir, proc.FreePort(t),
				"save", "3600 1", "appendonly", map[bool]string{true: "yes", false: "no"}[step == "start"])
			require.NoError(t, s.Start())
			c := s.dial()
			if step != "start" {
				require.DirExists(t, kept)
				c.do(step)
			}
			s.awaitLog("Deleted " + kept)
			require.NoDirExists(t, kept)
			eventually(t, func() bool { return c.do("SAVE") == "OK" && c.do("SET", "k", "v") == "OK" }, "writes are accepted")
		})
	}
}
