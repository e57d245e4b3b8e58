//go:build integration

package sim

import "testing"

// handPlan draws a plan in which operators order one failover after the other while the network breaks and processes stop.
func handPlan(seed uint64) Plan {
	pl := newPlan(seed, 8, func(p *Params) {
		p.FaultEvery = p.T / 4
		for k := range p.On {
			p.On[k] = p.On[k] && whileHanding[faultKind(k)]
		}
		p.On[faultFailover] = true
	})
	pl.Primaries, pl.Replicas, pl.Spares, pl.Foreign = 1+2*int(seed%2), 2, 0, false
	for i := range pl.Faults {
		n := pl.Primaries * (1 + pl.Replicas)
		pl.Faults[i].A, pl.Faults[i].B = pl.Faults[i].A%n, pl.Faults[i].B%n
	}
	return pl
}

var whileHanding = map[faultKind]bool{
	faultForce: true, faultTakeover: true, faultBump: true, faultCrash: true, faultPause: true, faultStuck: true, faultCut: true,
	faultCutBoth: true, faultIsolate: true, faultIsolateOneWay: true, faultSplit: true, faultLinkReset: true, faultClog: true,
	faultReplStall: true, faultSlowFsync: true, faultLossBurst: true,
}

// A planned handover loses no acknowledged write, whatever goes wrong in it, before it and after it.
func TestHandovers(t *testing.T) {
	runSeeds(t, seedCount(100, 20), handPlan)
}
