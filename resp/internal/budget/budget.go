// Package budget owns the limit on a node's working memory: requests, replies, pushes, jobs and the old values that they keep. It
// decides how much of that memory may evict keys, and which client waits at the limit. It knows neither sockets nor commands.
package budget

import (
	"math"
	"sync/atomic"
)

const (
	// Large is the size from which a request or a reply may have to wait for the budget.
	Large = 64 << 10

	evictingShare = 64 // of maxmemory: the working memory for which keys are evicted
	marginShare   = 64 // of maxmemory: the working memory that may exceed it
	minMargin     = 4 << 20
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
	Lent    int64 // unsent output that refers to stored values or shared messages
}

// Account is a connection's entry in a Budget. Owned by the connection's loop.
type Account struct {
	usage         Usage
	working, lent atomic.Int64 // of usage, for other loops
}

// Budget is safe for concurrent use. The zero value has no limit.
type Budget struct {
	in Inputs // immutable

	overdraft
	backpressure
	_ [64]byte // every request reads the fields above, and they rarely change

	state, working, pushed, lent atomic.Int64 // sums of Usage; working and pushed include messages
	jobs                         atomic.Int64 // see AddJobBytes
	messages                     messages
}

// New returns a budget that follows in.MaxMemory.
func New(in Inputs) *Budget { return &Budget{in: in} }

// Charge replaces the usage of a.
func (b *Budget) Charge(a *Account, u Usage) {
	if u == a.usage {
		return
	}
	add(&b.state, u.State-a.usage.State)
	add(&b.working, u.Working-a.usage.Working)
	add(&b.pushed, u.Pushed-a.usage.Pushed)
	add(&b.lent, u.Lent-a.usage.Lent)
	a.usage = u
	a.working.Store(u.Working)
	a.lent.Store(u.Lent)
}

func add(sum *atomic.Int64, n int64) {
	if n != 0 {
		sum.Add(n)
	}
}

// ClientBytes is the memory of all connections. What several of them share counts once.
func (b *Budget) ClientBytes() int64 { return b.state.Load() + b.working.Load() }

// Counted is the part of ClientBytes and Inputs.Queries that counts toward maxMemory.
func (b *Budget) Counted(maxMemory int64) int64 { return b.state.Load() + b.evicting(maxMemory) }

func (b *Budget) evicting(maxMemory int64) int64 {
	return min(b.working.Load()+b.in.Queries(), maxMemory/evictingShare)
}

// Uncounted is the rest, or 0 without a maxMemory.
func (b *Budget) Uncounted(maxMemory int64) int64 {
	if maxMemory == 0 {
		return 0
	}
	return max(0, b.working.Load()+b.in.Queries()-maxMemory/evictingShare)
}

// Used is the working memory in use. The store does not know for whom it retains a value, so at most the lent bytes count.
func (b *Budget) Used() int64 { return b.usedWithout(nil) }

// usedWithout leaves out a, which may be nil.
func (b *Budget) usedWithout(a *Account) int64 {
	working, lent := b.working.Load(), b.lent.Load()
	if a != nil {
		working, lent = working-a.working.Load(), lent-a.lent.Load()
	}
	return max(0, working+b.in.Queries()+min(lent, b.in.Retained()))
}

// Limit is the size of the budget. It includes the part of maxmemory that data leaves free.
func (b *Budget) Limit() int64 {
	maxMemory := b.maxMemory()
	if maxMemory == 0 {
		return math.MaxInt64
	}
	free := min(maxMemory, math.MaxInt64/2) - (b.in.Used() - b.evicting(maxMemory))
	return max(free, maxMemory/evictingShare) + max(minMargin, maxMemory/marginShare)
}

func (b *Budget) maxMemory() int64 {
	if b.in.MaxMemory == nil {
		return 0
	}
	return b.in.MaxMemory()
}

// Exceeded reports whether working memory is above the limit.
func (b *Budget) Exceeded() bool { return b.exceededWithout(nil) }

func (b *Budget) exceededWithout(a *Account) bool {
	if b.maxMemory() == 0 {
		return false
	}
	used := b.usedWithout(a)
	return used > minMargin && used > b.Limit()
}

// Room is what the clients without the overdraft leave of the limit. It is negative if the budget is Exhausted.
func (b *Budget) Room() int64 { return b.Limit() - b.usedWithout(b.holder.Load()) }

// Frees reports whether closing a connection may free a Large amount of working memory.
func (b *Budget) Frees(a *Account) bool {
	return a.usage.Working+min(a.usage.Lent, b.in.Retained()) >= Large
}

// AddJobBytes changes the part of the working memory that jobs need only because they yield, such as a log of changes.
func (b *Budget) AddJobBytes(n int64) { add(&b.jobs, n) }

// JobsMayYield reports whether that memory, and the old values that a job keeps in the store, are within half of the limit.
func (b *Budget) JobsMayYield(kept int64) bool { return b.jobs.Load()+kept <= b.Limit()/2 }
