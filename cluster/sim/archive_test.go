//go:build integration

package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
)

func archivePlan(seed uint64, off cut.Rule) Plan {
	return unitPlan(seed, func(p *Params) {
		p.archive, p.ablateCut, p.Keys = true, off, 4+int(seed%4)*2
		if off != 0 || seed%5 == 0 {
			calmNet(p)
			p.On, p.Encode, p.FaultEvery = [faultKinds]bool{faultCrash: true}, false, 10*p.T
		}
	})
}

func TestArchiveCuts(t *testing.T) {
	n := seedCount(5, 5)
	total := runSeeds(t, n, func(seed uint64) Plan { return archivePlan(seed, 0) })
	t.Logf("%d seeds, %d histories checked: %d cuts, %d units, %d inherited intents, %d handoffs, %d elections",
		n, total.Histories, total.cuts, total.Units, total.InheritedIntents, total.Handoffs, total.Elections)
	needManySeeds(t)
	require.GreaterOrEqual(t, total.Histories, uint64(n/4))
	require.Greater(t, min(total.cuts, total.Units), uint64(5*n))
	require.Positive(t, min(total.InheritedIntents, total.Handoffs))
}

func TestArchiveAblationsBite(t *testing.T) {
	for rule := cut.RuleIntentsFirst; rule <= cut.RuleCommitted; rule++ {
		seed := uint64(1)
		for ; seed < 200; seed++ {
			if v := Run(archivePlan(seed, rule)).Violation; v != nil && v.Name == badCut {
				t.Logf("rule %d, seed %d: %.150s", rule, seed, v.Error())
				break
			}
		}
		require.Less(t, seed, uint64(200), "no seed needs rule %d", rule)
	}
}
