package cluster

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestReplicaWithOldMapDoesNotServeTrimmedSlots(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 1)
	replica := m.replicaOf(m.source)
	replica.caughtUp(m.source)
	require.Equal(t, "OK", replica.try("DEBUG", "DROP-CLUSTER-PACKET-FILTER", "slot-map"))
	m.export(0)
	m.source.awaitJob("success")
	m.source.awaitClean()
	replica.caughtUp(m.source)

	client := replica.dial()
	defer func() { _ = client.Close() }()
	read := make(chan error, 1)
	go func() {
		p := client.Pipeline()
		p.ReadOnly(t.Context())
		p.Get(t.Context(), inSlot0("moved"))
		_, err := p.Exec(t.Context())
		read <- err
	}()
	replica.eventually(patience, "has the read", func() bool { return len(read) > 0 || replica.info("blocked_clients") == "1" })
	m.dropPackets("-1")
	require.EqualError(t, <-read, "MOVED 0 "+m.target.addr())

	m.source, m.target = m.target, m.source
	m.export(0)
	replica.eventually(patience, "serves the slot again", func() bool {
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
	for _, p := range []*process{m.source, m.target} {
		reader, err := net.Dial("tcp", p.addr())
		require.NoError(t, err)
		defer func() { _ = reader.Close() }()
		_, err = fmt.Fprint(reader, "SYNC\r\n")
		require.NoError(t, err)
		p.eventually(patience, "feeds the reader", func() bool { return strings.Count(p.try("INFO", "replication"), "state=online") == 2 })
	}
	m.run(binary, "cluster", "reshard", m.source.addr(), "--from", m.source.id(), "--to", m.target.id(), "--slots", "1", "--yes")
	require.Equal(t, "3", m.target.try("DBSIZE"))
	m.run(binary, "cluster", "reshard", m.source.addr(), "--from", m.target.id(), "--to", m.source.id(), "--slots", "1", "--yes", "--key-by-key")
	require.Equal(t, "3", m.source.try("DBSIZE"))
}

func TestRemovedNodeGetsNoSlots(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	m.fill()
	m.target = newGrid(t, 1).nodes[0]
	m.run(binary, "cluster", "add-node", m.target.addr(), m.source.addr(), "--yes")
	m.stage()

	tool := proc.Prepare(t, binary, "cluster", "del-node", m.source.addr(), m.target.id(), "--yes")
	tool.Start()
	require.Equal(t, 1, tool.Code(patience))
	require.Contains(t, tool.Out.String(), "takes part in a slot migration")

	require.Equal(t, "OK", m.source.try("CLUSTER", "FORGET", m.target.id()))
	m.source.awaitJob("failed")
	require.Contains(t, m.source.lastJob("message"), "not a primary of this cluster")
	require.Equal(t, "old", m.source.try("GET", inSlot0("moved")))
}

func TestImportThatCannotFitEvictsNothing(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	m.repeat(1000, "call('SET', k..i, string.rep('v', 10000))")
	const fill = "for i = 1, 2000 do redis.call('SET', KEYS[1]..i, string.rep('v', 10000)) end return redis.call('EXPIRE', KEYS[1]..1, 9999)"
	require.Equal(t, "1", m.target.try("EVAL", fill, 1, "{c}"))
	used, err := strconv.Atoi(m.target.info("used_memory"))
	require.NoError(t, err)
	require.Equal(t, "OK", m.target.try("CONFIG", "SET", "maxmemory", used+4<<20, "maxmemory-policy", "volatile-lru"))
	m.export(0)
	m.source.awaitJob("failed")
	require.Contains(t, m.source.lastJob("message"), "OOM")
	require.Equal(t, "0", m.target.info("evicted_keys"))

	require.Equal(t, "OK", m.target.try("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"))
	m.target.eventually(patience, "ends its job", func() bool { return m.target.info("slot_migrations_active") == "0" })
	m.export(0)
	m.source.awaitJob("success")
}

func TestSnapshotsFollowAtomicMigration(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0)
	ends := []*process{m.source, m.target}
	for _, p := range ends {
		require.Equal(t, "OK", p.try("CONFIG", "SET", "save", "3600 1"))
		require.Equal(t, "OK", p.try("SAVE"))
	}
	m.export(0)
	m.source.awaitJob("success")
	for _, p := range ends {
		p.awaitClean()
		p.eventually(patience, "has saved", func() bool { return p.info("rdb_changes_since_last_save") == "0" })
	}
	for _, p := range ends {
		p.kill()
		p.launch()
	}
	m.target.eventually(patience, "serves the moved keys", func() bool { return m.target.try("GET", inSlot0("moved")) == "old" })
	require.Equal(t, "0", m.source.try("DBSIZE"))
}

func TestTrimmingDoesNotFailASnapshot(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--snapshot-memory-limit", "1mb")
	m.repeat(30000, "call('SET', k..i, string.rep('v', 200))")
	require.Equal(t, "OK", m.source.try("CONFIG", "SET", "rdb-key-save-delay", 100000))
	require.Contains(t, m.source.try("BGSAVE"), "started")
	m.export(0)
	m.source.awaitJob("success")
	m.target.awaitClean()
	require.Equal(t, "-MOVED 0 "+m.target.addr(), m.source.try("GET", inSlot0("moved")))
	require.Equal(t, "0", m.source.info("slot_migration_trimmed_keys"))
	require.Equal(t, "OK", m.source.try("CONFIG", "SET", "rdb-key-save-delay", 0))
	m.source.awaitClean()
	require.Equal(t, "ok", m.source.info("rdb_last_bgsave_status"))
	require.Empty(t, m.source.info("db0"))
}

func TestHandoffWaitsForTheTargetsFsync(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--appendonly", "yes", "--no-appendfsync-on-rewrite", "yes")
	require.Equal(t, "1", m.target.try("EVAL", "for i = 1, 1000 do redis.call('SET', '{'..KEYS[1]..'}'..i, i) end return 1", 1, ownedKey(t, m.target)))
	require.Equal(t, "OK", m.target.try("CONFIG", "SET", "rdb-key-save-delay", 100000))
	require.Contains(t, m.target.try("BGSAVE"), "started") // suspends fsync
	m.export(0)
	require.Never(t, func() bool { return strings.Contains(m.source.try("CLUSTER", "GETSLOTMIGRATIONS"), "success") }, 500*time.Millisecond, 50*time.Millisecond)
	require.Equal(t, "OK", m.target.try("CONFIG", "SET", "rdb-key-save-delay", 0))
	m.source.awaitJob("success")
}
