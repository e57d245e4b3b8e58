package store

// Slack that is small in absolute terms, or in relation to the data, is part of the allocator's ordinary overhead.
const (
	toleratedSlack = 3 << 20
	slackShare     = 32
)

// PendingEntryBytes is the part of the arena that holds the pending entries of streams, which are the only tagged blocks.
func (s *Store) PendingEntryBytes() int64 { return s.pool.TaggedBytes() }

// HeaderBytes is the part of UsedBytes that is counted for objects on the Go heap. It takes no lock.
func (s *Store) HeaderBytes() int64 {
	var n objectSize
	for i := range s.stripes {
		n.heap += s.stripes[i].heapBytes.Load()
	}
	return n.used()
}

// ExcessSlackBytes estimates the unused space in slabs that compaction cannot return, beyond the ordinary overhead. It is
// significant when little data of many sizes is spread over many stripes. UsedBytes does not include it.
func (s *Store) ExcessSlackBytes() int64 {
	slack := s.arena.Slack()
	if s.evictionNow().policy == AllKeysAdaptive { // it drains many size classes at once, which leaves about 5/8 of a slab free in each
		slack += slack / 4
	}
	return max(0, slack-max(toleratedSlack, s.UsedBytes()/slackShare))
}

// RetainedBytes is the memory of changed or deleted values that loans and clones still use. UsedBytes does not include it.
func (s *Store) RetainedBytes() int64 { return s.pool.Retained() }

// RetiredBytes grows by the blocks that writes leave to clones. A clone keeps at most the growth since it was made.
func (s *Store) RetiredBytes() int64 { return s.pool.Retired() }

// ArenaBytes is the size of the arena pages in use.
func (s *Store) ArenaBytes() int64 { return s.arena.Mapped() - s.arena.Free() }
