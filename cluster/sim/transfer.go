package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/internal/commit"
	slottable "github.com/sextantdb/sextant/cluster/internal/slots"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// This file models the jobs of atomic slot migration (cluster/internal/slots/transfer) over the real slot map, slot table and
// commit tracker. A key's transit state is stored as a second key, so that it is replicated, persisted and lost with the data.

const (
	stable uint64 = iota
	incoming
	outgoing
)

func (d *dataset) transit(key int) uint64 { return d.kv[d.p.w.p.Keys+key] }

func (d *dataset) setTransit(key int, state uint64) { d.write(d.p.w.p.Keys+key, state) }

// actor is a job's end or the cleaner, at work on one key during one term of a primary.
type actor struct {
	p     *proc
	srv   *server
	term  uint64
	key   int
	ended bool
	saved uint64 // of a source: the write that all files of its shard held when the target had stored the copy
}

func (a *actor) alive() bool {
	return !a.ended && a.p.up && a.p.srv == a.srv && a.srv.state.Term == a.term
}

// newActor returns nil if p is not a primary or is at work on the key already.
func (w *World) newActor(p *proc, key int) *actor {
	if !p.isPrimary() || !p.srv.state.Leading ||
		slices.ContainsFunc(w.actors, func(b *actor) bool { return b.p == p && b.key == key && b.alive() }) {
		return nil
	}
	return &actor{p: p, srv: p.srv, term: p.srv.state.Term, key: key}
}

// when runs then as soon as the actor can run and ready holds.
func (a *actor) when(ready func() bool, then func()) {
	w := a.p.w
	w.at(a.p.r.in(w.p.T/200, w.p.T/50), func() {
		switch {
		case !a.alive():
		case a.p.data.answers() && ready():
			then()
		default:
			a.when(ready, then)
		}
	})
}

func (a *actor) writable() bool { return a.p.admitsWrites() }

// committed returns a condition: what the actor has written by now is replicated, and it still holds its lease.
func (a *actor) committed() func() bool {
	s, last, offset, committed := a.srv, a.p.data.last, a.p.data.offset, false
	s.commits.Watch(&commit.Waiter{Goal: s.commits.EndGoal(commit.Committed), Done: func(r commit.Result) { committed = r.Err == nil }})
	s.syncAOF()
	s.advance()
	return func() bool {
		if !committed || !a.p.serves() {
			return false
		}
		last.commit(offset)
		return true
	}
}

// fence repeats the request until the voters have decided it.
func (a *actor) fence(then func()) {
	tok := a.p.admin(core.Admin{Kind: core.AdminFenceSlots})
	a.when(func() bool { _, answered := a.p.replies[tok]; return answered }, func() {
		if a.p.replies[tok].Err == "" {
			then()
		} else {
			a.fence(then)
		}
	})
}

// resolve settles the slot once a handoff at version can no longer be chosen.
func (a *actor) resolve(version uint64) {
	if a.p.view.SlotVer > version {
		a.clean()
	} else {
		a.fence(a.clean)
	}
}

// clean performs the slot table's plan for a settled slot.
func (a *actor) clean() {
	d, s := &a.p.data, a.p.w.slotOf(a.key)
	var plan slottable.Plan
	a.when(func() bool {
		var transit topology.Transit
		switch d.transit(a.key) {
		case incoming:
			transit.Incoming.Add(s)
		case outgoing:
			transit.Outgoing.Add(s)
		default: // the job ended before it froze the slot
			return true
		}
		var table slottable.Table
		table.SetView(a.p.view)
		table.Settle(new(transit.Slots()))
		plan = table.Plan(slottable.Input{View: a.p.view, Transit: &transit, Primary: a.srv.state.Leading})
		return a.writable() && (plan.Trim.Has(s) || plan.Release.Has(s))
	}, func() {
		if plan.Trim.Has(s) {
			d.write(a.key, 0)
		}
		if d.transit(a.key) != stable {
			d.setTransit(a.key, stable)
		}
		a.ended = true
	})
}

// runMigrations starts jobs while faults strike, and runs every node's cleaner until the end.
func (w *World) runMigrations(r *rng, until core.Mono) {
	w.actors = slices.DeleteFunc(w.actors, func(a *actor) bool { return !a.alive() })
	for _, p := range w.procs {
		for key := range w.p.Keys {
			if p.data.transit(key) == stable || !p.data.answers() {
				continue
			}
			if a := w.newActor(p, key); a != nil {
				w.actors = append(w.actors, a)
				w.counts.Inherited++
				a.fence(a.clean)
			}
		}
	}
	if w.p.snapshots {
		w.runSnapshots(r, until)
	}
	if w.now < until {
		w.migrate(r, r.n(w.p.Keys), w.procs[r.n(len(w.procs))])
	}
	w.at(r.in(w.p.T/50, w.p.T/8), func() { w.runMigrations(r, until) })
}

