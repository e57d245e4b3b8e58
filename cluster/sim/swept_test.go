//go:build integration

package sim

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/store/slot"
)

// A plan's text lacks the parameters and the runner of the test that drew it, so the prefix of its file selects them.
func TestKeptWithTheirParameters(t *testing.T) {
	for prefix, test := range map[string]struct {
		draw func(seed uint64) Plan
		run  runner
	}{
		"batches": {
			func(seed uint64) Plan { return unitPlan(seed, calmNet) },
			func(pl Plan, traced bool) Result { return playBatches(pl, traced, new(batchCounts)) },
		},
		"archive":  {func(seed uint64) Plan { return archivePlan(seed, 0) }, runFaults},
		"copies":   {minCopiesPlan, runFaults},
		"handover": {func(seed uint64) Plan { return inStrictMode(handPlan(seed)) }, runFaults},
		"founders": {FounderPlan, RunFounders},
		"forming":  {FormPlan, RunForming},
		"lone":     {func(seed uint64) Plan { return planFor(ablations["recall-alone"], seed, false) }, runFaults},
		"voters":   {voterChangePlan, runFaults},
		"groups":   {func(seed uint64) Plan { return keyGroupsPlan(seed, 0) }, runFaults},
		"harsh":    {HarshPlan, RunOperations},
		"hung":     {hungDiskPlan, runFaults},
		"outage":   {outagePlan, runOutages},
		"readers":  {openSlotReadersPlan, runFaults},
		"waits":    {func(seed uint64) Plan { return waitsPlan(seed, false) }, runFaults},
		"seeded":   {seededPlan, runSeeded},
		"saves":    {func(seed uint64) Plan { return snapshotPlan(seed, 0) }, runFaults},
		"shared":   {func(seed uint64) Plan { return OperatorPlan(seed).with(func(p *Params) { p.sharedState = true }) }, RunOperations},
		"small":    {smallPlan, runFaults},
		"twins":    {func(seed uint64) Plan { return planFor(ablations["no-lives"], seed, false) }, runFaults},
		"units":    {func(seed uint64) Plan { return unitPlan(seed, func(*Params) {}) }, runFaults},
	} {
		eachKept(t, "testdata/swept/"+prefix+"-*.plan", func(file string, pl Plan) {
			pl.Tune = test.draw(pl.Seed).Tune
			t.Run(filepath.Base(file), func(t *testing.T) { checkPlan(t, pl, test.run) })
		})
	}
}

// A new primary loses a write that no client has seen. Its predecessor holds all others, but is below the voters' floor.
func TestStrictShardBelowTheFloorWaitsForAFormerMember(t *testing.T) {
	pl := outagePlan(2).with(func(p *Params) { p.persistence, p.saveMax, p.LoadMax, p.FsyncAlways = savePoints, 100*p.T, 0, false })
	pl.Primaries, pl.Replicas, pl.Clients = 3, 2, 0
	o := beginOperations(pl, *simTrace)
	w := o.w
	primary, former, successor := w.procs[0], w.procs[3], w.procs[6]
	o.stop(former)
	o.stop(primary)
	w.run(w.p.T / 10)
	successor.data.append(op{})
	successor.data.lastWrite = successor.data.offset
	w.run(w.p.T)
	successor.kill(true)
	successor.start(true)
	primary.start(true)
	o.requireProgress()
	require.Nil(t, w.bad)
	require.Equal(t, former.id, primary.view.Wait.Node, w.dump())
	o.recover()
	require.Nil(t, w.bad)
}

// The successor loses its data before it has sent a floor. Its predecessor has every write, but waits for the former member.
func TestInheritedFloorIsAKnownFailure(t *testing.T) {
	for name, remedy := range map[string]func(o operator, primary, former *proc){
		"start": func(_ operator, _, former *proc) { former.start(true) },
		"takeover": func(o operator, primary, _ *proc) {
			o.call(primary, core.Admin{Kind: core.AdminFailover, Mode: core.FailoverTakeover})
		},
	} {
		t.Run(name, func(t *testing.T) {
			pl := outagePlan(2).with(func(p *Params) { p.persistence, p.saveMax, p.LoadMax, p.FsyncAlways = savePoints, 100*p.T, 0, false })
			pl.Primaries, pl.Replicas, pl.Clients = 3, 2, 0
			o := beginOperations(pl, *simTrace)
			w := o.w
			primary, former, successor := w.procs[0], w.procs[3], w.procs[6]
			primary.data.append(op{})
			primary.data.lastWrite = primary.data.offset
			w.run(w.p.T)
			o.stop(former)
			o.stop(primary)
			w.run(w.p.T / 2)
			successor.kill(true)
			successor.start(true)
			primary.start(true)
			o.requireProgress()
			require.NotNil(t, w.bad)
			require.Equal(t, inheritedFloor, w.bad.Name, w.bad.Text)
			w.bad = nil
			remedy(o, primary, former)
			require.True(t, w.until(5*w.p.T, func() bool { return w.slotsServed() == slot.Count }), w.dump())
			require.Nil(t, w.bad)
			require.Zero(t, w.counts.LostWrites)
		})
	}
}
