package shared

import (
	"fmt"
	"maps"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/round"
)

// Proposal is a requested change.
type Proposal struct {
	// Edit makes the change and returns the reply for the client. It may run several times, on different states, but takes
	// effect at most once.
	Edit func(*Draft) []byte

	deadline time.Duration
	internal bool // it comes from followVoters, is alone in its batch, and has no Outcome
}

// Outcome ends a proposal. Without Err, a quorum has saved the change.
type Outcome struct {
	Proposal *Proposal
	Reply    []byte
	Err      error
	// Problem names a member that could not save or apply the state.
	Problem string
}

// batch is the proposals that one ballot decides together.
type batch struct {
	proposals []*Proposal
	// edits has the outcomes of each round that has sent an Accept.
	edits map[uint64][]Outcome

	ballot       Ballot
	phase        Op // Prepare, Accept, or Query once the state is chosen; empty during a backoff
	timer        round.Timer[time.Duration]
	retryAt      time.Duration // the end of the backoff
	quorumAt     time.Duration // when this phase reached a quorum; 0 before
	replies      map[bus.NodeID]Message
	highest      Ballot // the highest promise that a reply has reported
	state        State  // proposed
	base         Ballot // of the state that it was made from
	whole, delta *State // copies of state for messages; delta is relative to base
	sends        int    // broadcasts in this phase
	outcomes     []Outcome
}

func (b *batch) note(from bus.NodeID, reply Message) {
	if reply.Op != b.phase || reply.Ballot != b.ballot {
		return
	}
	if !b.replies[from].OK {
		b.replies[from] = reply
	}
	if b.highest.less(reply.Promised) {
		b.highest = reply.Promised
	}
}

func (b *batch) enter(phase Op) {
	b.phase, b.quorumAt, b.sends, b.replies = phase, 0, 0, map[bus.NodeID]Message{}
	b.timer.ResendNow()
}

func (b *batch) granted(p Member) bool { return b.replies[p.ID].OK }

func (b *batch) replied(p Member) bool {
	_, ok := b.replies[p.ID]
	return ok
}

// Propose queues a change.
func (m *Machine) Propose(p *Proposal) {
	m.enqueue(p)
	m.advance()
}

func (m *Machine) enqueue(p *Proposal) {
	p.deadline = m.now + 2*m.view.NodeTimeout + 5*time.Second
	m.queue = append(m.queue, p)
}

func (m *Machine) propose() {
	m.followVoters()
	if m.batch == nil && len(m.queue) > 0 {
		m.batch, m.queue = &batch{proposals: m.queue, edits: map[uint64][]Outcome{}}, nil
	}
	b := m.batch
	switch {
	case b == nil:
		return
	case b.phase == Query:
	case b.proposals[0].internal && b.ballot != (Ballot{}) && b.ballot.less(m.register.Promised): // see yieldTurn
		m.finish(ErrNoQuorum)
		return
	case m.now >= b.proposals[0].deadline && len(b.edits) == 0:
		m.finish(m.noQuorum(b.replied))
		return
	case m.now >= b.proposals[0].deadline:
		m.finish(ErrInDoubt)
		return
	case b.phase == "" && m.now >= b.retryAt:
		b.ballot = Ballot{max(m.register.Promised.Round, b.highest.Round) + 1, m.view.Self.String()}
		b.timer.Begin(m.now)
		m.promise(b.ballot) // saved first, so that a later process cannot reuse the ballot
		b.enter(Prepare)
	case b.phase == "":
		return
	}
	if b.phase == Prepare {
		m.prepare(b)
	}
	if b.phase == Accept {
		m.accept(b)
	}
	if b.phase == Query {
		m.deliver(b)
	}
}

// backOff abandons a ballot if another has overtaken it. The delay scales with the time that the ballot took, so that competing
// proposers also get through with slow disks or links.
func (m *Machine) backOff(b *batch) bool {
	if !b.ballot.less(b.highest) && !b.ballot.less(m.register.Promised) {
		return false
	}
	b.enter("")
	window := b.timer.Lost(2*max(b.timer.Elapsed(m.now), 10*time.Millisecond), maxBackoff)
	b.retryAt = m.now + time.Duration(m.rng.Int64N(int64(window)))
	return true
}

// broadcast sends a request to the online members that need it, and repeats it periodically.
func (m *Machine) broadcast(b *batch, every time.Duration, done func(Member) bool) {
	if !b.timer.Resend(m.now, every, 0) {
		return
	}
	b.sends++
	for _, p := range m.view.Members {
		if !p.Online || done(p) {
			continue
		}
		request := Message{Op: b.phase, Ballot: b.ballot}
		if b.phase == Accept {
			request.State = b.whole
			if m.heard[p.ID].Accepted == b.base && b.base != (Ballot{}) {
				request.Base, request.State = b.base, b.delta
			}
		}
		m.send(p.ID, request)
	}
}

