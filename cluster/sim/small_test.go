package sim

import "testing"

// smallPlan is a cluster of two, three or four nodes.
func smallPlan(seed uint64) Plan {
	pl := newPlan(seed, 12, func(p *Params) {
		p.FaultEvery = p.T / 2
		p.On[faultCrash] = true
	})
	pl.Primaries, pl.Replicas, pl.Spares, pl.Foreign = 1+int(seed%2), int(seed/2%2), 0, false
	if pl.Primaries == 1 {
		pl.Replicas = 1
	}
	n := pl.Primaries * (1 + pl.Replicas)
	for i := range pl.Faults {
		pl.Faults[i].A, pl.Faults[i].B = pl.Faults[i].A%n, pl.Faults[i].B%n
	}
	return pl
}

// Clusters so small that one node or two decide everything.
func TestSmallClusters(t *testing.T) {
	t.Parallel()
	runSeeds(t, seedCount(300, 30), smallPlan)
}
