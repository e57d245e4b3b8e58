package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func (p *process) set(directives ...any) {
	p.t.Helper()
	require.Equal(p.t, "OK", p.try(append([]any{"CONFIG", "SET"}, directives...)...))
}

func (p *process) awaitInfo(field, value string) {
	p.t.Helper()
	p.eventually(patience, field+" is "+value, func() bool { return p.info(field) == value })
}

func (p *process) awaitReply(want string, args ...any) {
	p.t.Helper()
	p.eventually(patience, "replies "+want, func() bool { return p.try(args...) == want })
}

func (p *process) hasExportLog() bool {
	_, err := os.Stat(filepath.Join(p.dir, "nodes.conf.exports"))
	return err == nil
}

// saveOnce makes nodes persistent without the save that follows a migration, so that a later crash finds the files as they were at
// the handoff.
func saveOnce(nodes ...*process) {
	for _, p := range nodes {
		p.awaitReply("OK", "SAVE")
	}
}

func (m *slotMove) move() {
	m.t.Helper()
	m.source.awaitClean()
	m.export(0)
	m.source.awaitJob("success")
	m.target.awaitClean()
}

func crash(nodes ...*process) {
	for _, p := range nodes {
		p.kill()
	}
	for _, p := range nodes {
		p.launch()
	}
}

func (m *slotMove) awaitHealthy() {
	m.t.Helper()
	m.source.eventually(patience, "check passes", func() bool {
		_, err := runFor(patience, binary, "cluster", "check", m.source.addr())
		return err == nil
	})
}

func TestMovedKeysSurviveACrashOfBothSides(t *testing.T) {
	t.Parallel()
	for name, persistent := range map[string]func(*slotMove) []*process{
		"both":        func(m *slotMove) []*process { return []*process{m.source, m.target} },
		"source only": func(m *slotMove) []*process { return []*process{m.source} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newSlotMove(t, 0, "--save", "")
			saveOnce(persistent(m)...)
			m.move()
			require.Equal(t, "1", m.target.try("DEL", inSlot0("deleted")))
			crash(m.source)
			m.awaitHealthy() // without the export log, the source reports the slot as importing
			m.source.awaitClean()
			require.Empty(t, m.source.info("db0"))

			crash(m.source, m.target)
			m.target.awaitReply("old", "GET", inSlot0("moved"))
			m.awaitHealthy()
			m.source.awaitClean()
			require.True(t, m.source.hasExportLog(), "its file still has the keys")
			saveOnce(m.source)
			m.source.eventually(patience, "removes its export log", func() bool { return !m.source.hasExportLog() })
		})
	}
}

func TestSlotsThatReturnDoNotBringOldKeysBack(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "")
	saveOnce(m.source, m.target)
	m.move()
	require.Equal(t, "1", m.target.try("DEL", inSlot0("deleted")))
	require.Equal(t, "OK", m.target.try("SET", inSlot0("changed"), "new"))
	m.source, m.target = m.target, m.source
	m.move()
	crash(m.source, m.target)
	m.target.awaitReply("new", "GET", inSlot0("changed"))
	require.Equal(t, "2", m.target.try("DBSIZE"))
	m.awaitHealthy()
}

func TestKeyByKeyImportSurvivesAStaleExportLog(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "")
	saveOnce(m.source)
	m.move()
	m.source.awaitClean()
	path := filepath.Join(m.source.dir, "nodes.conf.exports")
	log, err := os.ReadFile(path)
	require.NoError(t, err)

	m.source, m.target = m.target, m.source
	m.open()
	require.Equal(t, "OK", m.migrate(m.target.port, migrationPatience, "moved"))
	saveOnce(m.target)
	m.target.kill()
	require.NoError(t, os.WriteFile(path, log, 0o600)) // as after a crash just after the save
	m.target.launch()
	m.target.eventually(patience, "drops the log", func() bool {
		return m.target.state() == "ok" && m.target.try("SAVE") == "OK" && !m.target.hasExportLog()
	})
	require.Equal(t, "1", m.target.try("CLUSTER", "COUNTKEYSINSLOT", 0))
}

