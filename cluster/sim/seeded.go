package sim

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/formation"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// Runs of nodes with cluster-seeds. Each process drives a formation.Machine, and the operator only starts stopped processes.

// fleet is a set of nodes with the same three directives.
type fleet struct {
	w     *World
	r     *rng
	shape formation.Shape
	seeds []*proc // each has a name that resolves to its current address
	named bool    // nodes announce host names, so a replacement may have another address
	gated bool    // members refuse surveys while their cluster is down, like those that await the cluster's users
	// By process index.
	status []formation.Status
	wiped  []bool
	moves  int // addresses given out

	memory     shardMemory
	leases     shapeLeases
	shapeSteps int // performed by all nodes
}

// surveyTimeout is how long a survey waits for a seed that does not answer.
const surveyTimeout = core.Second

// newFleet adds the plan's nodes, in three zones, without starting them. The first seeds of them are the seeds.
func newFleet(pl Plan, seeds int, named, traced bool) *fleet {
	w := newWorld(pl, traced)
	f := &fleet{w: w, r: stream(pl.Seed, forFaults+400), shape: formation.Shape{Shards: pl.Primaries, Replicas: pl.Replicas}, named: named}
	for i := range pl.Primaries*(1+pl.Replicas) + pl.Spares {
		p := w.add()
		p.cfg.Seeded, p.cfg.Zone = true, fmt.Sprint("zone-", i%3)
		if named {
			p.cfg.Host = fmt.Sprint("pod-", i)
		}
		f.status, f.wiped = append(f.status, formation.Status{}), append(f.wiped, false)
		f.drive(p, &seeder{})
	}
	f.seeds = w.procs[:min(seeds, len(w.procs))]
	return f
}

// seeder is the formation driver of one process, like that in cluster/node.
type seeder struct {
	run        int
	machine    formation.Machine
	surveying  bool
	surveyedAt core.Mono
	stepAt     core.Mono
	reconciler *reconciler // nil before the first start
}

// drive steps the machine of p's current process, for the rest of the run.
func (f *fleet) drive(p *proc, s *seeder) {
	f.w.at(100*ms, func() {
		if s.run != p.life {
			s = &seeder{run: p.life, reconciler: &reconciler{f: f, p: p}}
			f.status[p.i] = formation.Status{}
		}
		if f.w.now >= s.stepAt {
			f.step(p, s, nil)
		}
		if f.w.p.sharedState && s.reconciler != nil {
			s.reconciler.tick()
		}
		f.drive(p, s)
	})
}

func (f *fleet) step(p *proc, s *seeder, survey *formation.Survey) {
	w := f.w
	if s.run != p.life || p.view == nil || !p.data.answers() {
		return
	}
	out := s.machine.Step(formation.Input{
		Now: p.local(), NodeTimeout: p.cfg.NodeTimeout, Shape: f.shape, View: p.view, Keys: p.data.keys, Survey: survey,
		Admit: func(*topology.Node) error { return nil }, // all nodes have the same limit
	})
	if out.Status != f.status[p.i] {
		w.log("%s is %s: %s", p, out.Status.State, out.Status.Reason)
	}
	f.status[p.i], s.stepAt = out.Status, w.now+out.StepIn
	p.lost = p.lost && out.Status.State != formation.Member
	if !s.surveying && (s.surveyedAt == 0 || w.now-s.surveyedAt >= out.SurveyEvery) {
		s.surveying = true
		answers, took := f.survey(p, s.machine.Skips(p.view))
		w.at(took, func() {
			s.surveying, s.surveyedAt = false, w.now
			f.step(p, s, answers)
		})
	}
	for _, c := range out.Commands {
		p.admin(c)
	}
}

