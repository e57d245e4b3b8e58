package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/store/slot"
)

// This file is the only definition of when a shard must serve (invariant 29). It implements "Progress" in
// docs/internals/cluster-protocol.md.

// The violations of invariant 29.
const (
	unavailable     = "unavailable"
	unexplainedWait = "unexplained wait"
	slowRestart     = "slow restart"
)

const (
	// fsyncsPerRecovery covers an election with its lost rounds, and the voter changes around it.
	fsyncsPerRecovery = 30
	// loneProbation is how long a process in a new boot waits if no other node can confirm that it is no clone.
	loneProbation = 8 * core.Second
)

// progressLimit is the longest time for which a shard that must serve may be down.
func (w *World) progressLimit() core.Mono {
	fsync := w.p.FsyncMax
	for _, p := range w.procs {
		if p.disk.slow > w.now {
			fsync = max(fsync, w.p.FsyncMax+p.disk.slowBy)
		}
	}
	return 5*w.p.T + w.p.LoadMax + fsyncsPerRecovery*fsync
}

// mustServe reports whether some running nodes that all reach each other are a quorum, and include a provably complete copy of the shard.
// The weights make a quorum of every group that keeps Redis Cluster serving, so such a group counts whatever the voters are.
func (w *World) mustServe(shard bus.ShardID) bool {
	return w.someGroup(w.procs, func(in func(*proc) bool) bool {
		hasNode := slices.ContainsFunc(w.procs, func(p *proc) bool { return in(p) && p.insp.Shard == shard })
		return hasNode && (w.hasQuorum(in) || w.redisWouldServe(in)) && w.provablyComplete(shard, in)
	})
}

// someGroup reports whether suffices holds for some running nodes of part that all reach each other.
func (w *World) someGroup(part []*proc, suffices func(in func(*proc) bool) bool) bool {
	in := func(p *proc) bool { return slices.Contains(part, p) && p.running() && !p.clone }
	if !suffices(in) {
		return false
	}
	for i, x := range part {
		for k, y := range part {
			if in(x) && in(y) && !w.net.passes(x, y) {
				return w.someGroup(slices.Delete(slices.Clone(part), i, i+1), suffices) ||
					w.someGroup(slices.Delete(slices.Clone(part), k, k+1), suffices)
			}
		}
	}
	return true
}

// checkProgress requires that each shard that must serve does, after it has had the given time.
func (w *World) checkProgress(waited core.Mono) {
	known, excused := false, false
	for _, shard := range w.check.shards {
		leased := func(p *proc) bool {
			return p.insp.Shard == shard && p.running() && p.view != nil && p.view.Serving && p.local() < p.lease
		}
		switch {
		case !w.mustServe(shard):
			excused = true
		case slices.ContainsFunc(w.procs, leased):
		case w.waitsAtInheritedFloor(shard):
			known = true
		default:
			w.violated(unavailable, "shard %s has no primary after %d ms\n%s", shard.Short(), waited/ms, w.dump())
		}
	}
	switch {
	case known:
		w.violated(inheritedFloor, "after %d ms\n%s", waited/ms, w.dump())
	case !excused && w.phase != healed && w.slotsServed() < slot.Count: // after random faults, slots can wait for the operator
		w.violated(unavailable, "%d slots are served after %d ms\n%s", w.slotsServed(), waited/ms, w.dump())
	}
}

// requireProgress waits for the whole limit. A shard that then need not serve must name a stopped node that it waits for.
func (o operator) requireProgress() {
	w := o.w
	if w.until(w.progressLimit(), func() bool { return w.slotsServed() == slot.Count }) {
		return
	}
	w.counts.Waits++
	w.checkProgress(w.progressLimit())
	for _, shard := range w.check.shards {
		running := slices.DeleteFunc(slices.Clone(w.procs), func(p *proc) bool { return !p.up || p.insp.Shard != shard })
		if len(running) == 0 || slices.ContainsFunc(running, (*proc).serves) || !w.hasQuorum(isUp) {
			continue
		}
		allWait := !slices.ContainsFunc(running, func(p *proc) bool { return p.view.Wait.Node.IsZero() })
		if !allWait || !slices.ContainsFunc(running, func(p *proc) bool { return !w.byID(p.view.Wait.Node).up }) {
			w.violated(unexplainedWait, "shard %s has no primary\n%s", shard.Short(), w.dump())
		}
	}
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
