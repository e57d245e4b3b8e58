package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/topology"
)

// This file runs the production machine of the shared state (cluster/membership/shared) beside the cluster machine, and checks
// invariants 30 to 32. It applies if Params.sharedState is set. Each change appends a unique token to one entry, the log.

const (
	sharedLost     = "shared change lost"
	sharedRepeated = "shared change repeated"
	sharedRefused  = "refused shared change applied"
	sharedStale    = "stale shared state after catching up"
	sharedStuck    = "shared state not converged"
	sharedBlocked  = "shared change blocked"
)

// sharedHistory is what the clients of the shared state have been told.
type sharedHistory struct {
	r       *rng
	log     string            // the longest acknowledged log
	chosen  map[uint64]string // by voter version: the longest log that it has acknowledged
	refused []string

	// Tests set holders to lose a change. The world's goroutine owns it.
	holders map[*proc]bool // these nodes exchange no shared state with the others
}

func sharedLog(s shared.State) string {
	e, _ := s.Get(shared.Setting, "log")
	return string(e.Value)
}

// sharedReplica drives the machine for one process, as shared.Replica does.
type sharedReplica struct {
	p       *proc
	srv     *server
	m       *shared.Machine
	view    *topology.View
	members shared.Membership // of view
	saving  bool
	pending uint64   // shared.Status.PendingVoterVersion
	inputs  []func() // wait for the save
	tickAt  core.Mono
	groups  groupsNode
	tokens  map[*shared.Proposal]string
	owed    map[uint64]string // sharedHistory.chosen at the start; nil once the node has caught up

	callbacks map[*shared.Proposal]func(shared.Outcome) // of the changes that have no token
}

func newSharedReplica(s *server) *sharedReplica {
	h := &s.p.w.shared
	r := &sharedReplica{p: s.p, srv: s, m: shared.NewMachine(s.p.disk.shared, h.r.next()), tokens: map[*shared.Proposal]string{}, owed: maps.Clone(h.chosen)}
	r.callbacks = map[*shared.Proposal]func(shared.Outcome){}
	r.groups.sharedReplica = r
	return r
}

// separated reports whether the shared state's messages between two nodes are dropped.
func (h *sharedHistory) separated(p, q *proc) bool { return h.holders[p] != h.holders[q] }

// wake schedules a step, unless an earlier one is due.
func (r *sharedReplica) wake(d core.Mono) {
	at := r.p.w.now + d
	if r.tickAt != 0 && r.tickAt <= at {
		return
	}
	r.tickAt = at
	r.srv.whenRunning(d, func() {
		if r.tickAt == at {
			r.tickAt = 0
			r.step()
		}
	})
}

func (r *sharedReplica) step(inputs ...func()) {
	p, w := r.p, r.p.w
	r.inputs = append(r.inputs, inputs...)
	if r.saving || p.view == nil {
		return
	}
	if r.view != p.view {
		r.view, r.members = p.view, shared.MembershipOf(p.view, time.Duration(p.cfg.NodeTimeout), func(id bus.NodeID) bool { return w.shared.separated(p, w.ids[id]) })
		if w.p.ablateJointConsensus {
			r.members.VoterVersion = 0
		}
	}
	r.m.Tick(time.Duration(p.local()), r.members)
	for _, input := range r.inputs {
		input()
	}
	r.inputs = nil
	e := r.m.Take()
	if !e.Save {
		r.perform(e)
		return
	}
	took := w.shared.r.in(0, w.p.FsyncMax)
	if p.disk.slow > w.now {
		took += w.shared.r.in(0, p.disk.slowBy)
	}
	r.saving = true
	r.srv.whenStored(took, func() {
		r.saving, p.disk.shared = false, r.m.Register()
		r.perform(e)
		r.step()
	})
}

func (r *sharedReplica) perform(e shared.Effects) {
	r.pending = r.m.PendingVoterVersion()
	for _, out := range e.Send {
		r.send(out)
	}
	for _, outcome := range e.Done {
		r.checkOutcome(outcome)
		r.groups.completed(outcome)
		if done := r.callbacks[outcome.Proposal]; done != nil {
			delete(r.callbacks, outcome.Proposal)
			r.srv.whenRunning(0, func() { done(outcome) })
		}
	}
	r.checkCaughtUp()
	if r.m.Busy() {
		r.wake(20 * ms)
	} else {
		r.wake(core.Second)
	}
}

// send may lose or reorder a message. These messages do not use the connections of the cluster machine.
func (r *sharedReplica) send(out shared.Envelope) {
	w, from, cluster := r.p.w, r.view.Self, r.view.Cluster
	to, delay := w.byID(out.To), core.Mono(0)
	if to != r.p {
		if to == nil || !to.up || !w.net.passes(r.p, to) || w.shared.separated(r.p, to) || w.phase == faulty && w.shared.r.pct(w.p.LossPct) {
			return
		}
		delay = w.net.delay(r.p, to)
	}
	peer := to.srv.shared
	to.srv.whenRunning(delay, func() {
		peer.step(func() {
			if _, member := peer.view.Find(from); member && peer.view.Cluster == cluster {
				peer.m.Receive(from, out.Message)
			}
		})
	})
}

