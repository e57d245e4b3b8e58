package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// keyGroupsPlan returns a plan with several shards. In every other seed, slots also migrate.
func keyGroupsPlan(seed uint64, off groupsRule) Plan {
	for ; ; seed += 1 << 32 {
		pl := newPlan(seed, 12, func(p *Params) {
			migrating(p)
			p.sharedState, p.keyGroups, p.ablateGroups, p.Migrations, p.Encode = true, true, off, seed%2 == 0, false
		})
		pl.Clients = 0
		if pl.Primaries > 1 {
			return pl
		}
	}
}

func TestKeyGroups(t *testing.T) {
	t.Parallel()
	n := seedCount(6, 2)
	total := runSeeds(t, n, func(seed uint64) Plan { return keyGroupsPlan(seed, 0) })
	t.Logf("%d seeds: %d regroupings, %d moves, %d handoffs, %d elections", n, total.regroupings, total.movedKeys, total.Handoffs, total.Elections)
	needManySeeds(t)
	require.Greater(t, total.regroupings, uint64(n))
	// Only some seeds move the key, and any change of the protocol alters which.
	const spareSeeds = 20
	for i := 0; total.movedKeys == 0 && i < spareSeeds; i++ {
		total.add(new(checkPlan(t, keyGroupsPlan(*simSeed+uint64(n+i), 0), runFaults)))
	}
	require.Positive(t, total.movedKeys)
}

// Each search starts at a seed that is known to fail.
func TestKeyGroupRulesAreNeeded(t *testing.T) {
	t.Parallel()
	for off, first := range map[groupsRule]uint64{ruleFenceKeys: 1, ruleCountKeys: 1, ruleFinishCopy: 1, ruleSweepCopies: 21} {
		var found *Violation
		for seed := first; found == nil && seed < first+60; seed += 2 {
			found = Run(keyGroupsPlan(seed, off)).Violation
		}
		require.NotNil(t, found, "rule %d", off)
		require.Equal(t, groupsStranded, found.Name)
	}
}
