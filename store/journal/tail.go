package journal

import "slices"

const (
	// tailBatch is the size of one write to the tail, rounded up to whole blocks.
	tailBatch = 512 << 10
	// The memory beyond the backlog that a reader keeps before its older bytes move to the tail. connectedSlack exceeds
	// maxUnacked, so that a replica that keeps up causes no disk writes.
	connectedSlack = 32 << 20
	absentSlack    = 1 << 20
)

// diskTail is the range [from, next.start) of the replication stream that the journal's owner has stored outside memory; see
// Offload. A reader whose position precedes its block reads the difference from there.
//
// Invariant unless it is empty: from ≤ head.start ≤ next.start. Guarded by Stream.mu.
type diskTail struct {
	wake chan struct{} // immutable; capacity 1

	connected  bool // see OffloadConnected
	from       int64
	next       *block // the first block that is not stored; nil if the tail is empty
	generation uint64 // changes when the tail is emptied
	storing    int64  // the end of the running Offload, or 0. Blocks before it may be trimmed, but not reused.
	holds      []*Hold

	// The largest single write in memory. No disk can absorb it at once, so it does not count against a reader's limit.
	burstEnd, burstBytes int64
}

// OffloadConnected sets whether the cursors of lagging replicas move to the tail. Detached holds always do.
func (s *Stream) OffloadConnected(on bool) {
	s.lock()
	defer s.unlock()
	s.disk.connected = on
}

// TailSignals receives a token when it is time to call TrimTail and Offload.
func (s *Stream) TailSignals() <-chan struct{} { return s.disk.wake }

// PollTail frees acknowledged blocks, and signals if the tail is in use. Call it periodically, because appends may stop.
func (s *Stream) PollTail() {
	s.lock()
	defer s.unlock()
	s.advanceHolds()
	s.trim()
	s.free = slices.Delete(s.free, 0, max(len(s.free)-freeBlocks, 0))
	if s.disk.next != nil || s.offloadDue() {
		s.disk.signal()
	}
}

// TrimTail shortens the tail to what readers need and returns its range, which may be empty. The owner may discard all other
// bytes. due reports whether Offload has work.
func (s *Stream) TrimTail() (from, to int64, due bool) {
	s.lock()
	defer s.unlock()
	s.moveReaders()
	t, due := &s.disk, s.offloadDue()
	if t.next == nil {
		return 0, 0, due
	}
	needed := due
	t.from = s.head.start
	for c := range s.readers {
		t.from, needed = min(t.from, c.pos), needed || c.inTail()
	}
	if !needed {
		t.clear()
		return 0, 0, false
	}
	return t.from, t.next.start, due
}

// Offload passes the next bytes of the tail to store, if a reader needs that, and then frees their memory. If at is not the end
// of the previous call, a new tail begins. store runs without a lock. Only one goroutine may call Offload.
func (s *Stream) Offload(store func(at int64, parts [][]byte) error) error {
	s.lock()
	defer s.unlock()
	if !s.offloadDue() {
		return nil
	}
	t := &s.disk
	if t.next == nil {
		t.from, t.next = s.head.start, s.head
	}
	at, next, generation := t.next.start, t.next, t.generation
	var parts [][]byte
	for ; next != s.tail && next.start-at < tailBatch; next = next.next {
		parts = append(parts, next.buf)
	}
	if len(parts) == 0 {
		return nil
	}
	t.storing = next.start
	s.unlock()
	err := store(at, parts)
	s.lock()
	t.storing = 0
	if err == nil && generation == t.generation {
		t.next = next
	}
	s.moveReaders()
	return err
}

// DropTail empties the tail. The cursors and holds that needed it end, and their Err is cause.
func (s *Stream) DropTail(cause error) {
	s.lock()
	defer s.unlock()
	for _, c := range s.cursors {
		if c.inTail() {
			c.ended, c.lost = true, cause
		}
	}
	s.endHolds(cause, func(h *Hold) bool { return h.at.inTail() })
	s.disk.clear()
	s.trim()
}

// InTail returns the cursor's position if its next bytes are in the tail. Next fails then: read them from there and Advance.
func (c *Cursor) InTail() (pos int64, ok bool) {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	return c.pos, c.inTail()
}

// Err returns the cause if DropTail or a new replication ID has ended the cursor.
func (c *Cursor) Err() error {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	return c.lost
}

// Buffered returns the unread bytes that the cursor keeps in memory, and how many of them count against its output limit.
func (c *Cursor) Buffered() (bytes, counted int64) {
	c.s.lock()
	defer c.s.unlock()
	if c.closed {
		return 0, 0
	}
	return c.buffered(), c.counted()
}

// The functions below require Stream.mu.

func (c *Cursor) inTail() bool    { return !c.ended && c.pos < c.b.start }
func (c *Cursor) buffered() int64 { return max(c.s.offset-max(c.pos, c.b.start), 0) }
func (c *Cursor) offloads() bool  { return !c.inMemory && (c.absent || c.s.disk.connected) }

func (c *Cursor) counted() int64 {
	if !c.offloads() {
		return c.buffered()
	}
	return c.buffered() - c.s.size - c.s.disk.burstAfter(max(c.pos, c.b.start))
}

// surplus returns how many of the reader's bytes in memory belong in the tail.
func (c *Cursor) surplus() int64 {
	switch {
	case !c.offloads():
		return 0
	case c.absent && !c.polling:
		return c.buffered() - c.s.size - absentSlack
	}
	return c.buffered() - c.s.size - connectedSlack
}

// nextBlock moves the reader's reference to the following block.
func (c *Cursor) nextBlock() {
	c.b.refs--
	c.b = c.b.next
	c.b.refs++
}

// readers yields the open cursors of replicas and the positions of holds.
func (s *Stream) readers(yield func(*Cursor) bool) {
	for _, c := range s.cursors {
		if c.replica && !c.ended && !yield(c) {
			return
		}
	}
	for _, h := range s.disk.holds {
		if !yield(&h.at) {
			return
		}
	}
}

func (s *Stream) offloadDue() bool {
	for c := range s.readers {
		if c.surplus() >= tailBatch {
			return true
		}
	}
	return false
}

// moveReaders makes lagging readers release the blocks that the tail has.
func (s *Stream) moveReaders() {
	for c := range s.readers {
		for s.disk.next != nil && c.b.start < s.disk.next.start && c.surplus() > 0 {
			c.b.lent = c.b.lent || c.replica && !c.inTail()
			c.nextBlock()
		}
	}
	s.trim()
}

// oldest returns the first position of this history that is in memory or in the tail.
func (s *Stream) oldest() int64 {
	if s.disk.next == nil {
		return s.start()
	}
	return max(s.disk.from, s.from)
}

// forgetTail ends all holds and empties the tail, because their history is gone.
func (s *Stream) forgetTail() {
	s.endHolds(errHistoryChanged, func(*Hold) bool { return true })
	s.disk.clear()
	s.disk.burstEnd, s.disk.burstBytes = 0, 0
	s.forks = nil
}

// noteBurst records a large write that is about to be appended.
func (s *Stream) noteBurst(bytes int64) {
	if bytes >= s.disk.burstAfter(s.start()) {
		s.disk.burstEnd, s.disk.burstBytes = s.offset+bytes, bytes
	}
}

// burstAfter returns how much of the largest write follows pos.
func (t *diskTail) burstAfter(pos int64) int64 { return min(max(t.burstEnd-pos, 0), t.burstBytes) }

func (t *diskTail) clear() {
	if t.next != nil {
		t.next = nil
		t.generation++
		t.signal()
	}
}

func (t *diskTail) signal() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}
