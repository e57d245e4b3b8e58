package budget

import (
	"math"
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

// PushLimit is what Pushed must be reduced to, if it is higher, by disconnecting listeners. Pushes cannot wait, so they get what the
// other uses leave of the whole share, even on a node that cannot evict. Notices evict nothing, so they get only the headroom.
// Both get at least allowance.
func (b *Budget) PushLimit(allowance int64) int64 {
	if !b.Limited() {
		return math.MaxInt64
	}
	pushed, whole := b.Pushed(), b.limit(b.maxMemory()/countedShare)
	return max(allowance, pushed+min(whole-b.usedWithout(b.holder.Load()), max(b.headroom(), allowance)-b.notices.Load()))
}

// ReviewNotices starts a pause when the unsent notices exceed half of the headroom, and ends it. It returns Paused.
func (b *Budget) ReviewNotices(unsent int64, clock func() int64) bool {
	if fresh := unsent - b.stalled.Load(); !b.Paused() && fresh >= 0 && fresh <= minMargin/2 {
		return false
	}
	p := &b.pause
	p.Lock()
	defer p.Unlock()
	nowNs := clock()
	b.stalled.Store(min(b.stalled.Load(), unsent))
	if unsent < p.least {
		p.least, p.progressNs = unsent, nowNs
	}
	switch fresh := unsent - b.stalled.Load(); {
	case !b.Paused():
		p.sinceNs, p.progressNs, p.first, p.least = nowNs, nowNs, unsent, unsent
		b.paused.Store(unsent > b.headroom()/2 && fresh > max(minMargin/2, b.headroom()/16))
	case unsent <= p.first-resumeBytes:
		b.paused.Store(false)
	case nowNs-p.progressNs >= idleNs || nowNs-p.sinceNs >= pauseNs:
		b.stalled.Store(unsent)
		b.paused.Store(false)
	}
	return b.Paused()
}
