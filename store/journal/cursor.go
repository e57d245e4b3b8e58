package journal

import (
	"slices"
)

// Cursor is one reader's position. Only one goroutine may read from it at a time.
type Cursor struct {
	s       *Stream
	replica bool

	ready chan struct{} // of taps only; capacity 1

	// Guarded by s.mu; of taps only.
	id      string   // history ID at pos
	marker  Marker   // at pos
	shift   int64    // total minus pos
	detours []detour // not yet taken, in order; none is before pos

	// Guarded by s.mu.
	listed   bool // in s.idle
	b        *block
	pos      int64
	overrun  bool
	ended    bool // the stream left its history, or it is closed
	stranded bool // see Stranded
	closed   bool
	absent   bool  // it is the position of a detached Hold
	polling  bool  // that hold is from HoldUntilAck
	inMemory bool  // see Hold.KeepInMemory
	lost     error // see Err
}

// detour is a point where a tap diverges from the replication stream: it reads put, then skips skip bytes.
type detour struct {
	at     int64
	put    []byte
	skip   int64
	id     string // if set, the history ID from here on
	marker Marker // with id
}

// Tap opens a cursor at the end for a receiver that is not a replica (the append-only file);
// while it is open the stream is Active.
func (s *Stream) Tap() *Cursor {
	s.lock()
	defer s.unlock()
	c := s.attach(s.offset, false)
	c.id, c.marker, c.shift = s.history.ID, s.marking.marker, s.shift
	s.taps++
	s.reselect()
	s.total = s.offset + s.shift
	s.updateActive()
	return c
}

// Mark returns the current total and forces a SELECT, so that a tap can continue in a new file. REQUIRES:
// Quiesce and all stripes.
func (s *Stream) Mark() int64 {
	s.lock()
	defer s.unlock()
	s.tapDB = -1
	if !s.relaying {
		s.db = -1
	}
	return s.offset + s.shift
}

// attach opens a cursor at pos. REQUIRES: mu; pos is kept or the end.
func (s *Stream) attach(pos int64, replica bool) *Cursor {
	c := &Cursor{s: s, replica: replica, pos: pos, ready: make(chan struct{}, 1)}
	if s.tail == nil || pos == s.offset && len(s.tail.buf) == cap(s.tail.buf) {
		s.grow()
	}
	b := s.tail
	if pos < b.start {
		for b = s.head; b.next != nil && pos >= b.next.start; {
			b = b.next
		}
	}
	c.b = b
	b.refs++
	s.cursors = append(s.cursors, c)
	return c
}

// TakeOverruns returns the cursors that exceeded the lag limit since the last call.
func (s *Stream) TakeOverruns() (overrun []*Cursor) {
	s.lock()
	defer s.unlock()
	if s.overruns {
		s.overruns = false
		for _, c := range s.cursors {
			if c.overrun {
				c.overrun = false
				overrun = append(overrun, c)
			}
		}
	}
	return overrun
}

// Next returns the bytes from the cursor's place to the end of its block, nil when there are none; they stay valid until
// Advance passes them. ok is false when the stream left the history the cursor belongs to, or the cursor is InTail.
func (c *Cursor) Next() (p []byte, ok bool) {
	c.s.lock()
	defer c.s.unlock()
	return c.next()
}

// Look is Next for a tap. After it returns no bytes, Ready signals new relayed data. whole reports that p
// ends on a unit boundary.
func (c *Cursor) Look() (p []byte, whole, ok bool) {
	s := c.s
	s.lock()
	defer s.unlock()
	p, ok = c.next()
	if ok && p == nil && !c.listed {
		c.listed = true
		s.idle = append(s.idle, c)
	}
	return p, c.pos+c.shift+int64(len(p)) == s.offset+s.shift, ok
}

// Gather extends parts, which holds the bytes that Look returned, with the blocks that follow, and returns their combined
// size. It stops at most parts, at the total end or at the next detour. The bytes stay valid until Advance passes them.
func (c *Cursor) Gather(parts [][]byte, most int, end int64) (all [][]byte, size int) {
	c.s.lock()
	defer c.s.unlock()
	limit := end - c.shift
	if len(c.detours) > 0 {
		limit = min(limit, c.detours[0].at)
	}
	at := c.pos + int64(len(parts[0]))
	for b := c.b.next; b != nil && b.start == at && at < limit && len(b.buf) > 0 && len(parts) < most; b = b.next {
		n := min(int64(len(b.buf)), limit-at)
		parts = append(parts, b.buf[:n:n])
		at += n
	}
	return parts, int(at - c.pos)
}

// Place returns the cursor's offset and total.
func (c *Cursor) Place() (pos, total int64) {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	return c.pos, c.pos + c.shift
}

// Origin describes the bytes that Look returned: their history ID, and whether they are tap-only.
func (c *Cursor) Origin() (id string, tapOnly bool) {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	return c.id, c.atDetour()
}

func (c *Cursor) atDetour() bool { return len(c.detours) > 0 && c.detours[0].at == c.pos }

// Stranded reports whether the stream has been reset since the cursor was opened. The cursor's offsets then belong to other data.
func (c *Cursor) Stranded() bool {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	return c.stranded
}

// Ready gets a token when there is something to Look at again, and when the cursor has ended.
func (c *Cursor) Ready() <-chan struct{} { return c.ready }

// Advance moves the cursor over n bytes that Next or Gather returned.
func (c *Cursor) Advance(n int) {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	if c.atDetour() { // the bytes were tap-only
		c.detours[0].put = c.detours[0].put[n:]
		c.shift += int64(n)
		return
	}
	c.pos += int64(n)
}

// Pos returns the cursor's offset.
func (c *Cursor) Pos() int64 {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	return c.pos
}

// Close ends the cursor. It may be called more than once; bytes from Next are invalid then.
func (c *Cursor) Close() {
	s := c.s
	s.lock()
	defer s.unlock()
	if c.closed {
		return
	}
	c.closed = true
	c.b.refs--
	self := func(other *Cursor) bool { return other == c }
	s.cursors = slices.DeleteFunc(s.cursors, self)
	s.idle = slices.DeleteFunc(s.idle, self)
	if !c.replica && !c.ended {
		s.taps--
		s.updateActive()
	}
	c.ended = true
	s.trim()
	c.notify()
}

// next is Next. REQUIRES: s.mu.
func (c *Cursor) next() (p []byte, ok bool) {
	s := c.s
	if c.ended || c.inTail() {
		return nil, false
	}
	limit := s.offset
	for len(c.detours) > 0 {
		d := &c.detours[0]
		if d.at > c.pos {
			limit = d.at
			break
		}
		if len(d.put) > 0 {
			return d.put, true
		}
		c.pos += d.skip
		if d.id != "" {
			c.id, c.marker = d.id, d.marker
		}
		c.detours = c.detours[1:]
	}
	for int(c.pos-c.b.start) >= len(c.b.buf) && c.b.next != nil {
		c.nextBlock()
		s.trim()
	}
	at, end := int(c.pos-c.b.start), min(len(c.b.buf), int(limit-c.b.start))
	if at < end {
		return c.b.buf[at:end:end], true
	}
	return nil, true
}

// last is the detour that may grow, nil when there is none. REQUIRES: s.mu.
func (c *Cursor) last() *detour {
	if n := len(c.detours); n > 0 {
		return &c.detours[n-1]
	}
	return nil
}

func (c *Cursor) notify() {
	select {
	case c.ready <- struct{}{}:
	default:
	}
}

// Cursors returns the number of open cursors.
func (s *Stream) Cursors() int {
	s.lock()
	defer s.unlock()
	return len(s.cursors)
}
