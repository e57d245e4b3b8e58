package budget

import (
	"sync"
	"sync/atomic"
)

// pauseNs is how long writes and eviction wait for the clients that receive pushes.
const pauseNs = 1e9

// backpressure pauses the sources of pushes, because their receivers cannot be made to wait.
type backpressure struct {
	paused   atomic.Bool
	deadline atomic.Int64 // of the last pause
}

// Paused reports whether writes and eviction wait for pushes to be sent.
func (b *Budget) Paused() bool { return b.paused.Load() }

// ReviewPushes starts a pause when unsent pushes exceed half of the limit, and ends it at a quarter. atLeast is a count of them that
// includes the current round. If the pause has lasted too long, the caller must disconnect receivers until shedTo bytes remain.
func (b *Budget) ReviewPushes(atLeast, nowNs int64) (shedTo int64, overdue bool) {
	unsent := max(atLeast, b.pushed.Load())
	switch {
	case !b.Paused():
		if unsent > minMargin/2 && unsent > b.Limit()/2 {
			b.deadline.Store(nowNs + pauseNs)
			b.paused.Store(true)
		}
	case unsent <= b.Limit()/4:
		b.paused.Store(false)
	case nowNs >= b.deadline.Load():
		return b.Limit() / 4, true
	}
	return 0, false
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
