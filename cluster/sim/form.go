package sim

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// FormPlan draws a plan whose faults strike while the cluster forms.
func FormPlan(seed uint64) Plan {
	pl := newPlan(seed, 6, formParams)
	pl.Spares, pl.Foreign, pl.Clients = 0, false, 1
	for i := range pl.Faults {
		n := pl.Primaries * (1 + pl.Replicas)
		pl.Faults[i].A, pl.Faults[i].B = pl.Faults[i].A%n, pl.Faults[i].B%n
	}
	return pl
}

// FounderFormPlan is FormPlan with the lost founders of FounderPlan. Addresses are configured: who has met nobody but a founder that is
// gone would not know where the others are.
func FounderFormPlan(seed uint64) Plan {
	pl := FormPlan(seed)
	pl.Faults = append(FounderPlan(seed).Faults, pl.Faults...)
	pl.Tune = func(p *Params) {
		formParams(p)
		p.Announce = true
	}
	return pl
}

// formParams are a formation's conditions. They are no part of a plan's text.
func formParams(p *Params) {
	for k := range p.On {
		p.On[k] = p.On[k] && whileForming[faultKind(k)]
	}
	p.On[faultCutBoth], p.On[faultCrash] = true, true
	p.FaultEvery = p.T / 2
	p.AutoVoters = true
}

// whileForming are the faults of machines and networks. Operators are busy with the formation, and what
// a machine loses for good before there are voters, they have to give again.
var whileForming = map[faultKind]bool{
	faultCrash: true, faultCrashStale: true, faultCrashEmpty: true, faultHostDies: true, faultPause: true, faultSlowCPU: true,
	faultSlowFsync: true, faultNoSpace: true, faultTorn: true, faultCut: true, faultCutBoth: true, faultIsolate: true,
	faultIsolateOneWay: true, faultSplit: true, faultHalfOpen: true, faultLinkReset: true, faultLossBurst: true, faultClog: true,
	faultReplStall: true, faultWallStep: true, buggifySync: true, buggifySave: true, buggifySend: true, faultStuck: true,
}

// RunForming plays a plan of FormPlan: an operator builds the cluster and repeats what failed, while
// faults strike from the first moment on; then all heals and the cluster must converge.
func RunForming(pl Plan, traced bool) Result {
	w := newWorld(pl, traced)
	for range pl.Primaries * (1 + pl.Replicas) {
		w.add().start(false)
	}
	w.phase = faulty
	w.addClients()
	for _, f := range pl.Faults {
		w.at(f.At, func() { w.strike(f) })
	}
	for end := w.now + pl.Length; w.now < max(end, w.stopped) && w.bad == nil; w.run(w.p.T / 2) {
		w.build()
	}
	for end := w.now + 20*w.p.T + 20*core.Second; w.bad == nil && w.unformed(); w.run(w.p.T / 2) {
		if w.phase != healed {
			w.phase = healed
			w.calm()
		}
		if w.now > end {
			w.violated("not formed", "%s\n%s", w.unwell(), w.dump())
		}
		w.revive()
		w.build()
	}
	if w.bad == nil {
		w.heal()
	}
	return w.result()
}

// FounderPlan draws a plan in which founders stop in the middle of it, one or two, for as long as the others may need to go on
// without them, or for moments.
func FounderPlan(seed uint64) Plan {
	pl := newPlan(seed, 1, founderParams)
	r := stream(seed, forFaults)
	pl.Primaries, pl.Replicas, pl.Spares, pl.Foreign, pl.Clients = pick(r, 3, 4, 5), 1, 0, false, 1
	pl.Faults = nil
	for range 1 + r.n((pl.Primaries-1)/2) { // a majority is left
		pl.Faults = append(pl.Faults, Fault{Kind: faultFounder, Dur: pick[core.Mono](r, 1, 1, 1, 0)*foundersLimit(pl.params()) + r.in(0, 3*pl.params().T), X: r.next() >> 32})
	}
	return pl
}

// founderParams are the conditions of such a plan. On a narrow path a founder is heard long after its end.
func founderParams(p *Params) { p.AutoVoters, p.Bandwidth = true, 0 }

