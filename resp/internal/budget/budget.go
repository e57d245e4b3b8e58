// Package budget owns the limit on a node's working memory: requests, replies, pushes, jobs and the old values that they keep. It knows
// neither sockets nor commands. It applies four rules, in this order:
//
//  1. Clients share what they can (messages.go).
//  2. Working memory counts toward maxmemory, up to a quarter of it (Counted), except for the cursors of SetExempt.
//  3. Beyond that, clients with Large transfers wait (admission.go).
//  4. If they wait too long, clients that do not read are disconnected (Overdue and PushLimit).
package budget

import (
	"math"
	"sync/atomic"
)

const (
	// Small is the size below which a request or a reply never waits.
	Small = 64 << 10
	// Large is the size from which a request or a reply waits whenever the budget is exhausted.
	Large = 1 << 20

	countedShare = 4  // of maxmemory: the working memory that counts toward it
	marginShare  = 64 // of maxmemory: the unit of the working memory that may exceed it
	minMargin    = 4 << 20

	// The memory bound allows for minOvercommit plus maxmemory/overcommitShare of working memory that no eviction makes up for.
	overcommitShare = 20
	minOvercommit   = 16 << 20
)

// Inputs report the rest of the node's memory, in bytes. They take no lock.
type Inputs struct {
	MaxMemory func() int64 // 0 if the node does not enforce one
	Used      func() int64 // all that counts toward maxmemory, including Budget.Counted
	Retained  func() int64 // old values that the store keeps for readers, including snapshots
	Queries   func() int64 // working memory that belongs to no connection
}

// Usage is the memory of one connection, in bytes.
type Usage struct {
	State   int64 // the connection and what its commands have registered; waiting does not reduce it, so it counts like data
	Working int64
	Pushed  int64 // the part of Working that other clients' commands have caused
	Notices int64 // the part of Working that eviction has caused
	Lent    int64 // unsent output that refers to stored values
}

// Account is a connection's entry in a Budget. Owned by the connection's loop.
type Account struct {
	usage         Usage
	working, lent atomic.Int64 // of usage, for other loops
	bypassing     bool         // see MustWait
	bypassBytes   int64        // its share of Budget.bypassBytes
}

// Budget is safe for concurrent use. The zero value has no limit.
type Budget struct {
	in     Inputs       // immutable
	exempt func() int64 // see SetExempt; immutable once the budget is shared

	admission
	backpressure
	_ [64]byte // every request reads the fields above, and they rarely change

	state, working, pushed, notices, lent atomic.Int64 // sums of Usage, and of the shared messages
	bypassBytes                           atomic.Int64 // the working memory of the bypassing accounts
	jobs                                  atomic.Int64 // see AddJobBytes
	messages                              messages
}

// New returns a budget that follows in.MaxMemory.
func New(in Inputs) *Budget { return &Budget{in: in} }

// SetExempt makes a part of Inputs.Queries not count toward maxmemory: the search cursors of a node that cannot evict, which would
// make writes fail for as long as they are open. It still takes from the budget. REQUIRES: no other goroutine uses b yet.
func (b *Budget) SetExempt(bytes func() int64) { b.exempt = bytes }

// Charge replaces the usage of a.
func (b *Budget) Charge(a *Account, u Usage) {
	if u == a.usage && !a.bypassing {
		return
	}
	add(&b.state, u.State-a.usage.State)
	add(&b.working, u.Working-a.usage.Working)
	add(&b.pushed, u.Pushed-a.usage.Pushed)
	add(&b.notices, u.Notices-a.usage.Notices)
	add(&b.lent, u.Lent-a.usage.Lent)
	a.usage = u
	a.working.Store(u.Working)
	a.lent.Store(u.Lent)
	if a.bypassing {
		own := u.Working - u.Pushed
		add(&b.bypassBytes, min(own, Large)-a.bypassBytes)
		a.bypassBytes, a.bypassing = min(own, Large), own > 0
	}
}

func add(sum *atomic.Int64, n int64) {
	if n != 0 {
		sum.Add(n)
	}
}

// ClientBytes is the memory of all connections, without Retained. What several of them share counts once.
func (b *Budget) ClientBytes() int64 { return b.state.Load() + b.working.Load() }

// Retained is the memory of the changed or deleted values that replies still refer to.
func (b *Budget) Retained() int64 { return b.retained(b.lent.Load()) }

// retained counts at most the lent bytes, because the store does not know for whom it retains a value.
func (b *Budget) retained(lent int64) int64 {
	if lent <= 0 {
		return 0
	}
	return min(lent, b.in.Retained())
}