// migrate runs one job. Each end gives up at a random time of its own, which stands for timeouts, cancellations and broken links.
func (w *World) migrate(r *rng, key int, to *proc) {
	s, target := w.slotOf(key), w.newActor(to, key)
	if target == nil || to.foreign() || !to.serves() || !to.data.answers() || !target.writable() || to.data.transit(key) != stable {
		return
	}
	owner, owned := to.view.OwnerOf(s)
	if !owned || owner == to.view.Me {
		return
	}
	from := w.byID(to.view.Nodes[owner].ID)
	if from == nil {
		return
	}
	source := w.newActor(from, key)
	if source == nil || from.data.transit(key) != stable || from.view.Shard != w.check.owner[key] || to.view.SlotVer < from.view.SlotVer {
		return
	}
	w.actors = append(w.actors, source, target)
	to.data.setTransit(key, incoming)
	h := handoff{from: from.view.Shard, to: to.view.Shard, began: w.now}
	var frozen, ready bool
	var value, promised, proposed uint64
	var committed func() bool
	source.steps(w.now+r.in(w.p.T/20, w.p.T), func() { source.resolve(proposed) }, append(w.durableSteps(source, target),
		func() bool { return source.writable() && from.view.MyShardOwns(s) && source.drained() },
		func() bool {
			from.data.setTransit(key, outgoing)
			frozen, value, h.version, committed = true, from.data.kv[key], from.view.SlotVer, source.committed()
			return true
		},
		func() bool { return ready && w.net.passes(to, from) && committed() },
		func() bool {
			h.saved = source.saved
			proposed, w.check.handoffs[key] = h.version, h
			from.admin(core.Admin{Kind: core.AdminHandOff, Slots: []slot.Slot{s}, Shard: h.to, MapVersion: h.version})
			return true
		},
		func() bool { return from.view.SlotVer > proposed })...)
	var copied func() bool
	target.steps(w.now+r.in(w.p.T/20, w.p.T), func() { target.resolve(promised) },
		func() bool {
			return frozen && w.net.passes(from, to) && target.writable() && to.view.SlotVer >= h.version && !to.view.MyShardOwns(s)
		},
		func() bool {
			to.data.write(key, value)
			promised, copied = h.version, target.committed()
			return true
		},
		func() bool { ready = copied() && to.view.Shard == h.to; return ready },
		func() bool { return to.view.SlotVer > promised })
}

// steps repeats each step until it succeeds, and runs end after the last one or at the deadline.
func (a *actor) steps(deadline core.Mono, end func(), steps ...func() bool) {
	a.when(func() bool {
		for len(steps) > 0 && steps[0]() {
			steps = steps[1:]
		}
		return len(steps) == 0 || a.p.w.now > deadline
	}, end)
}

// handoff is the last one proposed for a key.
type handoff struct {
	from, to bus.ShardID
	version  uint64
	saved    uint64
	began    core.Mono
}

// guaranteed reports whether neither shard has been allowed to lose data since the job began.
func (c *checker) guaranteed(h handoff) bool {
	return h.version != 0 && !c.void(h.version) && c.lostAt[h.from] < h.began && c.lostAt[h.to] < h.began
}

// changeOwner follows the slot map. What clients were told about a key stays true across a handoff.
func (c *checker) changeOwner(key int, to bus.ShardID) {
	if h := c.handoffs[key]; h.saved > c.w.snapshots.saved[key] && h.to == to {
		c.w.snapshots.saved[key] = h.saved
	}
	if h := c.handoffs[key]; h.from == c.owner[key] && h.to == to && c.guaranteed(h) {
		c.w.counts.Handoffs++
	} else {
		delete(c.handoffs, key)
		c.movedKey(key)
	}
	c.owner[key] = to
}

// notHandedOff checks invariant 21 for a command that p is about to execute.
func (c *checker) notHandedOff(p *proc, key int) {
	h := c.handoffs[key]
	if c.w.p.Strict && c.guaranteed(h) && c.owner[key] == h.to && p.view.Shard == h.from && p.view.SlotVer <= h.version {
		c.w.violated("served after the handoff", "%s serves key %d by version %d of the map", p, key, p.view.SlotVer)
	}
}

func (d *dataset) inTransit() bool {
	return slices.ContainsFunc(d.kv[d.p.w.p.Keys:], func(state uint64) bool { return state != stable })
}
