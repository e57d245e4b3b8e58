package journal

// quietTail describes the end of the journal while it holds only commands that no data file keeps, such as PING.
type quietTail struct {
	written int64 // the end of the last write before them; 0 if this history has none
	end     int64 // the journal's offset after them
}

// LastWrite returns the offset after the last write that this primary has made in its current history.
// Data files that hold every write end at that offset or later. It returns 0 if there is no such write,
// and -1 without a backlog, because data files then record no offset.
func (s *Stream) LastWrite() int64 {
	s.lock()
	defer s.unlock()
	switch {
	case !s.backlog:
		return -1
	case s.relaying:
		return 0
	}
	return s.lastWrite()
}

// lastWrite is LastWrite on a primary. REQUIRES: mu.
func (s *Stream) lastWrite() int64 {
	if s.offset == s.quiet.end {
		return s.quiet.written
	}
	return s.offset
}
