package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/disk"
)

var noSavePoints = []string{"--save", ""}

// crashAfter starts a server in dir, sets a key and kills the server.
func crashAfter(t *testing.T, dir, key string, args ...string) {
	p := launch(t, dir, args...)
	p.Must("SET", key, "1")
	p.Kill()
}

// makeLeftover turns the AOF in dir into one that Redis or release 0.11.0 has left.
func makeLeftover(t *testing.T, dir string) {
	owners, err := filepath.Glob(filepath.Join(dir, "appendonlydir", "*.owner"))
	require.NoError(t, err)
	for _, path := range append(owners, filepath.Join(dir, "appendonly.aof.resume"), filepath.Join(dir, "dump.rdb.complete")) {
		require.NoError(t, os.RemoveAll(path))
	}
}

func requireNoAOF(t *testing.T, p *child, reason string) {
	t.Helper()
	require.Equal(t, "0", p.Info("aof_enabled"))
	require.Regexp(t, `"no-aof".*`+reason, p.Do("INFO", "health"))
	require.Regexp(t, "a crash loses the writes since the last snapshot.*"+reason, p.Out.String())
}

func TestDefaultAOFEndsOnlyWithAppendonlyNo(t *testing.T) {
	t.Parallel()
	for name, turnOff := range map[string]func(dir string){
		"at a start": func(dir string) { launch(t, dir, withoutAOF...).Kill() },
		"CONFIG SET": func(dir string) {
			p := launch(t, dir, noSavePoints...)
			p.Must("CONFIG", "SET", "appendonly", "no")
			p.Kill()
		},
	} {
		dir := t.TempDir()
		p := launch(t, dir)
		p.Must("SET", "first", "1")
		p.Kill()
		p.Directives = noSavePoints
		p.Start().Must("SET", "second", "1")
		p.Kill()
		p = launch(t, dir, noSavePoints...) // on another port
		requireKeys(t, p, "first", "second")
		require.Contains(t, p.Out.String(), "Using appendonly yes, because the last run wrote an AOF")
		p.Kill()
		turnOff(dir)
		require.Equal(t, "0", launch(t, dir, noSavePoints...).Info("aof_enabled"), name)
	}
}

// The server logs DEL and SREM for an expiry and an SPOP, whatever its clients must call them.
func TestRenamedCommandsReplay(t *testing.T) {
	t.Parallel()
	dir, renames := t.TempDir(), []string{"--rename-command", "DEL", "", "--rename-command", "SREM", "REMOVE", "--repl-diskless-sync-delay", "0"}
	p := launch(t, dir, renames...)
	replica := launch(t, t.TempDir(), append(renames, "--replicaof", "127.0.0.1", strconv.Itoa(p.Port))...)
	replica.AwaitInfo("master_link_status", "up")
	p.Must("MSET", "kept", "1", "expired", "1")
	p.Must("PEXPIRE", "expired", "0")
	p.Must("SADD", "set", "a", "b")
	p.Must("REMOVE", "set", "a")
	p.Must("SPOP", "set")
	require.Equal(t, "1", proc.Text(p.Send([]string{"SET", "kept", "2"}, []string{"WAIT", "1", "30000"})[1]))
	requireKeys(t, replica, "kept")
	require.Equal(t, "1", p.Info("sync_full"))
	p.Kill()
	p = launch(t, dir, renames...)
	requireKeys(t, p, "kept")
	require.Contains(t, p.Do("DEL", "kept"), "unknown command")
}

func TestDefaultAOFFollowsItsServer(t *testing.T) {
	t.Parallel()
	dir, copied := t.TempDir(), t.TempDir()
	p := launch(t, dir, "--enable-protected-configs", "yes")
	p.Must("CONFIG", "SET", "dbfilename", "renamed.rdb")
	p.Must("SET", "k", "1")
	p.Kill()
	require.NoError(t, os.CopyFS(filepath.Join(copied, "appendonlydir"), os.DirFS(filepath.Join(dir, "appendonlydir"))))
	requireKeys(t, launch(t, dir, "--dbfilename", "renamed.rdb"), "k")
	requireKeys(t, launch(t, copied), "k")
}

func TestDefaultAOFBesideALeftover(t *testing.T) {
	t.Parallel()
	// prepare leaves "early" in an AOF, and "early" and "late" in a later RDB file.
	prepare := func(t *testing.T) string {
		dir := t.TempDir()
		runOnce(t, dir, "early", withAOF...)
		runOnce(t, dir, "late", withoutAOF...)
		makeLeftover(t, dir)
		return dir
	}
	t.Run("an older one is set aside", func(t *testing.T) {
		dir := prepare(t)
		crashAfter(t, dir, "last")
		requireKeys(t, launch(t, dir), "early", "late", "last")
		requireKeys(t, launch(t, filepath.Join(dir, "dump.rdb.replaced"), withAOF...), "early")
	})
	t.Run("it turns nothing on", func(t *testing.T) {
		p := launch(t, prepare(t), noSavePoints...)
		requireKeys(t, p, "early", "late")
		require.Equal(t, "0", p.Info("aof_enabled"))
	})
	for name, change := range map[string]func(t *testing.T, dir string){
		"it may be newer": func(t *testing.T, dir string) {
			require.NoError(t, os.Chtimes(filepath.Join(dir, "dump.rdb"), time.Time{}, time.Now().Add(-time.Hour)))
		},
		"it may be a neighbor's": func(t *testing.T, dir string) { write(t, dir, "other.rdb.complete", "") },
		"it is a single file": func(t *testing.T, dir string) {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, "appendonlydir")))
			write(t, dir, "appendonly.aof", "*3\r\n$3\r\nSET\r\n$5\r\nearly\r\n$1\r\n1\r\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := prepare(t)
			change(t, dir)
			p := launch(t, dir)
			requireKeys(t, p, "early", "late")
			requireNoAOF(t, p, "holds the AOF of another server or an earlier run")
			p.Kill()
			requireKeys(t, launch(t, dir, withAOF...), "early")
		})
	}
}

