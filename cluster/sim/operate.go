package sim

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// OperatorPlan draws a cluster on a reliable network for RunOperations.
func OperatorPlan(seed uint64) Plan {
	r := stream(seed, forFaults)
	pl := Plan{Seed: seed, Primaries: pick(r, 1, 2, 3, 3, 3, 4, 5), Replicas: 1, Clients: 2}
	if pl.Primaries <= 3 {
		pl.Replicas = pick(r, 1, 1, 2)
	}
	pl.Tune = func(p *Params) {
		p.T, p.ColdGrace, p.MaxDataAge = core.Second, 10*core.Second, 1000*core.Second
		p.LatMin, p.LatMax, p.Jitter, p.FsyncMax, p.RoleDelay = ms/10, 2*ms, ms, 3*ms, ms
		p.SlowPct, p.LossPct, p.DupPct, p.Reorder, p.Bandwidth = 0, 0, 0, false, 0
		p.Redial, p.ReplEvery, p.ReplTimeout, p.FullMin, p.FullMax, p.ClientEvery = 50*ms, 10*ms, 3*core.Second, 5*ms, 50*ms, 30*ms
		p.AutoVoters, p.FullCoverage, p.ReplicaMigration, p.MeshLimit = true, true, false, 64
		p.Strict, p.LoadMax, p.MixedTimeouts = seed%4 == 0, 0, false
	}
	return pl
}

// operationsPerRun is the length of an operator's sequence.
const operationsPerRun = 25

// operator performs random maintenance. Nodes that it stops stay down until it starts them again.
type operator struct {
	w *World
	r *rng
}

// beginOperations forms a cluster and starts its clients.
func beginOperations(pl Plan, traced bool) operator {
	w := newWorld(pl, traced)
	for range pl.Primaries * (1 + pl.Replicas) {
		w.add().start(false)
	}
	w.form()
	w.home = w.procs[0].view.Cluster
	w.phase, w.operated = faulty, true
	w.addClients()
	w.run(2 * w.p.T)
	return operator{w, stream(pl.Seed, forFaults+300)}
}

// RunOperations plays a random sequence of failovers, stops, crashes, starts, replacements and
// scaling steps, and checks the availability and freshest-copy invariants after each.
func RunOperations(pl Plan, traced bool) Result {
	o := beginOperations(pl, traced)
	w, served := o.w, true
	for i := 0; i < operationsPerRun && w.bad == nil; i++ {
		step := pick(o.r, o.start, o.start, o.start, o.start, o.crash)
		if served {
			step = pick(o.r, o.failover, o.failover, o.shutdown, o.shutdown, o.crash, o.crash, o.bounce, o.start, o.start, o.replace, o.scaleOut, o.scaleIn)
		}
		if served && w.p.Harsh && o.r.pct(60) {
			step = o.harshFault()
		}
		step()
		served = w.requireAvailable(3*w.p.T+w.p.LoadMax, served)
		if served && w.p.sharedState {
			w.requireSharedChange(o.choose((*proc).serves))
		}
		w.run(pick(o.r, w.p.T/10, w.p.T/10, w.p.T/2, 2*w.p.T))
	}
	return w.result()
}

// choose returns a random node that satisfies ok, or nil.
func (o operator) choose(ok func(*proc) bool) *proc {
	all := slices.DeleteFunc(slices.Clone(o.w.procs), func(p *proc) bool { return p.retired || !ok(p) })
	if len(all) == 0 {
		return nil
	}
	return pick(o.r, all...)
}

func isUp(p *proc) bool { return p.up }

// call runs a command and requires that it succeeds.
func (o operator) call(p *proc, a core.Admin) {
	o.w.log("--- operator at %s: command %d %.8s", p, a.Kind, a.Node)
	tok := p.admin(a)
	if !o.w.until(10*o.w.p.T, func() bool { _, ok := p.replies[tok]; return ok }) || p.replies[tok].Err != "" {
		o.w.violated("command failed", "%s, command %d: %q\n%s", p, a.Kind, p.replies[tok].Err, o.w.dump())
	}
}

func (o operator) failover() {
	if p := o.choose(func(p *proc) bool { return p.up && p.data.link != nil && p.data.link.up }); p != nil {
		o.call(p, core.Admin{Kind: core.AdminFailover})
	}
}

func (o operator) shutdown() {
	if p := o.choose(isUp); p != nil {
		o.stop(p)
	}
}

