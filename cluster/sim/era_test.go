//go:build integration

package sim

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
)

// withLostMajority has most of the primaries away for long: ended, stopped, or alive behind a partition. Their replicas are told to take over,
// soon one after the other; a third of the time a partition divides them as well. Half of the seeds have other faults too.
func withLostMajority(pl *Plan) {
	p := pl.params()
	r := stream(pl.Seed, forFaults+200)
	kind := pick(r, faultCrash, faultPause, faultSplit)
	away := pl.Primaries*3/4 + 1 // primaries hold two thirds of the votes
	from, long := p.T/2, r.in(8*p.T, 12*p.T)
	var fs []Fault
	side := make([]int, 2*pl.Primaries)
	halves := r.pct(33)
	for i := range side {
		if i >= away && !(i >= pl.Primaries && r.pct(10)) {
			side[i] = 1 + b2i(halves && r.pct(50))
		} else if i < away && kind != faultSplit {
			fs = append(fs, Fault{At: from + core.Mono(i), Kind: kind, A: i, Dur: long, X: 1})
		}
		for k := range i {
			if side[k] != side[i] && (kind == faultSplit || side[k]*side[i] != 0) {
				fs = append(fs, Fault{At: from, Kind: faultCutBoth, A: k, B: i, Dur: long})
			}
		}
	}
	at := from + r.in(p.T/2, 5*p.T)
	for i := range away {
		fs = append(fs, Fault{At: at, Kind: faultTakeover, A: pl.Primaries + i, Dur: 1})
		at += pick(r, 0, p.T/100, p.T/10, 2*p.T)
	}
	if pl.Seed%2 == 0 {
		for _, f := range pl.Faults {
			if f.At > from+2*p.T {
				fs = append(fs, f)
			}
		}
	}
	pl.Faults, pl.Length = fs, 16*p.T
}

// Most voters are gone for longer than a failover can wait, and an operator says to go on without them: there are new voters and leaders,
// and one cluster when the old ones come back.
func TestLostMajority(t *testing.T) {
	begun, several, n := 0, 0, seedCount(100, 30)
	for seed := *simSeed; seed < *simSeed+uint64(n); seed++ {
		pl := newPlan(seed, 12, func(p *Params) { p.On[faultTakeover], p.FaultEvery = true, 2*p.T })
		pl.Primaries, pl.Replicas, pl.Spares, pl.Foreign = 3+2*int(seed/2%2), 1, 0, false
		for i := range pl.Faults {
			pl.Faults[i].A %= 2 * pl.Primaries
			pl.Faults[i].B %= 2 * pl.Primaries
		}
		withLostMajority(&pl)
		var w *World
		checkPlan(t, pl, func(pl Plan, traced bool) Result {
			w = play(pl, traced)
			return w.result()
		})
		eras, orders := map[uint64]bool{}, 0
		for k := range w.check.sets {
			eras[core.Era(k.ver)] = true
		}
		for _, f := range pl.Faults {
			orders += b2i(f.Kind == faultTakeover)
		}
		begun += b2i(len(eras) > 1)
		several += b2i(len(eras) > 2)
		assert.LessOrEqual(t, len(eras)-1, 2*orders, "seed %d", seed)
	}
	t.Logf("of %d clusters %d began a new era, %d several", n, begun, several)
	needManySeeds(t)
	require.Greater(t, begun, n/2)
	require.NotZero(t, several)
}
