package search

import (
	"sync"
	"sync/atomic"
)

// budget is the memory of one query or cursor.
type budget struct {
	s    *Service
	held atomic.Int64
}

// queryLimit bounds the sum of all budgets.
func (s *Service) queryLimit() int64 {
	if maxMemory := s.deps.MaxMemory(); maxMemory > 0 {
		return min(max(maxMemory/queryShare, minQueryBytes), maxQueryBytes)
	}
	return maxQueryBytes
}

// smallQueryBytes is what a query may hold even if the node has no working memory left.
const smallQueryBytes = 256 << 10

// reserve lets a query exceed the node's working memory only while all other uses are within it.
func (b *budget) reserve(bytes int64) error {
	if held := b.held.Load(); bytes > 0 && held+bytes > smallQueryBytes && b.s.deps.WorkingRoom() < -held {
		return errQueryMemory
	}
	if b.s.queryBytes.Add(bytes) > b.s.queryLimit() && bytes > 0 {
		b.s.queryBytes.Add(-bytes)
		return errQueryMemory
	}
	b.held.Add(bytes)
	return nil
}

// set counts memory that another budget has just released, so it cannot fail.
func (b *budget) set(bytes int64) { b.s.queryBytes.Add(bytes - b.held.Swap(bytes)) }

func (b *budget) release() { b.s.queryBytes.Add(-b.held.Swap(0)) }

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
	if a.refusal = a.budget.reserve(bytes - a.reserved); a.refusal == nil {
		a.reserved = bytes
	}
	return a.refusal == nil
}

// end adjusts the reservation to the size of the reply. It returns an error if the reply did not fit.
func (a *arrival) end(bytes int64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended = true; a.refusal != nil {
		return a.refusal
	}
	return a.budget.reserve(bytes - a.reserved)
}
