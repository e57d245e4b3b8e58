//go:build integration

package sim

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/store/slot"
)

// hungDiskPlan turns a third of a seed's faults into hung disks. Seeds also differ in slot moves and in having a witness.
func hungDiskPlan(seed uint64) Plan {
	witness := seed%3 == 0
	pl := newPlan(seed, 15, func(p *Params) {
		p.Strict = seed%2 == 0
		p.FsyncAlways = seed%4 < 2
		p.On[faultFailover] = true
		if seed%3 == 1 {
			migrating(p)
		}
		if witness { // the other faults assume that every node can hold data
			calmNet(p)
			p.witness, p.AutoVoters = true, true
			p.On = [faultKinds]bool{faultCrash: true, faultCrashStale: true, faultPause: true, faultCut: true, faultFailover: true}
		}
	})
	if witness {
		pl.Primaries, pl.Replicas, pl.Spares = 1, 1, 1
		pl.Foreign = false
	}
	nodes := pl.Primaries*(1+pl.Replicas) + pl.Spares
	for i := range pl.Faults {
		f := &pl.Faults[i]
		f.A, f.B = f.A%nodes, f.B%nodes
		if i%3 == 0 {
			f.Kind = faultHungDisk
		}
	}
	return pl
}

func TestHungDisks(t *testing.T) {
	total := runSeeds(t, seedCount(100, 12), hungDiskPlan)
	needManySeeds(t)
	require.Positive(t, total.Elections)
	require.Positive(t, total.Handovers)
}

// eachMode runs a scenario in async and strict mode, on a cluster that must keep every acknowledged write and converge afterwards.
func eachMode(t *testing.T, shape Plan, tune func(*Params), scenario func(*testing.T, operator)) {
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			shape.Seed, shape.Clients = cmp.Or(shape.Seed, *simSeed), 2
			shape.Tune = func(p *Params) {
				*p = calmParams()
				p.T, p.ReplTimeout = 5*core.Second, 60*core.Second
				p.MaxDataAge, p.ClientEvery = 10*p.T, 50*ms
				p.Strict, p.FsyncAlways, p.ReplicaMigration = strict, false, false
				p.witness = shape.Spares > 0
				tune(p)
			}
			w := newWorld(shape, *simTrace)
			for range shape.Primaries*(1+shape.Replicas) + shape.Spares {
				w.add().start(false)
			}
			require.True(t, w.form(), w.bad)
			w.phase, w.home = faulty, w.procs[0].view.Cluster
			w.addClients()
			w.run(w.p.T)
			scenario(t, operator{w, stream(shape.Seed, forFaults)})
			w.heal()
			if r := w.result(); r.Violation != nil {
				t.Fatal(report(shape, r))
			}
			require.Zero(t, w.counts.LostWrites)
		})
	}
}

func syncAlways(p *Params) { p.FsyncAlways, p.persistence = true, appendOnly }

// reportsSlowDisk reports whether observer sees p's disk as stalled.
func reportsSlowDisk(observer, p *proc) bool {
	v := observer.m.View()
	i, known := v.Find(p.id)
	return known && v.Nodes[i].DiskStalled
}

func TestPrimaryWhoseRepliesWaitForAHungDiskIsReplaced(t *testing.T) {
	for name, shape := range map[string]Plan{"three shards": {Primaries: 3, Replicas: 1}, "witness": {Primaries: 1, Replicas: 1, Spares: 1}} {
		t.Run(name, func(t *testing.T) {
			eachMode(t, shape, syncAlways, func(t *testing.T, o operator) {
				w := o.w
				primary, replica := w.procs[0], w.procs[shape.Primaries]
				primary.hangDisk(core.Never)
				o.requireSteady(w.p.T/2, []*proc{primary})
				require.True(t, w.until(3*w.p.T/2, replica.serves), w.dump())
			})
		})
	}
}

