//go:build integration

package cluster

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/internal/clustertest"
	"github.com/sextantdb/sextant/integration/proc"
)

func TestReplicaWithOldMapDoesNotServeTrimmedSlots(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 1)
	replica := m.ReplicaOf(m.source)
	replica.AwaitCaughtUp(m.source)
	require.Equal(t, "OK", replica.Do("DEBUG", "DROP-CLUSTER-PACKET-FILTER", "slot-map"))
	m.export(0)
	awaitJob(m.source, "success")
	awaitClean(m.source)
	replica.AwaitCaughtUp(m.source)

	client := dial(replica)
	defer func() { _ = client.Close() }()
	read := make(chan error, 1)
	go func() {
		p := client.Pipeline()
		p.ReadOnly(t.Context())
		p.Get(t.Context(), inSlot0("moved"))
		_, err := p.Exec(t.Context())
		read <- err
	}()
	replica.Await("has the read", func() bool { return len(read) > 0 || replica.Info("blocked_clients") == "1" })
	m.dropPackets("-1")
	require.EqualError(t, <-read, "MOVED 0 "+m.target.Addr())

	m.source, m.target = m.target, m.source
	m.export(0)
	replica.Await("serves the slot again", func() bool {
		p := client.Pipeline()
		p.ReadOnly(t.Context())
		get := p.Get(t.Context(), inSlot0("moved"))
		_, err := p.Exec(t.Context())
		return err == nil && get.Val() == "old"
	})
}

// Tools such as redis-cli --replica read the replication stream and never acknowledge it.
func TestMigrationIgnoresStreamReaders(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 1)
	for _, p := range []*proc.Node{m.source, m.target} {
		reader, err := net.Dial("tcp", p.Addr())
		require.NoError(t, err)
		defer func() { _ = reader.Close() }()
		_, err = fmt.Fprint(reader, "SYNC\r\n")
		require.NoError(t, err)
		p.Await("feeds the reader", func() bool { return strings.Count(p.Do("INFO", "replication"), "state=online") == 2 })
	}
	clustertest.Reshard(m.Cluster, m.source, m.target, 1)
	require.Equal(t, "3", m.target.Do("DBSIZE"))
	m.Tool("reshard", m.source.Addr(), "--from", m.target.ID, "--to", m.source.ID, "--slots", "1", "--yes", "--key-by-key")
	require.Equal(t, "3", m.source.Do("DBSIZE"))
}

func TestRemovedNodeGetsNoSlots(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	m.fill()
	m.target = newGrid(t, 1).Nodes[0]
	m.Tool("add-node", m.target.Addr(), m.source.Addr(), "--yes")
	m.stage()

	tool := proc.Prepare(t, proc.Binary(), "cluster", "del-node", m.source.Addr(), m.target.ID, "--yes")
	tool.Start()
	require.Equal(t, 1, tool.Code(proc.Patience))
	require.Contains(t, tool.Out.String(), "takes part in a slot migration")

	require.Equal(t, "OK", m.source.Do("CLUSTER", "FORGET", m.target.ID))
	awaitJob(m.source, "failed")
	require.Contains(t, lastJob(m.source, "message"), "not a primary of this cluster")
	require.Equal(t, "old", m.source.Do("GET", inSlot0("moved")))
}

func TestImportThatCannotFitEvictsNothing(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	m.repeat(1000, "call('SET', k..i, string.rep('v', 10000))")
	const fill = "for i = 1, 2000 do redis.call('SET', KEYS[1]..i, string.rep('v', 10000)) end return redis.call('EXPIRE', KEYS[1]..1, 9999)"
	require.Equal(t, "1", m.target.Do("EVAL", fill, 1, "{c}"))
	used, err := strconv.Atoi(m.target.Info("used_memory"))
	require.NoError(t, err)
	require.Equal(t, "OK", m.target.Do("CONFIG", "SET", "maxmemory", used+4<<20, "maxmemory-policy", "volatile-lru"))
	m.export(0)
	awaitJob(m.source, "failed")
	require.Contains(t, lastJob(m.source, "message"), "OOM")
	require.Equal(t, "0", m.target.Info("evicted_keys"))

	require.Equal(t, "OK", m.target.Do("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"))
	m.target.Await("ends its job", func() bool { return m.target.Info("slot_migrations_active") == "0" })
	m.export(0)
	awaitJob(m.source, "success")
}

func TestSnapshotsFollowAtomicMigration(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--appendonly", "no")
	ends := []*proc.Node{m.source, m.target}
	for _, p := range ends {
		require.Equal(t, "OK", p.Do("CONFIG", "SET", "save", "3600 1"))
		require.Equal(t, "OK", p.Do("SAVE"))
	}
	m.export(0)
	awaitJob(m.source, "success")
	for _, p := range ends {
		awaitClean(p)
		p.Await("has saved", func() bool { return p.Info("rdb_changes_since_last_save") == "0" })
	}
	for _, p := range ends {
		p.Kill()
		p.Start()
	}
	m.target.Await("serves the moved keys", func() bool { return m.target.Do("GET", inSlot0("moved")) == "old" })
	require.Equal(t, "0", m.source.Do("DBSIZE"))
}

func TestTrimmingDoesNotFailASnapshot(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--snapshot-memory-limit", "1mb")
	m.repeat(30000, "call('SET', k..i, string.rep('v', 200))")
	require.Equal(t, "OK", m.source.Do("CONFIG", "SET", "rdb-key-save-delay", 100000))
	require.Contains(t, m.source.Do("BGSAVE"), "started")
	m.export(0)
	awaitJob(m.source, "success")
	awaitClean(m.target)
	require.Equal(t, "-MOVED 0 "+m.target.Addr(), m.source.Do("GET", inSlot0("moved")))
	require.Equal(t, "0", m.source.Info("slot_migration_trimmed_keys"))
	require.Equal(t, "OK", m.source.Do("CONFIG", "SET", "rdb-key-save-delay", 0))
	awaitClean(m.source)
	require.Equal(t, "ok", m.source.Info("rdb_last_bgsave_status"))
	require.Empty(t, m.source.Info("db0"))
}

func TestHandoffWaitsForTheTargetsFsync(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--appendonly", "yes", "--no-appendfsync-on-rewrite", "yes")
	require.Equal(t, "1", m.target.Do("EVAL", "for i = 1, 1000 do redis.call('SET', '{'..KEYS[1]..'}'..i, i) end return 1", 1, ownedKey(t, m.target)))
	require.Equal(t, "OK", m.target.Do("CONFIG", "SET", "rdb-key-save-delay", 100000))
	require.Contains(t, m.target.Do("BGSAVE"), "started") // suspends fsync
	m.export(0)
	require.Never(t, func() bool { return strings.Contains(m.source.Do("CLUSTER", "GETSLOTMIGRATIONS"), "success") }, 500*time.Millisecond, 50*time.Millisecond)
	require.Equal(t, "OK", m.target.Do("CONFIG", "SET", "rdb-key-save-delay", 0))
	awaitJob(m.source, "success")
}
