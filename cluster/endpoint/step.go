package endpoint

import (
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/resp"
)

// Begin sends a command to a node over a dedicated link, with all permissions, and returns without waiting. It calls done once, at
// the latest after timeout, with results like those of Client.ToNode. done must not block, because it may run on an event loop.
func (e *Endpoint) Begin(to bus.NodeID, argv [][]byte, timeout time.Duration, done func(Reply, error)) {
	c := e.NodeClient()
	r := &request{raw: resp.AppendCommand(make([]byte, 0, 64+len(argv[len(argv)-1])), argv...), call: new(callState)}
	timer := time.AfterFunc(timeout, func() {
		c.loop.events.Post(r.abandon)
		done(nil, ErrOutcomeUnknown)
	})
	r.call.done = func(res result) {
		if timer.Stop() {
			done(res.reply, res.err())
		}
	}
	c.loop.events.Post(func() { c.send(r, attempt{context: c.context, node: to, dedicated: true}) })
}

// abandon closes the dedicated link of an unanswered request, which ends a blocked command. On the loop.
func (r *request) abandon() {
	if k := r.link; k != nil && !k.shared {
		k.close()
	}
}
