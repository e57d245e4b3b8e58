package journal

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// History identifies a replication history. Offsets are comparable between nodes with the same ID. ID2 is
// the ID before the last promotion, valid up to but excluding byte number Second.
type History struct {
	ID, ID2 string
	Second  int64 // -1 when there is no ID2
}

// NoID is the placeholder for an absent replication ID.
const NoID = "0000000000000000000000000000000000000000"

// History returns the current history and offset atomically.
func (s *Stream) History() (History, int64) {
	s.lock()
	defer s.unlock()
	return s.history, s.offset
}

// Reset moves to offset in history h after the data was replaced. It ends every cursor.
func (s *Stream) Reset(h History, offset int64, relaying bool) {
	s.ResetMarked(h, offset, "", relaying)
}

// ResetMarked is Reset for data whose last marker is m.
func (s *Stream) ResetMarked(h History, offset int64, m Marker, relaying bool) {
	if !relaying {
		m = m.ClosedAt(offset)
	}
	s.lock()
	s.marking = marking{marker: m}
	s.history, s.shift, s.offset = h, s.shift+s.offset-offset, offset
	s.putAt, s.putShift = offset, s.shift
	s.quiet = quietTail{end: offset}
	s.needed.Store(offset)
	s.reselect()
	s.relaying = relaying
	s.noteLocal()
	s.dropBlocks()
	s.backlog = true
	for _, c := range s.cursors {
		c.ended, c.stranded = true, true
		c.notify()
	}
	s.cursors, s.idle, s.taps = nil, nil, 0
	s.updateActive()
	s.unlock()
}

// ReplaceHistory assigns the current data and offset to an unrelated history. It ends the cursors of
// replicas; taps continue.
func (s *Stream) ReplaceHistory(h History, relaying bool) {
	s.lock()
	defer s.unlock()
	s.setHistory(h)
	s.setRelaying(relaying)
	s.backlog = true
	s.from = s.offset
	s.reselect()
	s.endReplicaCursors()
	s.forgetTail()
	s.trim()
	s.updateActive()
}

// endReplicaCursors keeps replicas from receiving the bytes of a new history under the ID that they were given. It also
// reaches a replica whose PSYNC is still running. REQUIRES: mu.
func (s *Stream) endReplicaCursors() {
	s.cursors = slices.DeleteFunc(s.cursors, func(c *Cursor) bool {
		if c.replica && !c.ended { // it keeps its block until it is closed, because it may be being read
			c.ended, c.lost = true, errHistoryChanged
		}
		return c.replica
	})
}

// ForkHistory continues under a new ID. The old one stays valid up to here as ID2. It ends the cursors of replicas; taps continue.
func (s *Stream) ForkHistory(id string, relaying bool) {
	s.lock()
	defer s.unlock()
	s.forks = append(s.forks[max(len(s.forks)+1-maxForks, 0):], s.history)
	s.setHistory(History{ID: id, ID2: s.history.ID, Second: s.offset + 1})
	s.reselect()
	s.setRelaying(relaying)
	s.endReplicaCursors()
	s.updateActive()
}

const maxForks = 64

// Continues reports whether history id up to pos is a prefix of the current one, even after several promotions.
func (s *Stream) Continues(id string, pos int64) (current string, ok bool) {
	s.lock()
	defer s.unlock()
	forked := func(h History) bool { return h.ID2 == id && pos < h.Second }
	return s.history.ID, pos <= s.offset && (id == s.history.ID || forked(s.history) || slices.ContainsFunc(s.forks, forked))
}

// ErrNotInBacklog means that the history matches but the requested position is not retained.
var ErrNotInBacklog = errors.New("lack of backlog")

// Resume opens a replica's cursor at position pos of history id and returns the current history ID.
// Error texts match the Redis log, which numbers bytes from one.
func (s *Stream) Resume(id string, pos int64) (c *Cursor, current string, err error) {
	s.lock()
	defer s.unlock()
	h := &s.history
	switch {
	case strings.EqualFold(id, h.ID):
	case h.ID2 == NoID || !strings.EqualFold(id, h.ID2):
		return nil, "", fmt.Errorf("Replication ID mismatch (Replica asked for '%s', my replication IDs are '%s' and '%s')", id, h.ID, h.ID2)
	case pos+1 > h.Second:
		return nil, "", fmt.Errorf("Requested offset for second ID was %d, but I can reply up to %d", pos+1, h.Second)
	}
	if !s.backlog || pos < s.oldest() || pos > s.offset {
		return nil, "", ErrNotInBacklog
	}
	return s.attach(pos, true), h.ID, nil
}

// Cut opens replica cursors at the end of the journal for a full sync, and returns that position. REQUIRES:
// Quiesce and all stripes.
func (s *Stream) Cut(cursors []**Cursor) (h History, offset int64, db int) {
	s.lock()
	defer s.unlock()
	for _, c := range cursors {
		*c = s.attach(s.offset, true)
	}
	db = s.selectedLocked()
	if !s.relaying {
		s.reselect()
	}
	return s.history, s.offset, db
}

// setHistory changes the history. Taps see the new ID when they reach this position. REQUIRES: mu.
func (s *Stream) setHistory(h History) {
	s.marking.written = max(s.marking.written, s.lastWrite())
	s.history, s.quiet = h, quietTail{end: s.offset}
	s.relabelTaps()
}

// relabelTaps gives taps the current history ID and marker from this position on. REQUIRES: mu.
func (s *Stream) relabelTaps() {
	for _, c := range s.cursors {
		if !c.replica {
			c.detours = append(c.detours, detour{at: s.offset, id: s.history.ID, marker: s.marking.marker})
		}
	}
}