func (m *Machine) prepare(b *batch) {
	if m.backOff(b) {
		return
	}
	m.broadcast(b, resendEvery, b.granted)
	voters := m.nextVoters()
	if !m.view.jointQuorum(voters, b.granted) {
		return
	}
	if b.quorumAt == 0 {
		b.quorumAt = m.now
	}
	if m.awaitsStragglers(b) {
		return
	}
	for _, reply := range b.replies {
		if m.register.Accepted.less(reply.Accepted) {
			if m.now >= b.quorumAt+2*transferEvery { // the member has not delivered its state
				b.enter("")
			}
			return // see fetchNewer
		}
	}
	provisional := m.provisional(b.replied)
	if first := firstRound(m.view.VoterVersion); b.ballot.Round < first && !provisional && m.mayMissChanges(b.granted) {
		b.highest = Ballot{Round: first}
		b.enter("")
		return
	}
	m.edit(b, provisional)
	b.state.Voters = voters
	b.base, b.whole, b.delta = m.register.Accepted, new(b.state), b.state.delta(m.register.State.Version)
	b.enter(Accept)
}

// awaitsStragglers reports whether a Prepare that has its quorum waits for more replies. A proposal that is to end a provisional state
// needs all of them, and would otherwise be repeated for as long as a member has a slow disk. It does not delay a queued change.
func (m *Machine) awaitsStragglers(b *batch) bool {
	if b.proposals[0].internal && len(m.queue) == 0 && m.mayEndProvisional() {
		return m.provisional(b.replied) && m.now < b.quorumAt+m.view.NodeTimeout
	}
	return !m.view.allPresent(b.replied) && m.now < b.quorumAt+stragglerWait
}

// edit applies the proposals to the register's state, unless that descends from an earlier round of this batch.
func (m *Machine) edit(b *batch, provisional bool) {
	b.state = m.register.State
	b.state.Provisional = provisional
	if outcomes, ok := b.edits[b.state.Proposers[b.ballot.Node]]; ok {
		b.outcomes = outcomes
		return
	}
	b.outcomes, b.state.Proposers = nil, m.proposersWith(b.ballot) // first, because the edits read the branch
	for _, p := range b.proposals {
		draft := b.state.Edit()
		outcome := Outcome{Proposal: p, Reply: p.Edit(draft)}
		if size := draft.Bytes(); size > MaxBytes && size > b.state.Bytes() {
			outcome = Outcome{Proposal: p, Err: ErrTooLarge}
		} else if draft.changed {
			draft.compactTombstones()
			b.state = draft.State
		}
		b.outcomes = append(b.outcomes, outcome)
	}
	b.edits[b.ballot.Round] = b.outcomes
}

// proposersWith returns State.Proposers for a change under a ballot.
func (m *Machine) proposersWith(ballot Ballot) map[string]uint64 {
	members := map[string]bool{}
	for _, p := range m.view.Members {
		members[p.ID.String()] = true
	}
	proposers := map[string]uint64{}
	maps.Copy(proposers, m.register.State.Proposers)
	if len(proposers) > 2*len(members) {
		maps.DeleteFunc(proposers, func(id string, _ uint64) bool { return !members[id] })
	}
	proposers[ballot.Node] = ballot.Round
	return proposers
}

func (m *Machine) accept(b *batch) {
	if m.view.jointQuorum(b.state.Voters, b.granted) {
		m.chosen = b.ballot
		m.adopt(b.ballot, b.state)
		b.phase, b.quorumAt = Query, m.now
		b.timer.Begin(m.now)
		return
	}
	if !m.backOff(b) {
		m.broadcast(b, transferEvery<<min(max(b.sends-1, 0), maxTransferDoublings), b.granted)
	}
}

// deliver waits until every present member has the chosen state or a later one. A member that has missed the Accept fetches it.
func (m *Machine) deliver(b *batch) {
	has := func(p Member) bool { return !m.heard[p.ID].Accepted.less(b.ballot) }
	if b.proposals[0].internal || m.view.allPresent(has) || m.now >= b.quorumAt+m.view.NodeTimeout+transferEvery {
		m.finish(nil)
		return
	}
	m.broadcast(b, resendEvery, has)
}

func (m *Machine) finish(err error) {
	b, problem := m.batch, ""
	for _, p := range m.view.Members {
		if text := m.heard[p.ID].Problem; text != "" {
			problem = fmt.Sprintf("node %s: %s", p.ID, text)
		}
	}
	for i, p := range b.proposals {
		outcome := Outcome{Proposal: p, Err: err}
		if err == nil {
			outcome = b.outcomes[i]
			outcome.Problem = problem
		}
		if !p.internal {
			m.effects.Done = append(m.effects.Done, outcome)
		}
	}
	m.batch = nil
	m.propose()
}
