package shared

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
)

// simulation runs machines over a network that loses, duplicates and reorders messages.
type simulation struct {
	t       *testing.T
	rng     *rand.Rand
	now     time.Duration
	nodes   []*simNode
	flight  []packet
	loss    float64
	next    int
	voters  uint64   // the version of the weights
	acked   []string // changes that were acknowledged
	refused []string // changes that were reported as not applied
	refusal error    // of the last such change

	promises func(*packet, *Message) // if set, alters the promises of node 1
}

type simNode struct {
	id     bus.NodeID
	weight int
	m      *Machine // nil while it is down
	disk   string
	tokens map[*Proposal]string
	owed   []string // acknowledged before this process started
}

type packet struct {
	from, to int
	at       time.Duration
	data     []byte
}

func newSimulation(t *testing.T, seed uint64, weights ...int) *simulation {
	s := &simulation{t: t, rng: rand.New(rand.NewPCG(seed, 1)), now: 1, voters: 1}
	for i, weight := range weights {
		s.nodes = append(s.nodes, &simNode{id: bus.NodeID{byte(i)}, weight: weight, disk: Register{}.Encode()})
	}
	for i := range s.nodes {
		s.start(i)
	}
	return s
}

func (s *simulation) start(i int) {
	n := s.nodes[i]
	saved, err := Decode([]byte(n.disk))
	require.NoError(s.t, err)
	n.m, n.tokens, n.owed = NewMachine(saved, s.rng.Uint64()), map[*Proposal]string{}, slices.Clone(s.acked)
	s.tick(i)
}

// tick gives each node its own, partly wrong, idea of which members are online.
func (s *simulation) tick(i int) {
	view := Membership{Self: s.nodes[i].id, Cluster: 1, NodeTimeout: time.Second, InUse: true, VoterVersion: s.voters, Complete: true}
	for k, n := range s.nodes {
		online := n.m != nil
		if k != i && s.rng.Float64() < s.loss/8 {
			online = !online
		}
		view.Members = append(view.Members, Member{ID: n.id, Weight: n.weight, Online: online})
	}
	s.nodes[i].m.Tick(s.now, view)
	s.perform(i)
}

func logOf(state State) []string {
	e, _ := state.Get(Setting, "log")
	return strings.Fields(string(e.Value))
}

// propose appends a token to one entry, so that a lost or repeated change is visible.
func (s *simulation) propose(i int) {
	s.next++
	token := strconv.Itoa(s.next)
	p := &Proposal{Edit: func(d *Draft) []byte {
		log := append(logOf(d.State), token)
		d.Set(Setting, "log", strings.Join(log, " "))
		d.Set(User, token, token) // later deltas leave this value out
		return []byte(strconv.Itoa(len(log)))
	}}
	s.nodes[i].tokens[p] = token
	s.nodes[i].m.Propose(p)
	s.perform(i)
}

func (s *simulation) perform(i int) {
	n := s.nodes[i]
	e, register := n.m.Take(), n.m.Register()
	if e.Save {
		n.disk = register.Encode()
	}
	for _, out := range e.Send {
		for sent := false; !sent || s.rng.Float64() < s.loss; sent = true {
			delay := time.Duration(s.rng.ExpFloat64() * (0.002 + s.loss/4) * float64(time.Second))
			if s.rng.Float64() >= s.loss {
				p := packet{from: i, to: int(out.To[0]), at: s.now + delay}
				if s.promises != nil && i == 1 && out.Op == Prepare && out.Reply {
					s.promises(&p, &out.Message)
				}
				p.data = encode(out.Message, out.State)
				s.flight = append(s.flight, p)
			}
		}
	}
	for _, outcome := range e.Done {
		token := n.tokens[outcome.Proposal]
		delete(n.tokens, outcome.Proposal)
		switch {
		case outcome.Err == nil:
			require.Equal(s.t, strconv.Itoa(slices.Index(logOf(register.State), token)+1), string(outcome.Reply), "the reply of change %s", token)
			s.acked = append(s.acked, token)
		case errors.Is(outcome.Err, ErrNoQuorum):
			s.refusal = outcome.Err
			s.refused = append(s.refused, token)
		}
	}
	if !n.m.CatchingUp() && n.owed != nil {
		require.Subset(s.t, logOf(register.State), n.owed, "node %d has caught up", i)
		n.owed = nil
	}
}

