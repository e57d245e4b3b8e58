//go:build integration

package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
)

func TestAtomicMigration(t *testing.T) {
	n := seedCount(20, 8)
	total := runSeeds(t, n, func(seed uint64) Plan {
		return newPlan(seed, *simLen, func(p *Params) {
			migrating(p)
			p.Strict, p.InPlace = seed%4 != 0, seed%2 == 0
		})
	})
	t.Logf("%d seeds: %d handoffs, %d inherited migrations, %d elections", n, total.Handoffs, total.Inherited, total.Elections)
	needManySeeds(t)
	require.Greater(t, total.Handoffs, uint64(n))
	require.Positive(t, total.Inherited)
}

// snapshotPlan moves slots while whole shards restart from their snapshots. No other fault loses data.
func snapshotPlan(seed uint64, off protocol.Rule) Plan {
	pl := newPlan(seed, 20, func(p *Params) {
		calmNet(p)
		p.On = [faultKinds]bool{faultSlowFsync: true, faultReplStall: true}
		p.Migrations, p.snapshots, p.ablateMove = true, true, off
		p.Strict, p.InPlace, p.ReplicaMigration, p.Encode = true, false, false, false
		p.Keys, p.ClientEvery, p.persistence, p.saveMax = 3, p.T/100, savePoints, p.T/5
	})
	pl.Primaries, pl.Replicas, pl.Spares, pl.Foreign, pl.Clients = 3, int(seed%2), 0, false, 4
	for i := range pl.Faults {
		pl.Faults[i].A %= 3 * (1 + pl.Replicas)
		pl.Faults[i].B %= 3 * (1 + pl.Replicas)
	}
	return pl
}

func TestMigrationWithSnapshots(t *testing.T) {
	n := seedCount(20, 6)
	total := runSeeds(t, n, func(seed uint64) Plan { return snapshotPlan(seed, 0) })
	t.Logf("%d seeds: %d handoffs, %d inherited migrations, %d restarts", n, total.Handoffs, total.Inherited, total.Restarts)
	needManySeeds(t)
	require.Greater(t, total.Handoffs, uint64(n))
	require.Positive(t, total.Inherited)
}

func TestMigrationAblationsBite(t *testing.T) {
	const lost, stale = "saved write lost", "stale key after a move"
	for name, a := range map[string]struct {
		rule   protocol.Rule
		seenAs string
		from   uint64 // the search starts at a seed that is known to show it
	}{
		"no-store":         {protocol.RuleStore, lost, 2},
		"no-replica-store": {protocol.RuleReplicaStore, lost, 21},
		"store-once":       {protocol.RuleStoreAgain, lost, 8},
		"no-export-log":    {protocol.RuleExportLog, stale, 2},
		"no-replica-log":   {protocol.RuleReplicaLog, stale, 1},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := a.from; seed < a.from+200; seed++ {
				if v := Run(snapshotPlan(seed, a.rule)).Violation; v != nil && v.Name == a.seenAs && Run(snapshotPlan(seed, 0)).Violation == nil {
					t.Logf("seed %d: %.200s", seed, v.Error())
					return
				}
			}
			t.Fatal("no seed shows a violation")
		})
	}
}
