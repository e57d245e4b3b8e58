package node

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/store/persist"
)

const incrFile = "appendonlydir/appendonly.aof.1.incr.aof"

// pairOptions make a full sync start at once.
var pairOptions = []string{"repl-diskless-sync-delay", "0"}

func (s *testNode) replicaOf() []string {
	return []string{"replicaof", "127.0.0.1 " + strconv.Itoa(s.port)}
}

// awaitCopy waits until s has caught up with its primary p and its AOF, if any, is complete.
func (s *testNode) awaitCopy(p *testNode) {
	s.t.Helper()
	eventually(s.t, func() bool {
		mine, theirs := s.repl.Status(), p.repl.Status()
		return mine.LinkUp && mine.ID == theirs.ID && mine.Offset == theirs.Offset &&
			s.aof.Flush(false) == nil && !s.aof.Waiting() && !s.aof.Rewriting()
	}, "the replica catches up")
}

// shutDownCleanly runs SHUTDOWN and waits for the node to end.
func (s *testNode) shutDownCleanly(words ...string) {
	s.dial().send(append([]string{"SHUTDOWN"}, words...)...)
	require.Equal(s.t, 0, <-s.Over())
	s.Stop()
}

func (s *testNode) edit(name string, change func([]byte) []byte) []byte {
	path := filepath.Join(s.dir, name)
	text, err := os.ReadFile(path)
	require.NoError(s.t, err)
	text = change(text)
	require.NoError(s.t, os.WriteFile(path, text, 0o644))
	return text
}

func TestCleanRestartWithAOFResumes(t *testing.T) {
	t.Parallel()
	options := append([]string{"appendonly", "yes"}, pairOptions...)
	p := serve(t, options...)
	r := serve(t, append(p.replicaOf(), options...)...)
	r.awaitCopy(p)
	c := p.dial()
	require.Equal(t, "OK", c.do("SELECT", "3"))
	require.Equal(t, "1", c.do("INCR", "n"))
	require.Equal(t, "1", c.do("WAIT", "1", "0")) // advances the offset, but not the AOF
	r.awaitCopy(p)

	r.shutDownCleanly()
	require.Equal(t, "2", c.do("INCR", "n")) // the stream does not repeat SELECT
	r = r.again(append(p.replicaOf(), options...)...)
	r.awaitCopy(p)
	require.Equal(t, "1", c.info("sync_full"))
	rc := r.dial()
	require.Equal(t, "OK", rc.do("SELECT", "3"))
	require.Equal(t, "2", rc.do("GET", "n"))

	for range 2 { // the second time without a write since the start
		p.shutDownCleanly()
		p = p.again(options...)
		r.awaitCopy(p)
		require.Equal(t, "0", p.dial().info("sync_full"))
	}

	// An edit that keeps the size of the file.
	r.shutDownCleanly()
	r.edit("appendonlydir/appendonly.aof.2.incr.aof", func(text []byte) []byte {
		text = regexp.MustCompile(`#CRCKEY`).ReplaceAll(text, []byte("#IGNORE"))
		return bytes.Replace(text, []byte("INCR"), []byte("DECR"), 1)
	})
	r = r.again(append(p.replicaOf(), options...)...)
	r.awaitCopy(p)
	require.Equal(t, "1", p.dial().info("sync_full"))
	require.Equal(t, p.dial().do("DEBUG", "DIGEST"), r.dial().do("DEBUG", "DIGEST"))
}