func (s *simulation) run(d time.Duration, faults func()) {
	for end := s.now + d; s.now < end; s.now += busyTick {
		faults()
		flight := s.flight
		s.flight = nil
		for _, p := range flight {
			if p.at > s.now {
				s.flight = append(s.flight, p)
			} else if m := s.nodes[p.to].m; m != nil {
				msg, err := decodeMessage(p.data)
				require.NoError(s.t, err)
				m.Receive(s.nodes[p.from].id, msg)
				s.perform(p.to)
			}
		}
		for i, n := range s.nodes {
			if n.m != nil {
				s.tick(i)
			}
		}
	}
}

func TestAcknowledgedChangesSurviveFaults(t *testing.T) {
	acked := 0
	for seed := range uint64(12) {
		s := newSimulation(t, seed, [][]int{{1, 1, 1}, {2, 2, 1, 1, 1, 0}}[seed%2]...)
		s.loss = []float64{0, 0.05, 0.2}[seed%3]
		s.run(10*time.Second, func() {
			i, dice := s.rng.IntN(len(s.nodes)), s.rng.Float64()
			switch up := s.nodes[i].m != nil; {
			case !up && dice < 0.05:
				s.start(i)
			case up && dice < 0.015:
				s.nodes[i].m = nil
			case up && dice < 0.08:
				s.propose(i)
			}
		})
		s.loss = 0
		for i, n := range s.nodes {
			if n.m == nil {
				s.start(i)
			}
		}
		s.run(10*time.Second, func() {})

		log := logOf(s.nodes[0].m.Register().State)
		require.Subset(t, log, s.acked, "seed %d", seed)
		require.Len(t, slices.Compact(slices.Sorted(slices.Values(log))), len(log), "seed %d: a change took effect twice", seed)
		for _, token := range s.refused {
			require.NotContains(t, log, token, "seed %d", seed)
		}
		for i, n := range s.nodes {
			require.Equal(t, log, logOf(n.m.Register().State), "seed %d, node %d", seed, i)
			for _, e := range n.m.Register().State.Of(User) {
				require.Equal(t, e.Name, e.Value, "seed %d, node %d", seed, i)
			}
			require.False(t, n.m.Busy(), "seed %d, node %d", seed, i)
		}
		require.Empty(t, s.flight, "seed %d: a cluster that agrees is silent", seed)
		acked += len(s.acked)
	}
	require.Greater(t, acked, 200)
}

func TestAMinorityChangesNothingAndDoesNotCatchUp(t *testing.T) {
	s := newSimulation(t, 1, 1, 1, 1)
	s.nodes[1].m, s.nodes[2].m = nil, nil
	s.start(0)
	s.propose(0)
	s.run(10*time.Second, func() {})
	require.Equal(t, []string{"1"}, s.refused)
	require.True(t, s.nodes[0].m.CatchingUp())
}

// replacedVoters has acknowledged one change, after which node 0 has become the only voter.
func replacedVoters(t *testing.T) *simulation {
	s := newSimulation(t, 1, 1, 1, 1)
	s.propose(1)
	s.run(time.Second, func() {})
	s.voters, s.nodes[1].weight, s.nodes[2].weight = 2, 0, 0
	return s
}

func TestFormerVotersMayStopAfterTheHandover(t *testing.T) {
	s := replacedVoters(t)
	s.tick(1)
	require.True(t, s.nodes[1].m.handingOver())
	s.run(300*time.Millisecond, func() {})
	require.False(t, s.nodes[1].m.handingOver())
	s.nodes[1].m, s.nodes[2].m = nil, nil
	s.start(0)
	s.propose(0)
	s.run(time.Second, func() {})
	require.Equal(t, []string{"1", "2"}, s.acked)
}

