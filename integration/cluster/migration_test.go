//go:build integration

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

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
)

// slotMove is a move of slot 0 from the first primary to the second, driven step by step.
type slotMove struct {
	*grid
	source, target *proc.Node
	db             int // that migrate uses
}

func inSlot0(name string) string { return "{06S}" + name }

func newSlotMove(t *testing.T, replicas int, directives ...string) *slotMove {
	g := newGrid(t, 3+3*replicas, directives...)
	g.formOurs(replicas)
	m := &slotMove{grid: g, source: g.Nodes[0], target: g.Nodes[1]}
	for _, name := range []string{"moved", "deleted", "changed"} {
		require.Equal(t, "OK", m.source.Do("SET", inSlot0(name), "old"))
	}
	return m
}

func (m *slotMove) open() {
	require.Equal(m.T, "OK", m.target.Do("CLUSTER", "SETSLOT", 0, "IMPORTING", m.source.ID))
	require.Equal(m.T, "OK", m.source.Do("CLUSTER", "SETSLOT", 0, "MIGRATING", m.target.ID))
}

func (m *slotMove) migrate(port int, timeout time.Duration, names ...string) string {
	args := []any{"MIGRATE", "127.0.0.1", port, "", m.db, timeout.Milliseconds(), "KEYS"}
	for _, name := range names {
		args = append(args, inSlot0(name))
	}
	return m.source.DoIn(m.db, args...)
}

// interrupt runs a MIGRATE through a proxy that drops the source's connection at the first RESTORE. deliver passes the delayed
// commands on, and returns when the target has answered them or closed the connection.
func (m *slotMove) interrupt(names ...string) (deliver func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(m.T, err)
	defer func() { _ = l.Close() }()
	reply := make(chan string, 1)
	go func() { reply <- m.migrate(l.Addr().(*net.TCPAddr).Port, proc.Patience, names...) }()
	require.NoError(m.T, l.(*net.TCPListener).SetDeadline(time.Now().Add(proc.Patience)))
	in, err := l.Accept()
	require.NoError(m.T, err)
	require.NoError(m.T, l.Close())
	out, err := net.Dial("tcp", m.target.Addr())
	require.NoError(m.T, err)
	m.T.Cleanup(func() { _ = out.Close() })
	var replies sync.WaitGroup
	replies.Go(func() {
		_, _ = io.Copy(in, out)
		_, _ = io.Copy(io.Discard, out)
	})
	for buf := make([]byte, 64<<10); ; {
		n, err := in.Read(buf)
		require.NoError(m.T, err)
		if bytes.Contains(buf[:n], []byte("RESTORE")) {
			require.NoError(m.T, in.Close())
			require.Contains(m.T, <-reply, "-IOERR")
			return func() {
				_, _ = out.Write(append(buf[:n], "QUIT\r\n"...))
				replies.Wait()
			}
		}
		_, err = out.Write(buf[:n])
		require.NoError(m.T, err)
	}
}

// diverge changes two keys on the source after their transfer was interrupted.
func (m *slotMove) diverge() {
	require.Equal(m.T, "1", m.source.Do("DEL", inSlot0("deleted")))
	require.Equal(m.T, "OK", m.source.Do("SET", inSlot0("changed"), "new"))
}

// finish ends the move as redis-cli does, without REPLACE.
func (m *slotMove) finish() {
	c := dial(m.source)
	defer func() { _ = c.Close() }()
	keys, err := c.ClusterGetKeysInSlot(m.T.Context(), 0, 100).Result()
	require.NoError(m.T, err)
	for _, key := range keys {
		require.Equal(m.T, "OK", m.source.Do("MIGRATE", "127.0.0.1", m.target.Port, key, 0, proc.Patience.Milliseconds()))
	}
	require.Equal(m.T, "OK", m.target.Do("CLUSTER", "SETSLOT", 0, "NODE", m.target.ID))
	require.Equal(m.T, "0", m.source.Info("migrate_unconfirmed_keys"))
}

func (m *slotMove) requireLatest(owner *proc.Node) {
	m.T.Helper()
	require.Equal(m.T, "[old (nil) new]", owner.Do("MGET", inSlot0("moved"), inSlot0("deleted"), inSlot0("changed")))
}

