package cluster

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

const migrationPatience = 30 * time.Second

// slotMove is a move of slot 0 from the first primary to the second, driven step by step.
type slotMove struct {
	*grid
	source, target *process
	db             int // that migrate uses
}

func inSlot0(name string) string { return "{06S}" + name }

func newSlotMove(t *testing.T, replicas int, directives ...string) *slotMove {
	g := newGrid(t, 3+3*replicas, directives...)
	g.formOurs(replicas)
	m := &slotMove{grid: g, source: g.nodes[0], target: g.nodes[1]}
	for _, name := range []string{"moved", "deleted", "changed"} {
		require.Equal(t, "OK", m.source.try("SET", inSlot0(name), "old"))
	}
	return m
}

func (m *slotMove) open() {
	require.Equal(m.t, "OK", m.target.try("CLUSTER", "SETSLOT", 0, "IMPORTING", m.source.id()))
	require.Equal(m.t, "OK", m.source.try("CLUSTER", "SETSLOT", 0, "MIGRATING", m.target.id()))
}

func (m *slotMove) migrate(port int, timeout time.Duration, names ...string) string {
	args := []any{"MIGRATE", "127.0.0.1", port, "", m.db, timeout.Milliseconds(), "KEYS"}
	for _, name := range names {
		args = append(args, inSlot0(name))
	}
	return m.source.tryIn(m.db, args...)
}

// interrupt runs a MIGRATE through a proxy that drops the source's connection at the first RESTORE. deliver passes the delayed
// commands on, and returns when the target has answered them or closed the connection.
func (m *slotMove) interrupt(names ...string) (deliver func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(m.t, err)
	defer func() { _ = l.Close() }()
	reply := make(chan string, 1)
	go func() { reply <- m.migrate(l.Addr().(*net.TCPAddr).Port, migrationPatience, names...) }()
	require.NoError(m.t, l.(*net.TCPListener).SetDeadline(time.Now().Add(migrationPatience)))
	in, err := l.Accept()
	require.NoError(m.t, err)
	require.NoError(m.t, l.Close())
	out, err := net.Dial("tcp", m.target.addr())
	require.NoError(m.t, err)
	m.t.Cleanup(func() { _ = out.Close() })
	var replies sync.WaitGroup
	replies.Go(func() {
		_, _ = io.Copy(in, out)
		_, _ = io.Copy(io.Discard, out)
	})
	for buf := make([]byte, 64<<10); ; {
		n, err := in.Read(buf)
		require.NoError(m.t, err)
		if bytes.Contains(buf[:n], []byte("RESTORE")) {
			require.NoError(m.t, in.Close())
			require.Contains(m.t, <-reply, "-IOERR")
			return func() {
				_, _ = out.Write(append(buf[:n], "QUIT\r\n"...))
				replies.Wait()
			}
		}
		_, err = out.Write(buf[:n])
		require.NoError(m.t, err)
	}
}

// diverge changes two keys on the source after their transfer was interrupted.
func (m *slotMove) diverge() {
	require.Equal(m.t, "1", m.source.try("DEL", inSlot0("deleted")))
	require.Equal(m.t, "OK", m.source.try("SET", inSlot0("changed"), "new"))
}

// finish ends the move as redis-cli does, without REPLACE.
func (m *slotMove) finish() {
	c := m.source.dial()
	defer func() { _ = c.Close() }()
	keys, err := c.ClusterGetKeysInSlot(m.t.Context(), 0, 100).Result()
	require.NoError(m.t, err)
	for _, key := range keys {
		require.Equal(m.t, "OK", m.source.try("MIGRATE", "127.0.0.1", m.target.port, key, 0, migrationPatience.Milliseconds()))
	}
	require.Equal(m.t, "OK", m.target.try("CLUSTER", "SETSLOT", 0, "NODE", m.target.id()))
	require.Equal(m.t, "0", m.source.info("migrate_unconfirmed_keys"))
}

func (m *slotMove) requireLatest(owner *process) {
	m.t.Helper()
	require.Equal(m.t, "[old <nil> new]", owner.try("MGET", inSlot0("moved"), inSlot0("deleted"), inSlot0("changed")))
}

func (m *slotMove) awaitServing(p *process) {
	m.t.Helper()
	p.eventually(migrationPatience, "serves", func() bool {
		return p.info("role") == "master" && p.cluster("cluster_serving") == "1" && p.state() == "ok"
	})
}

