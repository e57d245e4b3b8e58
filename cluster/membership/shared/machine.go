package shared

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
)

const (
	// resendEvery paces the requests without a state, and transferEvery those that carry or ask for one. That interval
	// doubles up to maxTransferDoublings times, so that repetitions do not swamp a slow node.
	resendEvery          = 100 * time.Millisecond
	transferEvery        = time.Second
	maxTransferDoublings = 3
	// stragglerWait is how long a read waits for online members after it has a quorum.
	stragglerWait = 500 * time.Millisecond
	// maxBackoff bounds the delay after a lost ballot. It is shorter than the deadline of any proposal.
	maxBackoff = 4 * time.Second
)

// Errors of a proposal.
var (
	ErrNoQuorum = errors.New("no quorum of the voters answered; nothing was changed")
	ErrInDoubt  = errors.New("no quorum of the voters confirmed the change, which may or may not take effect")
	ErrTooLarge = errors.New("the shared state would exceed 16 MB; nothing was changed")
)

// Member is a node of the cluster.
type Member struct {
	ID     bus.NodeID
	Weight int // 0 unless it is a voter
	Online bool
	// Absent marks an online member that gets all messages, but is waited for only if a quorum needs it.
	Absent bool
}

// Membership is a node's view of a cluster. Members includes the node itself, and is empty until the cluster has voters.
type Membership struct {
	Self        bus.NodeID
	Cluster     bus.ClusterID
	Members     []Member
	NodeTimeout time.Duration
	// InUse says that a member has an endpoint. Otherwise a node with an empty register sends nothing until it is told of a state.
	InUse bool
	// VoterVersion is the version of the members' weights.
	VoterVersion uint64
	// Complete says that the node knows all members, so that any other node has been forgotten.
	Complete bool
}

// MembershipOf derives the membership from a view of the cluster. absent supplies Member.Absent.
func MembershipOf(v *topology.View, nodeTimeout time.Duration, absent func(bus.NodeID) bool) Membership {
	m := Membership{Self: v.Self, Cluster: v.Cluster, NodeTimeout: nodeTimeout, InUse: v.Endpoints > 0}
	if v.VoterVer == 0 {
		return m
	}
	m.VoterVersion, m.Complete = v.VoterVer, v.Complete
	m.Members = make([]Member, 0, len(v.Nodes))
	weights := make(map[bus.NodeID]int, len(v.Voters))
	for i, id := range v.Voters {
		weights[id] = v.VoterWeights[i]
		if _, known := v.Find(id); !known {
			m.Members = append(m.Members, Member{ID: id, Weight: weights[id]})
		}
	}
	for i := range v.Nodes {
		if p := &v.Nodes[i]; !p.Handshake {
			m.Members = append(m.Members, Member{
				ID: p.ID, Weight: weights[p.ID], Online: p.Myself || p.Health == topology.Online, Absent: absent(p.ID),
			})
		}
	}
	return m
}

func (c *Membership) quorum(in func(Member) bool) bool {
	margin := 0
	for _, p := range c.Members {
		if in(p) {
			margin += p.Weight
		} else {
			margin -= p.Weight
		}
	}
	return margin > 0
}

func (c *Membership) isVoter() bool {
	return slices.ContainsFunc(c.Members, func(p Member) bool { return p.ID == c.Self && p.Weight > 0 })
}

func (c *Membership) allPresent(in func(Member) bool) bool {
	return !slices.ContainsFunc(c.Members, func(p Member) bool { return p.Online && !p.Absent && !in(p) })
}

// Effects are the results of the steps since the last call of Take. The driver saves and applies the register before it sends.
type Effects struct {
	Save bool
	Send []Envelope
	Done []Outcome
}

