// Package receipt accounts for the published messages between nodes. A receiver learns that it has missed messages, and a sender
// learns that its messages have been delivered. The package does not repeat messages.
//
// A sender counts the frames that it addresses to each node, including those that it drops. It queues a bus.Receipt with that count
// behind them. The receiver compares the count with the frames that came over the connection, and replies.
package receipt

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
)

// waitLimit is how long AwaitDelivery waits for a node. It does not wait for that node again until the node has replied.
const waitLimit = time.Second

// Links are the pub/sub connections. No method blocks.
type Links interface {
	// Queue is that of fanout.Flow.
	Queue(to bus.NodeID, frames [][]byte) (queued, full bool)
	// SendInOrder sends a message behind the queued frames, and SendControl ahead of them. Both may drop it.
	SendInOrder(to bus.NodeID, m bus.Body)
	SendControl(serial uint64, to bus.NodeID, m bus.Body)
	// IsMember reports whether a node belongs to the cluster.
	IsMember(bus.NodeID) bool
}

// Ledger is safe for concurrent use. It has at most one entry of each kind for each member.
type Ledger struct {
	// Immutable.
	links  Links
	missed func(before time.Time)

	out struct {
		sync.Mutex // held while frames are queued, so that a receipt follows exactly the frames that it counts
		nodes      map[bus.NodeID]*outbound
	}
	in struct {
		sync.Mutex
		nodes map[bus.NodeID]*inbound
	}
}

// outbound counts the frames for one node. Invariant: confirmed <= asked <= sent.
type outbound struct {
	sent, asked, confirmed uint64
	series                 uint64    // see bus.Receipt
	last                   time.Time // of the last frame
	overdue                bool
	waiters                []waiter // each belongs to a client that waits
}

type waiter struct {
	sent  uint64
	ready func()
}

// inbound counts the frames of one connection.
type inbound struct {
	serial  uint64
	opened  time.Time // when its first frame arrived
	checked bool      // it has carried a receipt
	sent    uint64    // of that receipt
	frames  uint64    // since then
	series  uint64    // of that receipt; before it, of the last receipt of an earlier connection, up to whose frames sent then counts
}

// New returns a Ledger. It calls missed when messages that were published before a time have not arrived.
func New(links Links, missed func(before time.Time)) *Ledger {
	l := &Ledger{links: links, missed: missed}
	l.out.nodes, l.in.nodes = map[bus.NodeID]*outbound{}, map[bus.NodeID]*inbound{}
	return l
}

// Queue queues and counts the frames of a message.
func (l *Ledger) Queue(to bus.NodeID, frames [][]byte) (queued, full bool) {
	l.out.Lock()
	defer l.out.Unlock()
	queued, full = l.links.Queue(to, frames)
	l.countLocked(to, len(frames), queued)
	return queued, full
}

// Skipped counts a message that was not sent because the node is unreachable.
func (l *Ledger) Skipped(to bus.NodeID) {
	l.out.Lock()
	defer l.out.Unlock()
	l.countLocked(to, 1, false)
}

func (l *Ledger) countLocked(to bus.NodeID, frames int, queued bool) {
	o := l.out.nodes[to]
	if o == nil {
		o = &outbound{series: rand.Uint64()}
		l.out.nodes[to] = o
	}
	o.sent, o.last, o.overdue = o.sent+uint64(frames), time.Now(), o.overdue || !queued
}

// askLocked requests a receipt.
func (l *Ledger) askLocked(to bus.NodeID, o *outbound) {
	o.asked = o.sent
	l.links.SendInOrder(to, &bus.Receipt{Sent: o.sent, Confirmed: o.confirmed, AgeMs: time.Since(o.last).Milliseconds(), Series: o.series})
}