func TestServersShareADirectory(t *testing.T) {
	t.Parallel()
	dir, other := t.TempDir(), []string{"--dbfilename", "other.rdb"}
	first := launch(t, dir)
	first.Must("SET", "first", "1")
	for _, args := range [][]string{other, nil} {
		second := launch(t, dir, args...)
		requireNoAOF(t, second, "give each server its own dir")
		second.Must("CONFIG", "SET", "appendonly", "no")
		require.NotContains(t, second.Do("INFO", "health"), "no-aof")
		second.Kill()
	}
	require.Equal(t, "0", launch(t, dir, noSavePoints...).Info("aof_enabled"))
	first.Kill()

	runOnce(t, dir, "second", other...) // the AOF is not locked now
	second := launch(t, dir, other...)
	requireKeys(t, second, "second")
	requireKeys(t, launch(t, dir), "first")
}

func TestCacheBesideAStoppedServerLeavesItsAOFAlone(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := launch(t, dir)
	p.Must("SET", "k", "1")
	p.Kill()
	cache := launch(t, dir, noSavePoints...)
	cache.Must("FLUSHALL")
	require.Contains(t, cache.Out.String(), "belongs to a server with other ports")
	cache.Stop()
	p.Directives = noSavePoints
	p.Start()
	requireKeys(t, p, "k")
}

func TestNeighborDoesNotLockTheAOFOfItsOwner(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := launch(t, dir)
	p.Kill()
	const lockFile = ".appendonlydir.appendonly.aof.lock"
	signature := p.ReadFile(lockFile)
	launch(t, dir, "--dbfilename", "other.rdb")
	require.Equal(t, signature, p.ReadFile(lockFile))
}

// Release 0.11.0 deletes the record when it loads the AOF, but leaves the owner file.
func TestOwnedAOFAfterARollback(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	runOnce(t, dir, "early")
	rollBack := func(name string) { require.NoError(t, os.Remove(filepath.Join(dir, name))) }
	rollBack("appendonly.aof.resume")
	runOnce(t, dir, "") // that release has stopped cleanly with the AOF

	refuses := func() {
		refused := spawn(t, nil, "--dir", dir, "--port", "0", "--unixsocket", "socket")
		require.Equal(t, 1, refused.ExitCode())
		require.Contains(t, refused.Err.String(), "either of them may have the newer data")
	}
	rollBack("appendonly.aof.resume")
	rollBack("dump.rdb.complete") // it has saved later, and crashed
	refuses()

	write(t, dir, "dump.rdb.complete", "100 1\n") // it has stopped without the AOF, and a copy has changed the times
	require.NoError(t, os.Chtimes(filepath.Join(dir, "dump.rdb"), time.Time{}, time.Now().Add(-time.Hour)))
	refuses()
}

func TestStartWaitsForTheAOFOfItsPreviousProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := launch(t, dir)
	p.Must("SET", "k", "1")
	p.Kill()
	var lock aof.Lock // the file still has the signature of p
	require.NoError(t, lock.AcquireOrWarn(dir, "appendonlydir", "appendonly.aof", nil))
	defer lock.Release()
	p.Launch()
	require.Equal(t, 1, p.ExitCode())
	require.Contains(t, p.Err.String(), "Address already in use")

	time.AfterFunc(predecessorPatience/4, lock.Release)
	p.Start()
	requireKeys(t, p, "k")
}

// firstBaseFS calls before when the server creates the first base of its AOF.
type firstBaseFS struct {
	disk.OS
	before func() error
}

func (f firstBaseFS) Create(path string) (disk.File, error) {
	if strings.Contains(path, "temp-rewriteaof") {
		if err := f.before(); err != nil {
			return nil, &fs.PathError{Op: "open", Path: path, Err: err}
		}
	}
	return f.OS.Create(path)
}

func TestDefaultAOFWhoseBaseCannotBeWritten(t *testing.T) {
	t.Parallel()
	s := buildOn(t, firstBaseFS{before: func() error { return syscall.EDQUOT }}, t.TempDir(), proc.FreePort(t), "save", "3600 1")
	require.NoError(t, s.Start())
	c := s.dial()
	require.Equal(t, "OK", c.do("SET", "k", "v"))
	require.Contains(t, c.do("INFO", "health"), "no-aof")
	s.shutDownCleanly("SAVE")
	s = s.again()
	require.Equal(t, "v", s.dial().do("GET", "k"))
	require.False(t, s.cfg.Now().AppendOnly, "the failed AOF has no owner")
}

func TestEmptyNodeNeverAnswersLoading(t *testing.T) {
	t.Parallel()
	slow := firstBaseFS{before: func() error { time.Sleep(100 * time.Millisecond); return nil }}
	s := buildOn(t, slow, t.TempDir(), proc.FreePort(t), "save", "3600 1")
	s.loadPatience = time.Millisecond
	early := s.dial()
	early.send("DBSIZE")
	require.NoError(t, s.Start())
	require.Equal(t, "0", early.read())
}