// Machine is one node's part of the protocol. It is deterministic and performs no I/O. One goroutine owns it.
type Machine struct {
	register Register
	view     Membership
	now      time.Duration
	rng      *rand.Rand
	nonce    uint64
	effects  Effects

	// heard has the last message of each member that is online, without its state.
	heard map[bus.NodeID]Message

	// Catching up after a start or a join.
	synced   bool
	answered map[bus.NodeID]bool // members that have replied to this process
	quorumAt time.Duration       // when they first formed a quorum; 0 before
	queryAt  time.Duration       // earliest next Query
	fetchAt  time.Duration       // earliest next Fetch
	fetches  int                 // sent without an answer

	chosen      Ballot // the last ballot of this process that was chosen
	votersSince Ballot // the last ballot that changed the voters in this process's register
	// While the state does not list just the current voters; see followVoters.
	turnsFrom time.Duration // when the first voter's turn begins; otherwise 0
	rivals    int           // ballots of other nodes meanwhile

	queue []*Proposal
	batch *batch // nil: nothing is being proposed
}

// NewMachine continues from a saved register.
func NewMachine(saved Register, seed uint64) *Machine {
	m := &Machine{register: saved, rng: rand.New(rand.NewPCG(seed, 0))}
	m.restart()
	return m
}

func (m *Machine) restart() {
	m.heard, m.answered = map[bus.NodeID]Message{}, map[bus.NodeID]bool{}
	m.nonce, m.synced, m.quorumAt, m.chosen, m.votersSince = m.rng.Uint64(), false, 0, Ballot{}, Ballot{}
}

// Register returns the current register.
func (m *Machine) Register() Register { return m.register }

// CatchingUp reports whether the node may lack a change that was acknowledged before it started or joined.
func (m *Machine) CatchingUp() bool {
	return !m.synced && len(m.view.Members) > 0 && (m.view.InUse || m.register.State.affectsClients())
}

// Busy reports whether the machine is waiting for replies or for its turn, and needs frequent ticks.
func (m *Machine) Busy() bool { return m.batch != nil || m.CatchingUp() || m.handingOver() }

// Take returns the effects and clears them.
func (m *Machine) Take() (e Effects) {
	e, m.effects = m.effects, Effects{}
	return e
}

// Tick supplies the time, which must be positive, and the membership. It precedes every other input.
func (m *Machine) Tick(now time.Duration, view Membership) {
	m.now, m.view = now, view
	if view.Cluster != m.register.Cluster { // the node was reset, or has joined a cluster
		m.effects.Save = m.effects.Save || m.register.Promised != Ballot{}
		m.register = Register{Cluster: view.Cluster}
		m.restart()
		if m.batch != nil {
			m.finish(ErrInDoubt)
		}
	}
	for _, p := range view.Members {
		if !p.Online {
			delete(m.heard, p.ID) // it may return with an older disk
			delete(m.answered, p.ID)
		}
	}
	m.advance()
}

// Receive handles a message from a member of the same cluster.
func (m *Machine) Receive(from bus.NodeID, msg Message) {
	if msg.Reply && msg.Nonce != m.nonce {
		return
	}
	if msg.State != nil && msg.Op != Accept {
		m.adopt(msg.Accepted, *msg.State)
		m.fetchAt, m.fetches = 0, 0
	}
	if !msg.Reply {
		m.answer(from, msg)
	}
	msg.State = nil
	if !msg.Accepted.less(m.heard[from].Accepted) {
		m.heard[from] = msg
	}
	if msg.Reply {
		m.answered[from] = true
		if m.wouldOutbid(msg) {
			msg.Promised = Ballot{}
		}
		if m.batch != nil {
			m.batch.note(from, msg)
		}
	}
	m.advance()
}

