package journal

import (
	"strconv"
	"strings"
)

// Marker labels the part of a shard's stream that one primary wrote. Its form is NAME, or NAME@END once it is closed. The
// journal closes a marker when it starts to record local writes, because other copies hold different bytes at the offsets
// after END. The name is opaque here; "" means that the data is unmarked.
type Marker string

// Discarded marks data that is no longer a copy of any stream.
const Discarded Marker = "@0"

// maxMarkerBytes keeps an AOF annotation well within the line length that Redis reads.
const maxMarkerBytes = 160

// ParseMarker returns text as a Marker, or "" if a data file could not store it.
func ParseMarker(text string) Marker {
	if len(text) > maxMarkerBytes || strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return ""
	}
	return Marker(text)
}

// Name returns m without its end.
func (m Marker) Name() string {
	name, _, _ := strings.Cut(string(m), "@")
	return name
}

// Limit returns the part of offset that counts under m.
func (m Marker) Limit(offset int64) int64 {
	_, digits, closed := strings.Cut(string(m), "@")
	if !closed {
		return offset
	}
	end, _ := strconv.ParseInt(digits, 10, 64)
	return min(offset, max(end, 0))
}

// ClosedAt returns m with an end no later than offset.
func (m Marker) ClosedAt(offset int64) Marker {
	if m == "" {
		return ""
	}
	return Marker(m.Name() + "@" + strconv.FormatInt(m.Limit(offset), 10))
}

// marking is the journal's last marker.
type marking struct {
	marker  Marker
	at      int64 // the offset after the last AppendMarker
	written int64 // the last write under an earlier history ID
}

// Position returns the history, the offset and the marker atomically.
func (s *Stream) Position() (History, int64, Marker) {
	s.lock()
	defer s.unlock()
	return s.history, s.offset, s.marking.marker
}

// LastMarkedWrite returns the marker and, on a primary, the offset after the last write that followed it, or 0.
func (s *Stream) LastMarkedWrite() (Marker, int64) {
	s.lock()
	defer s.unlock()
	if last := max(s.lastWrite(), s.marking.written); last > s.marking.at {
		return s.marking.marker, last
	}
	return s.marking.marker, 0
}

// AppendMarker appends command, which carries m, for all readers, and returns the new offset. It does not count as a write.
// REQUIRES: a backlog; BeginApply or Quiesce.
func (s *Stream) AppendMarker(command []byte, m Marker) int64 {
	s.lock()
	written := s.lastWrite()
	s.setMarker(m)
	s.write(command)
	s.quiet, s.marking.at = quietTail{written: written, end: s.offset}, s.offset
	return s.publish(true)
}

// SetMarker replaces the marker without telling replicas. Taps see it with the next write.
func (s *Stream) SetMarker(m Marker) {
	s.lock()
	defer s.unlock()
	s.setMarker(m)
}

// setMarker is SetMarker. REQUIRES: mu.
func (s *Stream) setMarker(m Marker) {
	if m != s.marking.marker {
		s.marking.marker = m
		s.relabelTaps()
	}
}

// setRelaying changes the mode. A promotion closes the previous primary's marker. REQUIRES: mu.
func (s *Stream) setRelaying(relaying bool) {
	if s.relaying && !relaying {
		s.setMarker(s.marking.marker.ClosedAt(s.offset))
	}
	s.relaying = relaying
	s.noteLocal()
}

// Marker returns the marker of the bytes that Look returned.
func (c *Cursor) Marker() Marker {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	return c.marker
}
