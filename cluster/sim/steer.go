package sim

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/core"
)

// Steered runs wait for a moment of change in a shard, and fail its nodes then. Independent faults rarely meet those moments.

func runSteered(pl Plan, traced bool) Result {
	o := beginOperations(pl.with(func(p *Params) { p.persistence = pick(stream(pl.Seed, forFaults+501), savePoints, appendOnly) }), traced)
	for _, steer := range []func(primary, replica *proc){o.failAfterASync, o.failAfterAFailover} {
		if primary, replica := o.pair(); primary != nil && o.w.bad == nil {
			steer(primary, replica)
		}
	}
	return o.w.result()
}

// failAfterASync fails a primary whose only running replica has just loaded a full sync, and lacks the writes since that began.
func (o operator) failAfterASync(primary, replica *proc) {
	w := o.w
	took := pick(o.r, w.p.T/2, 3*w.p.T, 3*w.p.T)
	for _, p := range w.replicasOf(primary) {
		o.stop(p) // it leaves the in-sync set
	}
	replica.start(true)
	replica.data.slowSync = took
	o.stall(primary, took+w.p.LoadMax+2*w.p.T)
	for end := w.now + took + w.p.LoadMax + w.p.T; !replica.data.synced && w.now < end && w.bad == nil; {
		w.run(ms) // until is too coarse for this moment
	}
	w.run(pick[core.Mono](o.r, 0, 0, w.p.T/5)) // before or after it joins the in-sync set
	primary.saveNow()
	primary.kill(o.r.pct(70))
	o.requireProgress()
	o.heal()
	o.recover()
}

// failAfterAFailover fails a shard whose new primary has just acknowledged a write. The abandoned history may be the longer one.
func (o operator) failAfterAFailover(primary, _ *proc) {
	w, shard, cutAt := o.w, o.w.shardOf(primary), o.w.now
	o.cut(func(x, _ *proc) bool { return x == primary })
	for range pick(o.r, 0, 2000, 2000) {
		primary.data.append(op{key: -1})
	}
	w.until(5*w.p.T, func() bool {
		return slices.ContainsFunc(shard, func(p *proc) bool {
			x := p.data.last
			return p != primary && x != nil && x.acknowledged && x.at > cutAt+w.p.T/2
		})
	})
	for _, p := range shard {
		if o.r.pct(90) && !p.data.loading {
			p.saveNow()
		}
	}
	w.run(pick[core.Mono](o.r, 0, w.p.T/5))
	o.failAndRestart(shard)
}
