package sim

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/shard"
)

// This file runs the production rules for promotions on two simulated clusters, with their elections, leases and shared state.
// Competing tools stall, and are killed at any step. The log and the committed journals are models.

type fencingRule uint8

const (
	ruleJournalRole fencingRule = iota + 1 // a shard commits the demotion with its data
	ruleAwaitDrain                         // the seal waits for that
	ruleCompareRole                        // a role changes only from the one that the tool has read
)

var errTwoWritable = errors.New("two writable clusters")

// region is one cluster, with its archiver and follower.
type region struct {
	*World
	journals map[bus.ShardID]standby.Role
	accepted map[*proc]standby.Role
	stalled  map[*proc]core.Mono // a slow disk keeps the node from applying the shared state until then
	role     standby.Role        // as its tools have read it
	drained  map[bus.ShardID]standby.Role
	busy     core.Mono
	forced   int64            // its last generation that was sealed by force
	avoids   func(*proc) bool // the nodes that its tools do not use, or nil
}

type promoteTool struct {
	standby.Promotion
	target   int
	roles    [2]standby.Role
	log      standby.Log // TimeMs counts its objects
	lifetime int         // in steps
	busy     core.Mono
}

type twoRegions struct {
	regions [2]*region
	tools   [3]*promoteTool
	log     standby.Log
	r       *rng
	off     fencingRule
	killed  map[standby.Op]int // by the last step
}

func (g *region) journaled(p *proc) (role standby.Role) {
	if p.isPrimary() {
		role = g.journals[p.view.Shard]
	}
	return role
}

func (g *region) inForce(p *proc) standby.Role {
	return standby.InForce(g.home.String(), g.accepted[p], g.journaled(p))
}

// writes returns the newest generation in which a node would accept a write, or 0.
func (g *region) writes() (generation int64) {
	for _, p := range g.procs {
		if g.stalled[p] <= g.now {
			g.accepted[p], _ = standby.Read(p.disk.shared.State)
		}
		if p.serves() {
			role := g.inForce(p)
			p.srv.step(shard.Standby(!role.Writable()))
			if p.admitsWrites() {
				generation = max(generation, role.Generation, 1)
			}
		}
	}
	return generation
}

// restoreRole proposes the journaled role of a primary whose shared state lacks it, as package applier does.
func (g *region) restoreRole() {
	for _, p := range g.procs {
		stored, _ := standby.Read(p.disk.shared.State)
		if r := p.srv.shared; p.data.answers() && p.view != nil && !r.m.Busy() && len(r.inputs) == 0 && standby.Outdated(g.home.String(), stored, g.journaled(p)) {
			change := &shared.Proposal{Edit: standby.Swap(g.home.String(), g.journaled(p), standby.Role{})}
			r.step(func() { r.m.Propose(change) })
		}
	}
}

// swap sends CLUSTER STANDBY ROLE to some node, and keeps its sender busy until the reply or a timeout.
func (s *twoRegions) swap(g *region, next standby.Role, result *standby.Role, busy *core.Mono) {
	p := pick(s.r, g.procs...)
	if !p.data.answers() || p.view == nil || g.avoids != nil && g.avoids(p) {
		return
	}
	r, change := p.srv.shared, &shared.Proposal{Edit: func(d *shared.Draft) []byte {
		if now, _ := standby.Read(d.State); s.off == ruleCompareRole && next.Epoch > 0 {
			next.Epoch = now.Epoch + 1
		}
		return standby.Swap(g.home.String(), g.journaled(p), next)(d)
	}}
	*busy = s.regions[0].now + 3*core.Second
	r.callbacks[change] = func(o shared.Outcome) {
		*result, *busy = standby.Role{}, 0
		_ = json.Unmarshal(o.Reply, result) // after an error, the role must be read again
	}
	r.step(func() { r.m.Propose(change) })
}

// drain commits the role in one shard, and reports whether all have it.
func (s *twoRegions) drain(g *region) bool {
	if p := pick(s.r, g.procs...); p.serves() && g.inForce(p) == g.role {
		g.drained[p.view.Shard] = g.role
		if s.off != ruleJournalRole {
			g.journals[p.view.Shard] = g.role
		}
	}
	count := 0
	for _, role := range g.drained {
		count += b2i(role == g.role)
	}
	return count == g.plan.Primaries || s.off == ruleAwaitDrain
}

func (s *twoRegions) runFollowers(g *region) {
	known, _ := standby.Read(pick(s.r, g.procs...).disk.shared.State)
	switch fenced, due := g.role.Fence(s.log, s.log.Archive); {
	case g.busy > s.regions[0].now:
	case g.role.Cluster == "" || known.Epoch > g.role.Epoch:
		s.swap(g, standby.Role{}, &g.role, &g.busy)
	case due:
		s.swap(g, fenced, &g.role, &g.busy)
	case g.role.Writable() || !s.drain(g) || g.role.State == standby.Standby:
	case g.role.Superseded(s.log):
		s.swap(g, g.role.Join(standby.Position{}), &g.role, &g.busy)
	case s.log.Owner == g.role.Cluster && s.log.SealedBy == "" && s.log.Final != g.role.Epoch:
		s.log.Final, s.log.TimeMs = g.role.Epoch, s.log.TimeMs+1
	}
}

