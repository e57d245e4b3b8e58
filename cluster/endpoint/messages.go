package endpoint

import (
	"slices"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/session"
)

// A client's messages can be published on different nodes: PUBLISH runs on the entry node, and a script on the owner of its keys. Each
// node sends them straight to the subscribers' nodes. To keep their order, a request that may publish waits until the client's
// earlier messages from other nodes have been delivered.

// deliveryTimeout bounds the wait for a node that does not answer.
const deliveryTimeout = 2 * time.Second

// publishing says whether a request publishes to an ordinary channel.
type publishing uint8

const (
	publishesNothing    publishing = iota
	publishesIfReported            // a script outside a transaction; see forwarding.LinkPublished
	publishesAlways                // as far as the entry node can tell
)

func publishingOf(cmd *command.Command) publishing {
	switch {
	case cmd.Flags&command.RunsScript != 0:
		return publishesIfReported
	case cmd.Channels == command.PublishesTo && !cmd.HasKeys():
		return publishesAlways
	}
	return publishesNothing
}

func (u *Unit) mayPublish() bool {
	return slices.ContainsFunc(u.Commands, func(c Command) bool { return publishingOf(c.Cmd) != publishesNothing })
}

// notePublish records that a node may have undelivered messages of the client.
func (c *conn) notePublish(id bus.NodeID) {
	if !slices.Contains(c.publishedOn, id) {
		c.publishedOn = append(c.publishedOn, id)
	}
}

// NotePublish makes the client's later messages follow those that a handler has published on a node.
func (c *Client) NotePublish(id bus.NodeID) {
	c.loop.events.Post(func() { c.conn.notePublish(id) })
}

// mayPublishOn reports whether a message from a node cannot overtake the client's earlier ones. If not, it resumes the client when
// that has changed. The zero id stands for any node.
func (c *conn) mayPublishOn(next bus.NodeID) bool {
	l := c.loop
	c.publishedOn = slices.DeleteFunc(c.publishedOn, func(id bus.NodeID) bool {
		if id == next || c.parallelMode() {
			return id != next
		}
		c.deliveries++
		argv := [][]byte{[]byte("CLUSTER"), []byte("FORWARD"), []byte(strconv.Itoa(forwarding.LinkVersion)), []byte(id.String()), []byte("DELIVER")}
		l.e.Begin(id, argv, deliveryTimeout, func(Reply, error) {
			l.events.Post(func() {
				c.deliveries--
				if c.deliveries == 0 {
					c.retryRequest()
				}
			})
		})
		return true
	})
	return c.deliveries == 0
}

// awaitMessages is mayPublishOn for the current request, which is passed again later if the result is false.
func (c *conn) awaitMessages(next bus.NodeID) bool {
	if c.mayPublishOn(next) {
		return true
	}
	c.postpone(-1, true)
	c.setOwed(true)
	return false
}

// DropSubscribers disconnects the subscribers that connected before a time, because they may have missed a message. Any goroutine.
func (e *Endpoint) DropSubscribers(before time.Time) {
	for _, l := range e.loops {
		l.events.Post(func() {
			for c := range l.clients {
				if c.sess.Any(session.Subscribed) && time.Since(before) <= c.socket.Numbers().Age {
					e.Stats.DroppedSubscribers.Inc()
					c.hangUp()
				}
			}
		})
	}
}
