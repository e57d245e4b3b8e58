package sim

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/store/slot"
)

// This file compares operator runs (operate.go) with what Redis Cluster would serve while nodes are down.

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

// requireAvailable runs until the last operation has taken effect, for at most limit, and then checks that no shard has stalled. Where
// Redis Cluster would serve all slots, a primary that was serving must not lose its lease meanwhile. It reports whether all slots are served.
func (w *World) requireAvailable(limit core.Mono, wasServed bool) bool {
	// A process that has just started in another boot may be a clone, so it grants no lease for about T.
	voting := w.redisWouldServe(func(p *proc) bool { return p.up && !p.clone && (!p.hostDied || w.now-p.started > w.p.T) })
	keepsServing := wasServed && voting && w.someGroup(w.procs, w.redisWouldServe)
	steady := slices.DeleteFunc(slices.Clone(w.procs), func(p *proc) bool { return !keepsServing || !p.serves() })
	limit = min(limit, w.progressLimit())
	if up := slices.DeleteFunc(slices.Clone(w.procs), func(p *proc) bool { return !p.up }); len(up) == 1 && up[0].hostDied {
		limit += loneProbation
	}
	renewed := w.now + w.p.T // a lease that outlasts this was granted after the operation
	served := w.until(limit, func() bool {
		if i := slices.IndexFunc(steady, (*proc).lapsed); i >= 0 {
			w.violated(unavailable, "%s lost its lease where Redis Cluster keeps serving\n%s", steady[i], w.dump())
		}
		return w.slotsServed() == slot.Count && !slices.ContainsFunc(w.procs, func(p *proc) bool {
			return p.serves() && p.clk.when(w.now, p.lease) <= renewed
		})
	})
	if !served {
		w.checkProgress(limit)
	}
	return served
}
