package sim

import (
	"github.com/sextantdb/sextant/cluster/core"
)

func calmNet(p *Params) { p.SlowPct, p.LossPct, p.DupPct, p.Reorder, p.Bandwidth = 0, 0, 0, false, 0 }

func oneShard(pl *Plan) { pl.Primaries, pl.Replicas, pl.Spares, pl.Foreign = 1, 2, 0, false }

// harshCluster forms three shards with one replica each. Odd seeds use async mode, even seeds strict mode.
func harshCluster(seed uint64, omit core.Rule) operator {
	pl := HarshPlan(seed)
	tune := pl.Tune
	pl.Primaries, pl.Replicas, pl.Tune = 3, 1, func(p *Params) { tune(p); p.Omit = omit }
	return beginOperations(pl, false)
}

// quietFleet is a fleet on a reliable network in which every node is a seed.
func quietFleet(seed uint64, shards, replicas, spares int, tune func(*Params)) *fleet {
	pl := OperatorPlan(seed)
	reliable := pl.Tune
	pl.Primaries, pl.Replicas, pl.Spares = shards, replicas, spares
	pl.Tune = func(p *Params) {
		reliable(p)
		if tune != nil {
			tune(p)
		}
	}
	return newFleet(pl, 1000, seed%2 == 0, *simTrace)
}

// migrating leaves out the two faults that reassign a slot by force, which gives up its keys.
func migrating(p *Params) {
	p.Migrations, p.On[faultMoveSlot], p.On[faultRaceSlots], p.On[faultCrash] = true, false, false, true
}
