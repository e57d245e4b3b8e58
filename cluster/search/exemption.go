package search

import (
	"maps"
	"slices"

	"github.com/sextantdb/sextant/resp"
)

// On a node that cannot evict, open cursors do not count toward maxmemory, because they would make writes fail until they expire.
// They may use the memory that the data leaves free, and an overcommit that the memory bound allows for.
const (
	minCursorOvercommit   = 16 << 20
	cursorOvercommitShare = 20 // of maxmemory

	errCursorReclaimed resp.Error = "ERR The cursor was closed because the node's data needed its memory. Run the query again"
)

// ExemptBytes is the part of QueryBytes that does not count toward maxmemory. It takes no lock.
func (s *Service) ExemptBytes() int64 {
	bytes := s.memory.cursors.Load()
	exempt := bytes > 0 && s.exemptsCursors()
	if exempt != s.memory.exempt.Load() {
		s.memory.exempt.Store(exempt)
	}
	if !exempt {
		return 0
	}
	return bytes
}

// exemptsCursors reports whether cursors do not count. If only some keys can be evicted, the exemption lasts until all cursors are
// closed. Otherwise each new evictable key would end it, and be evicted at once.
func (s *Service) exemptsCursors() bool {
	return s.memory.exempt.Load() && !s.deps.Eviction().AllKeys() || !s.deps.Evicts()
}

// exemptLimit bounds the cursors while they are exempt.
func (s *Service) exemptLimit() int64 {
	return max(s.deps.DataRoom(), 0) + max(minCursorOvercommit, s.deps.MaxMemory()/cursorOvercommitShare)
}

// cursorLimit bounds each cursor, and the sum of those that are admitted.
func (s *Service) cursorLimit() int64 {
	if !s.exemptsCursors() {
		return s.queryLimit()
	}
	return min(s.queryLimit(), s.exemptLimit())
}

// TrimCursors keeps the memory bound when data grows into the memory of exempt cursors. It frees the least recently used ones, whose
// next read fails. Call it several times a second.
func (s *Service) TrimCursors() {
	if s.ExemptBytes() <= minCursorOvercommit {
		return
	}
	limit := s.exemptLimit()
	if s.memory.cursors.Load() <= limit {
		return
	}
	s.cursors.mu.Lock()
	defer s.cursors.mu.Unlock()
	for _, k := range slices.SortedFunc(maps.Values(s.cursors.open), func(a, b *cursor) int { return a.lastUsed.Compare(b.lastUsed) }) {
		// Closing a small cursor would end an export and free next to nothing.
		if s.memory.cursors.Load() > limit && k.budget.held.Load() > minCursorOvercommit/maxCursors {
			k.reclaimed = errCursorReclaimed
			if k.pager != nil && k.pager.stream.PositionBytes() > limit/2 {
				k.reclaimed = errSortedCursorSize(limit)
			}
			k.answer, k.pager = nil, nil
			k.budget.release()
		}
	}
}
