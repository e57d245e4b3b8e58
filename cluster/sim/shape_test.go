package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/internal/membership/shape"
)

// Declarations supersede each other while nodes restart in other zones and are cut off. The last one must be reached, and then kept.
func TestDeclaredShapeIsReachedDespiteFaults(t *testing.T) {
	for seed := *simSeed; seed < *simSeed+uint64(seedCount(3, 1)); seed++ {
		f := quietFleet(seed, 3, 1, 2, func(p *Params) { p.sharedState, p.ReplicaMigration = true, seed%3 != 0 })
		w := f.w
		require.True(t, f.converge(), w.bad)
		w.addClients()
		w.phase = faulty
		for i := range 10 {
			switch p := pick(f.r, w.procs...); {
			case !p.up || p.view == nil:
			case i%4 == 0:
				spec := pick(f.r, shape.Spec{Shards: 4, Replicas: 1}, shape.Spec{Shards: 2, Replicas: 1}, shape.Spec{Shards: 2, Replicas: 2, Spares: 2})
				changeShape(p, shape.Declare(p.view, f.shapePlan(p).Record.Version, spec, 0), func(bool) {})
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
		w.run(15 * w.p.T) // until no declaration is pending
		unsettled := func(p *proc) bool { plan := f.shapePlan(p); return plan.State != shape.Settled || !plan.Drained }
		settled := w.until(100*core.Second, func() bool { w.run(w.p.T); return !slices.ContainsFunc(w.procs, unsettled) })
		plan, steps := f.shapePlan(w.procs[0]), f.shapeSteps
		require.True(t, settled, "seed %d: %v %+v\n%s", seed, w.bad, plan, w.dump())
		w.run(5 * w.p.T)
		require.Nil(t, w.bad, "seed %d", seed)
		require.Equal(t, steps, f.shapeSteps, "seed %d: a settled cluster takes steps", seed)
		require.Len(t, w.primaries(), plan.Record.Shards, "seed %d", seed)
		for _, p := range w.primaries() {
			require.GreaterOrEqual(t, len(w.replicasOf(p)), plan.Record.Replicas, "seed %d", seed)
		}
	}
}