// answer is the acceptor.
func (m *Machine) answer(from bus.NodeID, request Message) {
	r, reply := &m.register, Message{Op: request.Op, Reply: true, Ballot: request.Ballot, Nonce: request.Nonce}
	switch request.Op {
	case Query:
	case Fetch:
		if request.Accepted.less(r.Accepted) {
			reply.State = new(r.State)
		}
	case Prepare:
		if !m.wouldOutbid(request) { // the proposer repeats its request
			reply.OK = !request.Ballot.less(r.Promised)
			m.promise(request.Ballot)
		}
	case Accept:
		switch {
		case request.Ballot.less(r.Promised) || request.State == nil:
		case request.Base == Ballot{}:
			m.adopt(request.Ballot, *request.State)
		case request.Base == r.Accepted:
			m.adopt(request.Ballot, request.State.complete(r.State))
		}
		reply.OK = r.Accepted == request.Ballot && r.Promised == request.Ballot
	default:
		return
	}
	m.send(from, reply)
}

func (m *Machine) promise(b Ballot) {
	if m.register.Promised.less(b) {
		m.register.Promised, m.effects.Save = b, true
		m.yieldTurn(b)
	}
}

// adopt takes a state with a higher ballot. That is safe despite a promise, because the state contains every change that was
// acknowledged under a lower ballot, and because only the reply to an Accept counts toward its quorum.
func (m *Machine) adopt(b Ballot, s State) {
	if m.register.Accepted.less(b) {
		if old := m.register.State.Voters; len(old) != len(s.Voters) || latestVersion(old) != latestVersion(s.Voters) {
			m.votersSince = b
		}
		m.register.Accepted, m.register.State, m.effects.Save = b, s, true
		m.promise(b)
	}
}

func (m *Machine) send(to bus.NodeID, msg Message) {
	if !msg.Reply {
		msg.Nonce = m.nonce
	}
	msg.Promised, msg.Accepted, msg.Synced = m.register.Promised, m.register.Accepted, m.synced
	m.effects.Send = append(m.effects.Send, Envelope{to, msg})
}

func (m *Machine) advance() {
	behind := m.fetchNewer()
	if m.CatchingUp() {
		m.catchUp(behind)
	}
	m.query()
	m.propose()
}

// fetchNewer reports whether a member has a newer state, and asks one such member for it.
func (m *Machine) fetchNewer() bool {
	var newer []bus.NodeID
	for _, p := range m.view.Members {
		if m.register.Accepted.less(m.heard[p.ID].Accepted) {
			newer = append(newer, p.ID)
		}
	}
	if len(newer) > 0 && m.now >= m.fetchAt {
		m.fetchAt = m.now + transferEvery<<min(m.fetches, maxTransferDoublings)
		m.fetches++
		m.send(newer[m.rng.IntN(len(newer))], Message{Op: Fetch})
	}
	if len(newer) == 0 {
		m.fetchAt, m.fetches = 0, 0
	}
	return len(newer) > 0
}

// catchUp ends when a quorum has answered and no member has a newer state. The voters in a saved view may have been replaced, so
// the node also waits briefly for a member that has caught up, or for all members.
func (m *Machine) catchUp(behind bool) {
	answered := func(p Member) bool { return p.ID == m.view.Self || m.answered[p.ID] }
	if !m.view.quorum(answered) {
		m.quorumAt = 0
		return
	}
	if m.quorumAt == 0 {
		m.quorumAt = m.now
	}
	vouched := slices.ContainsFunc(m.view.Members, func(p Member) bool { return m.answered[p.ID] && m.heard[p.ID].Synced })
	m.synced = !behind && (vouched || m.view.allPresent(answered) || m.now >= m.quorumAt+stragglerWait)
}

// query contacts all members while the node catches up. Afterwards it announces the ballot to members that may lack it: a voter to
// all, and another node to the voters. A cluster that agrees sends nothing.
func (m *Machine) query() {
	if m.now < m.queryAt {
		return
	}
	voter := m.view.isVoter()
	for _, p := range m.view.Members {
		asks := m.CatchingUp() && !m.answered[p.ID]
		announces := (voter || p.Weight > 0) && m.heard[p.ID].Accepted.less(m.register.Accepted)
		if p.ID != m.view.Self && p.Online && (asks || announces) {
			m.send(p.ID, Message{Op: Query})
			m.queryAt = m.now + resendEvery
		}
	}
}
