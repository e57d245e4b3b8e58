package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/internal/membership/shape"
	"github.com/sextantdb/sextant/store/slot"
)

// ampleMemory holds all the slots of drawSizes.
const ampleMemory = 1 << 20

// drawSizes adds large slots. In half of the runs, the fullest shard is then almost at its limit.
func drawSizes(f *fleet) {
	f.memory.bytes = map[slot.Slot]int64{}
	for range 40 {
		f.memory.bytes[slot.Slot(f.r.n(slot.Count))] = int64(f.r.n(1000))
	}
	var fullest int64
	for _, p := range f.w.primaries() {
		fullest = max(fullest, -f.room(p.view.Shard))
	}
	f.memory.max = pick(f.r, fullest*11/10, ampleMemory)
}

func declareShape(t *testing.T, f *fleet, p *proc, spec shape.Spec) {
	plan := f.shapePlan(p)
	retiring, err := plan.Surplus(p.view, spec)
	require.NoError(t, err)
	changeShape(p, shape.Declare(p.view, plan.Record.Version, spec, 0, retiring), func(bool) {})
}

// Declarations supersede each other while nodes restart in other zones and are cut off. The last one must be reached and then kept, or
// refused for lack of memory.
func TestDeclaredShapeIsReachedDespiteFaults(t *testing.T) {
	for seed := *simSeed; seed < *simSeed+uint64(seedCount(3, 1)); seed++ {
		f := quietFleet(seed, 3, 1, 2, func(p *Params) { p.sharedState, p.ReplicaMigration = true, seed%3 != 0 })
		w := f.w
		require.True(t, f.converge(), w.bad)
		drawSizes(f)
		w.addClients()
		w.phase = faulty
		for i := range 10 {
			switch p := pick(f.r, w.procs...); {
			case !p.up || p.view == nil:
			case i%4 == 0:
				spec := pick(f.r, shape.Spec{Shards: 4, Replicas: 1}, shape.Spec{Shards: 2, Replicas: 1}, shape.Spec{Shards: 2, Replicas: 2, Spares: 2})
				declareShape(t, f, p, spec)
			case f.r.pct(15): // a tool that is killed at once
				changeShape(p, shape.Hold(p.id, f.shapePlan(p).Record.Version), func(bool) {})
			case f.r.pct(60):
				p.crash(keepAll, 0, false)
				p.touched, p.cfg.Zone = w.now+2*w.p.T, fmt.Sprint("zone-", f.r.n(3))
				p.revive(f.r.in(0, 2*w.p.T), true)
			default:
				p.touched = w.now + 2*w.p.T
				for _, q := range w.procs {
					w.net.cutOff(p, q, p.touched)
					w.net.cutOff(q, p, p.touched)
				}
			}
			w.run(f.r.in(w.p.T/2, 3*w.p.T))
		}
		w.run(15 * w.p.T)                                            // until no declaration is pending
		declareShape(t, f, w.procs[0], f.shapePlan(w.procs[0]).Spec) // permits repairs after the last change of zones
		refused := func(plan *shape.Plan) bool {
			return plan.State == shape.Waiting && strings.HasPrefix(plan.Record.Last.Error, shape.ErrNoRoom.Error())
		}
		unsettled := func(p *proc) bool {
			plan := f.shapePlan(p)
			return (plan.State != shape.Settled || !plan.Drained) && !refused(plan)
		}
		settled := w.until(100*core.Second, func() bool { w.run(w.p.T); return !slices.ContainsFunc(w.procs, unsettled) })
		plan, steps := f.shapePlan(w.procs[0]), f.shapeSteps
		require.True(t, settled, "seed %d: %v %+v\n%s", seed, w.bad, plan, w.dump())
		w.run(5 * w.p.T)
		require.Nil(t, w.bad, "seed %d", seed)
		require.Equal(t, steps, f.shapeSteps, "seed %d: a settled cluster takes steps", seed)
		if refused(plan) {
			require.Less(t, f.memory.max, int64(ampleMemory), "seed %d", seed)
			continue
		}
		require.Len(t, w.primaries(), plan.Record.Shards, "seed %d", seed)
		for _, p := range w.primaries() {
			require.GreaterOrEqual(t, len(w.replicasOf(p)), plan.Record.Replicas, "seed %d", seed)
		}
	}
}