func TestFullSyncKeepsDivergedFiles(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]string{
		"rdb":          {},
		"rdb-diskless": {"repl-diskless-load", "flush-before-load"},
		"aof":          {"appendonly", "yes"},
		"aof-swapdb":   {"appendonly", "yes", "repl-diskless-load", "swapdb"},
		"aof-dual":     {"appendonly", "yes", "dual-channel-replication-enabled", "yes"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			options := append(append(options, pairOptions...), "repl-backlog-size", "16384")
			a := serve(t, options...)
			b := serve(t, append(a.replicaOf(), options...)...)
			ac, bc := a.dial(), b.dial()
			require.Equal(t, "OK", ac.do("SET", "shared", "1"))
			b.awaitCopy(a)
			require.NoDirExists(t, keptDir(b.cfg.Now()))

			require.Equal(t, "OK", bc.do("REPLICAOF", "NO", "ONE"))
			require.Equal(t, "OK", ac.do("SET", "lost", "1"))
			require.Equal(t, "OK", ac.do("SAVE"))
			require.Equal(t, "OK", ac.do("REPLICAOF", "127.0.0.1", strconv.Itoa(b.port)))
			a.awaitCopy(b)
			require.Equal(t, "(nil)", ac.do("GET", "lost"))
			kept := keptDir(a.cfg.Now())
			a.awaitLog(kept)

			// A replica that only lags, here across a change of the primary's ID, keeps nothing.
			require.Equal(t, "OK", ac.do("SAVE"))
			a.Stop()
			require.Equal(t, "OK", bc.do("REPLICAOF", "127.0.0.1", strconv.Itoa(a.port)))
			require.Equal(t, "OK", bc.do("REPLICAOF", "NO", "ONE"))
			for range 40 {
				require.Equal(t, "OK", bc.do("SET", "big", string(make([]byte, 64<<10))))
			}
			before := bc.info("sync_full")
			a = a.again(append(b.replicaOf(), options...)...)
			a.awaitCopy(b)
			require.NotEqual(t, before, bc.info("sync_full"))

			require.Equal(t, "[1 1]", a.serveKept().dial().do("MGET", "shared", "lost"))

			replStorage{a.node}.SyncFailed(syscall.EIO)
			require.DirExists(t, kept)
			replStorage{a.node}.SyncFailed(syscall.ENOSPC)
			require.NoDirExists(t, kept)
		})
	}
}

// The primary dies while the replica loads in place, and returns empty. The replica's files are the only copy.
func TestFailedFullSyncLeavesTheFiles(t *testing.T) {
	t.Parallel()
	for _, appendonly := range []string{"yes", "no"} {
		t.Run(appendonly, func(t *testing.T) {
			t.Parallel()
			p := serve(t, append(pairOptions, "repl-backlog-size", "16384")...)
			options := append(p.replicaOf(), "appendonly", appendonly, "repl-diskless-load", "flush-before-load", "save", "3600 1")
			r := serve(t, options...)
			c := p.dial()
			r.awaitCopy(p)
			require.Equal(t, "OK", c.do("SET", "k", strings.Repeat("v", 1000)))
			r.awaitCopy(p)
			r.shutDownCleanly()
			for range 40 {
				require.Equal(t, "OK", c.do("SET", "big", string(make([]byte, 64<<10))))
			}
			require.Equal(t, "OK", c.do("DEBUG", "POPULATE", "100", "key", "100000"))
			require.Equal(t, "OK", c.do("CONFIG", "SET", "rdbcompression", "no", "rdb-key-save-delay", "200000"))
			interruptSync := func() {
				r = r.again(options...)
				eventually(t, r.loading, "the replica loads")
				require.Equal(t, "OK", c.do("CONFIG", "SET", "requirepass", "no-more-syncs"))
				c.do("CLIENT", "KILL", "TYPE", "replica")
				eventually(t, func() bool { return !r.loading() }, "the load fails")
				require.Zero(t, r.store.TotalKeys())
			}
			interruptSync()
			r.shutDownCleanly()
			require.Equal(t, "OK", c.do("CONFIG", "SET", "requirepass", ""))

			interruptSync()
			require.Equal(t, "OK", r.dial().do("CONFIG", "SET", "save", "1 0"))
			time.Sleep(2 * time.Second) // the save point comes due; a save that does not start gives no signal
			require.True(t, r.saver.SavedAsOf().IsZero())
			require.NoDirExists(t, keptDir(r.cfg.Now()))
			r.awaitCopy(p.again(pairOptions...))
			eventually(t, func() bool { return !r.saver.SavedAsOf().IsZero() }, "save points resume")
			require.Equal(t, "1000", r.serveKept().dial().do("STRLEN", "k"))
		})
	}
}

