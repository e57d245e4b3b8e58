//go:build integration

package sim

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/shard"
)

// These tests take a primary through each departure of core's stepdown.go. eachMode fails them if an acknowledged write is lost.

var threeShards = Plan{Primaries: 3, Replicas: 1}

func asCache(timeout core.Mono) func(*Params) {
	return func(p *Params) { p.persistence, p.T = memoryOnly, timeout }
}

// hangStateSave makes p wait for a save of its state file.
func hangStateSave(p *proc) {
	p.hangDisk(core.Never)
	p.disk.hang.blocksWrites = true
	p.admin(core.Admin{Kind: core.AdminSaveConfig})
}

// faultAt injects a fault after d, unless the faults have ended by then. Nothing would end a later fault while the cluster must converge.
func (w *World) faultAt(d core.Mono, inject func()) {
	w.at(d, func() {
		if w.phase == faulty {
			inject()
		}
	})
}

// beginFinalSave runs a shutdown of p up to its final save, which lasts until the test calls exit.
func beginFinalSave(o operator, p *proc, handover bool) {
	tok := p.admin(core.Admin{Kind: core.AdminLeave, Handover: handover, CatchUp: 10 * core.Second})
	o.w.until(20*core.Second, func() bool { _, answered := p.replies[tok]; return answered })
	p.srv.step(shard.Stop{})
}

// pausedFor runs for d, and returns the time in which p held its clients' writes.
func (w *World) pausedFor(p *proc, d core.Mono) (paused core.Mono) {
	for end := w.now + d; w.now < end && w.bad == nil; w.run(10 * ms) {
		if !p.admitsWrites() {
			paused += 10 * ms
		}
	}
	return paused
}

func TestDeparturesLoseNoWrite(t *testing.T) {
	for seed := *simSeed; seed < *simSeed+uint64(seedCount(200, 16)); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { checkDeparture(t, threeShards, seed) })
	}
}

// With this seed, the primary has exited and restarted before its disk is due to hang.
func TestDepartureEndsBeforeItsFault(t *testing.T) {
	shape := threeShards
	shape.Seed = 1799119648000061
	checkDeparture(t, shape, shape.Seed)
}

// checkDeparture runs the departure that seed selects. The replica's link stalls at a random time around it, and so do the disks.
func checkDeparture(t *testing.T, shape Plan, seed uint64) {
	const s = core.Second
	r := stream(seed, forFaults)
	timeout, cause := pick(r, 2*s, 5*s, 15*s), r.n(4)
	stallAt, stallFor, hangAt := r.in(0, 7*timeout), r.in(0, 4*timeout), r.in(0, 2*s)
	if cause != 0 {
		stallAt /= 4
	}
	eachMode(t, shape, asCache(timeout), func(t *testing.T, o operator) {
		w, primary, replica := o.w, o.w.procs[0], o.w.procs[3]
		w.faultAt(stallAt, func() { w.net.stall[primary.i][replica.i] = w.now + stallFor })
		w.run(timeout / 2)
		switch cause {
		case 0:
			hangStateSave(primary)
		case 1:
			w.faultAt(hangAt, func() { hangStateSave(primary) })
			beginFinalSave(o, primary, true)
		case 2:
			replica.hangDisk(w.now + 4*hangAt)
			beginFinalSave(o, primary, true)
		default:
			beginFinalSave(o, primary, false)
		}
		replaced := w.until(15*timeout+20*s, replica.serves)
		require.True(t, replaced || w.p.Strict, w.dump()) // a hung strict primary cannot readmit a replica that it has removed
		primary.endHang()
		if cause != 0 {
			primary.exit(false)
		}
	})
}

