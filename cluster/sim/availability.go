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

// redisWouldServe is Redis Cluster's rule: a majority of the primaries is up, and every other
// shard has a replica that is up and has synchronized since it started.
func (w *World) redisWouldServe() bool {
	up, all := 0, w.primaries()
	for _, p := range all {
		promotable := func(q *proc) bool {
			rec := w.check.newest[q.insp.Shard]
			return q.up && q.syncedLife == q.life && (!w.p.Strict || rec.Has(bus.NewMember(q.id, q.insp.Inc)))
		}
		if p == nil || !p.up && !slices.ContainsFunc(w.replicasOf(p), promotable) {
			return false
		}
		up += b2i(p.up)
	}
	return 2*up > len(all)
}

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
	expected := w.redisWouldServe()
	steady := slices.DeleteFunc(slices.Clone(w.procs), func(p *proc) bool { return !expected || !wasServed || !p.serves() })
	lapsed := func(p *proc) bool { return p.up && p.insp.Leading && p.lease != 0 && p.local() >= p.lease }
	renewed := w.now + w.p.T // a lease that outlasts this was granted after the operation
	served := w.until(limit, func() bool {
		if i := slices.IndexFunc(steady, lapsed); i >= 0 {
			w.violated("unavailable", "%s lost its lease where Redis Cluster keeps serving\n%s", steady[i], w.dump())
		}
		return w.slotsServed() == slot.Count && !slices.ContainsFunc(w.procs, func(p *proc) bool {
			return p.serves() && p.clk.when(w.now, p.lease) <= renewed
		})
	})
	if expected && !served {
		w.violated("unavailable", "%d slots served after %d ms where Redis Cluster serves all\n%s", w.slotsServed(), limit/ms, w.dump())
	}
	return served
}

// freshest checks that p, which has just been elected after base, will not overwrite newer data of
// its own history: neither that of a reachable node nor, if p has not synchronized since its start,
// that of the last primary.
func (c *checker) freshest(p *proc, base *bus.Rec) {
	for _, q := range c.w.replicasOf(p) {
		newer := q.data.offset > p.data.offset && (p.data.offset == 0 || q.data.replid == p.data.replid) && !slices.Equal(q.data.kv, p.data.kv)
		reachable := q.up && c.w.now-max(q.started, q.grew) > c.w.p.T/5
		if newer && (reachable || q.id == base.Primary.ID && p.syncedLife != p.life) {
			c.w.violated("stale copy won", "%s wins at offset %d; %s holds the same history up to %d", p, p.data.offset, q, q.data.offset)
		}
	}
}
