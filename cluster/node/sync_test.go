package node

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/integration/proc"
)

// primary starts a node with keys, named after what, for replicas to copy.
func primary(t *testing.T, keys int, directives ...string) *testNode {
	s := serve(t, append([]string{"repl-diskless-sync-delay", "0"}, directives...)...)
	require.Equal(t, "OK", s.dial().do("DEBUG", "POPULATE", strconv.Itoa(keys), "new", "100"))
	return s
}

func follow(t *testing.T, c *client, port int) {
	t.Helper()
	require.Equal(t, "OK", c.do("REPLICAOF", "127.0.0.1", strconv.Itoa(port)))
}

func linked(t *testing.T, c *client) {
	t.Helper()
	eventually(t, func() bool { return c.info("master_link_status") == "up" }, "linked")
}

// resync makes a replica of p ask for a full sync of the history it has already.
func resync(t *testing.T, p *testNode) {
	t.Helper()
	c := p.dial()
	full := c.info("sync_full")
	eventually(t, func() bool {
		require.Equal(t, "OK", c.do("MULTI"))
		for _, call := range [][]string{{"CLIENT", "KILL", "TYPE", "replica"}, {"SET", "filler", strings.Repeat("x", 1<<20)}, {"DEL", "filler"}} {
			require.Equal(t, "QUEUED", c.do(call...))
		}
		c.do("EXEC")
		eventually(t, func() bool { return c.info("connected_slaves") == "1" }, "the replica is back")
		return c.info("sync_full") != full
	}, "a full sync")
}

// While a full sync of the same history is loaded beside the old data, that is read as before; then all of the new is
// there at once. Commands that would be in the way are refused. Through a file that is so for any history.
func TestOldDataIsReadUntilTheNewIsComplete(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"swapdb", "disabled"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			p := primary(t, 100, "repl-backlog-size", "16384")
			r := serve(t, "repl-diskless-load", how, "replica-read-only", "no")
			c := r.dial()
			if how == "swapdb" {
				follow(t, c, p.port)
				linked(t, c)
				require.Equal(t, "OK", c.do("FLUSHALL"))
			}
			require.Equal(t, "OK", c.do("SET", "old", "data"))
			require.Equal(t, "OK", c.do("CONFIG", "SET", "key-load-delay", "1000000"))
			if how == "swapdb" {
				resync(t, p)
			} else {
				follow(t, c, p.port)
			}
			eventually(t, func() bool { return c.info("async_loading") == "1" && r.shard.Filling() }, "it loads beside")
			r.refreshGates() // waits until the dispatcher has the state that INFO shows
			require.Equal(t, "0", c.info("loading"))
			require.Equal(t, "data", c.do("GET", "old"))
			require.Equal(t, "1", c.do("DBSIZE"))
			require.Equal(t, "(nil)", c.do("GET", "new:1"))
			for _, refused := range [][]string{{"SAVE"}, {"REPLICAOF", "NO", "ONE"}, {"CONFIG", "SET", "appendonly", "no"}} {
				require.Equal(t, "-LOADING Redis is loading the dataset in memory", c.do(refused...))
			}
			require.Equal(t, "OK", c.do("CONFIG", "SET", "key-load-delay", "0"))
			linked(t, c)
			require.Equal(t, "100", c.do("DBSIZE"))
			require.Equal(t, "(nil)", c.do("GET", "old"))
			require.Equal(t, "0", c.info("async_loading"))
			require.Equal(t, "OK", c.do("CONFIG", "SET", "appendonly", "no"))
			require.Equal(t, "OK", p.dial().do("SET", "new:1", "changed"))
			eventually(t, func() bool { return c.do("GET", "new:1") == "changed" }, "the stream goes on")
		})
	}
}

// The source dies in the middle: the old data is all there (H24). It is of another history: nobody reads it meanwhile.
func TestOldDataSurvivesAPrimaryThatDies(t *testing.T) {
	t.Parallel()
	p := primary(t, 0, "rdbcompression", "no")
	require.Equal(t, "OK", p.dial().do("DEBUG", "POPULATE", "1000", "new", "20000")) // more than sockets hold: it must die in the middle
	r := serve(t, "repl-diskless-load", "swapdb")
	c := r.dial()
	require.Equal(t, "OK", c.do("SET", "old", "data"))
	require.Equal(t, "OK", c.do("CONFIG", "SET", "key-load-delay", "10000"))
	follow(t, c, p.port)
	eventually(t, func() bool { return c.info("loading") == "1" }, "it loads")
	require.Equal(t, "0", c.info("async_loading"))
	r.refreshGates()
	require.Equal(t, "-LOADING Redis is loading the dataset in memory", c.do("GET", "old"))
	p.Stop()
	eventually(t, func() bool { return c.do("REPLICAOF", "NO", "ONE") == "OK" }, "the load fails")
	eventually(t, func() bool { return c.do("SET", "k", "v") == "OK" }, "a primary")
	require.Equal(t, "data", c.do("GET", "old"))
	require.Equal(t, "2", c.do("DBSIZE"))
	require.Equal(t, "0", c.info("async_loading"))
}

