//go:build integration

package cluster

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestNoNodeReassignsASlotWhoseOwnerHasKeys(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 0, "--cluster-databases", "2", "--cluster-node-timeout", "5000")
	third := m.Nodes[2]
	require.Equal(t, "OK", m.source.DoIn(1, "SET", inSlot0("other"), "v"))
	requireRefusals := func() {
		t.Helper()
		for _, n := range []*proc.Node{m.target, third} {
			require.Contains(t, n.Do("CLUSTER", "SETSLOT", 0, "NODE", m.target.ID), "still holds keys")
			require.Contains(t, n.Do("CLUSTER", "MOVESLOTSRANGE", m.target.ID, 0, 0), "to the owner")
		}
		require.Contains(t, m.redisCLI(1, "MULTI\nCLUSTER SETSLOT 0 NODE "+m.target.ID+"\nEXEC\n"), "ERR The owner of slot 0")
		require.Equal(t, "v", m.source.DoIn(1, "GET", inSlot0("other")))
	}
	requireRefusals()

	m.open()
	requireRefusals()
	require.Equal(t, "1", m.source.DoIn(1, "CLUSTER", "COUNTKEYSINSLOT", 0), "database 0 has not moved yet")
	require.Equal(t, "OK", m.migrate(m.target.Port, proc.Patience, "moved", "deleted", "changed"))
	m.source.Must("CLUSTER", "SETSLOT", 0, "STABLE") // the source would not redirect clients to a moved key
	requireRefusals()
	m.open()

	// The target has most keys of database 0, so redis-cli takes the slot for it with ADDSLOTS.
	out, err := proc.Run("redis-cli", "--cluster", "fix", m.source.Addr(), "--cluster-yes")
	require.Error(t, err, out)
	require.Equal(t, "v", m.source.DoIn(1, "GET", inSlot0("other")))
	m.target.Await("imports again", func() bool { return strings.Contains(m.target.Do("CLUSTER", "NODES"), "[0-<-") })
	require.Equal(t, "old", m.client().Get(t.Context(), inSlot0("moved")).Val())

	m.Tool("fix", m.source.Addr(), "--yes")
	require.Equal(t, "v", m.target.DoIn(1, "GET", inSlot0("other")))
	require.Equal(t, "old", m.target.Do("GET", inSlot0("moved")))

	m.Kill(m.target)
	require.Equal(t, "OK", third.Do("CLUSTER", "SETSLOT", 0, "NODE", third.ID), "an unreachable owner is not asked")
}

func TestRedisCLIReshardMovesAllDatabases(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, 1, "--cluster-databases", "3", "--cluster-node-timeout", "5000")
	const keys = 300
	for i := range keys {
		require.Equal(t, "OK", m.source.DoIn(1+i%2, "SET", inSlot0(strconv.Itoa(i)), i))
	}
	m.MustRun("redis-cli", "--cluster", "reshard", m.source.Addr(), "--cluster-from", m.source.ID, "--cluster-to", m.target.ID,
		"--cluster-slots", "2", "--cluster-yes")
	for i := range keys {
		require.Equal(t, strconv.Itoa(i), m.target.DoIn(1+i%2, "GET", inSlot0(strconv.Itoa(i))))
	}
	m.Tool("check", m.source.Addr())
}

func TestRedisCLIReshardHidesNoKeysDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	m := &slotMove{grid: newGrid(t, 3, "--cluster-databases", "2", "--cluster-node-timeout", "5000")}
	m.source, m.target = m.Nodes[0], m.Nodes[1]
	old := m.source
	old.Stop()
	old.Program = proc.PreviousRelease(t)
	old.In(t.TempDir()).Start()
	m.formCLI(0)
	require.Equal(t, "OK", old.DoIn(1, "SET", inSlot0("other"), "v"))
	reshard := func(from, to *proc.Node) (string, error) {
		return proc.Run("redis-cli", "--cluster", "reshard", from.Addr(), "--cluster-from", from.ID, "--cluster-to", to.ID,
			"--cluster-slots", "1", "--cluster-yes")
	}
	out, err := reshard(old, m.target)
	require.NoError(t, err, out)
	require.Equal(t, "v", m.target.DoIn(1, "GET", inSlot0("other")))

	out, err = reshard(m.target, old)
	require.Error(t, err)
	require.Contains(t, out, "Upgrade the target")
	require.Contains(t, out, "sextant cluster fix")
	require.Equal(t, "v", m.target.DoIn(1, "GET", inSlot0("other")))
}

// Each state leaves the three keys of slot 0 on the source or the target. Another slot of the source has a key in database 1.
func TestRedisCLIFixRepairsSlots(t *testing.T) {
	t.Parallel()
	all := []string{"moved", "deleted", "changed"}
	m := newSlotMove(t, 0, "--cluster-databases", "2", "--cluster-node-timeout", "5000")
	third, client := m.Nodes[2], m.client()
	move := func(keys int) {
		m.open()
		if keys > 0 {
			require.Equal(t, "OK", m.migrate(m.target.Port, proc.Patience, all[:keys]...))
		}
	}
	require.Equal(t, "OK", m.source.DoIn(1, "SET", "b", "v"))
	for _, c := range []struct {
		state   string
		prepare func()
	}{
		{"open, no key moved", func() { move(0) }},
		{"open, one key moved", func() { move(1) }},
		{"open, most keys moved", func() { move(2) }},
		{"open, all keys moved", func() { move(3) }},
		{"only migrating", func() { m.source.Must("CLUSTER", "SETSLOT", 0, "MIGRATING", m.target.ID) }},
		{"only importing", func() { m.target.Must("CLUSTER", "SETSLOT", 0, "IMPORTING", m.source.ID) }},
		{"two importers", func() { move(0); third.Must("CLUSTER", "SETSLOT", 0, "IMPORTING", m.source.ID) }},
		{"stranded on the importer", func() { move(1); m.source.Must("CLUSTER", "SETSLOT", 0, "STABLE") }},
		{"uncovered", func() {
			m.source.Must("CLUSTER", "DELSLOTS", 0)
			for _, n := range m.Nodes {
				n.Await("sees the hole", func() bool { return n.ClusterInfo("cluster_slots_assigned") == "16383" })
			}
		}},
	} {
		c.prepare()
		m.MustRun("sh", "-c", "echo yes | redis-cli --cluster fix "+m.source.Addr()) // --cluster-yes does not cover a slot
		m.Await(c.state+" is repaired", func() bool {
			_, err := proc.Run("redis-cli", "--cluster", "check", m.source.Addr())
			return err == nil && client.Exists(t.Context(), inSlot0(all[0]), inSlot0(all[1]), inSlot0(all[2])).Val() == 3
		})
		if m.target.Do("CLUSTER", "COUNTKEYSINSLOT", 0) == "3" {
			m.source, m.target = m.target, m.source
		}
	}
}