func readFromReplica(p *process, key string) string {
	c := p.dial()
	defer func() { _ = c.Close() }()
	require.NoError(p.t, c.ReadOnly(p.t.Context()).Err())
	v, err := c.Get(p.t.Context(), key).Result()
	if err != nil {
		return err.Error()
	}
	return v
}

func TestMigrationSurvivesFailover(t *testing.T) {
	t.Parallel()
	for _, victim := range []string{"source", "target"} {
		t.Run(victim, func(t *testing.T) {
			t.Parallel()
			m := newSlotMove(t, 1, "--cluster-consistency", "strict", "--cluster-node-timeout", "3000", "--cluster-strict-ack-timeout", "2500")
			end := map[string]**process{"source": &m.source, "target": &m.target}[victim]
			replica := m.replicaOf(*end)
			require.Equal(t, "OK", replica.try("DEBUG", "DROP-CLUSTER-PACKET-FILTER", "ping"), "marks must not depend on the bus")
			m.open()
			require.Equal(t, "OK", m.migrate(m.target.port, migrationPatience, "moved"))
			m.interrupt("deleted", "changed")()
			m.diverge()
			(*end).kill()
			*end = replica
			require.Equal(t, "OK", replica.try("DEBUG", "DROP-CLUSTER-PACKET-FILTER", -1))
			m.awaitServing(replica)
			m.source.eventually(migrationPatience, "redirects", func() bool {
				return m.source.try("GET", inSlot0("moved")) == "-ASK 0 "+m.target.addr()
			})
			m.awaitServing(m.target)
			require.Equal(t, "(nil)", m.source.try("GET", inSlot0("deleted")))
			m.finish()
			m.requireLatest(m.target)
		})
	}
}

func TestUnconfirmedKeysSurviveRestart(t *testing.T) {
	t.Parallel()
	for name, directives := range map[string][]string{
		"rdb":          {"--save", "3600 1"},
		"aof":          {"--appendonly", "yes", "--appendfsync", "always"},
		"aof base":     {"--appendonly", "yes"},
		"command base": {"--appendonly", "yes", "--aof-use-rdb-preamble", "no"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newSlotMove(t, 0, append(directives, "--cluster-node-timeout", "2000")...)
			m.open()
			require.Equal(t, "OK", m.migrate(m.target.port, migrationPatience, "moved"))
			m.interrupt("deleted", "changed")()
			m.diverge()
			if strings.HasSuffix(name, "base") {
				require.Contains(t, m.source.try("BGREWRITEAOF"), "started")
				m.source.eventually(migrationPatience, "rewritten", func() bool { return m.source.info("aof_rewrite_in_progress") == "0" })
			}
			m.source.signal(syscall.SIGTERM)
			require.Zero(t, m.source.Code(migrationPatience))
			m.source.launch()
			m.awaitServing(m.source)
			m.awaitServing(m.target)
			m.finish()
			m.requireLatest(m.target)
		})
	}
}

func TestDelayedRestoreIsFenced(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	m.open()
	deliver := m.interrupt("deleted", "changed")
	m.diverge()
	require.Equal(t, "OK", m.migrate(m.target.port, migrationPatience, "moved", "changed"))
	require.Contains(t, m.source.try("CLUSTER", "SETSLOT", 0, "NODE", m.target.id()), "still hold keys", "a tombstone is left")
	m.finish()
	deliver()
	m.requireLatest(m.target)
}

// Clearing the marks must neither expose the moved keys to the sweeper nor let stale copies return.
func TestAbandonedMigrationIsReturned(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	m.open()
	require.Equal(t, "OK", m.migrate(m.target.port, migrationPatience, "moved"))
	m.interrupt("deleted", "changed")()
	m.diverge()
	for _, p := range []*process{m.source, m.target} {
		require.Equal(t, "OK", p.try("CLUSTER", "SETSLOT", 0, "STABLE"))
	}
	require.Equal(t, "OK", m.source.try("CLUSTER", "SETSLOT", 1, "NODE", m.target.id()), "a new slot map starts a sweep")
	m.target.eventually(migrationPatience, "marks the slot again", func() bool { return strings.Contains(m.target.try("CLUSTER", "NODES"), "[0-<-") })
	m.run(binary, "cluster", "fix", m.source.addr(), "--yes")
	m.requireLatest(m.source)
	require.Equal(t, "0", m.target.try("DBSIZE"))
	require.Equal(t, "0", m.source.info("migrate_unconfirmed_keys"))
}