func (m *slotMove) awaitServing(p *proc.Node) {
	m.T.Helper()
	p.Await("serves", func() bool {
		return p.Info("role") == "master" && p.ClusterInfo("cluster_serving") == "1" && p.ClusterInfo("cluster_state") == "ok"
	})
}

func readFromReplica(p *proc.Node, key string) string {
	c := dial(p)
	defer func() { _ = c.Close() }()
	require.NoError(p.T, c.ReadOnly(p.T.Context()).Err())
	v, err := c.Get(p.T.Context(), key).Result()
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
			end := map[string]**proc.Node{"source": &m.source, "target": &m.target}[victim]
			replica := m.ReplicaOf(*end)
			require.Equal(t, "OK", replica.Do("DEBUG", "DROP-CLUSTER-PACKET-FILTER", "ping"), "marks must not depend on the bus")
			m.open()
			require.Equal(t, "OK", m.migrate(m.target.Port, proc.Patience, "moved"))
			m.interrupt("deleted", "changed")()
			m.diverge()
			(*end).Kill()
			*end = replica
			require.Equal(t, "OK", replica.Do("DEBUG", "DROP-CLUSTER-PACKET-FILTER", -1))
			m.awaitServing(replica)
			m.source.Await("redirects", func() bool {
				return m.source.Do("GET", inSlot0("moved")) == "-ASK 0 "+m.target.Addr()
			})
			m.awaitServing(m.target)
			require.Equal(t, "(nil)", m.source.Do("GET", inSlot0("deleted")))
			m.finish()
			m.requireLatest(m.target)
		})
	}
}