func TestAnEmptyStateFollowsTheVoters(t *testing.T) {
	s := newSimulation(t, 1, 1, 0)
	s.nodes[0].m.Propose(&Proposal{Edit: func(*Draft) []byte { return []byte("0") }})
	s.run(time.Second, func() {})
	s.voters, s.nodes[0].weight, s.nodes[1].weight = 2, 0, 1
	s.run(time.Second, func() {})
	s.nodes[0].m = nil
	s.propose(1)
	s.run(time.Second, func() {})
	require.Contains(t, s.acked, "1")
}

func TestAFormerVoterHandsOverWithoutWaitingForATurn(t *testing.T) {
	s := replacedVoters(t)
	s.run(300*time.Millisecond, func() {
		s.nodes[0].m.turnsFrom = time.Hour // it starts no round
		for _, n := range s.nodes[1:] {
			if n.m != nil && n.m.PendingVoterVersion() > s.voters {
				require.Equal(t, []Config{n.m.view.config()}, s.nodes[0].m.Register().State.Voters)
				n.m = nil
			}
		}
	})
	require.Nil(t, s.nodes[1].m)
	require.Nil(t, s.nodes[2].m)
}

func TestLostFormerVotersBlockChanges(t *testing.T) {
	for remedy, apply := range map[string]func(*simulation){
		"restart": func(s *simulation) { s.start(1) },
		"forget":  func(s *simulation) { s.nodes = s.nodes[:1] },
		"new era": func(s *simulation) { s.voters = 1 << 48 },
	} {
		s := replacedVoters(t)
		s.nodes[1].m, s.nodes[2].m = nil, nil
		s.propose(0)
		s.run(10*time.Second, func() {})
		require.Equal(t, []string{"2"}, s.refused)
		require.ErrorContains(t, s.refusal, fmt.Sprintf("FORGET: %s %s", s.nodes[1].id, s.nodes[2].id))
		apply(s)
		s.propose(0)
		s.run(time.Second, func() {})
		require.Equal(t, []string{"1", "3"}, s.acked, remedy)
	}
}

func TestNodeThatLostItsFileDoesNotEraseTheState(t *testing.T) {
	s := newSimulation(t, 1, 1, 0)
	for range 5 {
		s.propose(0)
		s.run(time.Second, func() {})
	}
	s.voters++
	s.run(3*time.Second, func() {})
	want := logOf(s.nodes[1].m.Register().State)
	s.nodes[1].m, s.nodes[0].disk, s.acked = nil, Register{}.Encode(), nil
	s.start(0)
	s.propose(0)
	s.run(time.Second, func() {})
	require.True(t, s.nodes[0].m.Register().State.Provisional)
	s.acked = nil
	s.start(1)
	s.run(3*time.Second, func() {})
	require.Len(t, want, 5)
	for _, n := range s.nodes {
		require.Equal(t, want, logOf(n.m.Register().State))
	}
}

func TestEmptyRegisterDoesNotOutbidAStateThatItCouldNotFetch(t *testing.T) {
	s := newSimulation(t, 1, 1, 0)
	s.nodes[1].m = nil
	s.propose(0)
	m, held := s.nodes[0].m, Ballot{Round: 1 << BranchShift}
	m.Receive(s.nodes[1].id, Message{Op: Prepare, Reply: true, Nonce: m.nonce, Ballot: m.batch.ballot, Promised: held, Accepted: held})
	s.run(4*time.Second, func() {})
	require.Equal(t, []string{"1"}, s.acked)
	require.True(t, m.Register().Accepted.less(held))
}

func TestEmptyRegisterDoesNotPromiseAProposerWhoseStateItLacks(t *testing.T) {
	s := newSimulation(t, 1, 1, 0)
	s.nodes[1].m = nil
	m, held := s.nodes[0].m, Ballot{Round: 1 << BranchShift}
	m.Receive(s.nodes[1].id, Message{Op: Prepare, Ballot: Ballot{Round: held.Round + 1}, Accepted: held})
	s.propose(0)
	s.run(4*time.Second, func() {})
	require.Equal(t, []string{"1"}, s.acked)
	require.True(t, m.Register().Accepted.less(held))
}

