package budget

import (
	"slices"
	"sync"
	"sync/atomic"
)

// overdraft lets one client at a time exceed the limit. A request or a reply of any size can therefore finish, and one slow client
// delays no other.
type overdraft struct {
	holder  atomic.Pointer[Account]
	waking  atomic.Pointer[Account] // the client that Admit has woken, until Resumed; set under mu
	waiting atomic.Int64            // len(queue), plus one for waking

	mu    sync.Mutex
	queue []waiter // guarded by mu; oldest first, and at most two for each connection
}

type waiter struct {
	account *Account
	wake    func()
}

// Contended is a cheap precondition of MustWait.
func (b *Budget) Contended() bool { return b.holder.Load() != nil || b.waiting.Load() > 0 }

// Exhausted reports whether the clients without the overdraft exceed the limit.
func (b *Budget) Exhausted() bool { return b.exceededWithout(b.holder.Load()) }

// MustWait reports whether a must Wait before it allocates a Large amount.
func (b *Budget) MustWait(a *Account) bool { return b.Contended() && !b.Holds(a) && b.Exhausted() }

// Holds reports whether a has the overdraft.
func (b *Budget) Holds(a *Account) bool { return b.holder.Load() == a }

// SetLarge says whether a has a Large request or reply in progress, and takes or returns the overdraft accordingly.
func (b *Budget) SetLarge(a *Account, large bool) {
	if large && b.Exceeded() {
		if !b.Contended() {
			b.holder.CompareAndSwap(nil, a)
		}
	} else if b.Holds(a) && b.waking.Load() != a {
		b.holder.Store(nil)
	}
}

// Wait queues a client. Admit calls wake, which must not block and must lead to a call of Resumed.
func (b *Budget) Wait(a *Account, wake func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queue = append(b.queue, waiter{a, wake})
	b.waiting.Add(1)
}

// Forget removes a closed connection from the queue.
func (b *Budget) Forget(a *Account) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before := len(b.queue)
	b.queue = slices.DeleteFunc(b.queue, func(w waiter) bool { return w.account == a })
	b.waiting.Add(int64(len(b.queue) - before))
}

// Waiting is the number of clients that wait.
func (b *Budget) Waiting() int64 { return b.waiting.Load() }

// Admit wakes the first client if the overdraft is free or the budget has room. It wakes one at a time, because the size of a reply
// is not known in advance.
func (b *Budget) Admit() {
	if b.waiting.Load() == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.queue) == 0 || b.waking.Load() != nil || b.holder.Load() != nil && b.MustWait(b.queue[0].account) {
		return
	}
	first := b.queue[0]
	b.queue[0], b.queue = waiter{}, b.queue[1:]
	b.waking.Store(first.account)
	b.holder.CompareAndSwap(nil, first.account)
	first.wake()
}

// Resumed reports that the woken client has been charged for what it waited for.
func (b *Budget) Resumed() {
	b.waking.Store(nil)
	b.waiting.Add(-1)
}