// Who asks while a small data set is copied waits for it, as at the start of a node, instead of being told LOADING: by a new
// replica whatever it asks, by one that has data what could be in the way.
func TestShortSyncsAreWaitedFor(t *testing.T) {
	t.Parallel()
	p := primary(t, 20)
	replica := []string{"REPLICAOF", "127.0.0.1", strconv.Itoa(p.port)}
	for _, x := range []struct {
		name, before string
		ask          []string
	}{{"in place", "0", []string{"PING"}}, {"beside the old data", "1", replica}} {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			r := build(t, t.TempDir(), proc.FreePort(t), "key-load-delay", "5000")
			r.loadPatience = patience
			require.NoError(t, r.Start())
			c := r.dial()
			if x.before == "1" {
				require.Equal(t, "OK", c.do("SET", "old", "data"))
			}
			require.Equal(t, "OK", c.do(replica...))
			for c.do("DBSIZE") != "20" {
				require.NotContains(t, c.do(x.ask...), "LOADING")
				require.Contains(t, []string{x.before, "20"}, c.do("DBSIZE"))
			}
		})
	}
}

// A node without data has nothing to show meanwhile: clients are told LOADING when it takes long.
func TestFirstSyncSaysLoading(t *testing.T) {
	t.Parallel()
	p := primary(t, 100)
	r := serve(t)
	c := r.dial()
	require.Equal(t, "OK", c.do("CONFIG", "SET", "key-load-delay", "1000000"))
	follow(t, c, p.port)
	eventually(t, func() bool { return strings.HasPrefix(c.do("GET", "new:1"), "-LOADING") }, "LOADING")
	require.Equal(t, "1", c.info("loading"))
	require.Equal(t, "OK", c.do("CONFIG", "SET", "key-load-delay", "0"))
	linked(t, c)
	require.Equal(t, "100", c.do("DBSIZE"))
	require.Equal(t, "0", c.info("loading"))
}

func TestRoomForTwoDataSets(t *testing.T) {
	require.True(t, roomFor(1))
	require.False(t, roomFor(1<<60))
}

func TestBoundOfPreImages(t *testing.T) {
	require.Zero(t, preImageBound(&config.Values{}), "the size of the data decides")
	require.EqualValues(t, 256<<20, preImageBound(&config.Values{MaxMemory: 1 << 20}))
	require.EqualValues(t, 5<<20, preImageBound(&config.Values{MaxMemory: 1 << 40, SnapshotMemoryLimit: 5 << 20}))
	require.EqualValues(t, 256<<20, preImageBound(&config.Values{MaxMemory: 1 << 30}))
	require.EqualValues(t, 1<<30, preImageBound(&config.Values{MaxMemory: 10 << 30}))
}

const library = "#!lua name=lib\nredis.register_function('f', function() return 'from f' end)"

// REPLCONF rdb-filter-only says what a tool wants in its snapshot.
func TestSnapshotOfFunctionsOnly(t *testing.T) {
	t.Parallel()
	s := primary(t, 100)
	require.NoError(t, s.libraries.replace([][]byte{[]byte(library)}))
	c := s.dial()
	require.Equal(t, "OK", c.do("REPLCONF", "rdb-only", "1", "rdb-filter-only", "functions", "capa", "eof"))
	c.send("SYNC")
	require.NoError(t, c.SetReadDeadline(time.Now().Add(patience)))
	var all strings.Builder
	mark := ""
	for mark == "" || strings.Count(all.String(), mark) < 2 {
		b, err := c.r.ReadByte()
		require.NoError(t, err)
		all.WriteByte(b)
		if _, after, ok := strings.Cut(all.String(), "$EOF:"); ok && len(after) == 40 {
			mark = after
		}
	}
	require.Contains(t, all.String(), "name=lib")
	require.NotContains(t, all.String(), "new:")
}

