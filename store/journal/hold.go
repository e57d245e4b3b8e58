package journal

import (
	"errors"
	"slices"
	"sync/atomic"
)

const (
	// maxUnacked bounds what a hold keeps behind its cursor. It covers the socket buffers, which a broken connection loses.
	maxUnacked = 16 << 20
	// maxHoldQueue bounds the memory that a detached hold adds while it waits for Offload.
	maxHoldQueue = 64 << 20
)

var (
	errHistoryChanged = errors.New("the replication history has changed")
	errSlowTail       = errors.New("the tail does not keep up with the writes")
)

// Hold keeps the stream from a position on, so that a reader can Resume there. While the reader is connected, the hold trails
// its cursor. Once detached it stays in place, and its bytes move to the tail. It is safe for concurrent use.
type Hold struct {
	acked atomic.Int64

	// Guarded by Stream.mu.
	at     Cursor  // not in Stream.cursors
	trails *Cursor // nil once detached
	limit  int64   // of at.counted, once detached
}

// Hold returns a hold that trails c, or nil if c has ended.
func (c *Cursor) Hold() *Hold {
	c.s.lock()
	defer c.s.unlock()
	if c.ended {
		return nil
	}
	return c.s.addHold(&Hold{at: Cursor{s: c.s, b: c.b, pos: c.pos}, trails: c})
}

// HoldBacklog returns a detached hold at the start of the backlog, or nil if there is no backlog.
func (s *Stream) HoldBacklog() *Hold { return s.holdBacklog(false) }

// HoldUntilAck is HoldBacklog for a reader without a lasting cursor. The hold follows Ack, and uses the tail as late as a
// connected replica does.
func (s *Stream) HoldUntilAck() *Hold { return s.holdBacklog(true) }

func (s *Stream) holdBacklog(polling bool) *Hold {
	s.lock()
	defer s.unlock()
	if !s.backlog {
		return nil
	}
	if s.head == nil {
		s.grow()
	}
	h := s.addHold(&Hold{at: Cursor{s: s, b: s.head, pos: s.start(), polling: polling}})
	h.detach()
	return h
}

// Ack reports that the connected reader will not ask for bytes before pos again. It takes no lock.
func (h *Hold) Ack(pos int64) { h.acked.Store(pos) }

// Detach fixes the hold's position, because its reader has disconnected.
func (h *Hold) Detach() {
	s := h.at.s
	s.lock()
	defer s.unlock()
	s.advanceHolds()
	if !h.at.ended {
		h.detach()
	}
}

// KeepInMemory stops a detached hold from causing writes to the tail. The caller must release it before it grows too large.
func (h *Hold) KeepInMemory() {
	h.at.s.lock()
	defer h.at.s.unlock()
	h.at.inMemory = true
	h.limit += h.at.s.size // counted now includes the backlog
}

// Release ends the hold. It may be called more than once.
func (h *Hold) Release() {
	s := h.at.s
	s.lock()
	defer s.unlock()
	s.endHolds(nil, func(other *Hold) bool { return other == h })
	s.trim()
}

// Err returns the cause if the journal has ended the hold.
func (h *Hold) Err() error { return h.at.Err() }

// Evicted reports whether the hold has ended because the tail was full, slow or damaged.
func (h *Hold) Evicted() bool {
	err := h.Err()
	return err != nil && err != errHistoryChanged
}

// Bytes returns the length of the stream that the hold keeps.
func (h *Hold) Bytes() int64 { return max(h.at.s.Offset()-h.at.Pos(), 0) }

// EvictHold ends the reader that is furthest behind if it is a detached hold, and reports whether it was.
func (s *Stream) EvictHold(cause error) bool {
	s.lock()
	defer s.unlock()
	var last *Cursor
	for c := range s.readers {
		if last == nil || c.pos < last.pos {
			last = c
		}
	}
	if last == nil || !last.absent {
		return false
	}
	s.endHolds(cause, func(h *Hold) bool { return &h.at == last })
	s.trim()
	return true
}

// The functions below require Stream.mu.

func (s *Stream) addHold(h *Hold) *Hold {
	h.at.b.refs++
	s.disk.holds = append(s.disk.holds, h)
	return h
}

func (h *Hold) detach() {
	h.trails, h.at.absent = nil, true
	h.limit = max(h.at.counted(), 0) + maxHoldQueue
	if h.at.polling {
		h.limit += connectedSlack
	}
}

// advanceHolds moves the trailing holds forward, and ends the detached ones that keep too much memory.
func (s *Stream) advanceHolds() {
	for _, h := range s.disk.holds {
		at := &h.at
		if c := h.trails; c != nil {
			at.pos = max(at.pos, min(h.acked.Load(), c.pos), c.pos-maxUnacked-s.disk.burstAfter(at.pos))
		} else if at.polling {
			at.pos = max(at.pos, min(h.acked.Load(), s.offset))
		} else {
			continue
		}
		for at.b.next != nil && at.b.next.start <= at.pos {
			at.nextBlock()
		}
	}
	s.endHolds(errSlowTail, func(h *Hold) bool { return h.at.absent && h.at.counted() > h.limit })
}

func (s *Stream) endHolds(cause error, match func(*Hold) bool) {
	s.disk.holds = slices.DeleteFunc(s.disk.holds, func(h *Hold) bool {
		if !match(h) {
			return false
		}
		h.at.b.refs--
		h.at.b, h.at.ended, h.at.lost = nil, true, cause
		return true
	})
}
