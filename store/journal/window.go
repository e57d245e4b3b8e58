package journal

import (
	"runtime"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
)

// window lets writers append to the free space of the last block without the mutex. A writer reserves a range with one
// compare-and-swap, which fixes its place in the journal, and then copies its bytes there.
//
// Stream.lock closes the window and waits for the copies in progress, so code under the lock sees only complete units.
// Stream.unlock reopens it.
type window struct {
	_     [64]byte
	state atomic.Uint64 // windowOpen, the database, the number of writers and the free bytes of buf

	// Written under Stream.mu while the window is closed; read between enter and leave, or by peek.
	buf      []byte
	openings atomic.Uint64 // changes before end and totalEnd do
	end      atomic.Int64  // offset of the end of buf
	totalEnd atomic.Int64  // the same as a total, or -1 without a tap
	_        [64]byte
}

// Fields of window.state. It includes the selected database, so one compare-and-swap validates every precondition.
const (
	windowFree    = 1<<24 - 1
	windowWriter  = 1 << 24
	windowWriters = 1<<44 - windowWriter
	windowDBShift = 44
	windowOpen    = 1 << 63

	anyDB = -1

	// closeSpins is how often lock polls for a writer before it assumes that the writer has been preempted.
	closeSpins = 4096
)

// enter reserves n bytes for commands of database db and returns the free space after them. If it succeeds, the caller must leave.
func (w *window) enter(n, db int) (free int, ok bool) {
	for {
		state := w.state.Load()
		free = int(state&windowFree) - n
		if state&windowOpen == 0 || free < 0 || db != anyDB && db != int(state&^windowOpen>>windowDBShift) {
			return 0, false
		}
		if w.state.CompareAndSwap(state, state+windowWriter-uint64(n)) {
			return free, true
		}
	}
}

func (w *window) leave() { w.state.Add(^uint64(windowWriter - 1)) }

// peek returns one of end and totalEnd, less the free bytes. It writes nothing, so rounds that only read share no written cache line.
// It fails if the window is closed.
func (w *window) peek(end *atomic.Int64) (at int64, ok bool) {
	opening := w.openings.Load()
	state, at := w.state.Load(), end.Load()
	return at - int64(state&windowFree), state&windowOpen != 0 && at >= 0 && w.openings.Load() == opening
}

// append is Stream.Append for a unit that fits, needs no SELECT and goes to all readers.
func (w *window) append(e *Effects) (offset int64, ok bool) {
	if e.Partly {
		return 0, false
	}
	last := &e.Marks[len(e.Marks)-1]
	for i := range len(e.Marks) - 1 {
		if e.Marks[i].DB != last.DB {
			return 0, false
		}
	}
	n, wrap := last.End, len(e.Marks) > 1 && !e.Apart
	if wrap {
		n += len(multiBytes) + len(execBytes)
	}
	free, ok := w.enter(n, last.DB)
	if !ok {
		return 0, false
	}
	dst := w.buf[len(w.buf)-free-n:]
	if wrap {
		dst = dst[copy(dst, multiBytes):]
		copy(dst[last.End:], execBytes)
	}
	copy(dst, e.Buf[:last.End])
	prefetchAfter(dst, n)
	offset = w.end.Load() - int64(free)
	w.leave()
	return offset, true
}

// prefetchAfter fetches the memory that the next appends will fill, if they also have n bytes. A block has left the cache since its last
// use, and the atomic operation that ends an append waits for all of its stores.
func prefetchAfter(dst []byte, n int) {
	const line, lead, most = 64, 512, 2048
	for at := n + lead; at < min(n+lead+min(n, most), len(dst)); at += line {
		arena.Prefetch(uintptr(unsafe.Pointer(&dst[at]))) //nolint:gosec // the address is only a hint
	}
}

// lock takes mu and accounts for everything appended through the window.
func (s *Stream) lock() {
	s.mu.Lock()
	w := &s.window
	if w.buf == nil {
		return
	}
	free := int(w.state.And(^uint64(windowOpen)) & windowFree)
	for spins := 0; w.state.Load()&windowWriters != 0; spins++ {
		if spins > closeSpins+16 {
			time.Sleep(time.Microsecond)
		} else if spins > closeSpins {
			runtime.Gosched()
		}
	}
	s.tail.buf, s.offset, w.buf = w.buf[:len(w.buf)-free], w.end.Load()-int64(free), nil
	if s.taps > 0 {
		s.total = s.offset + s.shift
	}
}

// unlock releases mu. It opens the window if an append would only have to copy bytes.
func (s *Stream) unlock() {
	if t := s.tail; t != nil && s.active.Load() && !s.relaying && s.db >= 0 && s.db == s.tapDB && !s.mustSignal() {
		w, free := &s.window, cap(t.buf)-len(t.buf)
		end, totalEnd := s.offset+int64(free), int64(-1)
		if s.taps > 0 {
			totalEnd = end + s.shift
		}
		w.buf = t.buf[:cap(t.buf)]
		if w.end.Load() != end || w.totalEnd.Load() != totalEnd {
			w.openings.Add(1)
			w.end.Store(end)
			w.totalEnd.Store(totalEnd)
		}
		w.state.Store(windowOpen | uint64(s.db)<<windowDBShift | uint64(free))
	}
	s.mu.Unlock()
}

// pin returns the end offset and keeps lock from returning until unpin. Appends may continue meanwhile.
func (s *Stream) pin() (offset int64, locked bool) {
	if free, ok := s.window.enter(0, anyDB); ok {
		return s.window.end.Load() - int64(free), false
	}
	s.lock()
	return s.offset, true
}

func (s *Stream) unpin(locked bool) {
	if locked {
		s.unlock()
	} else {
		s.window.leave()
	}
}
