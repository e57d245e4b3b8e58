package fanout

import (
	"time"

	"github.com/sextantdb/sextant/bus"
)

// Flow is the flow control of Links. None of the methods waits for the network.
type Flow interface {
	// Queue queues the frames of one message for a node, contiguously. full asks the publisher to wait for AwaitRoom.
	Queue(to bus.NodeID, frames [][]byte) (queued, full bool)
	// AwaitRoom calls ready, on any goroutine, once the queue for a node has room or has been dropped.
	AwaitRoom(to bus.NodeID, ready func())
	// Busy reports whether messages are queued for a node, or have arrived from it within the given time.
	Busy(id bus.NodeID, within time.Duration) bool
}

// noFlow is the Flow of Links that have no flow control.
type noFlow struct{ Links }

func (l noFlow) Queue(to bus.NodeID, frames [][]byte) (queued, full bool) {
	for _, frame := range frames {
		if !l.Send(to, frame) {
			return false, false
		}
	}
	return true, false
}

func (noFlow) AwaitRoom(_ bus.NodeID, ready func()) { ready() }
func (noFlow) Busy(bus.NodeID, time.Duration) bool  { return false }

// Offer sends a message to the other nodes that may have subscribers. It keeps neither slice. If that fills the queue for a
// node, it returns a function that calls ready when the publisher may continue; otherwise nil.
func (f *Fanout) Offer(channel, payload []byte, sharded bool) (await func(ready func())) {
	var frames [][]byte
	var congested []bus.NodeID
	b := bucket(channel)
	send := func(id bus.NodeID) {
		if !sharded && !f.wants(id, b) {
			f.Stats.Spared.Inc()
			return
		}
		if frames == nil {
			frames = f.encode(channel, payload, sharded)
		}
		queued, full := f.opt.Flow.Queue(id, frames)
		if queued {
			f.Stats.Sent.Inc()
		} else {
			f.Stats.Dropped.Inc()
		}
		if full {
			congested = append(congested, id)
		}
	}
	f.opt.Peers(sharded, send)
	if sharded && f.opt.ShardSubscribers != nil {
		f.opt.ShardSubscribers(channel, send)
	}
	if congested == nil {
		return nil
	}
	return func(ready func()) {
		f.Stats.Throttled.Inc()
		f.awaitRoom(congested, ready)
	}
}

func (f *Fanout) awaitRoom(peers []bus.NodeID, ready func()) {
	if len(peers) == 0 {
		ready()
		return
	}
	f.opt.Flow.AwaitRoom(peers[0], func() { f.awaitRoom(peers[1:], ready) })
}