func TestSlowSaveDelaysTheHandoffButNotTheClients(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "")
	m.repeat(50, "call('SET', k..i, i)")
	saveOnce(m.source, m.target)
	m.target.set("rdb-key-save-delay", 1_000_000)
	m.export(0)
	m.target.awaitInfo("rdb_bgsave_in_progress", "1")
	// This write is newer than the target's snapshot, and the source has it on disk.
	require.Equal(t, "OK", m.source.try("SET", inSlot0("changed"), "new"))
	saveOnce(m.source)
	require.Equal(t, "replicating", m.source.lastJob("state"))
	m.target.set("rdb-key-save-delay", 0)
	m.source.awaitJob("success")
	crash(m.target)
	m.target.awaitReply("new", "GET", inSlot0("changed"))
}

func TestMoveFailsIfTheTargetCannotSave(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "")
	saveOnce(m.source)
	require.NoError(t, os.MkdirAll(filepath.Join(m.target.dir, "dump.rdb", "occupied"), 0o755))
	m.export(0)
	m.source.awaitJob("failed")
	require.Contains(t, m.source.lastJob("message"), "cannot store the copy")
	require.Equal(t, "old", m.source.try("GET", inSlot0("moved")))
}

func TestMoveBetweenCachesWritesNoSnapshot(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "")
	m.move()
	m.source.eventually(patience, "removes its export log", func() bool { return !m.source.hasExportLog() })
	require.Equal(t, "00", m.source.info("rdb_saves")+m.target.info("rdb_saves"))
}

// The primaries do not persist and never return, so both shards restart from their replicas' files.
func TestReplicasHaveTheMoveOnDisk(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 1, "--save", "")
	from, to := m.replicaOf(m.source), m.replicaOf(m.target)
	from.caughtUp(m.source)
	to.caughtUp(m.target)
	saveOnce(from, to)
	m.move()
	require.Equal(t, "00", m.source.info("rdb_saves")+m.target.info("rdb_saves"))
	require.True(t, from.hasExportLog())
	from.kill()
	to.kill()
	for _, p := range []*process{m.source, m.target} {
		p.kill()
		require.NoError(t, os.RemoveAll(filepath.Join(p.dir, "dump.rdb")))
	}
	for _, p := range []*process{from, to, m.source, m.target} {
		p.launch()
	}
	to.awaitReply("old", "GET", inSlot0("moved"))
	m.awaitHealthy()
	from.awaitInfo("db0", "")
}

func TestMoveNeedsNoSnapshotUnderAnyFsyncPolicy(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--appendonly", "yes", "--appendfsync", "no")
	for _, policy := range []string{"no", "everysec", "always"} {
		m.source.set("appendfsync", policy)
		m.target.set("appendfsync", policy)
		m.move()
		m.source.eventually(patience, "removes its export log", func() bool { return !m.source.hasExportLog() })
		require.Equal(t, "0", m.target.info("rdb_saves"))
		m.source, m.target = m.target, m.source
	}
	crash(m.source, m.target)
	m.source.awaitReply("old", "GET", inSlot0("moved"))
	m.awaitHealthy()
}

func TestMoveWithAPeerOfTheReleaseIsSaved(t *testing.T) {
	t.Parallel()
	proc.EachRelease(t, "0.2.0", func(t *testing.T, version string) {
		m := newSlotMove(t, 0, "--save", "")
		m.target.Argv[0] = proc.ReleaseOf(t, version)
		crash(m.target)
		m.awaitHealthy()
		saveOnce(m.source)
		m.move()
		crash(m.target)
		m.target.awaitReply("old", "GET", inSlot0("moved"))
		m.awaitHealthy()

		require.Equal(t, "OK", m.target.try("SET", inSlot0("moved"), "written by the release"))
		m.source, m.target = m.target, m.source
		m.source.awaitClean()
		m.move()
		m.target.eventually(patience, "has saved the copy", func() bool {
			file, _ := os.ReadFile(filepath.Join(m.target.dir, "dump.rdb"))
			return strings.Contains(string(file), "written by the release")
		})
	})
}

func TestExportLogForgetsSlotsThatReturn(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--save", "")
	saveOnce(m.source)
	m.move()
	m.source.awaitClean()
	require.True(t, m.source.hasExportLog())
	m.run(binary, "cluster", "reshard", m.source.addr(), "--from", m.target.id(), "--to", m.source.id(), "--slots", "10", "--key-by-key", "--yes")
	m.source.awaitReply("old", "GET", inSlot0("moved"))
	m.source.eventually(patience, "removes its export log", func() bool { return !m.source.hasExportLog() })
}
