package budget

import (
	"sync"
	"sync/atomic"
)

// A pause ends when resumeBytes are sent, after idleNs without progress, and after pauseNs in any case.
const (
	resumeBytes = 1 << 20
	idleNs      = 50e6
	pauseNs     = 250e6
)

// backpressure pauses eviction, and the writes that need it, while listeners read its notices.
type backpressure struct {
	paused  atomic.Bool  // written under pause
	stalled atomic.Int64 // unsent bytes that no pause waits for again; written under pause
	pause   struct {
		sync.Mutex
		sinceNs, progressNs int64
		first, least        int64 // unsent bytes at those times
	}
}

// Paused reports whether eviction waits for its notices to be sent.
func (b *Budget) Paused() bool { return b.paused.Load() }

// Pushed is the memory of all unsent pushes.
func (b *Budget) Pushed() int64 { return b.pushed.Load() }

// ReviewNotices starts a pause when the unsent notices exceed half of the limit, and ends it. It returns Paused.
func (b *Budget) ReviewNotices(unsent, nowNs int64) bool {
	if fresh := unsent - b.stalled.Load(); !b.Paused() && fresh >= 0 && fresh <= minMargin/2 {
		return false
	}
	p := &b.pause
	p.Lock()
	defer p.Unlock()
	b.stalled.Store(min(b.stalled.Load(), unsent))
	if unsent < p.least {
		p.least, p.progressNs = unsent, nowNs
	}
	switch fresh := unsent - b.stalled.Load(); {
	case !b.Paused():
		p.sinceNs, p.progressNs, p.first, p.least = nowNs, nowNs, unsent, unsent
		b.paused.Store(unsent > b.Limit()/2 && fresh > max(minMargin/2, b.Limit()/16))
	case unsent <= p.first-resumeBytes:
		b.paused.Store(false)
	case nowNs-p.progressNs >= idleNs || nowNs-p.sinceNs >= pauseNs:
		b.stalled.Store(unsent)
		b.paused.Store(false)
	}
	return b.Paused()
}

// messages counts the connections that have yet to send each long message.
type messages struct {
	mu      sync.Mutex
	readers map[*byte]int // guarded by mu; by the message's first byte
}

// Message is one connection's reference to a message that several may share. It implements resp.Loan.
type Message struct {
	budget *Budget
	bytes  []byte
}

// Share charges for a message until all its references are returned.
func (b *Budget) Share(message []byte) Message {
	m := Message{b, message}
	m.count(1)
	return m
}

// Return ends the reference.
func (m Message) Return() { m.count(-1) }

func (m Message) count(change int) {
	all, id := &m.budget.messages, &m.bytes[0]
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.readers == nil {
		all.readers = map[*byte]int{}
	}
	before := all.readers[id]
	if all.readers[id] += change; before+change == 0 {
		delete(all.readers, id)
	} else if before > 0 {
		return
	}
	m.budget.working.Add(int64(change * len(m.bytes)))
	m.budget.pushed.Add(int64(change * len(m.bytes)))
}