// survey returns what the seeds say now, and when p learns of it.
func (f *fleet) survey(p *proc, skips func(string, uint16) bool) (survey *formation.Survey, took core.Mono) {
	survey = &formation.Survey{}
	for _, q := range f.seeds {
		seed := formation.Seed{Host: q.ip, Port: q.cfg.Port}
		switch {
		case skips(seed.Host, seed.Port):
			continue
		case !f.w.net.reach(p, q) || !q.data.answers() || q.view == nil, f.gated && q.view.VoterVer > 0 && q.view.State != topology.StateOK:
			seed.Err, took = "no answer", max(took, f.r.in(0, surveyTimeout))
		default:
			seed.Report, took = f.report(q, p), max(took, 4*f.w.net.lat[p.i][q.i])
		}
		survey.Seeds = append(survey.Seeds, seed)
	}
	return survey, took
}

func (f *fleet) report(seed, caller *proc) formation.Report {
	v := seed.view
	r := formation.Report{ID: v.Self, Cluster: v.Cluster.String(), Port: seed.cfg.Port, BusPort: seed.cfg.CPort, Formed: v.VoterVer > 0,
		Serving: v.State == topology.StateOK, State: f.status[seed.i].State, UnclaimedKeys: f.status[seed.i].UnclaimedKeys, Shape: f.shape}
	if r.State == "" {
		r.State = formation.Forming
	}
	_, r.KnowsCaller = v.Find(caller.id)
	for i := range v.Nodes {
		if v.Nodes[i].SlotCount > 0 {
			r.Owners = append(r.Owners, v.Nodes[i].ID)
		}
	}
	return r
}

// move gives a stopped process an address that no node has had.
func (f *fleet) move(p *proc) {
	if f.w.ips[p.ip] == p {
		delete(f.w.ips, p.ip)
	}
	f.moves++
	p.ip = fmt.Sprintf("10.1.%d.%d", f.moves/250, f.moves%250+1)
	f.w.ips[p.ip] = p
}

// wipe ends a process and empties its directory. A node with a host name also gets a new address, like a pod.
func (f *fleet) wipe(p *proc, quietly bool) {
	p.crash(keepNoFile, 0, quietly)
	f.wiped[p.i], f.status[p.i] = true, formation.Status{}
	if f.named {
		f.move(p)
	}
}

// mayWipe reports whether the cluster can heal the loss of p's disk without an operator.
func (f *fleet) mayWipe(p *proc) bool {
	// If every seed loses its disk, no seed may be left that knows of the cluster.
	remembers := func(q *proc) bool { return q != p && (!f.wiped[q.i] || q.insp.VoterVer > 0 && q.kept != keepNoFile) }
	if !p.up || !slices.ContainsFunc(f.seeds, remembers) {
		return false
	}
	// Without host names, only the address ties an empty node to its predecessor.
	knowsAddress := func(q *proc) bool {
		if q == p || !q.up || q.view == nil {
			return false
		}
		i, known := q.view.Find(p.id)
		return known && q.view.Nodes[i].IP == p.ip
	}
	if !f.named && f.moves > 0 && !slices.ContainsFunc(f.w.procs, knowsAddress) {
		return false
	}
	if len(f.w.check.sets) > 0 {
		return p.insp.VoterVer > 0 && f.ready() && f.w.spared(p)
	}
	// Once all slots are claimed, the first voter set may be chosen at any moment.
	return !slices.ContainsFunc(f.w.procs, func(q *proc) bool { return q.view != nil && q.view.Assigned == slot.Count })
}

func (f *fleet) strike(fault Fault) {
	if fault.A >= len(f.w.procs) { // shrinking has removed the node
		return
	}
	w, p := f.w, f.w.procs[fault.A]
	switch {
	case fault.Kind == faultCrashLost:
		if f.mayWipe(p) {
			w.log("--- %s", fault)
			p.touched = w.now + fault.Dur
			f.wipe(p, fault.X&1 == 0)
			p.revive(fault.Dur, false)
		}
	case fault.Kind == faultSwapIP: // one node moves, or all do
		if !f.named && slices.Contains(f.wiped, true) && !f.ready() {
			return // only the address ties an empty node to its predecessor
		}
		w.log("--- %s", fault)
		for _, q := range w.procs {
			if q.up && (q == p || fault.X&1 == 0) {
				q.crash(keepAll, 0, true)
				q.touched = w.now + fault.Dur
				f.move(q)
				q.revive(f.r.in(0, fault.Dur), true)
			}
		}
	default:
		w.strike(fault)
	}
}

