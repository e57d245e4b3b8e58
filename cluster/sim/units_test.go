//go:build integration

package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/endpoint/txn"
)

// unitPlan runs cross-shard units on three shards while slots move. Most seeds leave out the faults that give up data by design,
// after which only invariant 28 can be checked.
func unitPlan(seed uint64, tune func(*Params)) Plan {
	pl := newPlan(seed, 20, func(p *Params) {
		p.Migrations = true
		if seed%8 != 0 {
			migrating(p)
			p.On[faultTakeover] = false
		}
		p.Units, p.Strict, p.InPlace, p.Keys = true, seed%3 != 1, seed%2 == 0, min(p.Keys, 16)
		p.ClientEvery = max(p.ClientEvery, p.T/30)
		tune(p)
	})
	pl.Primaries, pl.Replicas, pl.Foreign = 3, 1+int(seed%5)/3, false
	for i := range pl.Faults {
		pl.Faults[i].A %= 3*(1+pl.Replicas) + pl.Spares
		pl.Faults[i].B %= 3*(1+pl.Replicas) + pl.Spares
	}
	return pl
}

func TestCrossShardUnits(t *testing.T) {
	n := seedCount(24, 6)
	total := runSeeds(t, n, func(seed uint64) Plan { return unitPlan(seed, func(*Params) {}) })
	t.Logf("%d seeds, %d histories checked: %d units, %d in doubt, %d inherited intents, %d handoffs, %d elections",
		n, total.Histories, total.Units, total.UnitsInDoubt, total.InheritedIntents, total.Handoffs, total.Elections)
	needManySeeds(t)
	require.Greater(t, total.Units, uint64(10*n))
	require.GreaterOrEqual(t, total.Histories, uint64(n/4))
	require.Positive(t, total.InheritedIntents)
	require.Positive(t, total.Handoffs)
	require.Greater(t, total.ValidatedReads, uint64(5*n))
}

// The search starts at a seed that showed the violation when it was recorded, and continues if the protocol has changed.
// RuleCommitAbort matters only in async mode, where other faults hide it, so package txn has its ablation.
func TestUnitAblationsBite(t *testing.T) {
	for name, a := range map[string]struct {
		rule txn.Rule
		read readRule
		from uint64
	}{
		"commands-do-not-wait":  {0, 0, 2},
		"no-exclusion":          {txn.RuleExclusion, 0, 2},
		"no-confirm":            {txn.RuleConfirm, 0, 11},
		"no-intent-commit":      {txn.RuleCommitIntent, 0, 2},
		"no-decision-commit":    {txn.RuleCommitDecision, 0, 6},
		"no-apply-commit":       {txn.RuleCommitApply, 0, 2},
		"any-node-aborts":       {txn.RuleOwnerAborts, 0, 7},
		"any-node-applies":      {txn.RuleOwnerApplies, 0, 17},
		"no-release-on-abort":   {txn.RuleReleaseOnAbort, 0, 8},
		"no-inherit":            {txn.RuleInherit, 0, 11},
		"held-slots-move":       {txn.RuleKeepSlots, 0, 5},
		"home-slots-move":       {txn.RuleKeepHome, 0, 119},
		"reads-ignore-versions": {0, readComparesVersions, 2},
		"reads-ignore-holds":    {0, readRespectsHolds, 116},
		"no-epoch":              {txn.RuleEpoch, 0, 11},
	} {
		t.Run(name, func(t *testing.T) {
			plan := func(seed uint64, ablate bool) Plan {
				return unitPlan(seed, func(p *Params) {
					calmNet(p)
					p.On, p.Encode = [faultKinds]bool{faultCrash: true}, false
					p.FaultEvery = 10 * p.T
					if ablate {
						p.ablateUnit, p.ablateRead, p.ablateUnitWait = a.rule, a.read, a.rule == 0 && a.read == 0
					}
				})
			}
			for seed := a.from; seed < a.from+uint64(seedCount(500, 500)); seed++ {
				v := Run(plan(seed, true)).Violation
				if v != nil && (v.Name == unitTorn || v.Name == unitReordered) {
					if soak {
						require.Nil(t, Run(plan(seed, false)).Violation, "seed %d fails with the rule too", seed)
					}
					t.Logf("seed %d: %.200s", seed, v.Error())
					return
				}
			}
			t.Fatal("no seed shows a violation")
		})
	}
}