// stop is SHUTDOWN.
func (o operator) stop(p *proc) {
	o.call(p, core.Admin{Kind: core.AdminLeave, Handover: true, CatchUp: 2 * o.w.p.T})
	p.exit(o.w.p.persistence != memoryOnly)
}

// kill leaves p its files, no data, or a log that was always synced. Only strict mode takes that log as proof.
func (o operator) kill(p *proc) {
	hostFails, keep := o.r.pct(30), pick(o.r, keepAll, keepAll, keepStale, keepStale, keepNone)
	if keep == keepStale {
		p.kill(hostFails)
	} else if p.up {
		p.crash(keep, 0, hostFails)
		p.settled = p.settled && o.w.p.Strict && keep == keepAll
	}
}

// crash kills up to three nodes at the same instant.
func (o operator) crash() {
	for range pick(o.r, 1, 1, 2, 3) {
		if p := o.choose(isUp); p != nil {
			o.kill(p)
		}
	}
}

// bounce kills a node that a supervisor restarts at once.
func (o operator) bounce() {
	if p := o.choose(isUp); p != nil {
		o.kill(p)
		o.w.run(o.r.in(0, o.w.p.T/4))
		p.start(true)
	}
}

func (o operator) start() {
	for range pick(o.r, 1, 1, 3) {
		if p := o.choose(func(p *proc) bool { return !p.up }); p != nil {
			p.start(true)
		}
	}
}

// join adds a new node to the cluster.
func (o operator) join(via *proc) *proc {
	p := o.w.add()
	p.start(false)
	o.call(p, core.Admin{Kind: core.AdminMeet, IP: via.ip, Port: 7000, CPort: 17000})
	o.w.run(o.w.p.T / 2)
	return p
}

// remove is del-node: all other nodes forget p, then p is switched off.
func (o operator) remove(p *proc) {
	for _, q := range o.w.procs {
		if _, known := q.view.Find(p.id); q != p && q.up && known {
			o.forget(q, p)
		}
	}
	p.crash(keepAll, 0, false)
	p.retired = true
}

// forget sends CLUSTER FORGET of p to q. A node that has just restarted may still follow p, and del-node waits for it to change.
func (o operator) forget(q, p *proc) {
	o.w.until(o.w.p.T, func() bool { return q.view.Nodes[q.view.Me].Primary != p.id })
	o.call(q, core.Admin{Kind: core.AdminForget, Node: p.id.String()})
}

// replace swaps a replica, up or down, for a new node, in either order.
func (o operator) replace() {
	primary := o.choose((*proc).serves)
	if primary == nil {
		return
	}
	old := o.w.replicasOf(primary)
	if len(old) > 0 && o.r.pct(50) {
		o.remove(pick(o.r, old...))
		old = nil
	}
	added := o.join(primary)
	primary = o.primaryOf(primary)
	o.call(added, core.Admin{Kind: core.AdminReplicate, Node: primary.id.String()})
	old = slices.DeleteFunc(old, func(p *proc) bool { return p == primary })
	if len(old) > 0 {
		o.remove(pick(o.r, old...))
	}
}

// primaryOf returns the present primary of p's shard. An earlier CLUSTER FAILOVER may finish while a node joins.
func (o operator) primaryOf(p *proc) *proc {
	return o.w.byID(o.w.check.newest[p.insp.Shard].Primary.ID)
}

func slotsOf(v *topology.View) (out []slot.Slot) {
	for _, r := range v.Nodes[v.Me].Ranges {
		out = append(out, slots(int(r.First), int(r.Last))...)
	}
	return out
}

func (o operator) scaleOut() {
	from := o.choose((*proc).serves)
	if from == nil || len(o.w.primaries()) >= 6 {
		return
	}
	p, owned := o.join(from), slotsOf(from.view)
	if o.r.pct(70) {
		o.call(o.join(p), core.Admin{Kind: core.AdminReplicate, Node: p.id.String()})
	}
	from = o.primaryOf(from)
	o.call(from, core.Admin{Kind: core.AdminMoveSlots, Node: p.id.String(), Slots: owned[:len(owned)/2]})
	o.w.until(o.w.p.T, p.serves)
}

func (o operator) scaleIn() {
	from := o.choose((*proc).serves)
	to := o.choose(func(p *proc) bool { return p != from && p.serves() })
	if to == nil || len(o.w.primaries()) <= 2 {
		return
	}
	shard := append(o.w.replicasOf(from), from)
	o.call(from, core.Admin{Kind: core.AdminMoveSlots, Node: to.id.String(), Slots: slotsOf(from.view)})
	for _, p := range shard {
		o.remove(p)
	}
}
