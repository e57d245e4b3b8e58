package endpoint

import (
	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/resp/forwarding"
)

// Ask sends an encoded read to a node once, with all permissions. The request shares a link with other calls of Ask, so the node must
// answer it without waiting. The caller must run on the event loop with the given index, and must not change the request afterwards.
//
// done runs once on that loop, possibly before Ask returns. Its reply is nil if the node has declined the request or the link has failed.
func (e *Endpoint) Ask(loopIndex int, to bus.NodeID, raw []byte, done func(Reply)) {
	l := e.loops[loopIndex]
	l.refresh()
	p := l.byID[to]
	if p == nil {
		done(nil)
		return
	}
	r := &request{raw: raw, call: &callState{done: func(res result) { done(res.reply) }}}
	p.shared(laneQueries).send(r, &forwarding.LinkContext{Flags: forwarding.LinkAsNode})
}

// Post runs f on the event loop with the given index. Any goroutine.
func (e *Endpoint) Post(loopIndex int, f func()) { e.loops[loopIndex].events.Post(f) }
