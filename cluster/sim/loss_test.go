package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/shared"
)

// This file makes the shared state lose acknowledged changes, in each of the four ways that docs/internals/cluster-protocol.md lists.
// losskinds_test.go has a scenario for each kind of state.

// lossCause is a reason why the quorums of two proposals do not intersect.
type lossCause string

const (
	noConfiguration lossCause = "no configuration"
	emptyState      lossCause = "empty state" // the other form of noConfiguration; the survivors' state is provisional
	forgottenVoter  lossCause = "forgotten voter"
	newEra          lossCause = "new era"
)

// lossRun runs a cluster of two shards with two replicas each, in which one replica is the only voter. That voter and the primaries are
// the holders. The other replicas are the survivors: they receive the journals, but miss the changes of the shared state. A scenario
// calls separate, makes its change, and calls fail, requireLost and reunite.
type lossRun struct {
	operator
	t     *testing.T
	cause lossCause

	voter     *proc
	successor *proc   // the survivor that proposes first
	stopped   []*proc // until reunite
}

// witness is an entry that the holders write after the change. No node repairs it.
const witness = "witness"

func newLoss(t *testing.T, w *World, cause lossCause) *lossRun {
	l := &lossRun{operator: operator{w, stream(w.plan.Seed, forShared+2)}, t: t, cause: cause}
	w.operated, w.phase = false, healed
	l.voter = w.replicasOf(pick(l.r, w.primaries()...))[0]
	l.pin(l.voter)
	l.change(l.voter, func(d *shared.Draft) { d.Set(shared.Setting, "earlier", "1") })
	return l
}

// await fails the test if done does not become true, or if an invariant breaks first.
func (l *lossRun) await(what string, done func() bool) {
	l.t.Helper()
	ok := l.w.until(60*l.w.p.T, done)
	require.Nil(l.t, l.w.bad, what)
	if !ok {
		l.t.Fatalf("timeout: %s\n%s", what, l.w.dump())
	}
}

func (l *lossRun) running() []*proc {
	return slices.DeleteFunc(slices.Clone(l.w.procs), func(p *proc) bool { return !p.up || p.view == nil })
}

func (l *lossRun) pin(voter *proc) {
	l.call(voter, core.Admin{Kind: core.AdminVoters, Voters: []bus.NodeID{voter.id}})
	l.await("the new voter", func() bool {
		return !slices.ContainsFunc(l.running(), func(p *proc) bool { return !slices.Equal(p.view.Voters, []bus.NodeID{voter.id}) })
	})
}

// change repeats an edit until it is acknowledged.
func (l *lossRun) change(p *proc, edit func(*shared.Draft)) {
	l.t.Helper()
	var pending, chosen bool
	l.await("a change through "+p.String(), func() bool {
		if r := p.srv.shared; !pending && !chosen {
			proposal := &shared.Proposal{Edit: func(d *shared.Draft) []byte { edit(d); return nil }}
			pending, r.callbacks[proposal] = true, func(o shared.Outcome) { pending, chosen = false, o.Err == nil }
			r.step(func() { r.m.Propose(proposal) })
		}
		return chosen
	})
}

// changeOften makes a change once, or so often that this side of the loss has used more ballots than the other.
func (l *lossRun) changeOften(p *proc, often bool, edit func(*shared.Draft)) {
	l.t.Helper()
	for range 1 + 40*b2i(often) {
		l.change(p, edit)
	}
}

func (l *lossRun) setHolders(holders map[*proc]bool) {
	l.w.shared.holders = holders
	for _, p := range l.running() {
		p.srv.shared.view = new(*p.view) // another pointer makes it derive the membership again
	}
}

// separate keeps all further changes from the survivors.
func (l *lossRun) separate() {
	l.awaitAgreement()
	holders := map[*proc]bool{l.voter: true}
	for _, p := range l.w.primaries() {
		holders[p] = true
	}
	l.setHolders(holders)
}

func (l *lossRun) awaitAgreement() {
	l.t.Helper()
	l.await("one shared state", func() bool {
		all := l.running()
		return !slices.ContainsFunc(all, func(p *proc) bool {
			return p.srv.shared.m.Busy() || p.disk.shared.Accepted != all[0].disk.shared.Accepted
		})
	})
}

