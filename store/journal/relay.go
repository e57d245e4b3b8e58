package journal

import "math"

// Relay switches to replica mode, in which local writes reach only taps. db is the database selected
// in the primary's stream at the current offset.
func (s *Stream) Relay(db int) {
	s.lock()
	defer s.unlock()
	s.relaying, s.relayDB = true, db
	s.noteLocal()
	s.updateActive()
}

// RelayedFrom returns the total after which the journal holds only its primary's stream, and no write of this node's clients.
// It is math.MaxInt64 on a primary. It takes no lock.
func (s *Stream) RelayedFrom() int64 { return s.relayedFrom.Load() }

// noteLocal updates RelayedFrom after a local write on a replica, or a change of role. REQUIRES: mu.
func (s *Stream) noteLocal() {
	if s.relaying {
		s.relayedFrom.Store(s.offset + s.shift)
	} else {
		s.relayedFrom.Store(math.MaxInt64)
	}
}

// Selected returns the database selected at the end of the journal, and whether it is in replica mode.
// A relayed stream does not repeat SELECT for a new reader, so that reader must start in db.
func (s *Stream) Selected() (db int, relaying bool) {
	s.lock()
	defer s.unlock()
	return s.selectedLocked(), s.relaying
}

func (s *Stream) selectedLocked() int {
	if s.relaying {
		return s.relayDB
	}
	return max(s.db, 0)
}

// BeginApply starts a batch in which a replica executes commands before appending them.
func (s *Stream) BeginApply() { s.applyMu.Lock() }

// EndApply ends the batch. Everything that was executed must have been appended.
func (s *Stream) EndApply() { s.applyMu.Unlock() }

// Quiesce waits for the current batch and blocks the next one until release is called. A snapshot that
// records an offset calls it before locking the stripes.
func (s *Stream) Quiesce() (release func()) {
	s.applyMu.Lock()
	s.quiesced.Store(true)
	return func() {
		s.quiesced.Store(false)
		s.applyMu.Unlock()
	}
}

// TryQuiesce is Quiesce for a caller that already holds the stripes, and so must not wait. It succeeds
// if the journal is already quiesced, and fails during a batch.
func (s *Stream) TryQuiesce() (release func(), ok bool) {
	if s.quiesced.Load() {
		return func() {}, true
	}
	if !s.applyMu.TryLock() {
		return nil, false
	}
	return s.applyMu.Unlock, true
}

// TapDB returns the database that a tap opened or marked now must select itself, or -1 if the journal
// will write a SELECT.
func (s *Stream) TapDB() int {
	if db, relaying := s.Selected(); relaying {
		return db
	}
	return -1
}