func TestPrimaryWithAHungStateSaveWaitsForItsReplica(t *testing.T) {
	eachMode(t, threeShards, asCache(5*core.Second), func(t *testing.T, o operator) {
		w, primary, replica := o.w, o.w.procs[0], o.w.procs[3]
		hangStateSave(primary)
		require.Zero(t, w.pausedFor(primary, 9*w.p.T/2))
		if !w.p.Strict {
			w.net.stall[primary.i][replica.i] = w.now + 8*w.p.T
			require.InDelta(t, int64(5*core.Second), int64(w.pausedFor(primary, 7*w.p.T)), float64(200*ms), "one pause, although the save hangs")
			require.True(t, primary.serves())
		}
		require.True(t, w.until(4*w.p.T, replica.serves), w.dump())
		require.True(t, primary.admitsWrites() && !primary.serves(), "the waiting clients get an error")
	})
}

func TestPrimaryThatHasYieldedServesAgainWithoutAFitReplica(t *testing.T) {
	eachMode(t, threeShards, asCache(5*core.Second), func(t *testing.T, o operator) {
		w, primary, replica := o.w, o.w.procs[0], o.w.procs[3]
		hangStateSave(primary)
		w.tap = func(m *bus.Msg) {
			if req, ok := m.Body.(*bus.LeaseReq); ok && req.Stat.Yielded {
				w.tap = nil
				w.at(0, func() { replica.kill(false) })
			}
		}
		require.True(t, w.until(6*w.p.T, func() bool { return !replica.up }), w.dump())
		require.True(t, w.until(w.p.T, func() bool { return primary.serves() && primary.admitsWrites() }), w.dump())
		o.requireSteady(2*w.p.T, []*proc{primary})
	})
}

func TestPrimaryWhoseSaveFailsIsReplacedAtOnce(t *testing.T) {
	eachMode(t, threeShards, asCache(15*core.Second), func(t *testing.T, o operator) {
		w, primary, replica := o.w, o.w.procs[0], o.w.procs[3]
		primary.disk.full = w.now + 2*w.p.T
		primary.admin(core.Admin{Kind: core.AdminSaveConfig})
		require.True(t, w.until(core.Second, replica.serves), w.dump())
		require.True(t, w.until(core.Second, func() bool { return !primary.up }), "the process ends")
	})
}

func TestReplicaTakesOverDuringTheFinalSave(t *testing.T) {
	const s = core.Second
	for name, tc := range map[string]struct {
		handover            bool
		replicaHang, within core.Mono
	}{
		"the replica's disk pauses": {true, 6 * s, 7 * s},
		"it pauses for longer":      {true, 40 * s, 42 * s},
		"SHUTDOWN NOW":              {false, 0, 3 * s / 2},
	} {
		t.Run(name, func(t *testing.T) {
			eachMode(t, threeShards, func(p *Params) { p.persistence, p.T = savePoints, 15*s }, func(t *testing.T, o operator) {
				w, primary, replica := o.w, o.w.procs[0], o.w.procs[3]
				began := w.now
				replica.hangDisk(w.now + tc.replicaHang)
				beginFinalSave(o, primary, tc.handover)
				require.False(t, replica.serves())
				require.True(t, w.until(began+tc.within-w.now, replica.serves), w.dump())
				primary.exit(true)
			})
		})
	}
}

func TestCancelledStopServesAgainOrFollows(t *testing.T) {
	for after := core.Mono(0); after <= 10*core.Second; after += 2 * core.Second {
		t.Run(fmt.Sprint(after/core.Second, " s"), func(t *testing.T) {
			eachMode(t, threeShards, func(*Params) {}, func(t *testing.T, o operator) {
				w, primary, replica := o.w, o.w.procs[0], o.w.procs[3]
				beginFinalSave(o, primary, false)
				w.run(after)
				o.call(primary, *primary.srv.step(shard.Stay{}).Admin)
				serves := func() bool { return primary.serves() && primary.admitsWrites() }
				follows := func() bool { return replica.serves() && primary.data.link != nil && primary.data.link.up }
				require.True(t, w.until(core.Second, func() bool { return serves() || follows() }), w.dump())
			})
		})
	}
}