// A transaction of a replica's primary, and what BGSAVE on a replica notes, survive a restart.
func TestReplicaContinuesAfterRestart(t *testing.T) {
	t.Parallel()
	p := primary(t, 10)
	r := serve(t, "replicaof", "127.0.0.1 "+strconv.Itoa(p.port))
	c := r.dial()
	linked(t, c)
	w := p.dial()
	require.Equal(t, "OK", w.do("MULTI"))
	require.Equal(t, "QUEUED", w.do("SET", "a", "1"))
	require.Equal(t, "QUEUED", w.do("INCR", "a"))
	require.Equal(t, "[OK 2]", w.do("EXEC"))
	eventually(t, func() bool { return c.do("GET", "a") == "2" }, "replicated")
	c.send("SHUTDOWN", "SAVE")
	require.Equal(t, 0, <-r.Over())
	require.Equal(t, "3", w.do("INCR", "a"))
	r = r.again("replicaof", "127.0.0.1 "+strconv.Itoa(p.port))
	require.True(t, r.boot.Recovery.Complete)
	c = r.dial()
	linked(t, c)
	eventually(t, func() bool { return c.do("GET", "a") == "3" }, "caught up")
	require.Equal(t, "1", w.info("sync_partial_ok"), "from where it was, without a full sync")
}

// A replica that ends in order acknowledges nothing behind what it saved.
func TestReplicaAcknowledgesNothingBehindItsLastSave(t *testing.T) {
	t.Parallel()
	p := primary(t, 10)
	r := serve(t, "replicaof", "127.0.0.1 "+strconv.Itoa(p.port))
	linked(t, r.dial())
	w := p.dial()
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-stop:
				return
			default:
				w.do("INCR", "n")
				w.do("WAIT", "1", "1")
			}
		}
	}()
	eventually(t, func() bool { return r.dial().do("GET", "n") != "(nil)" }, "it runs")
	r.dial().send("SHUTDOWN", "SAVE")
	require.Equal(t, 0, <-r.Over())
	counter := p.dial()
	writes := func() int { n, _ := strconv.Atoi(counter.do("GET", "n")); return n }
	atSave := writes()
	eventually(t, func() bool { return writes() >= atSave+20 }, "more writes, each of which has waited for the replica")
	saved := r.saver.Info().ChangesSinceLastSave
	require.Zero(t, saved, "changed behind the save")
	close(stop)
	<-done
}

// dead is a port nobody answers on.
func dead(t *testing.T) int {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port
}

// A node that is to drop its data is empty afterwards, and its history is nobody's.
func TestFlushWithARoleBeginsANewHistory(t *testing.T) {
	t.Parallel()
	s := serve(t, "cluster-enabled", "yes")
	eventually(t, func() bool { return s.shard.State().Shard != bus.ShardID{} }, "the cluster machine's first role is in force")
	old := s.repl.Status().ID
	s.shard.Step(shard.Role{Role: topology.RoleReplica, IP: "127.0.0.1", Port: uint16(dead(t)), Flush: true})
	eventually(t, s.repl.IsReplica, "the node follows")
	require.NotEqual(t, old, s.repl.Status().ID)
	require.Zero(t, s.store.DBSize(0))
}

// A link that is killed while it is not reading ends too, and goes on where it was.
func TestKilledLinkComesBack(t *testing.T) {
	t.Parallel()
	p := primary(t, 10)
	r := serve(t)
	c := r.dial()
	follow(t, c, p.port)
	linked(t, c)
	require.Equal(t, "OK", c.do("CLIENT", "PAUSE", "1000000", "WRITE"))
	require.Equal(t, "OK", p.dial().do("SET", "k", "1"))
	eventually(t, func() bool { return c.info("slave_read_repl_offset") != c.info("slave_repl_offset") }, "it waits with what it has read")
	require.Equal(t, "1", c.do("CLIENT", "KILL", "TYPE", "master"))
	require.Equal(t, "OK", c.do("CLIENT", "UNPAUSE"))
	eventually(t, func() bool { return p.info0("sync_partial_ok") == "1" }, "it asks again")
	eventually(t, func() bool { return c.do("GET", "k") == "1" }, "the stream goes on")
}