func (r *sharedReplica) propose() (token string) {
	token = fmt.Sprintf("<%d>", r.p.w.token())
	change := &shared.Proposal{Edit: func(d *shared.Draft) []byte {
		log := sharedLog(d.State) + token
		d.Set(shared.Setting, "log", log)
		return []byte(log)
	}}
	r.tokens[change] = token
	r.step(func() { r.m.Propose(change) })
	return token
}

// proposeNothing is a command that is rejected or has no effect.
func (r *sharedReplica) proposeNothing() {
	r.step(func() { r.m.Propose(&shared.Proposal{Edit: func(*shared.Draft) []byte { return nil }}) })
}

// checkOutcome checks invariant 30.
func (r *sharedReplica) checkOutcome(o shared.Outcome) {
	w, h := r.p.w, &r.p.w.shared
	token, log := r.tokens[o.Proposal], string(o.Reply)
	if token == "" { // see proposeNothing
		return
	}
	delete(r.tokens, o.Proposal)
	w.log("%s ends shared change %s under voters %d: %v", r.p, token, r.view.VoterVer, o.Err)
	if errors.Is(o.Err, shared.ErrNoQuorum) {
		h.refused = append(h.refused, token)
	}
	if o.Err != nil || r.view.Cluster != w.home {
		return
	}
	w.counts.sharedChanges++
	switch {
	case strings.Count(log, token) != 1:
		w.violated(sharedRepeated, "%s acknowledges %s", r.p, log)
	case strings.HasPrefix(h.log, log):
	case strings.HasPrefix(log, h.log), w.check.era != 0:
		h.log = log
	default:
		w.violated(sharedLost, "%s acknowledges %s after %s", r.p, log, h.log)
	}
	if voters := r.m.Register().State.Voters; len(voters) == 1 && len(log) > len(h.chosen[voters[0].Version]) {
		h.chosen[voters[0].Version] = log
	}
}

// checkCaughtUp checks invariant 31.
func (r *sharedReplica) checkCaughtUp() {
	w := r.p.w
	if r.owed == nil || r.m.CatchingUp() || r.view.VoterVer == 0 || r.view.Cluster != w.home {
		return
	}
	if log, owed := sharedLog(r.m.Register().State), r.owed[r.view.VoterVer]; !strings.HasPrefix(log, owed) && w.check.era == 0 {
		w.violated(sharedStale, "%s has %s; %s was acknowledged before it started", r.p, log, owed)
	}
	r.owed = nil
}

// runSharedChanges proposes changes at random nodes while faults strike.
func (w *World) runSharedChanges() {
	if w.phase != faulty {
		return
	}
	r := w.shared.r
	if p := pick(r, w.procs...); p.data.answers() && p.view != nil && p.view.Cluster == w.home && p.view.VoterVer > 0 {
		p.srv.shared.propose()
	}
	w.at(r.in(w.p.T/20, w.p.T/2), w.runSharedChanges)
}

// requireSharedChange requires that p accepts a change, although other nodes may be away.
func (w *World) requireSharedChange(p *proc) {
	token := p.srv.shared.propose()
	if !w.until(10*w.p.T, func() bool { return strings.Contains(w.shared.log, token) }) && !w.lostFormerVoters(p) {
		w.violated(sharedBlocked, "%s has voters %v\n%s", p, p.disk.shared.State.Voters, w.dump())
	}
}

// followTime is how long the shared state may take to follow a voter change: two rounds, each with a repeated message.
const followTime = 250 * ms

// lostFormerVoters reports whether a configuration in p's shared state has lost its quorum to a crash within followTime of its
// replacement. Changes then wait for an operator. A node that shuts down must wait for the state instead.
func (w *World) lostFormerVoters(p *proc) bool {
	return slices.ContainsFunc(p.disk.shared.State.Voters, func(c shared.Config) bool {
		replacedAt, replaced := w.check.setAt[verKey{w.home, c.Version + 1}]
		total, crashed := 0, 0
		for _, q := range w.procs {
			weight := c.Weights[q.id.String()]
			total += weight
			_, forgotten := w.check.forgotten[q.id]
			if !forgotten && !q.up && q.touched <= replacedAt+followTime && q.view != nil && !q.stopping() {
				crashed += weight
			}
		}
		return replaced && crashed > 0 && 2*crashed >= total
	})
}

// checkShared checks invariant 32.
func (w *World) checkShared() {
	const timeout = 30 * core.Second
	first := w.joined()[0].srv.shared
	agreed := func() bool {
		return !slices.ContainsFunc(w.joined(), func(p *proc) bool {
			return p.srv.shared.m.Busy() || p.disk.shared.Accepted != first.m.Register().Accepted
		})
	}
	converged := w.until(timeout, agreed)
	token := first.propose()
	if !converged || !w.until(timeout, func() bool { return strings.Contains(w.shared.log, token) && agreed() }) {
		w.violated(sharedStuck, "%s has voters %v\n%s", first.p, first.m.Register().State.Voters, w.dump())
	}
	for _, token := range w.shared.refused {
		if strings.Contains(w.shared.log, token) {
			w.violated(sharedRefused, "%s is in %s", token, w.shared.log)
		}
	}
}
