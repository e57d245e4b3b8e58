package repl

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/resp"
)

// signalTicket lets a goroutine wait in the queue of WAIT.
type signalTicket chan struct{}

func (t signalTicket) Finish(func(*resp.Writer)) bool {
	close(t)
	return true
}

// Acks returns how many replicas have acknowledged offset, and how many are online and send acknowledgements at all.
func (e *Engine) Acks(offset int64) (reached, online int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	acks := e.acksLocked(false)
	return acks.reached(offset), acks.reached(1)
}

// AwaitAcks returns when so many replicas have acknowledged offset, this node becomes a replica, or the time is up.
func (e *Engine) AwaitAcks(offset int64, replicas int, limit time.Duration) {
	done := make(signalTicket)
	w := &waiter{offset: offset, replicas: replicas, ticket: done}
	e.mu.Lock()
	e.waiters = append(e.waiters, w)
	woken := e.wakeWaitersLocked()
	e.mu.Unlock()
	woken.give()
	e.getackWanted.Store(true)
	e.Ship()
	select {
	case <-done:
	case <-time.After(limit):
		e.mu.Lock()
		e.waiters = slices.DeleteFunc(e.waiters, func(x *waiter) bool { return x == w })
		e.mu.Unlock()
	}
}
