//go:build integration

package oneserver

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// startHosts creates three shards whose nodes have their own addresses. The first node owns the key "b".
func startHosts(t *testing.T, replicas int, directives ...string) *proc.Cluster {
	c := proc.NewCluster(t, append([]string{"--save", "", "--cluster-node-timeout", "2000", "--protected-mode", "no"}, directives...)...)
	for i := range 3 * (1 + replicas) {
		n := c.NewNode()
		n.Host = fmt.Sprint("127.0.1.", i+1)
		n.Start()
	}
	c.Create(replicas)
	return c
}

func TestReplicaReplacesASilentConnection(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	c := startHosts(t, 1, "--repl-timeout", "600")
	primary := c.Nodes[0]
	replica, fullSyncs := c.ReplicaOf(primary), primary.Info("sync_full")
	c.ForgetReplication(primary)
	primary.MustRetry("SET", "b", 1)
	replica.AwaitReply("1", "DBSIZE")
	primary.AwaitInfo("connected_slaves", "1")
	require.Equal(t, fullSyncs, primary.Info("sync_full"))
}

// awaitProblem waits until check fails with the text.
func awaitProblem(c *proc.Cluster, entry *proc.Node, text string) {
	c.T.Helper()
	c.Await(text, func() bool {
		out, err := proc.Run(proc.Binary(), "cluster", "check", entry.Addr())
		return err != nil && strings.Contains(out, text)
	})
}

func TestLaggingReplicaDegradesItsShard(t *testing.T) {
	t.Parallel()
	c := startHosts(t, 1, "--cluster-manual-failover-timeout", "2000", "--cluster-replica-validity-factor", "100")
	primary := c.Nodes[0]
	replica, reconnections := c.ReplicaOf(primary), primary.Info("sync_partial_ok")
	replica.Must("CLIENT", "PAUSE", proc.Forever.Milliseconds(), "WRITE")
	primary.MustRetry("SET", "b", 1)
	awaitProblem(c, c.Nodes[1], primary.Addr()+" is too far behind")
	require.Equal(t, "1", replica.ClusterInfo("in_sync_member"))
	out := c.ToolFails("rolling-restart", primary.Addr(), "--only", primary.Addr(), "--exec", "false", "--wait", "4s", "--yes")
	require.Contains(t, out, "timed out waiting for replica "+replica.Addr())

	replica.Must("CLIENT", "UNPAUSE")
	c.AwaitHealthy(primary)
	require.Equal(t, reconnections, primary.Info("sync_partial_ok"), "a replica that is only slow keeps its connection")
}

func TestBrokenPathToAPrimaryDegradesTheCluster(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	c := startHosts(t, 0, "--cluster-endpoint-port", "6380")
	owner, entry, other := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	problem := entry.Addr() + " cannot reach " + owner.Addr()
	undo := c.Block(entry, owner, 0, 65535)
	awaitProblem(c, other, problem)
	undo()
	c.AwaitHealthy(other)

	undo = c.Block(entry, owner, owner.Port, owner.Port)
	conn, err := net.Dial("tcp", entry.Host+":6380")
	require.NoError(t, err)
	defer conn.Close()
	_, err = fmt.Fprint(conn, "GET b\r\n")
	require.NoError(t, err)
	awaitProblem(c, other, problem)
	c.Tool("fix", other.Addr(), "--yes")
	undo()
	c.AwaitHealthy(other)
}

// The target is paused, so the job and the tool both wait for it with no data in transit.
func TestRestoreAndSlotMoveGiveUpOnlyADeadHost(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	c, dir := startHosts(t, 1), t.TempDir()
	source, target := c.Nodes[1], c.Nodes[0]
	target.MustRetry("SET", "b", 1)
	c.Tool("backup", source.Addr(), dir)
	target.Must("FLUSHALL")
	target.Must("CLIENT", "PAUSE", proc.Forever.Milliseconds(), "WRITE")
	restore := proc.Prepare(t, proc.Binary(), "cluster", "restore", source.Addr(), dir, "--yes", "--no-undo")
	restore.Start()
	target.AwaitInfo("blocked_clients", "1")
	source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 7000, 7001, "NODE", target.ID)
	proc.Throughout(4*time.Second, func() {
		require.True(t, restore.Running())
		require.Equal(t, "1", source.Info("slot_migrations_active"))
	})

	c.LosePackets(target, 100)
	source.Await("the job fails", func() bool { return strings.Contains(source.Do("CLUSTER", "GETSLOTMIGRATIONS"), "stopped answering") })
	require.Equal(t, 1, restore.Code(proc.Patience/2))
}

