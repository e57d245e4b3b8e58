package agent

import (
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
)

// silences records which peers owe this node a message. It notices a dead peer long before the failure detector does, but is
// only a hint: no decision about acknowledged data may depend on it.
type silences struct {
	mu    sync.Mutex
	peers map[bus.NodeID]peerSilence // guarded by mu; the nodes that this one keeps a control connection with
}

type peerSilence struct {
	since  core.Mono // the first unanswered ping or the loss of the connection; 0 if there is neither
	closed bool
}

func (s *silences) setPeers(peers []core.Peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := make(map[bus.NodeID]peerSilence, len(peers))
	for _, p := range peers {
		next[p.ID] = s.peers[p.ID]
	}
	s.peers = next
}

// expect records a ping to a peer or, with closed, the loss of its connection.
func (s *silences) expect(id bus.NodeID, now core.Mono, closed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p, ok := s.peers[id]; ok {
		if p.since == 0 {
			p.since = now
		}
		s.peers[id] = peerSilence{p.since, p.closed || closed}
	}
}

func (s *silences) heard(id bus.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.peers[id] != (peerSilence{}) {
		s.peers[id] = peerSilence{}
	}
}

// Silence returns how long a node has owed this one a message, and whether its connection was lost meanwhile. The duration is 0
// for a node that this one does not ping. Any goroutine.
func (a *Agent) Silence(id bus.NodeID) (d time.Duration, closed bool) {
	a.silences.mu.Lock()
	defer a.silences.mu.Unlock()
	p := a.silences.peers[id]
	if p.since == 0 {
		return 0, false
	}
	return time.Duration(a.opt.Clock() - p.since), p.closed
}

// Ping asks a node for a sign of life before its next regular ping, so that Silence is current. It does not block. Any goroutine.
func (a *Agent) Ping(id bus.NodeID) {
	if owed, _ := a.Silence(id); owed == 0 {
		select {
		case a.inbox <- core.Input{Kind: core.InPing, From: id}:
		default:
		}
	}
}

func (a *Agent) send(e *core.Envelope) {
	if ping, ok := e.Msg.Body.(*bus.Ping); ok && !ping.Reply {
		a.silences.expect(e.To, a.opt.Clock(), false)
	}
	a.links.Send(e)
}
