//go:build integration

package sim

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// readersPlan moves slots while streams stall, bus links lag and nodes fail over. Every third seed adds its other faults.
func readersPlan(seed uint64) Plan {
	pl := newPlan(seed, 12, func(p *Params) {
		if seed%3 != 0 {
			calmNet(p)
			p.On = [faultKinds]bool{}
			p.FaultEvery = p.T / 3
		}
		migrating(p)
		p.On[faultCrash] = seed%3 != 1
		for _, k := range []faultKind{faultReplStall, faultClog, faultFailover} {
			p.On[k] = true
		}
		p.readers = true
		p.Keys = 8
		p.Encode = false
		p.Strict = seed%2 == 0
		p.InPlace = seed%4 == 0
	})
	pl.Clients = 1
	return pl
}

func TestReadersMissNoLastingKey(t *testing.T) {
	n := seedCount(100, 6)
	total := runSeeds(t, n, readersPlan)
	t.Logf("%d seeds: %d reads, %d handoffs, %d full syncs, %d elections", n, total.replicaReads, total.Handoffs, total.Fulls, total.Elections)
	needManySeeds(t)
	require.Greater(t, total.replicaReads, uint64(1000*n))
	require.Greater(t, total.Handoffs, uint64(n))
	require.Positive(t, total.Elections)
}

// openSlotReadersPlan mixes key-by-key and atomic migrations with failovers and stalled streams.
func openSlotReadersPlan(seed uint64) Plan {
	pl := newPlan(seed, 12, func(p *Params) {
		calmNet(p)
		p.On = [faultKinds]bool{faultMoveSlot: true, faultFailover: true, faultReplStall: true}
		p.FaultEvery = p.T / 3
		p.Migrations, p.readers = true, true
		p.Keys = 8
	})
	pl.Clients = 1
	return pl
}

func TestReadersMissNoKeyOfAnOpenSlot(t *testing.T) {
	runSeeds(t, seedCount(50, 3), openSlotReadersPlan)
}
