//go:build integration

package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/formation"
	"github.com/sextantdb/sextant/cluster/topology"
)

func TestSeededFormation(t *testing.T) {
	checkSeeds(t, seedCount(12, 4), seededPlan, runSeeded)
}

// eachFleet runs a scenario on formed clusters with clients, and then requires convergence.
func eachFleet(t *testing.T, shards, replicas, spares int, tune func(*Params), scenario func(*testing.T, *fleet)) {
	for i := range uint64(seedCount(2, 1)) {
		seed := *simSeed + 3*i // from 1: async without host names, then strict with them
		t.Run(fmt.Sprintf("%dx%d+%d/%d", shards, replicas, spares, seed), func(t *testing.T) {
			f := quietFleet(seed, shards, replicas, spares, tune)
			if f.converge() {
				f.w.addClients()
				f.w.run(f.w.p.T)
				scenario(t, f)
				f.converge()
			}
			if r := f.w.result(); r.Violation != nil {
				t.Fatal(report(f.w.plan, r))
			}
		})
	}
}

func requireSeparateZones(t *testing.T, f *fleet) {
	for _, primary := range f.w.primaries() {
		zones := map[string]bool{primary.cfg.Zone: true}
		for _, replica := range f.w.replicasOf(primary) {
			zones[replica.cfg.Zone] = true
		}
		require.Len(t, zones, 1+f.shape.Replicas, "the shard of %s\n%s", primary, f.w.dump())
	}
	require.Len(t, f.w.primaries(), f.shape.Shards)
}

func TestSeededPlacementSeparatesZones(t *testing.T) {
	for _, shape := range [][2]int{{3, 1}, {3, 2}, {1, 2}, {5, 1}} {
		eachFleet(t, shape[0], shape[1], 0, nil, requireSeparateZones)
	}
}

func TestSeededRollingUpdateWithoutVolumesLosesNothing(t *testing.T) {
	for _, shape := range [][2]int{{3, 1}, {1, 2}, {1, 1}} {
		eachFleet(t, shape[0], shape[1], 0, nil, func(t *testing.T, f *fleet) {
			w := f.w
			for _, p := range slices.Backward(w.procs) {
				operator{w, f.r}.call(p, core.Admin{Kind: core.AdminLeave, Handover: true})
				f.wipe(p, false)
				p.start(false)
				require.True(t, w.until(10*w.p.T+w.p.rewriteLimit(), f.ready), "%v %s\n%s", w.bad, f.unready(), w.dump())
			}
			require.Zero(t, w.counts.LostWrites)
			require.Empty(t, w.check.lostAt, "a shard has started cold")
			requireSeparateZones(t, f)
		})
	}
}

func TestSeededNodesFindEachOtherAtNewAddresses(t *testing.T) {
	for _, gated := range []bool{false, true} {
		eachFleet(t, 3, 1, 0, nil, func(_ *testing.T, f *fleet) {
			f.gated = gated
			for _, p := range f.w.procs {
				p.crash(keepAll, 0, true)
				f.move(p)
			}
		})
	}
}

// Enough nodes for a cluster lose their disks while the others are cut off or down.
func TestEmptyNodesFoundNoSecondCluster(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		eachFleet(t, 3, 1, 6, nil, func(t *testing.T, f *fleet) {
			w, survivors := f.w, f.w.primaries()
			for _, primary := range survivors {
				survivors = append(survivors, w.replicasOf(primary)[0])
			}
			empty := slices.DeleteFunc(slices.Clone(w.procs), func(p *proc) bool { return slices.Contains(survivors, p) })
			for _, q := range survivors {
				q.touched = w.now + 10*w.p.T
				if stopped {
					q.crash(keepAll, 0, false)
				}
			}
			for _, p := range empty {
				f.wipe(p, false)
				for _, q := range survivors {
					w.net.cutOff(p, q, w.now+10*w.p.T)
					w.net.cutOff(q, p, w.now+10*w.p.T)
				}
				p.start(false)
			}
			w.run(9 * w.p.T)
			for _, p := range empty {
				require.Equal(t, formation.Forming, f.status[p.i].State)
				require.Zero(t, p.view.Assigned)
			}
		})
	}
}

