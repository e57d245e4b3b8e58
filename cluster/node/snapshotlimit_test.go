package node

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/disk"
)

// gatedSaves is the real disk, except that writes to a save's temporary file wait until open is closed.
type gatedSaves struct {
	disk.OS
	open chan struct{}
}

type gatedFile struct {
	disk.File
	open chan struct{}
}

func (d gatedSaves) Create(path string) (disk.File, error) {
	f, err := d.OS.Create(path)
	if err != nil || filepath.Ext(path) != ".rdb" {
		return f, err
	}
	return gatedFile{f, d.open}, nil
}

func (f gatedFile) Write(p []byte) (int, error) {
	<-f.open
	return f.File.Write(p)
}

const limitKeys = 2000

// overwriteAll returns requests that write 20 MB.
func overwriteAll(letter string) string {
	var b strings.Builder
	for i := range limitKeys {
		b.WriteString(request("SET", fmt.Sprint("key:", i), strings.Repeat(letter, 10_000)))
	}
	return b.String()
}

// startOverwriting writes from another goroutine, and returns a function that waits for the replies.
func startOverwriting(t *testing.T, c *client, letter string) (wait func()) {
	go func() { _, _ = c.Write([]byte(overwriteAll(letter))) }() // a failure shows in the replies
	return func() {
		t.Helper()
		for range limitKeys {
			require.Equal(t, "OK", c.read())
		}
	}
}

func TestSlowSaveDelaysOnlyTheWritesThatBurdenIt(t *testing.T) {
	slow := gatedSaves{open: make(chan struct{})}
	s := buildOn(t, slow, t.TempDir(), proc.FreePort(t), "snapshot-memory-limit", "1mb", "rdbcompression", "no")
	require.NoError(t, s.Start())
	release := sync.OnceFunc(func() { close(slow.open) })
	defer release()
	c, writer := s.dial(), s.dial()
	startOverwriting(t, writer, "a")()
	digest := c.do("DEBUG", "DIGEST")
	c.do("BGSAVE")
	eventually(t, func() bool { return c.info("current_save_keys_total") != "0" }, "the cut")
	wait := startOverwriting(t, writer, "b")
	eventually(t, func() bool { return c.info("blocked_clients") == "1" }, "the writer waits")

	require.Equal(t, "1", c.do("EXISTS", "key:0"))
	require.Equal(t, "OK", c.do("SET", "new", "key"))
	require.Equal(t, "OK", c.do("SET", "key:0", "again"), "the snapshot has its old value already")
	require.Equal(t, "1", c.info("rdb_bgsave_in_progress"))

	release()
	wait()
	eventually(t, func() bool { return c.info("rdb_bgsave_in_progress") == "0" }, "the save")
	require.Equal(t, "ok", c.info("rdb_last_bgsave_status"))
	peak, err := strconv.Atoi(c.info("rdb_last_cow_size"))
	require.NoError(t, err)
	require.Less(t, peak, 1<<20+64<<10)
	require.Equal(t, digest, s.again().dial().do("DEBUG", "DIGEST"))
}

func TestFullSyncSpillsWhileTheReplicaDoesNotRead(t *testing.T) {
	s := serve(t, "snapshot-memory-limit", "1mb", "rdbcompression", "no", "repl-diskless-sync-delay", "0")
	c, replica := s.dial(), s.dial()
	startOverwriting(t, c, "a")()
	digest := c.do("DEBUG", "DIGEST")
	require.Equal(t, "OK", replica.do("REPLCONF", "capa", "eof", "rdb-only", "1"))
	replica.send("SYNC")
	eventually(t, func() bool { return c.info("current_save_keys_total") != "0" }, "the cut")
	startOverwriting(t, c, "b")()
	require.NotEqual(t, "0", c.info("snapshot_spilled_bytes"))

	sent, err := io.ReadAll(replica.r)
	require.NoError(t, err)
	const markBytes = 40
	dir := t.TempDir()
	write(t, dir, "dump.rdb", string(sent[bytes.Index(sent, []byte("REDIS")):len(sent)-markBytes]))
	restored := build(t, dir, proc.FreePort(t))
	require.NoError(t, restored.Start())
	require.Equal(t, digest, restored.dial().do("DEBUG", "DIGEST"))
}

func TestStoppedReplicaIsDisconnectedWhenTheSyncCannotSpill(t *testing.T) {
	t.Parallel()
	s := serve(t, "snapshot-memory-limit", "1mb", "rdbcompression", "no", "repl-diskless-sync-delay", "0", "repl-timeout", "3600")
	require.NoError(t, os.MkdirAll(filepath.Join(s.dir, fmt.Sprintf("temp-sync-spill-%d.rdb", os.Getpid()), "in the way"), 0o755))
	c, replica := s.dial(), s.dial()
	startOverwriting(t, c, "a")()
	require.Equal(t, "OK", replica.do("REPLCONF", "capa", "eof"))
	replica.send("SYNC")
	eventually(t, func() bool { return c.info("current_save_keys_total") != "0" }, "the cut")
	startOverwriting(t, c, "b")()
	s.awaitLog("it has stopped reading its full sync")
	require.Equal(t, "0", c.info("connected_slaves"))
	require.Equal(t, "ok", c.info("rdb_last_bgsave_status"))
}

func TestTemporaryFilesOfDeadProcessesAreRemoved(t *testing.T) {
	ended := exec.Command("true")
	require.NoError(t, ended.Run())
	dead, alive := ended.Process.Pid, os.Getppid()
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "appendonlydir"), 0o755))
	stays := map[string]bool{
		fmt.Sprintf("temp-%d.rdb", dead):                             false,
		fmt.Sprintf("temp-%d.rdb", os.Getpid()):                      false,
		fmt.Sprintf("temp-sync-base-%d.rdb", dead):                   false,
		fmt.Sprintf("temp-sync-old-%d.rdb", dead):                    false,
		fmt.Sprintf("temp-sync-from-%d.rdb", dead):                   false,
		fmt.Sprintf("temp-sync-tail-%d.rdb", dead):                   false,
		fmt.Sprintf("temp-sync-to-%d.rdb", dead):                     false,
		fmt.Sprintf("appendonlydir/temp-rewriteaof-bg-%d.aof", dead): false,
		fmt.Sprintf("appendonlydir/temp-rewriteaof-%d.aof", dead):    false,
		"appendonlydir/temp-appendonly.aof.incr":                     false,
		fmt.Sprintf("temp-%d.rdb", alive):                            true,
		fmt.Sprintf("temp-%d.rdb.keep", dead):                        true,
		"temp-20261226.rdb":                                          true,
		"temp-backup.rdb":                                            true,
	}
	for name := range stays {
		write(t, dir, name, "")
	}
	configured := fmt.Sprintf("temp-sync-spill-%d.rdb", dead)
	write(t, dir, configured, "")
	stays[configured] = true
	build(t, dir, proc.FreePort(t), "dbfilename", configured)
	for name, want := range stays {
		_, err := os.Stat(filepath.Join(dir, name))
		require.Equal(t, want, err == nil, name)
	}
}
