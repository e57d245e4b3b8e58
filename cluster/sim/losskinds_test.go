package sim

import (
	"bytes"
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/shape"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/store/slot"
)

// lossScenarios are named after the kind of state and the change that is lost.
var lossScenarios = []struct {
	name string
	run  func(*testing.T, uint64, lossCause)
}{
	{"key groups/commit", groupsLoss{informed: targetShard}.run},
	{"key groups/commit of a move", groupsLoss{move: true, informed: sourceShard}.run},
	{"key groups/abort", groupsLoss{abort: true, informed: sourceShard}.run},
	{"key groups/proposal and commit", groupsLoss{reuse: true}.run},
	{"standby/demotion", loseDemotion},
	{"standby/cancelled switchover", loseCancellation},
	{"shape/declaration", loseDeclaration},
	{"indexes/definition", loseDefinition},
}

// The shards of a groupsLoss: the key is in the source, and the group's slot in the target.
const sourceShard, targetShard = 0, 1

// groupsLoss loses the outcome of a change of the key groups. Only the informed shard has acted on it, and that shard is down until
// the change has timed out.
type groupsLoss struct {
	move, abort bool
	informed    int
	// reuse loses the proposal too, and leaves no shard informed or down. A survivor then proposes another change with its number.
	reuse bool
}

// proposeGroup sends KEYGROUP ADD to p, and reports whether p has begun a change.
func (l *lossRun) proposeGroup(p *proc, name, prefix, moveTo string) bool {
	n := &p.srv.shared.groups
	l.await("a node that may propose", func() bool { return n.proposal == nil && keygroup.MayPropose(p.view) == nil })
	n.learn()
	n.submit(keygroup.Propose(p.view, func(g *slot.Groups) (*slot.Groups, error) { return keygroup.Add(g, []string{name, prefix}) }, moveTo))
	l.await("the proposal", func() bool { return n.proposal == nil })
	return n.machine.Known().Change != nil
}

// turn lets each of the nodes perform one action.
func (l *lossRun) turn(nodes ...*proc) {
	for _, p := range nodes {
		n := &p.srv.shared.groups
		n.learn()
		n.act()
		l.await("an action", func() bool { return n.proposal == nil })
	}
}

func (c groupsLoss) run(t *testing.T, seed uint64, cause lossCause) {
	w := sharedCluster(seed, 2, 2, false)
	l, g, shards, home := newLoss(t, w, cause), &w.groups, w.primaries(), slot.OfString(groupedKey)
	if !shards[sourceShard].view.MyShardOwns(home) {
		slices.Reverse(shards)
	}
	name := 0
	for !shards[targetShard].view.MyShardOwns(slot.OfString(strconv.Itoa(name))) {
		name++
	}
	group, prefix, moveTo := strconv.Itoa(name), groupedKey, ""
	*g = newGroupsWorld()
	g.names, g.lasting = []string{group}, true
	if c.move || c.reuse {
		g.writes, g.value, g.copies[home] = 1, 1, 1
	}
	l.voter.srv.shared.groups.submit(nil) // the shards confirm the register, so that both sides number their steps from there
	l.await("the register", func() bool { return l.voter.srv.shared.groups.proposal == nil })
	l.turn(slices.Repeat(shards, 2)...)
	if c.move {
		moveTo = group
	} else if c.reuse {
		prefix = "unused"
		l.separate()
	}

	// The holders take the change to its outcome. The survivors stop hearing of it one step before.
	register := func() keygroup.Register { r, _ := keygroup.RegisterOf(l.voter.disk.shared.State); return r }
	informed := shards[c.informed]
	for !l.proposeGroup(informed, group, prefix, moveTo) {
		l.turn(shards...)
	}
	proposal, actors := register().Head.Seq, []*proc{informed, shards[1-c.informed]}
	if c.abort {
		actors = actors[:1]
	}
	l.await("the outcome", func() bool {
		if r := register(); w.shared.holders == nil && (r.Copying || len(r.Ready) > 0) {
			l.separate()
			if c.abort {
				informed.srv.shared.groups.skipped += keygroup.VoteTimeout
			}
		}
		l.turn(actors[0])
		actors = append(actors[1:], actors[0])
		return register().Head.Seq > proposal
	})
	if c.reuse {
		informed = l.voter
	}
	l.await("the effects of the outcome", func() bool {
		l.turn(informed)
		return register().Chosen.Seq > proposal && !informed.srv.shared.groups.changing()
	})
	informed.srv.shared.groups.serve() // a client creates the key, unless it exists
	require.Positive(t, g.value)

	if c.reuse {
		l.fail("keygroups", nil)
		l.awaitFailovers()
		l.requireLost()
		l.proposeGroup(l.choose(func(p *proc) bool { return p.up && !p.isPrimary() }), group, groupedKey, "")
	} else {
		l.fail("keygroups", informed)
		l.requireLost()
	}
	w.runKeyGroups()
	for range 2 {
		w.run(3 * w.p.T)
		for _, p := range l.running() {
			p.srv.shared.groups.skipped += 10 * keygroup.VoteTimeout
		}
	}
	w.run(w.p.T)
	require.Contains(t, slices.Collect(maps.Values(g.copies)), g.value, "the key was deleted")
	l.reunite()

	// All nodes agree, a further change succeeds, and clients find the key before and after it.
	settled := func() bool {
		first := l.running()[0].srv.shared.groups.installed
		return !slices.ContainsFunc(l.running(), func(p *proc) bool {
			return p.srv.shared.groups.changing() || !p.srv.shared.groups.installed.Equal(first)
		})
	}
	l.await("one set of groups", settled)
	l.await("a further change", func() bool {
		if settled() && l.successor.srv.shared.groups.installed.OfString("later:") == slot.OfString("later") {
			return true
		}
		l.proposeGroup(l.successor, "later", "later:", "")
		w.run(w.p.T / 2)
		return false
	})
	writes := g.writes
	l.await("a client's access", func() bool { return g.writes > writes })
}

