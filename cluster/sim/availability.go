package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/store/slot"
)

// The invariants of operator runs (operate.go). Unlike convergence, they hold while nodes are down.

// primaries returns the primary of record of every shard that owns slots in the newest map.
func (w *World) primaries() (out []*proc) {
	for _, shard := range w.check.shards {
		out = append(out, w.byID(w.check.newest[shard].Primary.ID))
	}
	return out
}

// replicasOf returns the other nodes of p's shard, up or down.
func (w *World) replicasOf(p *proc) []*proc {
	return slices.DeleteFunc(slices.Clone(w.procs), func(q *proc) bool { return q == p || q.retired || q.insp.Shard != p.insp.Shard })
}

// redisWouldServe is Redis Cluster's rule for the nodes that satisfy in: a majority of the primaries
// is among them, and every other shard has a replica among them that is in sync or was recently.
// Two cases differ by design. A primary that has lost data waits for the copies that may hold it, and a single shard,
// which Redis cannot fail over, needs a quorum of its nodes.
func (w *World) redisWouldServe(in func(*proc) bool) bool {
	promotable := func(q *proc) bool {
		rec := w.check.newest[q.insp.Shard]
		recent := w.p.MaxDataAge == 0 || w.now-max(q.fedAt, q.servedAt) < w.p.MaxDataAge/2
		return in(q) && q.syncedLife == q.life && recent && (!w.p.Strict || rec.Has(bus.NewMember(q.id, q.insp.Inc)))
	}
	up, all := 0, w.primaries()
	for _, p := range all {
		if p == nil || !in(p) && !slices.ContainsFunc(w.replicasOf(p), promotable) {
			return false
		}
		if in(p) && !w.provablyComplete(p.insp.Shard, in) {
			return false
		}
		up += b2i(in(p))
	}
	if len(all) == 1 {
		return w.hasQuorum(in)
	}
	return 2*up > len(all)
}

// servingPart returns running nodes that all reach each other and for which redisWouldServe holds, or nil.
func (w *World) servingPart(part []*proc) func(*proc) bool {
	in := func(p *proc) bool { return p.up && !p.clone && slices.Contains(part, p) }
	if !w.redisWouldServe(in) {
		return nil
	}
	for i, x := range part {
		for k, y := range part {
			if !in(x) || !in(y) || w.net.passes(x, y) {
				continue
			}
			if smaller := w.servingPart(slices.Delete(slices.Clone(part), i, i+1)); smaller != nil {
				return smaller
			}
			return w.servingPart(slices.Delete(slices.Clone(part), k, k+1))
		}
	}
	return in
}

// lapsed reports whether p leads but its lease has run out.
func (p *proc) lapsed() bool { return p.up && p.insp.Leading && p.lease != 0 && p.local() >= p.lease }

func (w *World) slotsServed() (n int) {
	for _, p := range w.procs {
		if p.serves() {
			n += p.view.Nodes[p.view.Me].SlotCount
		}
	}
	return n
}

// loneProbation is how long a process in a new boot waits if no other node can confirm that it is no clone.
const loneProbation = 8 * core.Second

