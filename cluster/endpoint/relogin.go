package endpoint

import (
	"context"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/topology"
)

// A link that opens while its node is stalled gets no ticket, and logs in with the password. The owner then treats it as a client, and its
// audit log may record every request. This file replaces such links once the node answers on the bus again. Until then they stay,
// because a new link would wait for a ticket in vain.

// recheckLoginAfter paces the requests for a ticket.
const recheckLoginAfter = time.Second

// standIn is the state of a link that has logged in with a password for want of an answer. Owned by the loop.
type standIn struct {
	superseded func(context.Context, *topology.Node) bool // Transport.Superseded; nil for other links, and once replaced is set
	replaced   bool                                       // it closes as soon as it is not in use
}

// loginCheck lets one goroutine at a time ask a peer for a ticket. Owned by the loop.
type loginCheck struct {
	running bool
	nextAt  int64 // on the loop's monotonic clock
}

// reviewLogin starts a check if k has a stand-in for its login.
func (p *peer) reviewLogin(k *link) {
	l, superseded := p.loop, k.standIn.superseded
	if superseded == nil || !k.ready || p.loginCheck.running || l.events.Mono < p.loginCheck.nextAt {
		return
	}
	p.loginCheck.running = true
	node := *p.node
	l.e.running.Go(func() {
		ctx, cancel := context.WithTimeout(l.e.ctx, peers.DefaultTimeout)
		defer cancel()
		answers := superseded(ctx, &node)
		l.events.Post(func() {
			p.loginCheck = loginCheck{nextAt: l.events.Mono + int64(recheckLoginAfter)}
			if answers {
				p.replaceStandIns()
			}
		})
	})
}

// replaceStandIns makes new requests take new links. A client's requests stay in order, because a client does not send to a node over
// one link while another has its requests; see maySend.
func (p *peer) replaceStandIns() {
	for k := range p.links {
		if k.standIn.superseded == nil {
			continue
		}
		k.standIn = standIn{replaced: true}
		if i := slices.Index(p.byLane[:], k); i >= 0 {
			p.byLane[i] = nil
		}
	}
	isReplaced := func(k *link) bool { return k.standIn.replaced }
	p.idle = slices.DeleteFunc(p.idle, isReplaced)
	p.held = slices.DeleteFunc(p.held, isReplaced)
}

// replaceable reports whether a replaced link may close now. A client that tracks keys over it then drops its cache once.
func (k *link) replaceable() bool {
	if !k.standIn.replaced || k.hasUnanswered() {
		return false
	}
	onlyTracks := k.pinnedBy != nil && k.pinnedBy.task == nil && !k.watched
	return k.shared || k.pooled || onlyTracks
}