// A primary is down with its disk intact, and its only replica has lost its own.
func TestEmptyNodeWaitsForDataThatMayReturn(t *testing.T) {
	slowSync := func(p *Params) { p.MaxDataAge, p.ColdGrace, p.FullMin, p.FullMax = 0, 3*p.T, p.T, p.T }
	for _, duringSync := range []bool{false, true} {
		eachFleet(t, 3, 1, 0, slowSync, func(t *testing.T, f *fleet) {
			w := f.w
			primary := w.primaries()[0]
			replica := w.replicasOf(primary)[0]
			f.wipe(replica, false)
			if duringSync {
				replica.start(false)
				require.True(t, w.until(5*w.p.T, func() bool { return replica.data.link != nil }))
			}
			primary.crash(keepAll, 0, false)
			replica.start(false)
			w.run(3 * w.p.ColdGrace)
			require.Zero(t, replica.view.Nodes[replica.view.Me].SlotCount, "the empty node has taken over")
			require.Equal(t, formation.Waiting, f.status[replica.i].State)
			f.converge()
			require.Zero(t, w.counts.LostWrites)
			require.Equal(t, topology.RoleReplica, replica.view.Role)
		})
	}
}

// A node was replaced while it was down, and then starts again with its old disk.
func TestReplacedNodeRejoinsWithItsOldDisk(t *testing.T) {
	eachFleet(t, 3, 1, 0, nil, func(t *testing.T, f *fleet) {
		w := f.w
		p := w.replicasOf(w.primaries()[0])[0]
		old, id := slices.Clone(p.disk.file), p.id
		f.wipe(p, false)
		require.True(t, f.converge(), w.bad)
		f.wipe(p, false)
		delete(w.ids, p.id)
		p.disk.file, p.id, w.ids[id] = old, id, p
	})
}

func TestNodesThatWereForgottenTogetherRejoin(t *testing.T) {
	eachFleet(t, 3, 1, 0, nil, func(t *testing.T, f *fleet) {
		w := f.w
		var restores []func()
		for _, primary := range w.primaries()[:2] {
			p := w.replicasOf(primary)[0]
			old, id := slices.Clone(p.disk.file), p.id
			f.wipe(p, false)
			restores = append(restores, func() {
				f.wipe(p, false)
				delete(w.ids, p.id)
				p.disk.file, p.id, w.ids[id] = old, id, p
			})
		}
		require.True(t, f.converge(), w.bad)
		for _, restore := range restores {
			restore()
		}
	})
}

// rivalFounders lets two nodes that cannot reach each other claim the only shard, while the seed's gossip is slow.
func rivalFounders(seed uint64, omit core.Rule) *Violation {
	f := quietFleet(seed, 1, 1, 1, func(p *Params) { p.Omit, p.T = omit, 4*core.Second })
	w := f.w
	a, b, hub := w.procs[0], w.procs[1], w.procs[2]
	f.seeds = []*proc{hub}
	w.net.cutOff(a, b, w.now+3*w.p.T)
	w.net.cutOff(b, a, w.now+3*w.p.T)
	w.revive()
	w.until(w.p.T, func() bool { return hub.view != nil && len(hub.view.Nodes) == 3 })
	w.net.slow[a.i][hub.i], w.net.slow[b.i][hub.i] = w.now+3*w.p.T, w.now+3*w.p.T
	w.run(3 * w.p.T)
	if w.bad == nil {
		f.converge()
	}
	return w.bad
}

func TestSeedsMustAcceptTheFirstVoters(t *testing.T) {
	for seed := uint64(1); seed <= 20; seed++ {
		require.Nil(t, rivalFounders(seed, 0), "seed %d", seed)
		if v := rivalFounders(seed, core.RuleSeedsAccept); v != nil {
			require.Contains(t, []string{"voter set decided twice", "two first voter sets", "slot map decided twice"}, v.Name)
			return
		}
	}
	t.Fatal("no invariant breaks without the rule")
}
