package sim

import (
	"errors"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/membership/formation"
	"github.com/sextantdb/sextant/cluster/membership/shape"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// This file runs the production shape planner (cluster/membership/shape) in a fleet, on the production machine of the shared state.
// Slots change their owner without their keys; transfer.go covers the copy.

// reconciler drives the planner for one process, like cluster/node/internal/reconcile.
type reconciler struct {
	f       *fleet
	p       *proc
	machine shape.Machine
	busy    bool // a change of the record or a step is in progress
}

// shapeLeases are the effects of CLUSTER SHAPE STOPPING and HOLD, by process. They end with it.
type shapeLeases map[*proc]shapeLease

type shapeLease struct {
	run int
	shape.Activity
}

func (f *fleet) activity(p *proc) shape.Activity {
	if lease := f.leases[p]; lease.run == p.life {
		return lease.Activity
	}
	return shape.Activity{}
}

func (f *fleet) shapePlan(p *proc) *shape.Plan {
	settings := shape.Settings{Replicas: f.shape.Replicas, ReplicaMigration: true}
	return new(shape.Next(p.view, shape.Read(p.srv.shared.m.Register().State), settings))
}

// changeShape calls done with the result, unless the process ends first.
func changeShape(p *proc, e shape.Edit, done func(ok bool)) {
	r, proposal := p.srv.shared, &shared.Proposal{Edit: e.Apply}
	r.callbacks[proposal] = func(o shared.Outcome) { done(o.Err == nil && o.Reply == nil) }
	r.step(func() { r.m.Propose(proposal) })
}

func (r *reconciler) tick() {
	p := r.p
	if state := r.f.status[p.i].State; r.busy || !p.data.answers() || state != formation.Member && state != formation.Syncing {
		return
	}
	r.sweep()
	plan := r.f.shapePlan(p)
	if activity := r.f.activity(p); !plan.Record.Shows(p.id, activity) {
		r.finish(shape.Announce(p.view, activity))
	} else if s := r.machine.Start(plan, p.local(), p.cfg.NodeTimeout); s != nil {
		s, refusal := r.fit(s)
		r.busy = true
		changeShape(p, s.Claim(), func(ok bool) {
			r.busy = ok && r.f.shapePlan(p).Confirms(s)
			if r.busy && refusal != nil {
				r.finish(s.Release(p.view, refusal))
			} else if r.busy {
				r.perform(s)
			}
		})
	}
}

// shardMemory gives the slots of a fleet sizes, and its shards a limit. The zero value has only empty slots.
type shardMemory struct {
	bytes map[slot.Slot]int64
	max   int64
}

// slotsOf returns the slots of a shard, by the latest slot map of any node. Keys arrive before the planner's view shows them.
func (f *fleet) slotsOf(shard bus.ShardID) (slots slot.Set) {
	latest := &topology.View{}
	for _, p := range f.w.procs {
		if p.view != nil && p.view.SlotVer > latest.SlotVer {
			latest = p.view
		}
	}
	for i := range latest.Nodes {
		if n := &latest.Nodes[i]; n.Shard == shard && n.SlotCount > 0 {
			slots = slot.SetOf(n.Ranges...)
		}
	}
	return slots
}

// room returns the free bytes of a shard.
func (f *fleet) room(shard bus.ShardID) int64 {
	return f.memory.max - capacity.Bytes(new(f.slotsOf(shard)), func(s slot.Slot) int64 { return f.memory.bytes[s] })
}

func (r *reconciler) fit(s *shape.Step) (*shape.Step, error) {
	var room []int64
	for _, d := range s.Destinations {
		room = append(room, r.f.room(d.Primary.Shard))
	}
	if room == nil {
		return s, nil
	}
	return s.Fit(func(x slot.Slot) int64 { return r.f.memory.bytes[x] }, room)
}

// sweep deletes the keys of a drained primary, as the end of a migration does.
func (r *reconciler) sweep() {
	if p := r.p; p.view.Nodes[p.view.Me].SlotCount == 0 && p.data.keys > 0 && p.srv.state.Leading && p.admitsWrites() {
		for key := range p.w.p.Keys {
			p.data.write(key, 0)
		}
	}
}

func (r *reconciler) finish(e shape.Edit) {
	r.busy = true
	changeShape(r.p, e, func(bool) { r.busy = false })
}

func (r *reconciler) perform(s *shape.Step) {
	p := r.p
	p.w.log("%s performs: %s", p, s.Text)
	r.f.shapeSteps++
	r.checkSpareCopy(s)
	c, isCommand := s.Command()
	if s.Kind == shape.Move {
		c.Kind, c.Slots, isCommand = core.AdminMoveSlots, s.Slots, true
	}
	var token uint64
	var err error
	if s.Kind == shape.Move && !r.prepareImport(s.Target.ID) {
		err = errors.New("the target does not lead its shard yet")
	} else if isCommand {
		token = p.admin(c)
	}
	p.srv.whenRunning(r.f.r.in(50*ms, p.w.p.T/2), func() {
		if refusal := p.replies[token].Err; refusal != "" {
			err = errors.New(refusal)
		}
		if s.Kind == shape.Move && r.f.room(s.Target.Shard) < 0 {
			p.w.violated("keys evicted", "%s: %s", p, s.Text)
		}
		r.finish(s.Release(p.view, err))
	})
}

// prepareImport reports whether the target of a move has a shard record, and requests one if not. A migration waits for it.
func (r *reconciler) prepareImport(id bus.NodeID) bool {
	target := r.p.w.byID(id)
	if target == nil || target.view == nil {
		return false
	}
	if target.view.Rec.IsZero() {
		target.admin(core.Admin{Kind: core.AdminPrepareImport})
		return false
	}
	return true
}

// checkSpareCopy requires that a synchronized replica leaves two members behind, by their own views. They may have failed since.
func (r *reconciler) checkSpareCopy(s *shape.Step) {
	p, v := r.p, r.p.view
	if s.Kind != shape.Replicate && s.Kind != shape.Detach || !s.Actor.InSync || v.Primary < 0 || v.Nodes[v.Primary].SlotCount == 0 {
		return
	}
	others := slices.DeleteFunc(slices.Clone(p.w.procs), func(q *proc) bool { return q == p || q.view != nil && q.view.Shard != v.Shard })
	if len(others) < 2 {
		p.w.violated("last spare copy given up", "%s: %s\n%s", p, s.Text, p.w.dump())
	}
}