func (s *twoRegions) runTool(t *promoteTool) {
	if t.busy > s.regions[0].now {
		return
	} else if i := slices.Index(t.roles[:], standby.Role{}); i >= 0 {
		s.swap(s.regions[i], standby.Role{}, &t.roles[i], &t.busy)
		return
	}
	target, source := &t.roles[t.target], &t.roles[1-t.target]
	step := t.Next(t.log, *target, *source)
	switch op := step.Op; {
	case op == standby.Done, op == standby.Refuse, op == standby.Prepare && target.State != standby.Standby:
		t.lifetime = 1
	case op == standby.Prepare:
		t.Prepared = true
	case op == standby.Demote:
		s.swap(s.regions[1-t.target], step.Role, source, &t.busy)
	case op == standby.Activate:
		s.swap(s.regions[t.target], step.Role, target, &t.busy)
	case op == standby.Seal && t.log == s.log, op == standby.SealNow && t.log.Generation == s.log.Generation:
		if op == standby.SealNow && t.Force && s.log.Owner != target.Cluster {
			s.regions[1-t.target].forced = s.log.Generation
		}
		s.log = standby.Log{Archive: "a", Generation: s.log.Generation + 1, Owner: target.Cluster, SealedBy: s.log.Owner, TimeMs: s.log.TimeMs + 1}
	case (op == standby.Resume || op == standby.Continue) && t.log == s.log:
		s.log.SealedBy, s.log.TimeMs = "", s.log.TimeMs+1
	}
	t.log = s.log
	if step.Op != standby.Wait || s.r.pct(2) {
		t.lifetime--
		s.killed[step.Op] += b2i(t.lifetime == 0)
	}
}

func (s *twoRegions) strike(g *region) {
	switch p, length := pick(s.r, g.procs...), s.r.in(g.p.T, 4*g.p.T); s.r.n(4) {
	case 0:
		p.crash(keepAll, 0, s.r.pct(50))
		p.revive(length, true)
	case 1:
		for _, q := range g.procs {
			if q != p {
				g.net.cutOff(p, q, g.now+length)
				g.net.cutOff(q, p, g.now+length)
			}
		}
	default:
		g.stalled[p] = g.now + 2*length
		g.at(length, func() {
			if p.running() {
				p.admin(core.Admin{Kind: core.AdminFailover})
			}
		})
	}
}

func (s *twoRegions) advance() error {
	for _, g := range s.regions {
		g.run(20 * ms)
		if g.bad != nil {
			return g.bad
		}
		g.restoreRole()
		s.runFollowers(g)
	}
	return s.checkWriters()
}

// checkWriters requires that only a generation that was sealed by force overlaps a later one.
func (s *twoRegions) checkWriters() error {
	if a, b := s.regions[0], s.regions[1]; min(a.writes()-a.forced, b.writes()-b.forced) > 0 {
		return fmt.Errorf("%w: generations %d and %d", errTwoWritable, a.writes(), b.writes())
	}
	return nil
}

// sharedCluster forms a cluster without clients that runs the shared state.
func sharedCluster(seed uint64, shards, replicas int, fullCoverage bool) *World {
	pl := OperatorPlan(seed).with(func(p *Params) { p.sharedState, p.Encode, p.FullCoverage = true, false, fullCoverage })
	pl.Primaries, pl.Replicas, pl.Clients = shards, replicas, 0
	return beginOperations(pl, false).w
}

// newRegions makes the second cluster a standby of the first.
func newRegions(seed uint64, off fencingRule, killed map[standby.Op]int, worlds ...*World) *twoRegions {
	s := &twoRegions{r: stream(seed, forShared+1), off: off, killed: killed}
	for i, w := range worlds {
		s.regions[i] = &region{
			World: w, accepted: map[*proc]standby.Role{}, stalled: map[*proc]core.Mono{},
			journals: map[bus.ShardID]standby.Role{}, drained: map[bus.ShardID]standby.Role{},
		}
		s.regions[i].operated = false
	}
	a, b := s.regions[0], s.regions[1]
	s.log = standby.Log{Archive: "a", Generation: 1, Owner: a.home.String()}
	s.swap(b, standby.Role{Cluster: b.home.String()}.Load(s.log, "base", standby.Position{}), &b.role, &b.busy)
	b.run(b.p.T)
	b.writes() // its nodes apply the role before the first fault
	return s
}

func playPromotions(seed uint64, off fencingRule, killed map[standby.Op]int) (generations int64, elections uint64, err error) {
	s := newRegions(seed, off, killed, sharedCluster(2*seed, 3, 1, true), sharedCluster(2*seed+1, 1, 2, true))
	a, b := s.regions[0], s.regions[1]
	for end := a.now + 40*core.Second; a.now < end && err == nil; err = s.advance() {
		if s.r.pct(2) {
			s.strike(pick(s.r, a, b))
		}
		for i, t := range s.tools {
			switch alive := t != nil && t.lifetime > 0; {
			case alive && s.r.pct(4):
				t.busy = a.now + s.r.in(0, 3*core.Second)
			case alive:
				s.runTool(t)
			case s.r.pct(5):
				s.tools[i] = &promoteTool{target: s.r.n(2), log: s.log, lifetime: 1 + s.r.n(8)}
				s.tools[i].Force = seed%3 == 0 && s.r.pct(20)
			}
		}
	}
	// Repeating the command for the owner of the log must leave just that cluster writable.
	owner := b2i(s.log.Owner == b.home.String())
	for t, end := new(promoteTool), a.now+20*core.Second; a.now < end && err == nil; err = s.advance() {
		if t.lifetime <= 0 && s.r.pct(2) {
			t = &promoteTool{target: owner, log: s.log, lifetime: 100}
		} else if t.lifetime > 0 {
			s.runTool(t)
		}
	}
	if err == nil && (s.regions[owner].writes() != s.log.Generation || s.regions[1-owner].writes() != 0) {
		err = fmt.Errorf("not converged: %+v, %+v, %+v", s.log, a.role, b.role)
	}
	return s.log.Generation, a.counts.Elections + b.counts.Elections, err
}
