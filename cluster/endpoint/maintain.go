package endpoint

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/liveness"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
)

// This file applies the verdicts of package liveness to both ends of the links.

// probeEvery paces the checks for silence, which take a system call for each link.
const probeEvery = 500 * time.Millisecond

// accept starts to monitor a link from an entry node.
func (l *loop) accept(socket *server.Conn) {
	startHeartbeat(socket.FD(), l.e.deps.Settings().NodeTimeout)
	l.inbound = append(l.inbound, socket)
	l.needTick()
}

func (l *loop) rules() liveness.Rules {
	set := l.e.deps.Settings()
	return liveness.Rules{NowMs: l.events.Mono / 1e6, NodeTimeout: set.NodeTimeout, RetryFor: set.RetryFor}
}

// maintain closes the links that will not deliver replies or are not needed, and updates the clients that track keys.
func (l *loop) maintain() {
	l.refresh()
	rules := l.rules()
	probes := l.events.Mono >= l.probeAt
	if probes {
		l.probeAt = l.events.Mono + int64(probeEvery)
		l.inbound = slices.DeleteFunc(l.inbound, func(socket *server.Conn) bool { return socket.Closing() || l.endInbound(rules, socket) })
	}
	var doomed []*link
	for id, p := range l.byID {
		state := p.state()
		if _, member := l.view.Find(id); !member {
			delete(l.byID, id)
			state.Node = nil
		}
		for k := range p.links {
			p.reviewLogin(k)
			if k.loginOverdue() {
				k.reportOpenFailure()
			}
			silent := probes && k.ready && peerIsSilent(k.socket.FD(), rules.NodeTimeout) || k.loginOverdue()
			if rules.AtEntry(liveness.Link{Unused: k.unused(), Silent: silent}, state) != liveness.Keep || k.replaceable() {
				doomed = append(doomed, k)
			}
		}
	}
	for _, k := range doomed { // closing a link may open others
		k.close()
	}
	l.leaveSilentCopies()
	for c := range l.trackers {
		c.followTopology()
	}
}

// endInbound ends a link from an entry node if the rules say so, and reports whether it did.
func (l *loop) endInbound(rules liveness.Rules, socket *server.Conn) bool {
	var origin liveness.Peer
	if id, _ := bus.ParseNodeID(dispatch.LinkOrigin(socket)); l.byID[id] != nil {
		origin.Node = l.byID[id].node
	}
	switch rules.AtOwner(liveness.Link{Age: socket.Numbers().Age, Silent: peerIsSilent(socket.FD(), rules.NodeTimeout)}, origin) {
	case liveness.Keep:
		return false
	case liveness.Close:
		socket.Close(nil)
	case liveness.Decline:
		dispatch.DeclineLink(socket)
	}
	return true
}

// state updates downSince and describes the peer.
func (p *peer) state() liveness.Peer {
	now := p.loop.events.Mono
	if p.node.Health == topology.Online {
		p.downSince = 0
		return liveness.Peer{Node: p.node}
	}
	if p.downSince == 0 || len(p.links) == 0 {
		p.downSince = now
	}
	return liveness.Peer{Node: p.node, DownFor: time.Duration(now - p.downSince)}
}

// unused returns liveness.Link.Unused. A dedicated link outside the pool belongs to a client or a handler.
func (k *link) unused() time.Duration {
	if k.hasUnanswered() || !k.shared && !k.pooled {
		return 0
	}
	return time.Duration(k.peer.loop.events.Mono - k.idleFrom)
}

func (k *link) loginOverdue() bool {
	return !k.ready && k.socket != nil && k.socket.Numbers().Age > peers.DefaultTimeout
}
