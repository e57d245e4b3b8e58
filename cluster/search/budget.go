package search

import (
	"sync"
	"sync/atomic"
)

const (
	// smallQueryBytes is what a query may hold even if the node has no working memory left.
	smallQueryBytes = 256 << 10
	// smallQueryReserve is what small queries together may hold beyond queryLimit.
	smallQueryReserve = 4 << 20
)

// queryMemory sums the budgets of a node.
type queryMemory struct {
	total             atomic.Int64
	priority, cursors atomic.Int64 // parts of total
	// growing is the budget of the one cursor that may grow while the cursors exceed their limit, until it is released. Sorted cursors
	// would otherwise wait for each other.
	growing atomic.Pointer[budget]
	// exempt is set while the cursors do not count toward maxmemory; see ExemptBytes.
	exempt atomic.Bool
}

// budget is the memory of one query or cursor.
type budget struct {
	s    *Service
	held atomic.Int64
	// part is the part of queryMemory that includes held, or nil. The owner changes it only while no other goroutine reserves.
	part *atomic.Int64
}

// queryLimit bounds one query, the sum of all cursors (see cursorLimit), and the sum of the budgets that grow without priority.
func (s *Service) queryLimit() int64 {
	if maxMemory := s.deps.MaxMemory(); maxMemory > 0 {
		return min(max(maxMemory/queryShare, minQueryBytes), maxQueryBytes)
	}
	return maxQueryBytes
}

// reserve never blocks. It returns errQueryMemory if the query could never fit, and errContended if it does not fit beside others.
func (b *budget) reserve(bytes int64) (err error) {
	b.add(bytes)
	memory, held, limit := &b.s.memory, b.held.Load(), b.s.queryLimit()
	switch total := memory.total.Load(); {
	case bytes <= 0:
	case held > limit:
		err = errQueryMemory
	case b.part == &memory.priority:
	case held <= smallQueryBytes:
		if total-memory.priority.Load() > limit+smallQueryReserve {
			err = errContended
		}
	case total > limit || b.s.deps.WorkingRoom() < -held:
		err = errContended
	}
	if err != nil {
		b.add(-bytes)
	}
	return err
}

func (b *budget) add(bytes int64) {
	b.held.Add(bytes)
	b.count(bytes)
}

// set counts memory that another budget has just released, so it cannot fail.
func (b *budget) set(bytes int64) { b.count(bytes - b.held.Swap(bytes)) }

func (b *budget) release() {
	b.set(0)
	if b.s.memory.growing.Load() == b {
		b.s.memory.growing.Store(nil)
	}
}

func (b *budget) count(bytes int64) {
	b.s.memory.total.Add(bytes)
	if b.part != nil {
		b.part.Add(bytes)
	}
}

// arrival reserves memory for a shard's reply before the node receives it. Otherwise many queries could receive large replies at
// once, and be refused only afterwards.
type arrival struct {
	budget *budget // immutable

	mu       sync.Mutex
	reserved int64 // guarded by mu, like the fields below
	refusal  error
	ended    bool // the query no longer waits, and may have released its budget
}

// admit implements endpoint.Call.Admit.
func (a *arrival) admit(bytes int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended {
		return false
	}
	a.refusal = a.budget.reserve(bytes - a.reserved)
	if a.refusal == nil {
		a.reserved = bytes
	}
	return a.refusal == nil
}

// end adjusts the reservation to the size of the reply. It returns an error if the reply did not fit.
func (a *arrival) end(bytes int64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ended = true
	if a.refusal != nil {
		return a.refusal
	}
	return a.budget.reserve(bytes - a.reserved)
}