func TestHandoverAvoidsAReplicaWithAHungDisk(t *testing.T) {
	for _, hungFor := range []core.Mono{0, 15 * core.Second} {
		for sick := 1; sick <= 2; sick++ {
			t.Run(fmt.Sprintf("n%d hung for %d s", sick, hungFor/core.Second), func(t *testing.T) {
				eachMode(t, Plan{Primaries: 1, Replicas: 2}, func(*Params) {}, func(t *testing.T, o operator) {
					w := o.w
					primary, healthy := w.procs[0], w.procs[3-sick]
					w.procs[sick].hangDisk(core.Never)
					w.run(hungFor)
					primary.admin(core.Admin{Kind: core.AdminLeave, Handover: true, CatchUp: 2 * w.p.T})
					var paused core.Mono
					for end := w.now + w.p.T; w.now < end && w.bad == nil && !healthy.serves(); w.run(ms) {
						if !primary.serves() || !primary.admitsWrites() {
							paused += ms
						}
					}
					require.True(t, healthy.serves(), w.dump())
					require.Less(t, paused, 200*ms)
					primary.exit(true)
				})
			})
		}
	}
}

func TestFailoverCommandOnAHungReplicaPausesNoWrite(t *testing.T) {
	eachMode(t, Plan{Primaries: 3, Replicas: 1}, func(*Params) {}, func(t *testing.T, o operator) {
		w := o.w
		primary, replica := w.procs[0], w.procs[3]
		replica.hangDisk(core.Never)
		replica.admin(core.Admin{Kind: core.AdminFailover})
		require.False(t, w.until(3*w.p.T, func() bool { return !primary.serves() || !primary.admitsWrites() }))
		replica.endHang()
		o.requireSteady(w.p.T, []*proc{primary})
	})
}

func TestHungDiskOfAnyRoleIsReportedAndCostsACacheNothing(t *testing.T) {
	cache := func(p *Params) { p.persistence = memoryOnly }
	for name, sick := range map[string][]int{"primary": {0}, "replica": {1}, "witness": {2}, "all": {0, 1, 2}} {
		t.Run(name, func(t *testing.T) {
			eachMode(t, Plan{Primaries: 1, Replicas: 1, Spares: 1}, cache, func(t *testing.T, o operator) {
				w := o.w
				for _, i := range sick {
					w.procs[i].hangDisk(core.Never)
				}
				o.requireSteady(8*w.p.T, w.procs[:1])
				for i, p := range w.procs {
					require.Equal(t, slices.Contains(sick, i), reportsSlowDisk(w.procs[(i+1)%3], p), p.String())
				}
				require.Equal(t, slot.Count, w.slotsServed())
				require.True(t, w.procs[0].insp.Rec.Has(bus.NewMember(w.procs[1].id, w.procs[1].insp.Inc)))
			})
		})
	}
}

// The pings that wait for the hung save arrive after the heartbeats that have overtaken them.
func TestRecoveredDiskReportsNoOutdatedPosition(t *testing.T) {
	eachMode(t, Plan{Primaries: 3, Replicas: 1}, func(*Params) {}, func(t *testing.T, o operator) {
		w := o.w
		replica := w.procs[3]
		var offsets []int64
		w.tap = func(msg *bus.Msg) {
			if ping, ok := msg.Body.(*bus.Ping); ok && msg.From == replica.id {
				offsets = append(offsets, ping.Stat.Offset)
			}
		}
		replica.hangDisk(core.Never)
		w.procs[1].admin(core.Admin{Kind: core.AdminBumpEpoch}) // the replica must save its vote
		w.run(2 * w.p.T)
		require.NotZero(t, replica.unsaved)
		replica.endHang()
		w.run(w.p.T)
		require.Less(t, offsets[0], offsets[len(offsets)-1])
		require.True(t, slices.IsSorted(offsets), "%v", slices.Compact(slices.Clone(offsets)))
	})
}