// serveKept starts a standalone server on a copy of the kept generation.
func (s *testNode) serveKept() *testNode {
	dir := s.t.TempDir()
	require.NoError(s.t, os.CopyFS(dir, os.DirFS(keptDir(s.cfg.Now()))))
	reader := build(s.t, dir, proc.FreePort(s.t), "appendonly", "yes")
	require.NoError(s.t, reader.Start())
	return reader
}

// After a crash the primary starts a new history, which contains all that the replica has.
func TestFullSyncFromRestartedPrimaryKeepsNothing(t *testing.T) {
	t.Parallel()
	options := append([]string{"appendonly", "yes"}, pairOptions...)
	p := serve(t, options...)
	r := serve(t, append(p.replicaOf(), options...)...)
	r.awaitCopy(p)
	require.Equal(t, "OK", p.dial().do("SET", "k", "v"))
	r.awaitCopy(p)
	p = p.again(options...)
	r.awaitCopy(p)
	require.Equal(t, "1", p.dial().info("sync_full"))
	require.NoDirExists(t, keptDir(r.cfg.Now()))
}

func TestDamagedFilesStayUntilAFullSync(t *testing.T) {
	t.Parallel()
	for file, options := range map[string][]string{
		"dump.rdb":                              {"appendonly", "no", "repl-diskless-load", "swapdb"},
		incrFile:                                {"appendonly", "yes"},
		"appendonlydir/appendonly.aof.manifest": {"appendonly", "yes"},
	} {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			options := append(options, "save", "3600 1")
			s := serve(t, options...)
			require.Equal(t, "OK", s.dial().do("SET", "k", "appendonly"))
			s.shutDownCleanly()
			bad := s.edit(file, func(text []byte) []byte { return bytes.Replace(text, []byte("appendonly"), []byte("append nly"), 1) })
			unchanged := func(dir string) {
				text, err := os.ReadFile(filepath.Join(dir, file))
				require.NoError(t, err)
				require.Equal(t, bad, text)
			}
			// A cluster node does this in Start.
			startDamaged := func() *testNode {
				n := build(t, s.dir, s.port, options...)
				n.shard.Enforce(n.admit)
				_, err := n.load()
				require.ErrorIs(t, err, persist.ErrDamaged)
				require.NoError(t, n.discardDamagedLoad())
				require.NoError(t, n.startAOF(n.cfg.Now()))
				n.srv.Start()
				n.goes(n.pulse.Run)
				n.shard.Step(shard.Loaded{})
				n.performTasks()
				return n
			}
			s = startDamaged()
			require.Contains(t, s.dial().do("GET", "k"), "LOADING")
			s.shutDownCleanly("SAVE")
			unchanged(s.dir)

			p := serve(t, pairOptions...)
			require.Equal(t, "OK", p.dial().do("SET", "k", "healthy"))
			s = startDamaged()
			s.repl.Follow("127.0.0.1", p.port, nil)
			s.awaitCopy(p)
			s.saver.Cron()
			s.saver.Wait()
			unchanged(keptDir(s.cfg.Now()))
			require.Equal(t, "healthy", s.again(options...).dial().do("GET", "k"))
		})
	}
}

func TestAOFWithoutAnnotations(t *testing.T) {
	t.Parallel()
	s := serve(t, "appendonly", "yes", "appendfsync", "always", "aof-checksums", "no")
	require.Equal(t, "OK", s.dial().do("SET", "k", "v"))
	text, err := os.ReadFile(filepath.Join(s.dir, incrFile))
	require.NoError(t, err)
	require.Equal(t, request("SELECT", "0")+request("SET", "k", "v"), string(text))
}

func TestStrictPrimaryWithoutReplicasRepliesAfterFsync(t *testing.T) {
	t.Parallel()
	c := serve(t, "cluster-enabled", "yes", "cluster-consistency", "strict", "appendonly", "yes", "appendfsync", "always").dial()
	require.Equal(t, "OK", c.do("CLUSTER", "ADDSLOTSRANGE", "0", "16383"))
	eventually(t, func() bool { return c.do("SET", "k", "v") == "OK" }, "the node serves")
	require.Equal(t, "v", c.do("GET", "k"))
}
