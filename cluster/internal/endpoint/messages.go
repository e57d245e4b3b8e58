package endpoint

import (
	"time"

	"github.com/sextantdb/sextant/resp/session"
)

// DropSubscribers disconnects the subscribers that connected before a time, because they may have missed a message. Any goroutine.
func (e *Endpoint) DropSubscribers(before time.Time) {
	for _, l := range e.loops {
		l.events.Post(func() {
			for c := range l.clients {
				if c.sess.Any(session.Subscribed) && c.socket.CreatedMs() <= before.UnixMilli() {
					e.Stats.DroppedSubscribers.Inc()
					c.hangUp()
				}
			}
		})
	}
}
