package node

import (
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/disk"
)

// slowSync is a faulty disk whose fsync of the AOF can hang too.
type slowSync struct {
	faulty
	syncHangs sync.RWMutex // locked: an fsync waits
	syncing   atomic.Int32 // calls in progress
}

type slowSyncFile struct {
	disk.File
	on *slowSync
}

func (d *slowSync) Append(path string) (disk.File, int64, error) {
	f, size, err := d.faulty.Append(path)
	return slowSyncFile{f, d}, size, err
}

func (d *slowSync) Create(path string) (disk.File, error) {
	f, err := d.faulty.Create(path)
	return slowSyncFile{f, d}, err
}

func (f slowSyncFile) Sync() error {
	f.on.syncing.Add(1)
	defer f.on.syncing.Add(-1)
	f.on.syncHangs.RLock()
	defer f.on.syncHangs.RUnlock()
	return f.File.Sync()
}

// serveDuringSync starts a server with one event loop, and returns while an fsync of its AOF hangs.
func serveDuringSync(t *testing.T) (*testNode, *slowSync) {
	d := &slowSync{faulty: faulty{FS: disk.OS{}}}
	s := buildOn(t, d, t.TempDir(), proc.FreePort(t), "appendonly", "yes", "io-threads", "1")
	require.NoError(t, s.Start())
	d.syncHangs.Lock()
	t.Cleanup(d.syncHangs.Unlock)
	require.Equal(t, "OK", s.dial().do("SET", "other", "v"))
	eventually(t, func() bool { return d.syncing.Load() > 0 }, "the fsync runs")
	return s, d
}

// hasNoReply fails if the server has sent anything that c has not read.
func (c *client) hasNoReply() {
	c.t.Helper()
	require.NoError(c.t, c.SetReadDeadline(time.Now().Add(20*time.Millisecond)))
	_, err := c.Conn.Read(make([]byte, 1))
	require.ErrorIs(c.t, err, os.ErrDeadlineExceeded)
	require.NoError(c.t, c.SetReadDeadline(time.Now().Add(patience)))
}

func TestReplyWaitsForTheWriteButNotForTheFsync(t *testing.T) {
	t.Parallel()
	s, d := serveDuringSync(t)
	writer, worker, reader := s.dial(), s.dial(), s.dial()
	require.Equal(t, "OK", writer.do("SET", "k", "1"))
	worker.send("BLPOP", "jobs", "0")
	eventually(t, func() bool { return reader.info("blocked_clients") == "1" }, "the worker waits")

	d.hangs.Lock()
	resume := sync.OnceFunc(d.hangs.Unlock)
	defer resume()
	_, err := writer.Write([]byte(request("GET", "other") + request("RPUSH", "jobs", "a", "b") + request("GET", "other")))
	require.NoError(t, err)
	require.Equal(t, "v", writer.read(), "the reply before the write")
	require.Equal(t, "[b]", reader.do("LRANGE", "jobs", "0", "-1"), "another client's read")
	writer.hasNoReply()
	worker.hasNoReply()

	resume()
	require.Equal(t, "2", writer.read())
	require.Equal(t, "v", writer.read())
	require.Equal(t, "[jobs a]", worker.read())
}

func TestWriteThatTheAOFLacksIsInDoubt(t *testing.T) {
	t.Parallel()
	s, d := serveDuringSync(t)
	c := s.dial()
	require.Equal(t, "OK", c.do("DEBUG", "SET-ACTIVE-EXPIRE", "0"))
	require.Equal(t, "OK", c.do("SET", "expired", "v", "PX", "1"))
	d.fail(syscall.ENOSPC)
	require.Equal(t, "-"+string(resp.ErrUnwritten), c.do("SET", "k", "v"))
	require.Equal(t, "v", c.do("GET", "other"))
	require.Contains(t, c.do("SET", "k", "w"), "MISCONF")
	eventually(t, func() bool {
		reply := c.do("EVAL", "return redis.call('GET', KEYS[1])", "1", "expired")
		require.NotContains(t, reply, "INDOUBT", "the script has only journaled an expiry")
		return reply == "(nil)"
	}, "the key expires")
	d.fail(nil)
}
