package sim

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/store/slot"
)

// Outage runs make the copies of a shard differ, stop the shard or the whole cluster, and start the nodes in any order.

// outagePlan draws one or three shards on a reliable network. Odd seeds use async mode.
func outagePlan(seed uint64) Plan {
	pl, r := OperatorPlan(seed), stream(seed, forFaults+500)
	pl.Primaries, pl.Replicas = pick(r, 1, 3, 3), pick(r, 1, 1, 2)
	if pl.Primaries == 1 {
		pl.Replicas = 2
	}
	load := pick(r, 0, core.Second/10, 4*core.Second)
	return pl.with(func(p *Params) {
		p.Strict, p.FullCoverage, p.LoadMax, p.MaxDataAge, p.ReplEvery = seed%2 == 0, false, load, 10*p.T, 20*ms
		p.Keys, p.Encode = 16, false
	})
}

func runOutages(pl Plan, traced bool) Result {
	o := beginOperations(pl, traced)
	for i := 0; i < 2 && o.w.bad == nil; i++ {
		o.outage()
	}
	return o.w.result()
}

// runColdUpgrade stops all nodes, and starts them from files without markers, as after an upgrade from release 0.3.0 or a move from
// Redis. Further outages find some of those files still in place.
func runColdUpgrade(pl Plan, traced bool) Result {
	o := beginOperations(pl.with(func(p *Params) { p.upgrading = true }), traced)
	w := o.w
	o.divergeOften(w.shardOf(pick(o.r, w.procs...)))
	crashes := o.r.pct(70)
	for _, p := range o.shuffled(w.procs) {
		if crashes {
			p.kill(true)
		} else if p.up {
			p.exit(true)
		}
		p.dropMarkers()
	}
	o.failAndRestart(w.procs)
	for i := 0; i < 2 && w.bad == nil; i++ {
		o.outage()
	}
	return w.result()
}

func (o operator) shuffled(ps []*proc) (out []*proc) {
	for _, p := range ps {
		out = slices.Insert(out, o.r.n(len(out)+1), p)
	}
	return out
}

// outage is one round of faults, an outage and the recovery.
func (o operator) outage() {
	shard := o.w.shardOf(pick(o.r, o.w.procs...))
	o.divergeOften(shard)
	o.failAndRestart(shard)
}

func (o operator) divergeOften(shard []*proc) {
	w := o.w
	for range o.r.n(5) {
		o.diverge(shard)
		w.run(pick(o.r, w.p.T/50, w.p.T/4, 2*w.p.T))
	}
}

// failAndRestart fails the nodes, or the whole cluster, and starts all but one in any order.
func (o operator) failAndRestart(nodes []*proc) {
	w := o.w
	w.log("--- outage")
	hostsFail := o.r.pct(70)
	for _, p := range pick(o.r, nodes, w.procs) {
		p.kill(hostsFail)
	}
	o.heal()
	away := pick(o.r, pick(o.r, nodes...), pick(o.r, w.procs...), nil)
	for _, p := range o.shuffled(w.procs) {
		if !p.up && p != away {
			p.start(true)
			w.run(pick(o.r, 0, 0, w.p.T/10, w.p.T/2, 3*w.p.T))
		}
	}
	if w.bad == nil { // after a violation, no process finishes its start
		o.requireProgress()
	}
	o.recover()
}

// diverge performs one fault or operation after which the shard's copies differ.
func (o operator) diverge(shard []*proc) {
	w, p := o.w, pick(o.r, shard...)
	if !p.up {
		p.start(true)
		return
	}
	switch o.r.n(7) {
	case 0, 1:
		o.stop(p)
	case 2:
		p.kill(o.r.pct(50))
	case 3:
		p.admin(core.Admin{Kind: core.AdminFailover})
	case 4: // a primary then writes a history that the shard abandons
		o.cut(func(x, _ *proc) bool { return x == p })
		w.run(w.p.T)
		p.srv.save()
	case 5:
		o.stall(p, 3*w.p.T)
	default:
		p.srv.save()
	}
}

// stall stops the stream from p to its replicas for d.
func (o operator) stall(p *proc, d core.Mono) {
	o.w.log("--- the stream of %s stalls", p)
	for _, q := range o.w.procs {
		o.w.net.stall[p.i][q.i] = o.w.now + d
	}
}

// recover starts all nodes, and requires a healthy cluster without any command.
func (o operator) recover() {
	w := o.w
	for _, p := range w.procs {
		p.start(true)
	}
	if !w.until(w.p.healLimit()+w.p.ColdGrace, func() bool { return w.unwell() == "" }) {
		w.violated("not converged", "%s\n%s", w.unwell(), w.dump())
	}
}

// restartAhead restarts a primary that has writes which its intact replicas lack, and whose load is slow. The shard must
// serve as soon as if the primary had stayed dead.
func (o operator) restartAhead() {
	w := o.w
	p, _ := o.pair()
	if p == nil || !w.redisWouldServe(func(q *proc) bool { return q.up && q != p }) {
		return
	}
	o.stall(p, w.p.T/8)
	w.run(w.p.T / 10)
	p.settled = w.p.Strict
	p.crash(keepAll, 0, false)
	p.revive(o.r.in(0, w.p.T), true)
	if !w.until(w.p.T*11/10, func() bool { return w.slotsServed() == slot.Count }) {
		w.violated(slowRestart, "the shard of %s does not serve 1.1 T after the crash\n%s", p, w.dump())
	}
}

// outageWithSavedReplica restarts a shard in which a replica has saved later than its primary.
func (o operator) outageWithSavedReplica() {
	if primary, replica := o.pair(); primary != nil {
		replica.saveNow()
		for _, p := range o.w.shardOf(primary) {
			p.kill(true)
			p.start(true)
		}
		o.w.requireAvailable(3*o.w.p.T+o.w.p.LoadMax, false)
	}
}

// outageAfterHandover fails the hosts of a shard just after its primary has stopped. That primary starts last.
func (o operator) outageAfterHandover() {
	if primary, _ := o.pair(); primary != nil {
		o.stop(primary)
		for _, p := range o.w.replicasOf(primary) {
			p.kill(true)
			p.start(true)
		}
		o.w.run(5 * o.w.p.T)
		primary.start(true)
	}
}

// stopAhead is SHUTDOWN NOW on a primary whose replicas lag.
func (o operator) stopAhead() {
	if primary, _ := o.pair(); primary != nil {
		o.stall(primary, o.w.p.T)
		o.w.run(o.w.p.T / 5)
		o.call(primary, core.Admin{Kind: core.AdminLeave})
		primary.exit(true)
		o.w.run(2 * o.w.p.T)
		primary.start(true)
	}
}
