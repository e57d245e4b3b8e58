//go:build integration

package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
)

// scenarioRules are rules that decide whether a replica is promoted in one scenario.
var scenarioRules = []struct {
	name     string
	rule     core.Rule
	promoted bool // with the rule
	run      func(t *testing.T, strict bool, omit core.Rule) (o operator, promoted bool)
}{
	{"damaged-primary", core.RuleDamagedPrimary, false, staleReplicaOfDamagedPrimary},
	{"hung-disk", core.RuleHungDisk, true, primaryWithHungDisk},
	{"futile-renewal", core.RuleFutileRenewal, true, primaryInMinority},
}

// Each scenario has the intended outcome with its rule, and the opposite one without it.
func TestRulesDecideTheirScenarios(t *testing.T) {
	for _, c := range scenarioRules {
		for mode, strict := range map[string]bool{"async": false, "strict": true} {
			t.Run(c.name+"/"+mode, func(t *testing.T) {
				o, promoted := c.run(t, strict, 0)
				require.Nil(t, o.w.bad)
				require.Equal(t, c.promoted, promoted, "with the rule")
				_, promoted = c.run(t, strict, c.rule)
				require.NotEqual(t, c.promoted, promoted, "without the rule")
			})
		}
	}
}

// The replica keeps its files but misses writes, and the damage hides the position of the primary's files.
func staleReplicaOfDamagedPrimary(_ *testing.T, strict bool, omit core.Rule) (operator, bool) {
	o := harshCluster(uint64(1+b2i(strict)), omit)
	primary, replica := o.pair()
	replica.crash(keepAll, 0, false)
	o.w.run(3 * o.w.p.T)
	primary.restartDamaged(true)
	replica.start(true)
	return o, o.w.until(15*o.w.p.T, replica.serves)
}

// The primary keeps serving for 4 T behind a save that never completes.
func primaryWithHungDisk(_ *testing.T, strict bool, omit core.Rule) (operator, bool) {
	o := harshCluster(uint64(1+b2i(strict)), omit)
	primary, replica := o.pair()
	primary.disk.slow, primary.disk.slowAtLeast, primary.disk.slowBy = core.Never, 1000*core.Second, 1000*core.Second
	primary.touched = core.Never
	o.choose(func(p *proc) bool { return p != primary && p.serves() }).admin(core.Admin{Kind: core.AdminBumpEpoch})
	o.requireSteady(4*o.w.p.T, o.w.primaries())
	return o, o.w.until(4*o.w.p.T, replica.serves)
}

// The primary reaches only one other voter, and the replica needs that voter for its quorum.
// No client writes, because a strict primary would then propose to remove the replica from the in-sync set.
func primaryInMinority(t *testing.T, strict bool, omit core.Rule) (operator, bool) {
	o := sixNodes(t, func(p *Params) { p.Strict, p.Omit, p.ClientEvery = strict, omit, 1000*core.Second })
	primary, replica := o.w.procs[0], o.w.procs[3]
	o.cut(func(x, y *proc) bool { return x == primary && y != o.w.procs[1] || x == replica && y.i > 3 })
	return o, o.w.until(4*o.w.p.T, replica.serves)
}
