package budget

import (
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// waitTimeoutMs is how long others must have been waiting before a client is disconnected for them.
	waitTimeoutMs = 1000
	// refusalMs is how long a caller of Room counts as waiting.
	refusalMs = waitTimeoutMs / 2
)

// admission gives one client at a time priority, which lets it exceed the limit. A request or a reply of any size can
// therefore finish, and one slow client delays no other.
type admission struct {
	holder  atomic.Pointer[Account]
	waking  atomic.Pointer[Account] // the client that Admit has woken, until Resumed; set under mu
	waiting atomic.Int64            // len(queue), plus one for waking
	refused atomic.Bool             // Room has been negative since the last call of Overdue

	mu            sync.Mutex
	queue         []waiter // guarded by mu, like the fields below; oldest first, and at most two for each connection
	refusedFromMs int64    // the start of the last series of refusals
	refusedToMs   int64    // its end
}

type waiter struct {
	account *Account
	size    int64
	sinceMs int64
	wake    func()
}

// Contended is a cheap precondition of MustWait.
func (b *Budget) Contended() bool { return b.holder.Load() != nil || b.waiting.Load() > 0 }

// Exhausted reports whether the clients without priority exceed the limit.
func (b *Budget) Exhausted() bool { return b.exceededWithout(b.holder.Load()) }

// MustWait reports whether a must Wait before it allocates size bytes. A transfer below Large bypasses the queue, until the
// bypassing clients together exceed the limit by a margin. On the account's loop.
func (b *Budget) MustWait(a *Account, size int64) bool {
	if size < Small || !b.Contended() || b.Holds(a) || !b.Exhausted() {
		return false
	}
	wait := !b.mayBypass(size)
	a.bypassing = a.bypassing || !wait
	return wait
}

func (b *Budget) mayBypass(size int64) bool { return size < Large && b.bypassBytes.Load() < b.margin() }

// Holds reports whether a has priority.
func (b *Budget) Holds(a *Account) bool { return b.holder.Load() == a }

// SetActive records whether a has a request or a reply in progress that is not Small, and acquires or releases priority accordingly.
func (b *Budget) SetActive(a *Account, active bool) {
	if active && b.Exceeded() {
		if !b.Contended() {
			b.holder.CompareAndSwap(nil, a)
		}
	} else if b.Holds(a) && b.waking.Load() != a {
		b.holder.Store(nil)
	}
}

// Wait queues a client that needs size bytes. Admit calls wake, which must not block and must lead to calls of Resuming and Resumed.
func (b *Budget) Wait(a *Account, size, nowMs int64, wake func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queue = append(b.queue, waiter{a, size, nowMs, wake})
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

// Admit wakes the first client that need not wait any longer. It wakes one at a time, because the size of a reply is not known in advance.
func (b *Budget) Admit() {
	if b.waiting.Load() == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.queue) == 0 || b.waking.Load() != nil {
		return
	}
	at := 0
	if holder := b.holder.Load(); holder != nil && b.Exhausted() {
		at = slices.IndexFunc(b.queue, func(w waiter) bool { return w.account == holder || b.mayBypass(w.size) })
		if at < 0 {
			return
		}
	}
	next := b.queue[at]
	b.queue = slices.Delete(b.queue, at, at+1)
	b.waking.Store(next.account)
	b.holder.CompareAndSwap(nil, next.account)
	next.wake()
}

// Overdue reports whether the budget is exhausted, and a client or a query has waited for it so long that a stalled client must be
// disconnected. Call it several times a second.
func (b *Budget) Overdue(nowMs int64) bool {
	if !b.Exhausted() {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.refused.Swap(false) {
		if nowMs-b.refusedToMs > refusalMs {
			b.refusedFromMs = nowMs
		}
		b.refusedToMs = nowMs
	}
	return len(b.queue) > 0 && nowMs-b.queue[0].sinceMs >= waitTimeoutMs ||
		nowMs-b.refusedToMs <= refusalMs && b.refusedToMs-b.refusedFromMs >= waitTimeoutMs
}

// Resuming reports that the woken client is about to allocate. On the account's loop.
func (b *Budget) Resuming(a *Account) { a.bypassing = a.bypassing || !b.Holds(a) && b.Exhausted() }

// Resumed reports that the woken client has been charged for what it waited for.
func (b *Budget) Resumed() {
	b.waking.Store(nil)
	b.waiting.Add(-1)
}