func TestUnconfirmedKeysSurviveRestart(t *testing.T) {
	t.Parallel()
	for name, directives := range map[string][]string{
		"rdb":          {"--save", "3600 1", "--appendonly", "no"},
		"aof":          {"--appendonly", "yes", "--appendfsync", "always"},
		"aof base":     {"--appendonly", "yes"},
		"command base": {"--appendonly", "yes", "--aof-use-rdb-preamble", "no"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newSlotMove(t, 0, append(directives, "--cluster-node-timeout", "2000")...)
			m.open()
			require.Equal(t, "OK", m.migrate(m.target.Port, proc.Patience, "moved"))
			m.interrupt("deleted", "changed")()
			m.diverge()
			if strings.HasSuffix(name, "base") {
				require.Contains(t, m.source.Do("BGREWRITEAOF"), "started")
				m.source.Await("rewritten", func() bool { return m.source.Info("aof_rewrite_in_progress") == "0" })
			}
			m.source.Signal(syscall.SIGTERM)
			require.Zero(t, m.source.Code(proc.Patience))
			m.source.Start()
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
	require.Equal(t, "OK", m.migrate(m.target.Port, proc.Patience, "moved", "changed"))
	require.Contains(t, m.source.Do("CLUSTER", "SETSLOT", 0, "NODE", m.target.ID), "still hold keys", "a tombstone is left")
	m.finish()
	deliver()
	m.requireLatest(m.target)
}

// Clearing the marks must neither expose the moved keys to the sweeper nor let stale copies return.
func TestAbandonedMigrationIsReturned(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	m.open()
	require.Equal(t, "OK", m.migrate(m.target.Port, proc.Patience, "moved"))
	m.interrupt("deleted", "changed")()
	m.diverge()
	for _, p := range []*proc.Node{m.source, m.target} {
		require.Equal(t, "OK", p.Do("CLUSTER", "SETSLOT", 0, "STABLE"))
	}
	require.Equal(t, "OK", m.source.Do("CLUSTER", "SETSLOT", 1, "NODE", m.target.ID), "a new slot map starts a sweep")
	m.target.Await("marks the slot again", func() bool { return strings.Contains(m.target.Do("CLUSTER", "NODES"), "[0-<-") })
	m.Tool("fix", m.source.Addr(), "--yes")
	m.requireLatest(m.source)
	require.Equal(t, "0", m.target.Do("DBSIZE"))
	require.Equal(t, "0", m.source.Info("migrate_unconfirmed_keys"))
}

func TestAsyncMigrationWaitsForReplicas(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 1, "--cluster-consistency", "async")
	m.open()
	for copies, primary := range []*proc.Node{m.source, m.target} {
		replica := m.ReplicaOf(primary)
		// A commit waits only for members of the in-sync set.
		require.Equal(t, "OK", primary.Do("CONFIG", "SET", "cluster-strict-ack-timeout", proc.Patience.Milliseconds()))
		replica.Freeze()
		require.Contains(t, m.migrate(m.target.Port, 700*time.Millisecond, "moved"), "-IOERR")
		require.Equal(t, "old", m.source.Do("GET", inSlot0("moved")))
		require.LessOrEqual(t, m.target.Do("DBSIZE"), strconv.Itoa(copies))
		replica.Signal(syscall.SIGCONT)
	}
	require.Equal(t, "OK", m.migrate(m.target.Port, proc.Patience, "moved"))
	require.Equal(t, "1", m.ReplicaOf(m.target).Do("DBSIZE"))
	m.interrupt("deleted", "changed")()
	m.diverge()

	// One replica followed the stream; the other gets the state by a full sync.
	early, late := m.ReplicaOf(m.source), m.ReplicaOf(m.Nodes[2])
	require.Equal(t, "OK", late.Do("CLUSTER", "REPLICATE", m.source.ID))
	for _, replica := range []*proc.Node{early, late} {
		replica.Await("in sync", func() bool { return readFromReplica(replica, inSlot0("changed")) == "new" })
		require.Equal(t, "ASK 0 "+m.target.Addr(), readFromReplica(replica, inSlot0("moved")))
		require.Equal(t, redis.Nil.Error(), readFromReplica(replica, inSlot0("deleted")))
	}

	out := m.redisCLI(0, fmt.Sprintf("MULTI\nMIGRATE 127.0.0.1 %d %s 0 30000\nEXEC\n", m.target.Port, inSlot0("deleted")))
	require.Equal(t, []string{"OK", "QUEUED", "OK"}, strings.Fields(out))
	m.finish()
	m.requireLatest(m.target)
}

func TestScriptCannotRecreateMigratedKey(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	m.open()
	require.Equal(t, "OK", m.migrate(m.target.Port, proc.Patience, "moved"))
	const rewrite = "redis.call('DEL', ARGV[1]) return redis.call('SET', ARGV[1], 'new')"
	require.Contains(t, m.source.Do("EVAL", rewrite, 1, inSlot0("changed"), inSlot0("moved")), "non local key")
	require.Contains(t, m.source.Do("EVAL", "return redis.call('SET', ARGV[1], 'new')", 0, inSlot0("moved")), "non local key")
	require.Equal(t, "OK", m.source.Do("EVAL", rewrite, 1, inSlot0("changed"), inSlot0("changed")))
}

func TestRedisReplicasIgnoreMigrationRecords(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	m.open()
	m.interrupt("deleted", "changed")()
	var followers []*proc.Node
	for _, server := range append([]string{proc.Redis(t)}, proc.Peers(t, "redis-server")...) {
		p := proc.NewNodeOf(t, server, "--propagation-error-behavior", "panic", "--replicaof", "127.0.0.1", strconv.Itoa(m.source.Port)).Start()
		p.Await("synced", func() bool { return p.Do("DBSIZE") == "3" })
		followers = append(followers, p)
	}
	m.finish()
	for _, p := range followers {
		p.AwaitCaughtUp(m.source)
		require.Equal(t, "0", p.Do("DBSIZE"))
		require.Equal(t, "0", p.Info("unexpected_error_replies"))
	}
	require.Equal(t, strconv.Itoa(len(followers)), m.source.Info("sync_full"))
}

func functionLibrary(name, result string) string {
	return fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return '%s' end)", name, result)
}

func TestFunctionsArriveBeforeSlots(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	added := newGrid(t, 1).Nodes[0]
	require.Equal(t, "early", m.source.Do("FUNCTION", "LOAD", functionLibrary("early", "v1")))
	m.Tool("add-node", added.Addr(), m.source.Addr(), "--yes")
	require.Equal(t, "early", m.source.Do("FUNCTION", "LOAD", "REPLACE", functionLibrary("early", "v2")))
	require.Equal(t, "late", m.source.Do("FUNCTION", "LOAD", functionLibrary("late", "v1")))
	out := clustertest.Reshard(m.Cluster, m.source, added, 1)
	require.Contains(t, out, `function library "early" differs`)
	for _, name := range []string{"early", "late"} {
		require.Equal(t, "v1", added.Do("FCALL", name, 1, inSlot0("moved")))
	}
}