// fail stops the holders, so that the survivors continue without the change of an entry of the given kind. The replicas of away stop
// too, unless it is nil.
func (l *lossRun) fail(kind shared.Kind, away *proc) {
	w := l.w
	l.changeOften(l.voter, w.plan.Seed%2 == 1, func(d *shared.Draft) { d.Set(shared.Setting, witness, "1") })
	var survivors []*proc
	for _, p := range l.running() {
		if !w.shared.holders[p] {
			require.NotEqual(l.t, l.voter.disk.shared.State.Of(kind), p.disk.shared.State.Of(kind), "%s has the change", p)
		}
		if w.shared.holders[p] || away != nil && p.view.Shard == away.view.Shard {
			l.stopped = append(l.stopped, p)
		} else {
			survivors = append(survivors, p)
		}
	}
	l.successor = pick(l.r, survivors...)
	for _, p := range survivors {
		require.Len(l.t, p.disk.shared.State.Voters, 1)
	}
	if l.cause == noConfiguration || l.cause == emptyState {
		l.dropVoters(slices.DeleteFunc(l.running(), func(p *proc) bool { return w.shared.holders[p] }))
	}
	if l.cause != newEra {
		l.pin(l.successor)
	}
	for _, p := range l.stopped {
		p.crash(keepAll, 0, false)
	}
	switch l.cause {
	case noConfiguration, emptyState:
	case forgottenVoter:
		l.remove(l.voter)
	case newEra:
		w.run(3 * w.p.T)
		l.call(l.successor, core.Admin{Kind: core.AdminRecover})
	}
}

// dropVoters restarts nodes with a file of release 0.3.0, which lists no voters, or without their file.
func (l *lossRun) dropVoters(nodes []*proc) {
	for _, p := range nodes {
		p.crash(keepAll, 0, false)
		p.disk.shared.State.Voters = nil
		if l.cause == emptyState {
			p.disk.shared = shared.Register{}
		}
	}
	for _, p := range nodes {
		p.start(true)
	}
	l.await("the restart", func() bool {
		return !slices.ContainsFunc(nodes, func(p *proc) bool { return !p.data.synced || p.view == nil || !p.view.Nodes[p.view.Me].InSync })
	})
}

// requireLost requires that the survivors choose a state that does not descend from the holders' last one.
func (l *lossRun) requireLost() {
	l.t.Helper()
	var found bool
	l.changeOften(l.successor, l.w.plan.Seed%2 == 0, func(d *shared.Draft) { _, found = d.Get(shared.Setting, witness) })
	require.False(l.t, found, "the change was not lost")
	require.Equal(l.t, l.cause == emptyState, l.successor.disk.shared.State.Provisional)
	require.Equal(l.t, l.cause == newEra, l.w.check.era != 0)
}

// awaitFailovers waits until each shard that has a running node is served.
func (l *lossRun) awaitFailovers() {
	l.t.Helper()
	l.await("the failovers", func() bool {
		return !slices.ContainsFunc(l.running(), func(p *proc) bool {
			return p.view.Primary < 0 || !l.w.byID(p.view.Nodes[p.view.Primary].ID).up || p.isPrimary() && !p.serves()
		})
	})
}

// reunite starts the stopped nodes with their old state. The former voter is the last, so that it grants no lease in the old era.
func (l *lossRun) reunite() {
	l.t.Helper()
	l.setHolders(nil)
	for _, p := range l.stopped {
		if p != l.voter {
			p.start(true)
		}
	}
	l.w.run(l.w.p.T)
	require.Nil(l.t, l.w.bad, "after the return of the holders")
	l.voter.start(true)
	if l.voter.retired {
		l.remove(l.voter) // the stopped nodes have missed it
	}
	l.w.run(l.w.p.T)
	l.awaitAgreement()
}

// TestLostSharedChange is the matrix of the causes of a loss and the kinds of state.
func TestLostSharedChange(t *testing.T) {
	t.Parallel()
	for _, cause := range []lossCause{noConfiguration, emptyState, forgottenVoter, newEra} {
		for _, s := range lossScenarios {
			for seed := *simSeed; seed < *simSeed+uint64(seedCount(10, 1)); seed++ {
				t.Run(fmt.Sprintf("%s/%s/%d", cause, s.name, seed), func(t *testing.T) { s.run(t, seed, cause) })
			}
		}
	}
}