// In a transaction INFO tells of the role that REPLICAOF has asked for.
func TestRoleWithinATransaction(t *testing.T) {
	t.Parallel()
	p, c := primary(t, 1), serve(t).dial()
	require.Equal(t, "OK", c.do("MULTI"))
	require.Equal(t, "QUEUED", c.do("REPLICAOF", "127.0.0.1", strconv.Itoa(p.port)))
	require.Equal(t, "QUEUED", c.do("INFO", "replication"))
	got := c.do("EXEC")
	require.Contains(t, got, "role:slave")
	require.Contains(t, got, "master_link_status:down")
	linked(t, c)
}

// The snapshot of a sync through files stays at both ends as the RDB file: what was synced survives the end of the process
// although nothing else saves, and a replica goes on from there with a partial sync. With rdb-del-sync-files only who saves
// by other means keeps it.
func TestSyncThroughFilesLeavesTheRDBFile(t *testing.T) {
	t.Parallel()
	p := primary(t, 100, "repl-diskless-sync", "no", "repl-diskless-load", "disabled")
	pc := p.dial()
	changed := pc.info("rdb_changes_since_last_save")
	require.NotEqual(t, "0", changed)
	r := serve(t, "repl-diskless-load", "disabled")
	c := r.dial()
	follow(t, c, p.port)
	linked(t, c)
	require.Equal(t, "0", pc.info("rdb_changes_since_last_save"), "the sync saved it")
	require.Equal(t, "OK", pc.do("SET", "later", "1"))
	r = r.again("replicaof", "127.0.0.1 "+strconv.Itoa(p.port))
	c = r.dial()
	linked(t, c)
	eventually(t, func() bool { return c.do("GET", "later") == "1" }, "the stream goes on")
	require.Equal(t, "1", pc.info("sync_partial_ok"))
	require.Equal(t, "1", pc.info("sync_full"))

	d := serve(t, "rdb-del-sync-files", "yes")
	follow(t, d.dial(), p.port)
	linked(t, d.dial())
	require.NoFileExists(t, filepath.Join(d.dir, "dump.rdb"))
	require.Equal(t, "OK", d.dial().do("REPLICAOF", "NO", "ONE"))
	require.Equal(t, "OK", d.dial().do("CONFIG", "SET", "save", "3600 1"))
	require.Equal(t, "OK", d.dial().do("SET", "own", "1")) // another history
	follow(t, d.dial(), p.port)
	linked(t, d.dial())
	require.FileExists(t, filepath.Join(d.dir, "dump.rdb"))

	require.NoFileExists(t, filepath.Join(p.dir, "appendonlydir"))
	p = p.again()
	require.Equal(t, "101", p.dial().do("DBSIZE"))
	for _, n := range []*testNode{p, r, d} {
		left, err := filepath.Glob(filepath.Join(n.dir, "temp-*"))
		require.NoError(t, err)
		require.Empty(t, left)
	}
}

// A received RDB that cannot become the RDB file ends the sync, and the old data stays.
func TestOldDataStaysWhenTheRDBFileCannotBeReplaced(t *testing.T) {
	t.Parallel()
	p, r := primary(t, 10), serve(t)
	c := r.dial()
	require.Equal(t, "OK", c.do("SET", "old", "1"))
	file := filepath.Join(r.dir, "dump.rdb")
	require.NoError(t, os.Mkdir(file, 0o755))
	follow(t, c, p.port)
	eventually(t, func() bool {
		return strings.Contains(r.out.String(), "Failed trying to rename the temp DB into dump.rdb in MASTER <-> REPLICA synchronization: ")
	}, "it says so")
	require.Equal(t, "1", c.do("GET", "old"))
	require.NoError(t, os.Remove(file))
	linked(t, c)
	require.Equal(t, "10", c.do("DBSIZE"))
}

// The snapshot that a sync through a file makes is completed without replicas if the node has save points, and stopped
// if it has none.
func TestSnapshotOutlivesItsReplicas(t *testing.T) {
	t.Parallel()
	for _, points := range []string{"", "3600 1000000"} {
		p := primary(t, 100, "repl-diskless-sync", "no", "save", points)
		pc := p.dial()
		require.Equal(t, "OK", pc.do("CONFIG", "SET", "rdb-key-save-delay", "1000000"))
		c := serve(t).dial()
		follow(t, c, p.port)
		eventually(t, func() bool { return p.repl.Saving() && pc.info("rdb_bgsave_in_progress") == "1" }, "it saves")
		require.Equal(t, "OK", c.do("REPLICAOF", "NO", "ONE"))
		eventually(t, func() bool { return pc.info("connected_slaves") == "0" }, "nobody waits")
		if points == "" {
			eventually(t, func() bool { return pc.info("rdb_bgsave_in_progress") == "0" }, "stopped")
			require.NoFileExists(t, filepath.Join(p.dir, "dump.rdb"))
			continue
		}
		require.Equal(t, "1", pc.info("rdb_bgsave_in_progress"))
		require.Equal(t, "OK", pc.do("CONFIG", "SET", "rdb-key-save-delay", "0"))
		eventually(t, func() bool { return pc.info("rdb_bgsave_in_progress") == "0" }, "whole")
		require.FileExists(t, filepath.Join(p.dir, "dump.rdb"))
		require.Equal(t, "0", pc.info("rdb_changes_since_last_save"))
	}
}