func TestAsyncMigrationWaitsForReplicas(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 1)
	m.open()
	for copies, primary := range []*process{m.source, m.target} {
		replica := m.replicaOf(primary)
		replica.Freeze()
		require.Contains(t, m.migrate(m.target.port, 700*time.Millisecond, "moved"), "-IOERR")
		require.Equal(t, "old", m.source.try("GET", inSlot0("moved")))
		require.LessOrEqual(t, m.target.try("DBSIZE"), strconv.Itoa(copies))
		replica.signal(syscall.SIGCONT)
	}
	require.Equal(t, "OK", m.migrate(m.target.port, migrationPatience, "moved"))
	require.Equal(t, "1", m.replicaOf(m.target).try("DBSIZE"))
	m.interrupt("deleted", "changed")()
	m.diverge()

	// One replica followed the stream; the other gets the state by a full sync.
	early, late := m.replicaOf(m.source), m.replicaOf(m.nodes[2])
	require.Equal(t, "OK", late.try("CLUSTER", "REPLICATE", m.source.id()))
	for _, replica := range []*process{early, late} {
		replica.eventually(migrationPatience, "in sync", func() bool { return readFromReplica(replica, inSlot0("changed")) == "new" })
		require.Equal(t, "ASK 0 "+m.target.addr(), readFromReplica(replica, inSlot0("moved")))
		require.Equal(t, redis.Nil.Error(), readFromReplica(replica, inSlot0("deleted")))
	}

	out := m.redisCLI(0, fmt.Sprintf("MULTI\nMIGRATE 127.0.0.1 %d %s 0 30000\nEXEC\n", m.target.port, inSlot0("deleted")))
	require.Equal(t, []string{"OK", "QUEUED", "OK"}, strings.Fields(out))
	m.finish()
	m.requireLatest(m.target)
}

func TestScriptCannotRecreateMigratedKey(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	m.open()
	require.Equal(t, "OK", m.migrate(m.target.port, migrationPatience, "moved"))
	const rewrite = "redis.call('DEL', ARGV[1]) return redis.call('SET', ARGV[1], 'new')"
	require.Contains(t, m.source.try("EVAL", rewrite, 1, inSlot0("changed"), inSlot0("moved")), "non local key")
	require.Contains(t, m.source.try("EVAL", "return redis.call('SET', ARGV[1], 'new')", 0, inSlot0("moved")), "non local key")
	require.Equal(t, "OK", m.source.try("EVAL", rewrite, 1, inSlot0("changed"), inSlot0("changed")))
}

func TestRedisReplicasIgnoreMigrationRecords(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	m.open()
	m.interrupt("deleted", "changed")()
	var followers []*process
	for _, server := range append([]string{proc.Redis(t)}, proc.Peers(t, "redis-server")...) {
		p := &process{t: t, port: proc.FreePort(t)}
		p.Process = proc.Prepare(t, server, "--port", strconv.Itoa(p.port), "--bind", "127.0.0.1", "--dir", t.TempDir(),
			"--propagation-error-behavior", "panic", "--replicaof", "127.0.0.1", strconv.Itoa(m.source.port))
		p.launch()
		p.eventually(migrationPatience, "synced", func() bool { return p.try("DBSIZE") == "3" })
		followers = append(followers, p)
	}
	m.finish()
	for _, p := range followers {
		p.caughtUp(m.source)
		require.Equal(t, "0", p.try("DBSIZE"))
		require.Equal(t, "0", p.info("unexpected_error_replies"))
	}
	require.Equal(t, strconv.Itoa(len(followers)), m.source.info("sync_full"))
}

func functionLibrary(name, result string) string {
	return fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return '%s' end)", name, result)
}

func TestFunctionsArriveBeforeSlots(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	added := newGrid(t, 1).nodes[0]
	require.Equal(t, "early", m.source.try("FUNCTION", "LOAD", functionLibrary("early", "v1")))
	m.run(binary, "cluster", "add-node", added.addr(), m.source.addr(), "--yes")
	require.Equal(t, "early", m.source.try("FUNCTION", "LOAD", "REPLACE", functionLibrary("early", "v2")))
	require.Equal(t, "late", m.source.try("FUNCTION", "LOAD", functionLibrary("late", "v1")))
	out := m.run(binary, "cluster", "reshard", m.source.addr(), "--from", m.source.id(), "--to", added.id(), "--slots", "1", "--yes")
	require.Contains(t, out, `function library "early" differs`)
	for _, name := range []string{"early", "late"} {
		require.Equal(t, "v1", added.try("FCALL", name, 1, inSlot0("moved")))
	}
}
