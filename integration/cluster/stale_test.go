//go:build integration

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

// The source restarts from a snapshot that still has the keys of slot 0.
func TestFixDropsReloadedKeysOnlyIfTheOwnerHasReceivedThem(t *testing.T) {
	t.Parallel()
	receipt := func(m *slotMove) string { return m.target.Do("CLUSTER", "LOCALSTATE", "RECEIPTS") }
	finish := func(m *slotMove) {
		m.open()
		m.finish()
		m.target.Await("has a receipt", func() bool { return strings.HasSuffix(receipt(m), " 0]") })
		m.target.Must("DEL", inSlot0("deleted"))
	}
	restart := func(m *slotMove, n *proc.Node) {
		m.Kill(n)
		n.Start()
		m.awaitServing(n)
	}
	const dropped, returned = "[old (nil) old]", "[old old old]"
	for name, c := range map[string]struct {
		move func(*slotMove)
		want string
	}{
		"the owner has kept running": {finish, dropped},
		"the owner has restarted with the keys": {func(m *slotMove) {
			finish(m)
			m.target.Must("SAVE")
			restart(m, m.target)
		}, dropped},
		"the owner has restarted without the keys": {func(m *slotMove) {
			finish(m)
			restart(m, m.target)
		}, returned},
		"the owner has lost keys during the move": {func(m *slotMove) {
			m.open()
			require.Equal(m.T, "OK", m.migrate(m.target.Port, proc.Patience, "moved", "deleted", "changed"))
			restart(m, m.target)
			m.open()
			m.finish()
		}, returned},
		"the keys have never moved": {func(m *slotMove) {
			m.open()
			m.target.Must("CLUSTER", "DELSLOTS", 0)
			m.target.Must("CLUSTER", "ADDSLOTS", 0)
		}, returned},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newSlotMove(t, 0, "--appendonly", "no", "--save", "3600 1", "--cluster-node-timeout", "5000")
			m.source.Must("SAVE")
			m.target.Must("SAVE")
			c.move(m)
			restart(m, m.source)
			m.source.Await("has marked the slot", func() bool { return strings.Contains(m.source.Do("CLUSTER", "NODES"), "[0-<-") })
			m.AwaitReady()
			m.Tool("fix", m.source.Addr(), "--yes")
			require.Equal(t, c.want, m.target.Do("MGET", inSlot0("moved"), inSlot0("deleted"), inSlot0("changed")))
			require.Equal(t, "0", m.source.Do("DBSIZE"))
		})
	}
}

func TestFixReturnsTheOnlyCopyOfAKeyDespiteAReceipt(t *testing.T) {
	t.Parallel()
	move := func(m *slotMove) {
		m.open()
		m.finish()
		m.target.Await("has a receipt", func() bool { return strings.HasSuffix(m.target.Do("CLUSTER", "LOCALSTATE", "RECEIPTS"), " 0]") })
	}
	restart := func(m *slotMove, whileDown func()) {
		m.Kill(m.source)
		whileDown()
		m.source.Start()
		m.awaitServing(m.source)
		m.AwaitReady()
	}
	moveBack := func(m *slotMove) {
		m.source.Await("imports the slot", func() bool { return m.source.Do("CLUSTER", "SETSLOT", 0, "IMPORTING", m.target.ID) == "OK" })
		m.target.Must("MIGRATE", "127.0.0.1", m.source.Port, inSlot0("moved"), 0, proc.Patience.Milliseconds(), "REPLACE")
	}
	for name, history := range map[string]func(*slotMove){
		"it moved back": func(m *slotMove) {
			restart(m, func() {})
			move(m)
			moveBack(m)
		},
		"it moved back before a restart": func(m *slotMove) {
			move(m)
			moveBack(m)
			m.source.Must("SAVE")
			restart(m, func() {})
		},
		"it moved back after a restart": func(m *slotMove) {
			move(m)
			restart(m, func() {})
			moveBack(m)
		},
		"it was written later, and the owner has reloaded an old receipt": func(m *slotMove) {
			restart(m, func() {})
			move(m)
			m.target.Must("CLUSTER", "FLUSHSLOT", 0)
			m.target.Must("SAVE")
			snapshot := m.target.ReadFile("dump.rdb")
			m.source.Await("owns the slot", func() bool { return m.source.Do("CLUSTER", "SETSLOT", 0, "NODE", m.source.ID) == "OK" })
			m.source.MustRetry("SET", inSlot0("moved"), "old")
			m.target.Await("has lost the slot", func() bool { return strings.HasPrefix(m.target.Do("GET", inSlot0("moved")), "-MOVED") })
			m.open()
			m.target.Must("CLUSTER", "DELSLOTS", 0)
			m.target.Must("CLUSTER", "ADDSLOTS", 0)
			m.Kill(m.target)
			m.target.WriteFile("dump.rdb", snapshot)
			m.target.Start()
			m.awaitServing(m.target)
			m.AwaitReady()
		},
		"its file was missing during the move": func(m *slotMove) {
			file := filepath.Join(m.source.Dir, "dump.rdb")
			restart(m, func() { require.NoError(m.T, os.Rename(file, file+".aside")) })
			move(m)
			restart(m, func() { require.NoError(m.T, os.Rename(file+".aside", file)) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newSlotMove(t, 0, "--appendonly", "no", "--save", "3600 1", "--cluster-node-timeout", "5000")
			m.source.Must("SAVE")
			history(m)
			m.source.Await("has marked the slot", func() bool { return strings.Contains(m.source.Do("CLUSTER", "NODES"), "[0-<-") })
			m.Tool("fix", m.source.Addr(), "--yes", "--replace")
			require.Equal(t, "old", m.target.Do("GET", inSlot0("moved")))
		})
	}
}