func TestProvisionalStateEndsBesideAMemberWithABadDisk(t *testing.T) {
	for disk, answer := range map[string]func(*packet, *Message){
		"full": func(_ *packet, promise *Message) { promise.OK = false },
		"slow": func(p *packet, _ *Message) { p.at += stragglerWait * 3 / 2 },
	} {
		s := newSimulation(t, 1, 1, 0)
		s.nodes[1].m = nil
		s.propose(0)
		s.run(time.Second, func() {})
		require.True(t, s.nodes[0].m.Register().State.Provisional)
		s.promises = answer
		s.start(1)
		s.run(10*time.Second, func() {})
		require.False(t, s.nodes[0].m.Register().State.Provisional, disk)
	}
}

func TestProvisionalStateBeginsABranchOnceAllMembersAnswer(t *testing.T) {
	s := newSimulation(t, 1, 1, 0)
	s.nodes[1].m = nil
	s.propose(0)
	for _, provisional := range []bool{true, false} {
		s.run(4*time.Second, func() {})
		state := s.nodes[0].m.Register().State
		require.Equal(t, provisional, state.Provisional)
		require.Equal(t, provisional, state.Branch() == 0)
		s.start(1)
	}
	require.Equal(t, []string{"1"}, logOf(s.nodes[0].m.Register().State))
}

func TestRecordingVotersDoesNotOvertakeALegacyProposer(t *testing.T) {
	s := newSimulation(t, 1, 1, 1, 1)
	m, legacy := s.nodes[0].m, Ballot{1, s.nodes[1].id.String()}
	m.Receive(s.nodes[1].id, Message{Op: Accept, Ballot: legacy, State: &State{Version: 1}})
	require.Equal(t, legacy, m.Register().Promised)
	s.run(2*time.Second, func() {})
	require.Len(t, m.Register().State.Voters, 1)
}

func TestAChangeDoesNotSendTheOtherValues(t *testing.T) {
	s := newSimulation(t, 1, 1, 1, 1)
	s.nodes[0].m.Propose(&Proposal{Edit: func(d *Draft) []byte {
		d.Set(Library, "large", strings.Repeat("x", 100_000))
		return []byte("0")
	}})
	s.run(time.Second, func() {})
	s.propose(1)
	s.run(time.Second, func() {
		for _, p := range s.flight {
			require.Less(t, len(p.data), 10_000)
		}
	})
	require.Contains(t, s.acked, "1")
	require.Greater(t, s.nodes[2].m.Register().State.Bytes(), 100_000)
}

func TestDeletedUsersAreNeverForgotten(t *testing.T) {
	d := State{}.Edit()
	const deletions = 3 * maxTombstones
	for i := range deletions {
		d.Version++
		d.Delete(User, strconv.Itoa(i))
		if i%500 == 0 {
			d.compactTombstones()
		}
	}
	d.compactTombstones()
	require.LessOrEqual(t, len(d.Of(User)), maxTombstones)
	for i := range deletions + 100 {
		e, _ := d.Get(User, strconv.Itoa(i))
		require.Equal(t, i < deletions, e.Deleted, i)
	}
	d.Set(User, "0", "on")
	e, _ := d.Get(User, "0")
	require.False(t, e.Deleted)
	for _, name := range []string{"0", "1"} {
		require.True(t, d.Release(User, name))
		_, shared := d.Get(User, name)
		require.False(t, shared)
	}
}

func FuzzDecode(f *testing.F) {
	d := State{}.Edit()
	d.Set(User, "\xff", "on")
	f.Add([]byte(Register{State: d.State}.Encode()))
	f.Add(encode(Message{Op: Accept, Ballot: Ballot{Round: 1}, State: &d.State}, &d.State))
	f.Fuzz(func(t *testing.T, data []byte) {
		if r, err := Decode(data); err == nil {
			again, err := Decode([]byte(r.Encode()))
			require.NoError(t, err)
			require.Equal(t, r.Encode(), again.Encode())
		}
		if msg, err := decodeMessage(data); err == nil {
			m := NewMachine(Register{}, 1)
			m.Tick(1, Membership{Members: []Member{{Weight: 1, Online: true}}})
			m.Receive(bus.NodeID{}, msg)
		}
	})
}
