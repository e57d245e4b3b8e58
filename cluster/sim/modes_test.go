//go:build integration

package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestModeSwitches(t *testing.T) {
	for name, plan := range map[string]func(uint64) Plan{
		"faults":     strictPlan,
		"handovers":  handPlan,
		"migrations": func(seed uint64) Plan { return newPlan(seed, *simLen, migrating) },
		"units":      func(seed uint64) Plan { return unitPlan(seed, func(*Params) {}) },
	} {
		t.Run(name, func(t *testing.T) {
			n := seedCount(40, 10)
			total := runSeeds(t, n, func(seed uint64) Plan {
				return plan(seed).with(func(p *Params) {
					p.Strict, p.switchModes, p.InPlace, p.slowReads = false, true, seed%2 == 0, seed%3 == 0
				})
			})
			needManySeeds(t)
			require.Greater(t, total.Switches, uint64(n*10))
		})
	}
}