// Valkey's flush-before-load drops the old data first: clients are refused, and it is gone when the load fails.
func TestFlushBeforeLoad(t *testing.T) {
	t.Parallel()
	p, r := primary(t, 0, "rdbcompression", "no"), serve(t, "repl-diskless-load", "flush-before-load")
	require.Equal(t, "OK", p.dial().do("DEBUG", "POPULATE", "1000", "new", "20000")) // more than sockets hold: it must die in the middle
	c := r.dial()
	require.Equal(t, "OK", c.do("SET", "old", "1"))
	require.Equal(t, "OK", c.do("CONFIG", "SET", "key-load-delay", "10000"))
	follow(t, c, p.port)
	eventually(t, func() bool { return c.info("loading") == "1" }, "it loads")
	p.Stop()
	eventually(t, func() bool { return c.info("loading") == "0" }, "it fails")
	r.refreshGates()
	require.Equal(t, "0", c.do("DBSIZE"))
}

// Sentinel sends REPLICAOF and CONFIG REWRITE in one transaction: the file names the new primary.
func TestRewriteInsideTransactionNamesTheNewPrimary(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, dir, confName, "replicaof 127.0.0.1 2\n")
	s := build(t, dir, proc.FreePort(t), "replicaof", "no one")
	require.NoError(t, s.Start())
	c := s.dial()
	for words, want := range map[string]string{"127.0.0.1 1": "\nreplicaof 127.0.0.1 1\n", "NO ONE": ""} {
		require.Equal(t, "OK", c.do("MULTI"))
		require.Equal(t, "QUEUED", c.do(append([]string{"REPLICAOF"}, strings.Fields(words)...)...))
		require.Equal(t, "QUEUED", c.do("CONFIG", "REWRITE"))
		require.Equal(t, "[OK OK]", c.do("EXEC"))
		text, err := os.ReadFile(s.cfg.File())
		require.NoError(t, err)
		require.Contains(t, "\n"+string(text), want)
		require.Equal(t, want != "", strings.Contains(string(text), "replicaof"))
	}
}

// With dual-channel-replication-enabled at both ends the writes behind a full sync wait at the replica.
func TestDualChannelReplication(t *testing.T) {
	t.Parallel()
	p := primary(t, 2000, "rdb-key-save-delay", "50000")
	pc := p.dial()
	s := serve(t)
	c := s.dial()
	for _, end := range []*client{pc, c} {
		require.Equal(t, "OK", end.do("CONFIG", "SET", "dual-channel-replication-enabled", "yes"))
	}
	follow(t, c, p.port)
	eventually(t, func() bool { return strings.Contains(pc.do("INFO", "replication"), "state=bg_transfer,") }, "the stream goes beside the snapshot")
	require.Contains(t, pc.do("CLIENT", "LIST", "TYPE", "replica"), "cmd=sync ")
	require.Contains(t, pc.do("CLIENT", "LIST", "TYPE", "replica"), "cmd=psync ")
	require.Equal(t, "OK", pc.do("SET", "late", strings.Repeat("x", 100_000)))
	eventually(t, func() bool { n, _ := strconv.Atoi(c.info("replicas_repl_buffer_size")); return n > 100_000 }, "kept")
	require.Equal(t, "OK", pc.do("CONFIG", "SET", "rdb-key-save-delay", "0"))
	linked(t, c)
	require.Equal(t, "1", pc.do("WAIT", "1", "50000"))
	require.Equal(t, pc.do("DEBUG", "DIGEST"), c.do("DEBUG", "DIGEST"))
	require.Equal(t, "1", pc.info("sync_full"))
	require.Equal(t, "1", pc.info("sync_partial_ok"))
}