// requireAvailable runs until the last operation has taken effect. Where Redis Cluster would
// serve all slots, they must be served within limit, and a primary that was serving must not lose
// its lease. It reports whether all slots are served.
func (w *World) requireAvailable(limit core.Mono, wasServed bool) bool {
	part := w.servingPart(w.procs)
	expected := part != nil
	// A process that has just started in another boot may be a clone, so it grants no lease for about T.
	voting := w.redisWouldServe(func(p *proc) bool { return p.up && !p.clone && (!p.hostDied || w.now-p.started > w.p.T) })
	steady := slices.DeleteFunc(slices.Clone(w.procs), func(p *proc) bool { return !expected || !voting || !wasServed || !p.serves() })
	if up := slices.DeleteFunc(slices.Clone(w.procs), func(p *proc) bool { return !p.up }); len(up) == 1 && up[0].hostDied {
		limit += loneProbation
	}
	renewed := w.now + w.p.T // a lease that outlasts this was granted after the operation
	served := w.until(limit, func() bool {
		if i := slices.IndexFunc(steady, (*proc).lapsed); i >= 0 {
			w.violated("unavailable", "%s lost its lease where Redis Cluster keeps serving\n%s", steady[i], w.dump())
		}
		return w.slotsServed() == slot.Count && !slices.ContainsFunc(w.procs, func(p *proc) bool {
			return p.serves() && p.clk.when(w.now, p.lease) <= renewed
		})
	})
	// A strict primary outside the part may have removed a member since, and acknowledged writes without it.
	incomplete := func(shard bus.ShardID) bool { return w.p.Strict && !w.provablyComplete(shard, part) }
	if expected && !served && !slices.ContainsFunc(w.check.shards, incomplete) {
		w.violated(w.outageName("unavailable"), "%d slots served after %d ms where Redis Cluster serves all\n%s", w.slotsServed(), limit/ms, w.dump())
	}
	return served
}

func (w *World) newestVoters() voterSet {
	return w.check.sets[verKey{w.check.first, w.check.topSet[w.check.first]}]
}

// hasQuorum reports whether the nodes that satisfy in form a quorum of the newest voter set, and of the set that each of them knows.
func (w *World) hasQuorum(in func(*proc) bool) bool {
	votes := func(id bus.NodeID) bool { return in(w.byID(id)) }
	return w.newestVoters().quorum(votes) && !slices.ContainsFunc(w.procs, func(p *proc) bool { return in(p) && !p.voterSet().quorum(votes) })
}

// provablyComplete reports whether the nodes that satisfy in include those that an election must hear, by every record that may be chosen.
func (w *World) provablyComplete(shard bus.ShardID, in func(*proc) bool) bool {
	absent := func(id bus.NodeID) bool { return !in(w.byID(id)) }
	nodes := slices.DeleteFunc(slices.Clone(w.procs), func(p *proc) bool { return p.clone || p.insp.Shard != shard })
	whole := func(p *proc) bool { return in(p) && firstOwed(p.data.lacks(w.check.last[shard])) == nil }
	if w.p.Strict && !slices.ContainsFunc(nodes, whole) { // the voters' floor may prove the loss
		return !slices.ContainsFunc(nodes, func(p *proc) bool { return !in(p) })
	}
	// A copy below the floor may hold every write that a client has seen, but cannot prove it.
	reachesFloor := func(p *proc) bool { return in(p) && p.data.position().Compare(w.check.floors[shard]) >= 0 }
	for _, rec := range w.check.bases(shard, 1<<63) {
		mayHold := func(id bus.NodeID) bool { g := w.check.regs[id][shard]; return absent(id) || !rec.Newer(&g.Rec) }
		if top := w.check.newest[shard]; rec.Newer(&top) && !w.newestVoters().quorum(mayHold) {
			continue // the voters' answers prove that it was not chosen
		}
		intact := slices.ContainsFunc(w.procs, func(p *proc) bool { return in(p) && w.check.intact(p, &rec) })
		awaited := func(x bus.Member) bool {
			replaces := func(p *proc) bool { return in(p) && rec.Replaces(p.data.position(), x.ID) }
			return absent(x.ID) && !slices.ContainsFunc(nodes, replaces)
		}
		member := w.p.Strict && slices.ContainsFunc(rec.ISR, awaited)
		if w.p.Strict && !slices.ContainsFunc(nodes, reachesFloor) {
			member = member || slices.ContainsFunc(nodes, func(p *proc) bool { return !in(p) })
		}
		if !intact && (member || absent(rec.Primary.ID) || slices.ContainsFunc(rec.Keepers, absent)) {
			return false
		}
	}
	return true
}