func TestSlotMoveSurvivesAnOutageOfItsConnection(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	c := startHosts(t, 0)
	source, target := c.Nodes[0], c.Nodes[1]
	source.MustRetry("SET", "b", 1)
	target.Must("CLIENT", "PAUSE", proc.Forever.Milliseconds(), "WRITE")
	source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 3300, 3300, "NODE", target.ID)
	target.AwaitInfo("slot_migrations_active", "1")

	undo := c.Block(source, target, target.Port, target.Port)
	proc.Throughout(5*time.Second, func() { require.Equal(t, "1", source.Info("slot_migrations_active")) })
	undo()
	target.Must("CLIENT", "UNPAUSE")
	target.AwaitReply("1", "GET", "b")
}

// interrupt cuts a node off until the observer has marked it as failed and every watcher of its host has had time to react.
func interrupt(c *proc.Cluster, n, observer *proc.Node) {
	c.T.Helper()
	undo := c.LosePackets(n, 100)
	observer.Await("the node fails", func() bool { return strings.Contains(observer.Do("CLUSTER", "NODES"), "master,fail ") })
	time.Sleep(3 * time.Second)
	undo()
	c.AwaitHealthy(observer)
}

func TestRestoreOutlastsAnOutageWithoutFailover(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	c, dir := startHosts(t, 0), t.TempDir()
	target, entry := c.Nodes[0], c.Nodes[1]
	target.MustRetry("SET", "b", 1)
	c.Tool("backup", entry.Addr(), dir)
	target.Must("FLUSHALL")
	target.Must("CLIENT", "PAUSE", proc.Forever.Milliseconds(), "WRITE")
	restore := proc.Prepare(t, proc.Binary(), "cluster", "restore", entry.Addr(), dir, "--yes", "--no-undo")
	restore.Start()
	target.AwaitInfo("blocked_clients", "1")
	interrupt(c, target, entry)
	target.Must("CLIENT", "UNPAUSE")
	require.Zero(t, restore.Code(proc.Patience))
}

func TestSlotMoveOutlastsAnOutageWithoutFailover(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	c := startHosts(t, 0)
	target, source := c.Nodes[0], c.Nodes[1]
	target.Must("CLIENT", "PAUSE", proc.Forever.Milliseconds(), "WRITE")
	source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 7000, 7001, "NODE", target.ID)
	target.AwaitInfo("slot_migrations_active", "1")
	interrupt(c, target, source)
	target.Must("CLIENT", "UNPAUSE")
	source.AwaitInfo("slot_migrations_active", "0")
	require.Contains(t, source.Do("CLUSTER", "GETSLOTMIGRATIONS"), "success")
}

func TestBackupOutlastsAnOutageOfItsSender(t *testing.T) {
	t.Parallel()
	if !proc.Isolated(t) {
		return
	}
	c := startHosts(t, 0)
	sender, entry := c.Nodes[0], c.Nodes[1]
	sender.MustRetry("EVAL", "for i = 1, 1000 do redis.call('SET', '{b}' .. i, i) end", 1, "b")
	sender.Must("CONFIG", "SET", "rdb-key-save-delay", 100000)
	backup := proc.Prepare(t, proc.Binary(), "cluster", "backup", entry.Addr(), t.TempDir())
	backup.Start()
	c.Await("the download starts", func() bool { return strings.Contains(backup.Out.String(), "receiving shards") })
	interrupt(c, sender, entry)
	sender.Must("CONFIG", "SET", "rdb-key-save-delay", 0)
	require.Zero(t, backup.Code(proc.Patience))
}