func TestStoppingPrimaryWithAHungDiskIsReplaced(t *testing.T) {
	const s = core.Second
	for name, tc := range map[string]struct{ timeout, stallAt, stallFor, within core.Mono }{
		"replica keeps up":       {15 * s, 0, 0, 4 * s},
		"the chart's timeout":    {5 * s, 0, 0, 3 * s / 2},
		"replica is behind":      {15 * s, 0, 40 * s, 70 * s},
		"stall as a lease ends":  {15 * s, 15 * s, 25 * s, 70 * s},
		"short timeout, a stall": {2 * s, 19 * s / 10, 6 * s, 16 * s},
	} {
		t.Run(name, func(t *testing.T) {
			eachMode(t, threeShards, asCache(tc.timeout), func(t *testing.T, o operator) {
				w := o.w
				primary, replica := w.procs[0], w.procs[3]
				primary.hangDisk(core.Never)
				primary.disk.hang.blocksWrites = true
				w.at(tc.stallAt, func() { w.net.stall[primary.i][replica.i] = w.now + tc.stallFor })
				primary.admin(core.Admin{Kind: core.AdminLeave, Handover: true, CatchUp: 10 * s})
				require.True(t, w.until(tc.within, replica.serves), w.dump())
				primary.exit(false)
			})
		})
	}
}

func TestStopThatGivesUpItsHandoverAcceptsNoMoreWrites(t *testing.T) {
	eachMode(t, threeShards, func(*Params) {}, func(t *testing.T, o operator) {
		w, primary, replica := o.w, o.w.procs[0], o.w.procs[3]
		w.net.stall[primary.i][replica.i] = w.now + 2*w.p.T
		w.run(w.p.T / 10)
		tok := primary.admin(core.Admin{Kind: core.AdminLeave, Handover: true})
		w.run(core.Second)
		paused := primary.data.lastWrite
		require.True(t, w.until(2*w.p.T, func() bool { _, ok := primary.replies[tok]; return ok }), w.dump())
		w.run(core.Second) // the shutdown may wait for other things before it holds writes itself
		require.Equal(t, paused, primary.data.lastWrite)
		primary.exit(true)
		primary.start(true)
	})
}

// stopInFinalSave runs SHUTDOWN NOW on p up to its final save, which waits for p's hung disk.
func stopInFinalSave(o operator, p *proc) {
	o.call(p, core.Admin{Kind: core.AdminLeave})
	o.w.run(o.w.p.T / 10) // the state file is saved
	p.hangDisk(core.Never)
	p.srv.step(shard.Stop{})
	p.afterDisk(func() {})
}

func TestPrimaryThatHangsInItsFinalSaveIsReplaced(t *testing.T) {
	const s = core.Second
	for name, tc := range map[string]struct{ timeout, behindFor core.Mono }{
		"default timeout":   {15 * s, 0},
		"short timeout":     {2 * s, 0},
		"replica is behind": {5 * s, 40 * s},
	} {
		t.Run(name, func(t *testing.T) {
			eachMode(t, threeShards, func(p *Params) { p.T = tc.timeout }, func(t *testing.T, o operator) {
				w, primary, replica := o.w, o.w.procs[0], o.w.procs[3]
				w.net.stall[primary.i][replica.i] = w.now + tc.behindFor
				w.run(w.p.T / 2)
				stopInFinalSave(o, primary)
				lastWrite := primary.data.lastWrite
				if w.p.Strict && tc.behindFor > 0 { // the replica has left the in-sync set
					require.False(t, w.until(tc.behindFor/2, replica.serves), w.dump())
				} else {
					require.True(t, w.until(tc.behindFor+3*w.p.T, replica.serves), w.dump())
					require.GreaterOrEqual(t, replica.data.offset, lastWrite)
				}
				primary.endHang()
				primary.exit(true)
			})
		})
	}
}