// foundersLimit is how long the cluster may need to form and to serve all slots after it has lost two founders in turn: each is
// missing after 1.5 T, nobody is elected for T after that, and lost messages cost a few attempts of T. In a partial mesh a
// founder need not have heard of another shard's replica: when that shard's primary is the next to go, it starts cold.
func foundersLimit(p Params) core.Mono { return 15*p.T + 2*core.Second + p.ColdGrace }

// RunFounders plays a plan of FounderPlan: an operator has built the cluster, then it may form. Those that are left must
// have voters and serve every slot while founders are still away.
func RunFounders(pl Plan, traced bool) Result {
	w := newWorld(pl, traced)
	for range pl.Primaries * (1 + pl.Replicas) {
		p := w.add()
		p.cfg.AutoVoters = false
		p.start(false)
	}
	for end := w.now + 20*w.p.T + 10*core.Second; w.bad == nil && !w.built(); w.run(w.p.T / 2) {
		if w.now > end {
			w.violated("not built", "%s", w.dump())
		}
		w.build()
	}
	w.run(w.p.T) // positions are told by pings
	w.phase = faulty
	w.addClients()
	for _, f := range pl.Faults {
		w.at(f.At, func() { w.strike(f) })
	}
	w.run(1)
	for _, p := range w.procs {
		p.cfg.AutoVoters = true
		c := p.cfg
		p.input(core.Input{Kind: core.InReconfig, Config: &c})
	}
	formed := func() bool {
		return !slices.ContainsFunc(w.members(), func(p *proc) bool { return p.running() && p.view != nil && p.view.VoterVer == 0 })
	}
	if limit := foundersLimit(w.p); !w.until(limit, func() bool { return formed() && w.slotsServed() == slot.Count }) {
		if !formed() {
			w.violated("not formed", "without its founders\n%s", w.dump())
		}
		w.checkProgress(limit)
	}
	w.run(max(0, w.stopped-w.now))
	if w.bad == nil {
		w.heal()
	}
	return w.result()
}

// built: all know one another, and every replica has its primary's data.
func (w *World) built() bool {
	ps := w.members()
	for i, p := range ps {
		if p.view == nil || len(p.view.Nodes) != len(ps) || handshakes(p.view) || i >= w.plan.Primaries && (p.view.Role != topology.RoleReplica || !p.data.synced) {
			return false
		}
	}
	return true
}

// unformed: some node does not know of voters.
func (w *World) unformed() bool {
	for _, p := range w.members() {
		if !p.up || p.view == nil || p.view.VoterVer == 0 {
			return true
		}
	}
	return false
}

func (w *World) revive() {
	for _, p := range w.procs {
		if !p.up && !p.retired {
			p.start(false)
		}
	}
}

func (w *World) formed() bool {
	for _, p := range w.members() {
		if p.up && p.view != nil && p.view.VoterVer > 0 {
			return true
		}
	}
	return false
}

// build is one round of an operator who makes the cluster: what a node lacks it is told.
func (w *World) build() {
	ps := w.members()
	for i, p := range ps {
		if !p.up || p.view == nil || p.view.VoterVer > 0 || w.net.cut[0][i] > w.now && i > 0 {
			continue
		}
		v := p.view
		me := &v.Nodes[v.Me]
		if len(v.Nodes) == 1 && me.Epoch == 0 {
			p.admin(core.Admin{Kind: core.AdminSetConfigEpoch, Epoch: int64(i + 1)})
		}
		if i < w.plan.Primaries && me.SlotCount == 0 && v.Role == topology.RolePrimary && !w.formed() { // else its slots have an owner: it joins without any
			first, last := i*slot.Count/w.plan.Primaries, (i+1)*slot.Count/w.plan.Primaries-1
			p.admin(core.Admin{Kind: core.AdminAddSlots, Slots: slots(first, last)})
		}
		if _, ok := v.Find(ps[0].id); !ok {
			p.admin(core.Admin{Kind: core.AdminMeet, IP: ps[0].ip, Port: 7000, CPort: 17000})
		} else if i >= w.plan.Primaries && v.Role == topology.RolePrimary {
			p.admin(core.Admin{Kind: core.AdminReplicate, Node: ps[i%w.plan.Primaries].id.String()})
		}
	}
}
