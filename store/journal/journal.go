// Package journal is a node's in-memory write log. The dispatcher appends the effects of commands in
// execution order, and replicas and the append-only file read them through cursors. The bytes are stored
// once, so the cost of an append does not depend on the number of readers. The package does no I/O.
//
// # Readers
//
// A replica's cursor sees the replication stream. A tap (the append-only file) sees the same bytes except
// for its detours: it skips PUBLISH, PING and GETACK, and it also receives tap-only writes.
//
// # The tail
//
// The journal's owner can store the bytes that only lagging replicas need, so that they leave memory; see
// Stream.Offload. A Hold keeps the stream for a reader that is not connected.
//
// # Positions
//
// An offset counts replication bytes within one History; it is master_repl_offset. A total also counts
// tap-only bytes and never decreases, even across a full sync.
//
// # Lock order
//
// The apply lock (BeginApply, Quiesce), then the store's stripes, then the journal's internal mutex.
package journal

import (
	"sync"
	"sync/atomic"
)

// Stream is the journal of one node. It is safe for concurrent use.
//
// Invariants under mu: head.start ≤ from ≤ offset when there are blocks; a block is full before the
// next one begins; written bytes never change while a cursor can reach them.
type Stream struct {
	active atomic.Bool // see Active; written under mu

	// Immutable.
	wake    chan struct{} // capacity 1; see Signals
	shipped bool          // see New

	// applyMu is held while a replica's data is ahead of the journal, and by Quiesce.
	applyMu  sync.Mutex
	quiesced atomic.Bool // Quiesce holds applyMu

	window window
	quiet  quietTail    // guarded by mu
	needed atomic.Int64 // offset at the last Need; written under lock or pin

	relayedFrom atomic.Int64 // see RelayedFrom; written under mu

	mu       sync.Mutex // guards the fields below; take it with lock, except for the fields of a Cursor
	history  History
	forks    []History // the last maxForks values of history that ForkHistory has replaced
	marking  marking
	offset   int64
	db       int   // database selected for replicas; -1 forces a SELECT
	tapDB    int   // the same for taps
	relayDB  int   // database selected in the primary's stream at offset
	relaying bool  // this node is a replica: its replicas receive only AppendRaw data
	backlog  bool  // history is retained
	size     int64 // minimum bytes retained
	from     int64 // first position of this history
	taps     int   // open cursors that are not replicas
	shift    int64 // total minus offset
	total    int64 // offset + shift, updated only while a tap is open
	putAt    int64 // offset of the last tap-only write
	putShift int64 // shift before the tap-only writes that TotalAt has not passed yet
	maxLag   int64 // lag at which a replica's cursor is reported as overrun; 0 is unlimited
	head     *block
	tail     *block
	free     []*block // at most maxFreeBytes
	cursors  []*Cursor
	idle     []*Cursor // taps that have read everything
	scratch  []byte
	disk     diskTail
	overruns bool // an overrun has not been collected yet
}

// New returns an empty journal with history id and the limits of SetLimits. shipped means that writers
// send to replicas themselves; otherwise each append is announced on Signals.
func New(id string, backlogBytes, maxLag int64, shipped bool) *Stream {
	s := &Stream{wake: make(chan struct{}, 1), shipped: shipped, history: History{ID: id, ID2: NoID, Second: -1}, db: -1, tapDB: -1}
	s.disk.wake = make(chan struct{}, 1)
	s.noteLocal()
	s.SetLimits(backlogBytes, maxLag)
	return s
}

// Signals receives a token when replicas need attention: there is data to send, or an overrun.
func (s *Stream) Signals() <-chan struct{} { return s.wake }

// Active reports whether local writes have a reader: a tap, or the backlog of a primary.
func (s *Stream) Active() bool { return s.active.Load() }

// Tapped reports whether a tap is open.
func (s *Stream) Tapped() bool {
	s.lock()
	defer s.unlock()
	return s.taps > 0
}

// Offset returns the offset of the end of the journal.
func (s *Stream) Offset() int64 {
	if offset, ok := s.window.peek(&s.window.end); ok {
		return offset
	}
	offset, locked := s.pin()
	defer s.unpin(locked)
	return offset
}

// Total returns the total at the end of the journal. It advances only while a tap is open.
func (s *Stream) Total() int64 {
	if total, ok := s.window.peek(&s.window.totalEnd); ok {
		return total
	}
	offset, locked := s.pin()
	defer s.unpin(locked)
	if s.taps > 0 {
		return offset + s.shift
	}
	return s.total
}

// Need returns the total at the end of the journal and records that a reply is waiting for it.
func (s *Stream) Need() int64 {
	offset, locked := s.pin()
	defer s.unpin(locked)
	for old := s.needed.Load(); old < offset && !s.needed.CompareAndSwap(old, offset); {
		old = s.needed.Load()
	}
	return offset + s.shift
}

// End is Need without recording a pending reply.
func (s *Stream) End() int64 {
	offset, locked := s.pin()
	defer s.unpin(locked)
	return offset + s.shift
}

// NeededOffset returns the offset at the last Need.
func (s *Stream) NeededOffset() int64 { return s.needed.Load() }

// TotalAt converts an offset to a total. The result is a lower bound, and exact at the end of the journal.
func (s *Stream) TotalAt(offset int64) int64 {
	s.lock()
	defer s.unlock()
	if offset >= s.putAt {
		s.putShift = s.shift
	}
	return offset + s.putShift
}

// Signal puts a token on Signals.
func (s *Stream) Signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *Stream) updateActive() { s.active.Store(s.taps > 0 || s.backlog && !s.relaying) }
