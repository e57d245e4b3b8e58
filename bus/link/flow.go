package link

import (
	"time"

	"github.com/sextantdb/sextant/bus"
)

// This file is the flow control of pub/sub connections. For Queue, the PubSub budget is the point at which senders must wait.

// Queue queues the frames of one published message for a node, with no other message between them. It accepts them whatever
// the budget; full asks the caller to send nothing more until AwaitRoom. queued is false if the node is not connected.
func (n *Net) Queue(to bus.NodeID, frames [][]byte) (queued, full bool) {
	if box := n.boxFor(to, PubSub); box != nil {
		queued, full = box.addMessage(frames)
		if full {
			n.Stats.OverBudget[PubSub].Inc()
		}
	}
	if !queued {
		for _, frame := range frames {
			n.dropped(PubSub, 1, len(frame))
		}
		n.reportUnreachable(to)
	}
	return queued, full
}

// QueueBounded is Queue for a sender that repeats its messages and cannot wait. It drops the message, without an event, if the node
// is not connected or its queue is far over budget.
func (n *Net) QueueBounded(to bus.NodeID, frames [][]byte) {
	if box := n.boxFor(to, PubSub); box != nil {
		if queued, _ := box.numbers(); queued <= 4*n.budget[PubSub].Load() {
			box.addMessage(frames)
		}
	}
}

// AwaitRoom calls ready once the pub/sub queue for a node is half empty or has been dropped. A node that stops reading loses its
// connection after DeadAfter, which bounds the wait. ready runs on any goroutine, and must not block.
func (n *Net) AwaitRoom(to bus.NodeID, ready func()) {
	n.mu.Lock()
	var box *outbox
	if nd := n.mu.nodes[to]; nd != nil {
		box = nd.pubbox
		if nd.conns[ForPubSub] != nil {
			box = nd.conns[ForPubSub].box
		}
	}
	n.mu.Unlock()
	if box == nil || !box.await(ready) {
		ready()
	}
}

// SendAhead queues a frame on the pub/sub connection with that serial number, ahead of the queued messages.
func (n *Net) SendAhead(serial uint64, to bus.NodeID, frame []byte) bool {
	c := n.standing(to, ForPubSub)
	return c != nil && c.peer.Serial == serial && n.queue(c.box, Control, frame)
}

// Busy reports whether the pub/sub connection with a node has frames queued, or has received one within the given time.
func (n *Net) Busy(id bus.NodeID, within time.Duration) bool {
	c := n.standing(id, ForPubSub)
	if c == nil {
		return false
	}
	queued, _ := c.box.numbers()
	last := time.Duration(c.lastFrame.Load())
	return queued > 0 || last != 0 && time.Since(c.opened)-last < within
}

// QueuedMessageBytes is the total size of the pub/sub queues. A frame that waits for several nodes counts for each.
func (n *Net) QueuedMessageBytes() (total int64) {
	for _, link := range n.Links() {
		if link.Purpose == ForPubSub {
			total += link.Used
		}
	}
	return total
}

// reportUnreachable emits MessagesDropped for a node without a connection, once until it has one again.
func (n *Net) reportUnreachable(id bus.NodeID) {
	if n.firstTime(unreachableKey(id)) {
		n.opts.Events(Event{Kind: MessagesDropped, Node: id, Err: errUnreachable})
	}
}

func unreachableKey(id bus.NodeID) string { return "pubsub " + id.String() }

func (b *outbox) addMessage(frames [][]byte) (open, full bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false, false
	}
	q := &b.queues[PubSub]
	for _, frame := range frames {
		q.push(frame)
	}
	b.poke()
	return true, int64(q.bytes) > b.budget[PubSub].Load()
}

// await registers ready, unless there is room already.
func (b *outbox) await(ready func()) (waits bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.hasRoomLocked() {
		return false
	}
	b.waiters = append(b.waiters, ready)
	return true
}

func (b *outbox) hasRoomLocked() bool {
	return int64(b.queues[PubSub].bytes) <= b.budget[PubSub].Load()/2
}

// releaseLocked runs the waiters if there is room. They get a goroutine, because they may call the Net.
func (b *outbox) releaseLocked() {
	if len(b.waiters) == 0 || !b.hasRoomLocked() {
		return
	}
	go func(waiters []func()) {
		for _, ready := range waiters {
			ready()
		}
	}(b.waiters)
	b.waiters = nil
}
