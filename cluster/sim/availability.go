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
		up += b2i(in(p))
	}
	return 2*up > len(all)
}

// connectedPartWouldServe reports whether redisWouldServe holds for some running nodes that all reach each other.
func (w *World) connectedPartWouldServe() bool {
	up := slices.DeleteFunc(slices.Clone(w.procs), func(p *proc) bool { return !p.up || p.clone })
	var search func(part []*proc) bool
	search = func(part []*proc) bool {
		if !w.redisWouldServe(func(p *proc) bool { return slices.Contains(part, p) }) {
			return false
		}
		for i, x := range part {
			for k, y := range part {
				if !w.net.passes(x, y) {
					return search(slices.Delete(slices.Clone(part), i, i+1)) || search(slices.Delete(slices.Clone(part), k, k+1))
				}
			}
		}
		return true
	}
	return search(up)
}

// removalInDoubt reports whether a strict primary's proposal to remove a member may have been chosen, as far as that
// member can tell across a partition.
func (w *World) removalInDoubt() bool {
	return w.p.Strict && w.partitioned > w.now && slices.ContainsFunc(w.check.shards, func(shard bus.ShardID) bool {
		top := w.check.newest[shard]
		return slices.ContainsFunc(w.check.raised[shard], func(r bus.Rec) bool { return r.Epoch == top.Epoch && len(r.ISR) < len(top.ISR) })
	})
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

// requireAvailable runs until the last operation has taken effect. Where Redis Cluster would
// serve all slots, they must be served within limit, and a primary that was serving must not lose
// its lease. It reports whether all slots are served.
func (w *World) requireAvailable(limit core.Mono, wasServed bool) bool {
	expected := w.connectedPartWouldServe()
	// A process that has just started in another boot may be a clone, so it grants no lease for about T.
	voting := w.redisWouldServe(func(p *proc) bool { return p.up && !p.clone && (!p.hostDied || w.now-p.started > w.p.T) })
	steady := slices.DeleteFunc(slices.Clone(w.procs), func(p *proc) bool { return !expected || !voting || !wasServed || !p.serves() })
	renewed := w.now + w.p.T // a lease that outlasts this was granted after the operation
	served := w.until(limit, func() bool {
		if i := slices.IndexFunc(steady, (*proc).lapsed); i >= 0 {
			w.violated("unavailable", "%s lost its lease where Redis Cluster keeps serving\n%s", steady[i], w.dump())
		}
		return w.slotsServed() == slot.Count && !slices.ContainsFunc(w.procs, func(p *proc) bool {
			return p.serves() && p.clk.when(w.now, p.lease) <= renewed
		})
	})
	if expected && !served && !w.removalInDoubt() {
		w.violated("unavailable", "%d slots served after %d ms where Redis Cluster serves all\n%s", w.slotsServed(), limit/ms, w.dump())
	}
	return served
}

// freshest checks that p, which has just been elected after base, will not overwrite newer data of
// the shard: neither that of a reachable node nor, unless p was in sync until shortly before, that
// of the last primary.
func (c *checker) freshest(p *proc, base *bus.Rec) {
	w := c.w
	for _, q := range w.replicasOf(p) {
		if q.clone || q.data.shard != base.Shard {
			continue
		}
		ahead := q.data.offset > p.data.offset && (p.data.offset == 0 || q.data.replid == p.data.replid) && !slices.Equal(q.data.kv, p.data.kv)
		foreign := !p.data.empty() && !q.data.empty() && p.data.shard != base.Shard
		reachable := q.up && w.now-max(q.started, q.grew, q.data.loaded, w.partitioned) > w.p.T/5
		outlived := w.p.MaxDataAge > 0 && q.servedAt-max(p.fedAt, p.servedAt) > w.p.MaxDataAge+2*w.p.T
		if (ahead || foreign) && (reachable || q.id == base.Primary.ID && (p.syncedLife != p.life || outlived) && w.now-w.partitioned > w.p.T/5) {
			w.violated("stale copy won", "%s wins at offset %d; %s holds the shard's data up to %d", p, p.data.offset, q, q.data.offset)
		}
	}
}