// standbyLoss is a loss in the active cluster of two regions.
type standbyLoss struct {
	*lossRun
	*twoRegions
	following bool // the archivers and followers run
}

func newStandbyLoss(t *testing.T, seed uint64, cause lossCause) *standbyLoss {
	w := sharedCluster(seed, 2, 2, false)
	s := &standbyLoss{lossRun: newLoss(t, w, cause), twoRegions: newRegions(seed, 0, map[standby.Op]int{}, w, sharedCluster(seed+1<<32, 1, 1, false))}
	s.regions[0].avoids = func(p *proc) bool { return s.voter.up && w.shared.separated(p, s.voter) }
	s.separate()
	s.tick()
	return s
}

// tick keeps the second region in step with the first, and checks that only one is writable.
func (s *standbyLoss) tick() {
	s.regions[1].run(20 * ms)
	for _, g := range s.regions {
		g.restoreRole()
		if s.following {
			s.runFollowers(g)
		}
	}
	if err := s.checkWriters(); err != nil {
		s.w.violated(errTwoWritable.Error(), "%v", err)
	}
	s.w.at(20*ms, s.tick)
}

// promote runs sextant cluster promote for a region until done.
func (s *standbyLoss) promote(region int, done func(*promoteTool) bool) {
	s.t.Helper()
	tool := new(promoteTool)
	s.await("the promotion", func() bool {
		if tool.lifetime <= 0 {
			tool = &promoteTool{target: region, log: s.log, lifetime: 100}
		}
		s.runTool(tool)
		return done(tool)
	})
}

// switchOver makes the second region the writable one. The first region's tools stop at the seal.
func (s *standbyLoss) switchOver() {
	s.t.Helper()
	owner := s.regions[1].home.String()
	s.promote(1, func(*promoteTool) bool {
		s.following = s.log.Owner != owner
		return s.regions[1].writes() > 0
	})
}

// requireOneWriter requires that the first region is served again, and that only the second accepts writes.
func (s *standbyLoss) requireOneWriter() {
	s.t.Helper()
	s.awaitFailovers()
	s.w.run(s.w.p.T)
	require.Nil(s.t, s.w.bad)
	require.Zero(s.t, s.regions[0].writes())
	require.Equal(s.t, s.log.Generation, s.regions[1].writes())
}

// loseDemotion loses the demotion of a completed switchover. One shard then returns without its data, and so without its journaled role.
func loseDemotion(t *testing.T, seed uint64, cause lossCause) {
	s := newStandbyLoss(t, seed, cause)
	s.switchOver()
	away := s.w.primaries()[seed/2%2]
	s.fail("standby", away)
	s.requireLost()
	s.w.run(4 * s.w.p.T)
	delete(s.regions[0].journals, away.view.Shard)
	s.reunite()
	s.requireOneWriter()
}