// MayBorrow reports whether a reply may refer to a Large stored string without waiting. That takes no memory until the string is
// changed, so it is allowed while the clients without priority retain less than the margin.
func (b *Budget) MayBorrow() bool {
	lent := b.lent.Load()
	if holder := b.holder.Load(); holder != nil {
		lent -= holder.lent.Load()
	}
	return b.retained(lent) < b.margin()
}

// Used is the working memory in use.
func (b *Budget) Used() int64 { return b.usedWithout(nil) }

// usedWithout leaves out a, which may be nil.
func (b *Budget) usedWithout(a *Account) int64 {
	working, lent := b.working.Load(), b.lent.Load()
	if a != nil {
		working, lent = working-a.working.Load(), lent-a.lent.Load()
	}
	return max(0, working+b.in.Queries()+b.retained(lent))
}

// Counted is the memory of connections and queries that counts toward maxMemory.
func (b *Budget) Counted(maxMemory int64) int64 { return b.state.Load() + b.countedWorking(maxMemory) }

// countedWorking leaves out what would feed back: eviction adds notices, and adds to the changes that jobs log. headroom bounds both.
func (b *Budget) countedWorking(maxMemory int64) int64 {
	counted := b.Used() - b.notices.Load() - b.jobs.Load()
	if counted > 0 && b.exempt != nil {
		counted -= b.exempt()
	}
	return min(max(0, counted), maxMemory/countedShare)
}

// Uncounted is the rest of Used, or 0 without a maxMemory.
func (b *Budget) Uncounted(maxMemory int64) int64 {
	if maxMemory == 0 {
		return 0
	}
	return max(0, b.Used()-b.countedWorking(maxMemory))
}

// Limit is the size of the budget: what data leaves free of maxmemory, but at least the share that may evict data. It exceeds the free
// memory by at most the overcommit, so a node that cannot evict keeps its memory bound.
func (b *Budget) Limit() int64 { return b.limit(minOvercommit + b.maxMemory()/overcommitShare) }

func (b *Budget) limit(overcommit int64) int64 {
	maxMemory := b.maxMemory()
	if maxMemory == 0 {
		return math.MaxInt64
	}
	left := max(0, b.free(maxMemory)+b.countedWorking(maxMemory))
	return max(left, min(maxMemory/countedShare, left+overcommit), minMargin)
}

// headroom is the limit on the working memory that evicts nothing.
func (b *Budget) headroom() int64 {
	maxMemory := b.maxMemory()
	if maxMemory == 0 {
		return math.MaxInt64
	}
	return max(b.free(maxMemory), maxMemory/marginShare) + b.margin()
}

// Free is the memory that can be used before the node evicts keys or refuses writes.
func (b *Budget) Free() int64 {
	if maxMemory := b.maxMemory(); maxMemory != 0 {
		return b.free(maxMemory)
	}
	return math.MaxInt64
}

func (b *Budget) free(maxMemory int64) int64 { return min(maxMemory, math.MaxInt64/2) - b.in.Used() }

func (b *Budget) margin() int64 { return max(minMargin, b.maxMemory()/marginShare) }

func (b *Budget) maxMemory() int64 {
	if b.in.MaxMemory == nil {
		return 0
	}
	return b.in.MaxMemory()
}

// Limited reports whether there is a limit.
func (b *Budget) Limited() bool { return b.maxMemory() != 0 }

// Exceeded reports whether working memory is above the limit.
func (b *Budget) Exceeded() bool { return b.exceededWithout(nil) }

func (b *Budget) exceededWithout(a *Account) bool {
	if !b.Limited() {
		return false
	}
	used := b.usedWithout(a)
	return used > minMargin && used > b.Limit()
}

// Room is the part of the limit that clients without priority leave unused. If it is negative, the budget is Exhausted, and the
// caller counts as waiting for it.
func (b *Budget) Room() int64 {
	available := b.Limit() - b.usedWithout(b.holder.Load())
	if available < 0 {
		b.refused.Store(true)
	}
	return available
}

// Holding is the working memory that closing a connection may free, apart from pushes.
func (b *Budget) Holding(a *Account) int64 {
	return a.usage.Working - a.usage.Pushed + b.retained(a.usage.Lent)
}

// AddJobBytes changes the part of the working memory that jobs need only because they yield, such as a log of changes.
func (b *Budget) AddJobBytes(n int64) { add(&b.jobs, n) }

// JobsMayYield reports whether that memory, and the old values that a job keeps in the store, are within half of the headroom.
func (b *Budget) JobsMayYield(kept int64) bool { return b.jobs.Load()+kept <= b.headroom()/2 }