// Tick requests the outstanding receipts, and forgets former members. Call it about once a second.
func (l *Ledger) Tick() {
	gone := func(id bus.NodeID) bool { return !l.links.IsMember(id) }
	l.out.Lock()
	for id, o := range l.out.nodes {
		if gone(id) {
			delete(l.out.nodes, id)
		} else if o.confirmed < o.sent {
			l.askLocked(id, o)
		}
	}
	l.out.Unlock()
	l.in.Lock()
	defer l.in.Unlock()
	maps.DeleteFunc(l.in.nodes, func(id bus.NodeID, _ *inbound) bool { return gone(id) })
}

// AwaitDelivery calls ready, possibly at once, when the responsive nodes have given the messages so far to their subscribers. ready
// must not block or call the Ledger.
func (l *Ledger) AwaitDelivery(ready func()) {
	l.out.Lock()
	defer l.out.Unlock()
	pending := map[*outbound]struct{}{} // guarded by l.out
	var timer *time.Timer
	for id, o := range l.out.nodes {
		if o.confirmed == o.sent || o.overdue {
			continue
		}
		if o.asked < o.sent {
			l.askLocked(id, o)
		}
		pending[o] = struct{}{}
		o.waiters = append(o.waiters, waiter{o.sent, func() {
			delete(pending, o)
			if len(pending) == 0 {
				timer.Stop()
				ready()
			}
		}})
	}
	if len(pending) == 0 {
		ready()
		return
	}
	timer = time.AfterFunc(waitLimit, func() {
		l.out.Lock()
		defer l.out.Unlock()
		for o := range pending {
			o.overdue = true
			o.wake()
		}
	})
}

func (o *outbound) wake() {
	o.waiters = slices.DeleteFunc(o.waiters, func(w waiter) bool {
		done := o.overdue || w.sent <= o.confirmed
		if done {
			w.ready()
		}
		return done
	})
}

// inboundLocked returns the counts of a connection. A late frame of an earlier connection is not counted.
func (l *Ledger) inboundLocked(from bus.NodeID, serial uint64) *inbound {
	in := l.in.nodes[from]
	switch {
	case in == nil || in.serial < serial:
		next := &inbound{serial: serial, opened: time.Now()}
		if in != nil {
			next.series, next.sent = in.series, in.sent
			if in.checked { // frames before a connection's first receipt may be of another series
				next.sent += in.frames
			}
		}
		in, l.in.nodes[from] = next, next
	case in.serial > serial:
		return nil
	}
	return in
}

// Arrived counts a frame of a published message.
func (l *Ledger) Arrived(from bus.NodeID, serial uint64) {
	l.in.Lock()
	defer l.in.Unlock()
	if in := l.inboundLocked(from, serial); in != nil {
		in.frames++
	}
}

// Receive handles a receipt. REQUIRES: the earlier messages of its connection have been delivered.
func (l *Ledger) Receive(from bus.NodeID, serial uint64, m *bus.Receipt) {
	if m.Reply {
		l.confirm(from, m.Sent)
		return
	}
	l.in.Lock()
	in := l.inboundLocked(from, serial)
	if in == nil {
		l.in.Unlock()
		return
	}
	before := time.Now().Add(-time.Duration(m.AgeMs) * time.Millisecond)
	if !in.checked {
		if in.series != m.Series {
			in.sent = 0
		}
		in.sent = max(in.sent, m.Confirmed)
		if in.opened.Before(before) { // a connection loses no frames while it lasts
			before = in.opened
		}
	}
	lost := in.sent+in.frames < m.Sent
	in.checked, in.series, in.sent, in.frames = true, m.Series, m.Sent, 0
	l.in.Unlock()
	if lost {
		l.missed(before)
	}
	l.links.SendControl(serial, from, &bus.Receipt{Reply: true, Sent: m.Sent})
}

func (l *Ledger) confirm(from bus.NodeID, sent uint64) {
	l.out.Lock()
	defer l.out.Unlock()
	if o := l.out.nodes[from]; o != nil && sent <= o.asked {
		o.confirmed, o.overdue = max(o.confirmed, sent), false
		o.wake()
	}
}