// loseCancellation loses a demotion and its cancellation. The holders return with their active role after the next switchover.
func loseCancellation(t *testing.T, seed uint64, cause lossCause) {
	s := newStandbyLoss(t, seed, cause)
	s.promote(1, func(tool *promoteTool) bool { return tool.roles[0].State == standby.Demoted })
	s.promote(0, func(tool *promoteTool) bool { return tool.roles[0].State == standby.Active })
	s.fail("standby", nil)
	s.requireLost()
	s.awaitFailovers()
	if cause == emptyState { // the holders' state will return, so the demotion must wait for them
		tries := 0
		s.promote(1, func(*promoteTool) bool { s.following, tries = true, tries+1; return tries > 1000 })
		require.Zero(t, s.regions[1].writes())
		s.reunite()
		s.switchOver()
	} else {
		s.switchOver()
		s.reunite()
	}
	s.requireOneWriter()
}

// loseDeclaration loses a declaration and the steps that the holders have taken for it, while clients write.
func loseDeclaration(t *testing.T, seed uint64, cause lossCause) {
	f := quietFleet(seed, 2, 2, 0, func(p *Params) { p.sharedState, p.ReplicaMigration, p.Strict = true, true, true })
	require.True(t, f.converge(), f.w.bad)
	f.leases, f.memory.max = shapeLeases{}, ampleMemory
	f.w.addClients()
	l, earlier := newLoss(t, f.w, cause), shape.Spec{Shards: 2, Replicas: 1, Spares: 2}
	declare := func(spec shape.Spec) {
		declareShape(t, f, l.voter, spec)
		l.await("the declaration", func() bool { return f.shapePlan(l.voter).Record.Spec == spec })
	}
	declare(earlier)
	awaitShape(t, f)
	l.separate()
	steps := f.shapeSteps + 1 + int(seed%2)
	declare(shape.Spec{Shards: 1, Replicas: 2, Spares: 3})
	l.await("the first steps", func() bool { return f.shapeSteps >= steps })
	l.fail(shared.Shape, nil)
	l.requireLost()
	f.w.run(4 * f.w.p.T)
	l.reunite()

	plan := awaitShape(t, f)
	require.Equal(t, cause != emptyState, plan.Record.Spec == earlier)
	require.Nil(t, f.w.bad)
	require.Empty(t, f.w.unwell())
	require.Zero(t, f.w.counts.LostWrites)
	require.Positive(t, f.w.counts.Acked)
	for _, p := range l.running() {
		require.Equal(t, plan.Record.Spec, f.shapePlan(p).Record.Spec)
	}
}

// loseDefinition loses the definition of an index, which the survivors then create with other fields. A shard answers a query only
// if it has the digest that the entry node sends, so all nodes must converge on one digest.
func loseDefinition(t *testing.T, seed uint64, cause lossCause) {
	l := newLoss(t, sharedCluster(seed, 2, 2, false), cause)
	read := func(s shared.State) catalog.Catalog {
		e, _ := s.Get(shared.Search, shared.SearchEntry)
		c, err := catalog.Decode([]byte(e.Value))
		require.NoError(t, err)
		return c
	}
	create := func(p *proc, arguments string) {
		l.change(p, func(d *shared.Draft) {
			next, err := read(d.State).Apply("FT.CREATE", bytes.Fields([]byte(arguments)))
			require.NoError(t, err)
			d.Set(shared.Search, shared.SearchEntry, string(next.Encode()))
		})
	}
	digest := func(p *proc) string { return read(p.disk.shared.State).Find("books").Digest }
	l.separate()
	create(l.voter, "books SCHEMA title TEXT")
	l.fail(shared.Search, nil)
	l.requireLost()
	create(l.successor, "books SCHEMA year NUMERIC")
	acknowledged := digest(l.successor)
	require.NotEqual(t, digest(l.voter), acknowledged)
	if cause == emptyState { // a provisional state yields
		acknowledged = digest(l.voter)
	}
	l.reunite()
	for _, p := range l.running() {
		require.Equal(t, digest(l.successor), digest(p), "%s has another definition", p)
		require.Equal(t, acknowledged, digest(p), "the wrong definition has won")
	}
}
