//go:build integration

package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
)

// strictPlan is the plan of a seed in strict mode.
func strictPlan(seed uint64) Plan {
	return newPlan(seed, *simLen, func(p *Params) {
		p.Strict, p.InPlace = true, seed%2 == 0
	})
}

// In strict mode nothing that a client was told is ever untrue again.
func TestStrict(t *testing.T) {
	n := seedCount(100, 25)
	total := runSeeds(t, n, strictPlan)
	t.Logf("%d seeds, %d virtual s: %d writes, %d lost, %d elections", n, total.Virtual/core.Second, total.Acked, total.LostWrites, total.Elections)
	needManySeeds(t)
	require.Greater(t, total.Acked, uint64(n*50))
	require.Greater(t, total.Elections, uint64(n/2))
}

// Replicas acknowledge writes that they have not applied.
func TestStrictWithSlowReads(t *testing.T) {
	for name, plan := range map[string]func(uint64) Plan{
		"faults":     strictPlan,
		"handovers":  handPlan,
		"migrations": func(seed uint64) Plan { return newPlan(seed, *simLen, migrating) },
		"units":      func(seed uint64) Plan { return unitPlan(seed, func(*Params) {}) },
	} {
		t.Run(name, func(t *testing.T) {
			runSeeds(t, seedCount(40, 10), func(seed uint64) Plan {
				return inStrictMode(plan(seed)).with(func(p *Params) { p.slowReads = true })
			})
		})
	}
}

// Clients that pause for longer than the node timeout let primaries list their failed replicas as absent.
func TestStrictWithIdleShards(t *testing.T) {
	runSeeds(t, seedCount(100, 25), func(seed uint64) Plan {
		return strictPlan(seed).with(func(p *Params) { p.ClientEvery = 2 * p.T })
	})
}

// Strict mode also holds in small clusters, and while one failover is ordered after the other.
func TestStrictElsewhere(t *testing.T) {
	for name, plan := range map[string]func(uint64) Plan{"handovers": handPlan, "small clusters": smallPlan} {
		t.Run(name, func(t *testing.T) {
			runSeeds(t, seedCount(60, 10), func(seed uint64) Plan { return inStrictMode(plan(seed)) })
		})
	}
}

func inStrictMode(pl Plan) Plan {
	return pl.with(func(p *Params) { p.Strict, p.InPlace = true, pl.Seed%2 == 0 })
}
