package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/formation"
	"github.com/sextantdb/sextant/cluster/membership/shape"
	"github.com/sextantdb/sextant/cluster/topology"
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

func drawSpec(f *fleet) shape.Spec {
	return pick(f.r, shape.Spec{Shards: 4, Replicas: 1}, shape.Spec{Shards: 2, Replicas: 1}, shape.Spec{Shards: 2, Replicas: 2, Spares: 2})
}

func running(f *fleet) []*proc {
	return slices.DeleteFunc(slices.Clone(f.w.procs), func(p *proc) bool { return !p.up || p.view == nil })
}

// refused reports whether the shards lack room for the shape, or for a repair of zones without a spare node.
func refused(plan *shape.Plan) bool {
	needsSpare := plan.Drained && strings.HasPrefix(plan.Next, "wait for a spare node, because")
	return plan.State == shape.Waiting && (plan.NoRoom || needsSpare)
}

// awaitShape requires that the declared shape is reached or refused.
func awaitShape(t *testing.T, f *fleet) *shape.Plan {
	w := f.w
	unsettled := func(p *proc) bool {
		plan := f.shapePlan(p)
		return (plan.State != shape.Settled || !plan.Drained) && !refused(plan)
	}
	settled := w.until(100*core.Second+50*w.p.T, func() bool { w.run(w.p.T); return !slices.ContainsFunc(running(f), unsettled) })
	plan := f.shapePlan(running(f)[0])
	require.True(t, settled, "%v %+v\n%s", w.bad, plan, w.dump())
	return plan
}

// restartsAndPartitions has declarations supersede each other while nodes restart in other zones and are cut off.
func restartsAndPartitions(t *testing.T, f *fleet) {
	w := f.w
	for i := range 10 {
		switch p := pick(f.r, running(f)...); {
		case i%4 == 0:
			declareShape(t, f, p, drawSpec(f))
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
	w.run(15 * w.p.T) // until no declaration is pending
}

// declareDuringAHold requires that no slot moves while a tool holds the shape.
func declareDuringAHold(t *testing.T, f *fleet) {
	w, holder, held := f.w, pick(f.r, running(f)...), false
	f.leases[holder] = shapeLease{holder.life, shape.Activity{Holding: true}}
	changeShape(holder, shape.Hold(holder.id, f.shapePlan(holder).Record.Version), func(ok bool) { held = ok })
	require.True(t, w.until(10*w.p.T, func() bool { return held }))
	before, spec := map[bus.ShardID]slot.Set{}, shape.Spec{Shards: 2, Replicas: 1, Spares: 4}
	for _, p := range w.primaries() {
		before[p.view.Shard] = f.slotsOf(p.view.Shard)
	}
	if len(before) == spec.Shards {
		spec = shape.Spec{Shards: 4, Replicas: 1}
	}
	declareShape(t, f, pick(f.r, running(f)...), spec)
	w.run(10*core.Second + 5*w.p.T)
	for shard, slots := range before {
		require.True(t, slots == f.slotsOf(shard), "slots have moved during a hold")
	}
	delete(f.leases, holder)
}

// stopAShard has all copies of a shard announce a stop. They must soon learn that the shard is safe or does not fit, and then restart.
func stopAShard(t *testing.T, f *fleet) {
	w := f.w
	primary := pick(f.r, w.primaries()...)
	copies := append(w.replicasOf(primary), primary)
	for _, p := range copies {
		f.leases[p] = shapeLease{p.life, shape.Activity{Stopping: true}}
	}
	var plan *shape.Plan
	decided := w.until(100*core.Second, func() bool {
		w.run(w.p.T)
		plan = f.shapePlan(primary)
		return plan.Stopping && (!plan.Needed || plan.Unfit || plan.Successor != nil)
	})
	require.True(t, decided, "%+v\n%s", plan, w.dump())
	if !plan.Needed {
		require.True(t, new(f.slotsOf(primary.view.Shard)).Empty() || primary.view.Role != topology.RolePrimary, "the shard stops with its slots")
	}
	for _, p := range copies {
		p.crash(keepAll, 0, false)
		p.touched = w.now + 2*w.p.T
		p.revive(f.r.in(0, 2*w.p.T), true)
	}
	w.run(5 * w.p.T)
}

// replaceAMachine ends a node for good, and starts one with another name.
func replaceAMachine(t *testing.T, f *fleet) {
	w := f.w
	dead := pick(f.r, slices.DeleteFunc(running(f), func(p *proc) bool { return !w.spared(p) })...)
	dead.crash(keepAll, 0, true)
	dead.retired = true
	p := w.add()
	p.cfg.Seeded, p.cfg.Zone = true, dead.cfg.Zone
	if f.named {
		p.cfg.Host = fmt.Sprint("pod-", p.i)
	}
	f.status, f.wiped = append(f.status, formation.Status{}), append(f.wiped, false)
	f.drive(p, &seeder{})
	p.start(false)
	require.True(t, w.until(100*core.Second, func() bool { return f.status[p.i].State == formation.Member }), w.dump())
	w.run(5 * w.p.T)
	declareShape(t, f, p, drawSpec(f))
}

// After each operation, the declared shape must be reached and then kept, or refused for lack of memory.
func TestDeclaredShapeIsReachedDespiteFaults(t *testing.T) {
	for seed := *simSeed; seed < *simSeed+uint64(seedCount(3, 1)); seed++ {
		reachShapes(t, seed)
	}
}

// In these seeds a machine is replaced while a smaller shape has no room. The dead node must retire, not its replacement.
func TestReplacementStaysAfterARefusedShape(t *testing.T) {
	t.Parallel()
	reachShapes(t, 4410024)
	reachShapes(t, 4410042)
}

func TestRepairOfZonesWithoutRoomWaitsForASpare(t *testing.T) { reachShapes(t, 7200032) }

func reachShapes(t *testing.T, seed uint64) {
	t.Log("seed", seed)
	f := quietFleet(seed, 3, 1, 2, func(p *Params) { p.sharedState, p.ReplicaMigration = true, seed%3 != 0 })
	w := f.w
	require.True(t, f.converge(), w.bad)
	drawSizes(f)
	w.addClients()
	w.phase, f.leases = faulty, shapeLeases{}
	var plan *shape.Plan
	for left := []func(*testing.T, *fleet){restartsAndPartitions, declareDuringAHold, stopAShard, replaceAMachine}; len(left) > 0; {
		next := f.r.n(len(left))
		left[next](t, f)
		left = slices.Delete(left, next, next+1)
		w.run(2 * w.p.T)
		entry := running(f)[0]
		if record := f.shapePlan(entry).Record; record.Version > 0 {
			declareShape(t, f, entry, record.Spec) // permits repairs after a change of zones
		}
		plan = awaitShape(t, f)
	}
	steps := f.shapeSteps
	w.run(5 * w.p.T)
	require.Nil(t, w.bad, "seed %d", seed)
	require.Equal(t, steps, f.shapeSteps, "seed %d: a settled cluster takes steps", seed)
	if refused(plan) {
		require.Less(t, f.memory.max, int64(ampleMemory), "seed %d", seed)
		if plan.NoRoom {
			return
		}
	}
	require.Len(t, w.primaries(), plan.Record.Shards, "seed %d", seed)
	for _, p := range w.primaries() {
		require.GreaterOrEqual(t, len(w.replicasOf(p)), plan.Record.Replicas, "seed %d", seed)
	}
}