// ready reports whether every node passes its readiness probe.
func (f *fleet) ready() bool { return f.unready() == "" }

func (f *fleet) unready() string {
	for _, p := range f.w.procs {
		if st := f.status[p.i]; !p.up || st.State != formation.Member {
			return fmt.Sprintf("%s is %s: %s", p, st.State, st.Reason)
		}
	}
	return ""
}

// converge ends the faults, starts the stopped processes, and requires one healthy cluster of all nodes.
func (f *fleet) converge() bool {
	w := f.w
	w.phase = healed
	w.calm()
	limit := 2*w.p.healLimit() + w.p.ColdGrace + 10*w.p.T + core.Mono(len(w.procs))*core.Second
	healthy := func() bool {
		w.revive()
		return f.ready() && w.unwell() == ""
	}
	if !w.until(limit, healthy) && f.giveUpLostShards() {
		w.until(limit, healthy)
	}
	if !healthy() {
		w.violated("not converged", "%s; %s\n%s", f.unready(), w.unwell(), w.dump())
	}
	return w.bad == nil
}

// giveUpLostShards follows the advice of an empty replica whose primary has lost its disk, if no node has a copy of the shard.
func (f *fleet) giveUpLostShards() (acted bool) {
	w := f.w
	for _, shard := range w.check.shards {
		hasCopy := func(p *proc) bool { return p.insp.Shard == shard && p.data.offset > 0 }
		waits := func(p *proc) bool { return p.insp.Shard == shard && f.status[p.i].State == formation.Waiting }
		i := slices.IndexFunc(w.procs, waits)
		if i >= 0 && w.byID(w.check.newest[shard].Primary.ID) == nil && !slices.ContainsFunc(w.procs, hasCopy) {
			w.procs[i].admin(core.Admin{Kind: core.AdminFailover, Mode: core.FailoverForce})
			acted = true
		}
	}
	return acted
}

// seededPlan draws a plan for runSeeded. Some have enough spare nodes for a second cluster.
func seededPlan(seed uint64) Plan {
	pl := newPlan(seed, 14, func(p *Params) {
		formParams(p)
		p.On[faultCrashLost], p.On[faultSwapIP], p.On[faultSplit] = true, seed%2 == 0, true
		p.T = max(p.T, core.Second) // formation takes a second or two, whatever T is
		p.FaultEvery, p.MaxDataAge = p.T*core.Mono(1+seed%3)/2, 0
	})
	r := stream(seed, forFaults+401)
	pl.Foreign, pl.Clients, pl.Spares = false, 1, pick(r, 0, 0, 1, 2)
	if pl.Primaries == 1 {
		pl.Spares = pick(r, 0, 1, 3, 4)
	}
	nodes := pl.Primaries*(1+pl.Replicas) + pl.Spares
	for i := range pl.Faults {
		pl.Faults[i].A, pl.Faults[i].B = r.n(nodes), r.n(nodes)
	}
	return pl
}

// runSeeded starts the nodes in a random order while faults strike. They must form one cluster, and heal it by themselves.
func runSeeded(pl Plan, traced bool) Result {
	r := stream(pl.Seed, forFaults+402)
	f := newFleet(pl, pick(r, 1, 3, 100, 100), r.pct(50), traced)
	w := f.w
	w.phase = faulty
	w.addClients()
	for _, p := range w.procs {
		p.revive(r.in(0, 2*w.p.T), false)
	}
	for _, fault := range pl.Faults {
		w.at(fault.At, func() { f.strike(fault) })
	}
	w.run(pl.Length)
	if w.bad == nil {
		f.converge()
	}
	return w.result()
}
