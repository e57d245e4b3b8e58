//go:build integration

package sim

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/recovery/standby"
)

func TestPromotions(t *testing.T) {
	n, killed := seedCount(8, 8), map[standby.Op]int{}
	var generations, elections int
	for seed := range uint64(n) {
		g, e, err := playPromotions(*simSeed+seed, 0, killed)
		require.NoError(t, err, "seed %d", *simSeed+seed)
		generations, elections = generations+int(g), elections+int(e)
	}
	t.Logf("%d generations, %d elections; tools killed after each step: %v", generations, elections, killed)
	needManySeeds(t)
	require.Greater(t, min(generations, elections), 5*n)
	for op := standby.Prepare; op <= standby.Activate; op++ {
		require.Positive(t, killed[op], "step %d", op)
	}
}

// Each search starts at a seed that is known to fail.
func TestPromotionsNeedEachRule(t *testing.T) {
	for rule, seed := range map[fencingRule]uint64{ruleJournalRole: 5, ruleAwaitDrain: 3, ruleCompareRole: 28} {
		for end := seed + 200; ; seed++ {
			require.Less(t, seed, end, "no seed needs rule %d", rule)
			if _, _, err := playPromotions(seed, rule, map[standby.Op]int{}); errors.Is(err, errTwoWritable) {
				t.Logf("rule %d, seed %d: %v", rule, seed, err)
				break
			}
		}
	}
}
