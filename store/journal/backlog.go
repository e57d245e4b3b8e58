package journal

// MinBacklogBytes is the smallest backlog, as in Redis.
const MinBacklogBytes = 16 << 10

const (
	minBlock = 16 << 10
	maxBlock = 256 << 10
	// A round of large writes fills many blocks, which the next one reuses. PollTail keeps only freeBlocks of them.
	freeBlocks   = 16
	maxFreeBytes = freeBlocks * maxBlock
)

// block is a piece of the stream: bytes [start, start+len(buf)).
type block struct {
	start int64
	buf   []byte
	refs  int // cursors standing in it
	next  *block
	lent  bool // a cursor that moved to the tail may still be sending from buf, so it is not reused
}

// EnableBacklog starts retaining history, under newID if that is not empty. It returns false if there is a
// backlog already.
func (s *Stream) EnableBacklog(newID string) bool {
	s.lock()
	defer s.unlock()
	if s.backlog {
		return false
	}
	s.backlog = true
	s.from = s.offset
	if newID != "" {
		s.setHistory(History{ID: newID, ID2: NoID, Second: -1})
	}
	s.updateActive()
	return true
}

// DropBacklog frees the backlog unless a replica is reading. It starts a new history, because later writes
// are not counted.
func (s *Stream) DropBacklog(newID string) bool {
	s.lock()
	defer s.unlock()
	if !s.backlog || len(s.cursors) > s.taps {
		return false
	}
	s.backlog = false
	s.forgetTail()
	s.setHistory(History{ID: newID, ID2: NoID, Second: -1})
	if s.taps == 0 {
		s.dropBlocks()
	}
	s.updateActive()
	return true
}

// SetLimits sets the backlog size and the lag at which a replica is overrun (0 is unlimited).
func (s *Stream) SetLimits(size, maxLag int64) {
	s.lock()
	defer s.unlock()
	s.size, s.maxLag = max(size, MinBacklogBytes), maxLag
	s.free = nil
	s.trim()
}

// Backlog reports whether there is a backlog, its configured size, its first position and its length.
func (s *Stream) Backlog() (active bool, size, first, length int64) {
	s.lock()
	defer s.unlock()
	if !s.backlog {
		return false, s.size, -1, 0
	}
	return true, s.size, s.start(), s.offset - s.start()
}

// HeldBytes is the memory of the blocks that are kept.
func (s *Stream) HeldBytes() int64 {
	s.lock()
	defer s.unlock()
	if s.head == nil {
		return 0
	}
	return s.tail.start + int64(cap(s.tail.buf)) - s.head.start
}

// write copies p to the end. REQUIRES: mu.
func (s *Stream) write(p []byte) {
	if len(p) > maxBlock {
		s.noteBurst(int64(len(p)))
	}
	for len(p) > 0 {
		t := s.tail
		if t == nil || len(t.buf) == cap(t.buf) {
			t = s.grow()
		}
		n := len(t.buf)
		m := copy(t.buf[n:cap(t.buf)], p)
		t.buf = t.buf[:n+m]
		p = p[m:]
		s.offset += int64(m)
	}
}

// grow trims the chain and adds an empty block. It checks lag here, to keep that off the append path.
// REQUIRES: mu.
func (s *Stream) grow() *block {
	s.advanceHolds()
	s.trim()
	if s.offloadDue() {
		s.disk.signal()
	}
	for _, c := range s.cursors {
		if c.replica && s.maxLag > 0 && c.counted() > s.maxLag && !c.overrun {
			c.overrun = true
			s.overruns = true
		}
	}
	size := min(max(s.size/16, minBlock), maxBlock)
	var b *block
	if n := len(s.free); n > 0 {
		b = s.free[n-1]
		s.free = s.free[:n-1]
	}
	if b == nil || int64(cap(b.buf)) != size {
		b = &block{buf: make([]byte, 0, size)}
	}
	*b = block{start: s.offset, buf: b.buf[:0]}
	if s.tail == nil {
		s.head = b
	} else {
		s.tail.next = b
	}
	s.tail = b
	return b
}

// trim frees leading blocks that neither a cursor nor the backlog needs. REQUIRES: mu.
func (s *Stream) trim() {
	for s.head != s.tail && s.head.refs == 0 {
		keep := int64(0)
		if s.backlog {
			keep = s.size
		}
		if s.offset-s.head.next.start < keep {
			return
		}
		b := s.head
		s.head = b.next
		b.next = nil
		if b == s.disk.next { // no reader needs the tail, or it would hold this block
			s.disk.clear()
		}
		if len(s.free)*cap(b.buf) < maxFreeBytes && !b.lent && b.start >= s.disk.storing {
			s.free = append(s.free, b)
		}
	}
}

// dropBlocks discards all bytes. Open cursors keep their own blocks alive. REQUIRES: mu.
func (s *Stream) dropBlocks() {
	s.forgetTail()
	s.head, s.tail, s.free = nil, nil, nil
	s.from = s.offset
}

// start is the position of the oldest byte of this history that is kept. REQUIRES: mu.
func (s *Stream) start() int64 {
	if s.head == nil {
		return s.offset
	}
	return max(s.head.start, s.from)
}
