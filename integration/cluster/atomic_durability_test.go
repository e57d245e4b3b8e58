//go:build integration

package cluster

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func hasExportLog(p *proc.Node) bool {
	_, err := os.Stat(filepath.Join(p.Dir, "nodes.conf.exports"))
	return err == nil
}

// saveOnce makes nodes persistent without the save that follows a migration, so that a later crash finds the files as they were at
// the handoff.
func saveOnce(nodes ...*proc.Node) {
	for _, p := range nodes {
		p.AwaitReply("OK", "SAVE")
	}
}

func (m *slotMove) move() {
	m.T.Helper()
	awaitClean(m.source)
	m.export(0)
	awaitJob(m.source, "success")
	awaitClean(m.target)
}

func crash(nodes ...*proc.Node) {
	for _, p := range nodes {
		p.Kill()
	}
	for _, p := range nodes {
		p.Start()
	}
}

func TestMovedKeysSurviveACrashOfBothSides(t *testing.T) {
	t.Parallel()
	for name, persistent := range map[string]func(*slotMove) []*proc.Node{
		"both":        func(m *slotMove) []*proc.Node { return []*proc.Node{m.source, m.target} },
		"source only": func(m *slotMove) []*proc.Node { return []*proc.Node{m.source} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newSlotMove(t, 0, "--save", "")
			saveOnce(persistent(m)...)
			m.move()
			require.Equal(t, "1", m.target.Do("DEL", inSlot0("deleted")))
			crash(m.source)
			m.AwaitHealthy(m.source) // without the export log, the source reports the slot as importing
			awaitClean(m.source)
			require.Empty(t, m.source.Info("db0"))

			crash(m.source, m.target)
			m.target.AwaitReply("old", "GET", inSlot0("moved"))
			m.AwaitHealthy(m.source)
			awaitClean(m.source)
			require.True(t, hasExportLog(m.source), "its file still has the keys")
			saveOnce(m.source)
			m.source.Await("removes its export log", func() bool { return !hasExportLog(m.source) })
		})
	}
}

func TestSlotsThatReturnDoNotBringOldKeysBack(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "")
	saveOnce(m.source, m.target)
	m.move()
	require.Equal(t, "1", m.target.Do("DEL", inSlot0("deleted")))
	require.Equal(t, "OK", m.target.Do("SET", inSlot0("changed"), "new"))
	m.source, m.target = m.target, m.source
	m.move()
	crash(m.source, m.target)
	m.target.AwaitReply("new", "GET", inSlot0("changed"))
	require.Equal(t, "2", m.target.Do("DBSIZE"))
	m.AwaitHealthy(m.source)
}

func TestKeyByKeyImportSurvivesAStaleExportLog(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "")
	saveOnce(m.source)
	m.move()
	awaitClean(m.source)
	path := filepath.Join(m.source.Dir, "nodes.conf.exports")
	log, err := os.ReadFile(path)
	require.NoError(t, err)

	m.source, m.target = m.target, m.source
	m.open()
	require.Equal(t, "OK", m.migrate(m.target.Port, proc.Patience, "moved"))
	saveOnce(m.target)
	m.target.Kill()
	require.NoError(t, os.WriteFile(path, log, 0o600)) // as after a crash just after the save
	m.target.Start()
	m.target.Await("drops the log", func() bool {
		return m.target.ClusterInfo("cluster_state") == "ok" && m.target.Do("SAVE") == "OK" && !hasExportLog(m.target)
	})
	require.Equal(t, "1", m.target.Do("CLUSTER", "COUNTKEYSINSLOT", 0))
}

func TestSlowSaveDelaysTheHandoffButNotTheClients(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "")
	m.repeat(50, "call('SET', k..i, i)")
	saveOnce(m.source, m.target)
	m.target.Must("CONFIG", "SET", "rdb-key-save-delay", 1_000_000)
	m.export(0)
	m.target.AwaitInfo("rdb_bgsave_in_progress", "1")
	// This write is newer than the target's snapshot, and the source has it on disk.
	require.Equal(t, "OK", m.source.Do("SET", inSlot0("changed"), "new"))
	saveOnce(m.source)
	require.Equal(t, "replicating", lastJob(m.source, "state"))
	m.target.Must("CONFIG", "SET", "rdb-key-save-delay", 0)
	awaitJob(m.source, "success")
	crash(m.target)
	m.target.AwaitReply("new", "GET", inSlot0("changed"))
}

func TestMoveFailsIfTheTargetCannotSave(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "")
	saveOnce(m.source)
	require.NoError(t, os.MkdirAll(filepath.Join(m.target.Dir, "dump.rdb", "occupied"), 0o755))
	m.export(0)
	awaitJob(m.source, "failed")
	require.Contains(t, lastJob(m.source, "message"), "cannot store the copy")
	require.Equal(t, "old", m.source.Do("GET", inSlot0("moved")))
}

func TestMoveBetweenCachesWritesNoSnapshot(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "")
	m.move()
	m.source.Await("removes its export log", func() bool { return !hasExportLog(m.source) })
	require.Equal(t, "00", m.source.Info("rdb_saves")+m.target.Info("rdb_saves"))
}

// The primaries do not persist and never return, so both shards restart from their replicas' files.
func TestReplicasHaveTheMoveOnDisk(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 1, "--save", "")
	from, to := m.ReplicaOf(m.source), m.ReplicaOf(m.target)
	from.AwaitCaughtUp(m.source)
	to.AwaitCaughtUp(m.target)
	saveOnce(from, to)
	m.move()
	require.Equal(t, "00", m.source.Info("rdb_saves")+m.target.Info("rdb_saves"))
	require.True(t, hasExportLog(from))
	from.Kill()
	to.Kill()
	for _, p := range []*proc.Node{m.source, m.target} {
		p.Kill()
		require.NoError(t, os.RemoveAll(filepath.Join(p.Dir, "dump.rdb")))
	}
	for _, p := range []*proc.Node{from, to, m.source, m.target} {
		p.Start()
	}
	to.AwaitReply("old", "GET", inSlot0("moved"))
	m.AwaitHealthy(m.source)
	from.AwaitInfo("db0", "")
}

func TestMoveNeedsNoSnapshotUnderAnyFsyncPolicy(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--appendonly", "yes", "--appendfsync", "no")
	for _, policy := range []string{"no", "everysec", "always"} {
		m.source.Must("CONFIG", "SET", "appendfsync", policy)
		m.target.Must("CONFIG", "SET", "appendfsync", policy)
		m.move()
		m.source.Await("removes its export log", func() bool { return !hasExportLog(m.source) })
		require.Equal(t, "0", m.target.Info("rdb_saves"))
		m.source, m.target = m.target, m.source
	}
	crash(m.source, m.target)
	m.source.AwaitReply("old", "GET", inSlot0("moved"))
	m.AwaitHealthy(m.source)
}

func TestExportLogForgetsSlotsThatReturn(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "")
	saveOnce(m.source)
	m.move()
	awaitClean(m.source)
	require.True(t, hasExportLog(m.source))
	m.Tool("reshard", m.source.Addr(), "--from", m.target.ID, "--to", m.source.ID, "--slots", "10", "--key-by-key", "--yes")
	m.source.AwaitReply("old", "GET", inSlot0("moved"))
	m.source.Await("removes its export log", func() bool { return !hasExportLog(m.source) })
}