// What a transaction writes behind REPLICAOF NO ONE is a primary's write, and reaches replicas as such. (Only a replica that
// takes writes lets a client queue it.)
func TestWritesBehindNoOneReachReplicas(t *testing.T) {
	t.Parallel()
	top := serve(t, "repl-diskless-sync-delay", "0")
	middle := serve(t, "repl-diskless-sync-delay", "0", "replica-read-only", "no")
	last := serve(t)
	m, l := middle.dial(), last.dial()
	up := func() bool { return l.info("master_link_status") == "up" && l.info("master_sync_in_progress") == "0" }
	require.Equal(t, "OK", m.do("REPLICAOF", "127.0.0.1", strconv.Itoa(top.port)))
	eventually(t, func() bool { return m.info("master_link_status") == "up" }, "the middle one is in sync")
	require.Equal(t, "OK", l.do("REPLICAOF", "127.0.0.1", strconv.Itoa(middle.port)))
	eventually(t, up, "the last one is in sync")
	for _, words := range []string{"MULTI", "REPLICAOF NO ONE", "SET k v", "EXEC"} {
		m.do(strings.Fields(words)...)
	}
	eventually(t, func() bool { return up() && l.do("GET", "k") == "v" }, "the write arrives")
	require.Equal(t, "OK", m.do("SET", "k", "w"))
	eventually(t, func() bool { return l.do("GET", "k") == "w" }, "the next one too")
}

// What a replica has applied is in its statistics at once, also when a message to the replica itself came with it.
func TestReplicaCountsWhatItApplied(t *testing.T) {
	t.Parallel()
	p, r := serve(t, "repl-diskless-sync-delay", "0"), serve(t).dial()
	follow(t, r, p.port)
	linked(t, r)
	require.Equal(t, "OK", r.do("CONFIG", "RESETSTAT"))
	c := p.dial()
	_, err := io.WriteString(c, request("SET", "k", "v")+request("WAIT", "1", "0")) // which has the replica asked how far it is
	require.NoError(t, err)
	require.Equal(t, "OK", c.read())
	require.Equal(t, "1", c.read())
	require.Contains(t, r.do("INFO", "commandstats"), "cmdstat_set:calls=1,")
}

// DEBUG PAUSE-AFTER-FORK stops a replica before it asks for the stream behind its RDB, not a little later.
func TestStopsAtOnce(t *testing.T) {
	t.Parallel()
	const dual = "dual-channel-replication-enabled"
	p := serve(t, dual, "yes", "repl-diskless-sync-delay", "0")
	r := asChild(proc.NewNodeOf(t, os.Args[0], "--save", "", "--"+dual, "yes",
		"--enable-debug-command", "yes", "--logfile", "log")) // a file is up to date, while a pipe's reader may lag
	dir, c := r.Start().Dir, r.dial()
	require.Equal(t, "OK", c.do("DEBUG", "PAUSE-AFTER-FORK", "1"))
	asked := func() int {
		log, err := os.ReadFile(filepath.Join(dir, "log"))
		require.NoError(t, err)
		return strings.Count(string(log), "Trying a partial resynchronization")
	}
	for range 30 {
		require.Equal(t, "OK", c.do("SET", "k", "what the primary does not know makes the sync a full one"))
		before := asked()
		c.send("REPLICAOF", "127.0.0.1", strconv.Itoa(p.port)) // it may stop before it answers
		eventually(t, r.Stopped, "it stops")
		require.Equal(t, before+1, asked())
		r.Signal(syscall.SIGCONT)
		require.Equal(t, "OK", c.read())
		eventually(t, func() bool { return c.info("master_link_status") == "up" }, "in sync")
		eventually(t, func() bool { return asked() >= before+2 }, "the second request is logged")
		require.Equal(t, "OK", c.do("REPLICAOF", "NO", "ONE"))
	}
}

func TestFullSyncKeepsCollectionsAsCompactAsConfigured(t *testing.T) {
	t.Parallel()
	primary := serve(t, "hash-max-listpack-entries", "1000", "repl-diskless-sync-delay", "0")
	p, r := primary.dial(), serve(t, "hash-max-listpack-entries", "1000").dial()
	for i := range 600 {
		p.do("HSET", "h", strconv.Itoa(i), "v")
	}
	require.Equal(t, "OK", r.do("REPLICAOF", "127.0.0.1", strconv.Itoa(primary.port)))
	eventually(t, func() bool { return r.info("master_link_status") == "up" }, "the link is up")
	require.Equal(t, "listpack", r.do("OBJECT", "ENCODING", "h"))
}
