package journal

import "strconv"

// Span is the byte range [From, To).
type Span struct{ From, To int }

var (
	multiBytes = []byte("*1\r\n$5\r\nMULTI\r\n")
	execBytes  = []byte("*1\r\n$4\r\nEXEC\r\n")
)

// Append copies one unit of effects into the journal and returns the new offset. It wraps multiple commands
// in MULTI/EXEC and inserts SELECT as needed. The caller must hold the stripes of the changed keys, so that
// journal order matches execution order.
func (s *Stream) Append(e *Effects) int64 {
	if len(e.Marks) == 0 {
		return s.Offset()
	}
	if offset, ok := s.window.append(e); ok {
		return offset
	}
	s.lock()
	if !s.active.Load() {
		defer s.unlock()
		return s.offset
	}
	if e.Partly || s.relaying {
		s.appendSelective(e)
		return s.publish(false)
	}
	if len(e.Marks) > 1 && !e.Apart {
		s.write(multiBytes)
	}
	from := 0
	for i := range e.Marks {
		m := &e.Marks[i]
		if m.DB != s.db || m.DB != s.tapDB {
			end := 0
			if i > 0 {
				end = e.Marks[i-1].End
			}
			s.write(e.Buf[from:end])
			from = end
			s.selectDB(m.DB, ToAll)
		}
	}
	s.write(e.Buf[from:e.Marks[len(e.Marks)-1].End])
	if len(e.Marks) > 1 && !e.Apart {
		s.write(execBytes)
	}
	return s.publish(false)
}

// appendSelective appends a unit whose commands have different readers. REQUIRES: mu.
func (s *Stream) appendSelective(e *Effects) {
	never := Targets(0)
	if s.relaying {
		never = ToReplicas
	}
	var some, several Targets
	for i := range e.Marks {
		to := ToAll &^ (e.Marks[i].Withheld | never)
		several |= some & to
		some |= to
	}
	if e.Apart {
		several = 0
	}
	s.writeTo(several, multiBytes)
	from := 0
	for i := range e.Marks {
		m := &e.Marks[i]
		to := ToAll &^ (m.Withheld | never)
		s.selectDB(m.DB, to)
		s.writeTo(to, e.Buf[from:m.End])
		from = m.End
	}
	s.writeTo(several, execBytes)
	if s.relaying {
		s.selectDB(s.relayDB, some)
		if some != 0 {
			s.noteLocal()
		}
	}
}

// AppendRaw appends whole units of the primary's stream verbatim. replicaOnly lists, in order, the parts
// that taps skip. db is the database selected after p.
func (s *Stream) AppendRaw(p []byte, replicaOnly []Span, db int) int64 {
	s.lock()
	s.relayDB, s.tapDB = db, db
	if !s.backlog && s.taps == 0 {
		s.offset += int64(len(p))
		s.dropBlocks()
	} else {
		for _, v := range replicaOnly {
			s.skipForTaps(s.offset+int64(v.From), int64(v.To-v.From))
		}
		s.write(p)
	}
	return s.publish(true)
}

// AppendControl appends a replication control command such as PING. It returns false, and does nothing, on
// a replica or without a backlog.
func (s *Stream) AppendControl(p []byte) bool {
	s.lock()
	if s.relaying || !s.backlog {
		s.unlock()
		return false
	}
	s.writeTo(ToReplicas, p)
	s.publish(false)
	return true
}

// writeTo appends p for the given readers. REQUIRES: mu.
func (s *Stream) writeTo(to Targets, p []byte) {
	switch to {
	case ToAll:
		s.write(p)
	case ToReplicas:
		s.skipForTaps(s.offset, int64(len(p)))
		written := s.lastWrite()
		s.write(p)
		s.quiet = quietTail{written: written, end: s.offset}
	case ToAOF:
		s.writeForTaps(p)
	}
}

// skipForTaps hides n bytes at position at from taps. REQUIRES: mu; positions do not decrease.
func (s *Stream) skipForTaps(at, n int64) {
	for _, c := range s.cursors {
		if c.replica {
			continue
		}
		if d := c.last(); d != nil && d.at+d.skip == at {
			d.skip += n
		} else {
			c.detours = append(c.detours, detour{at: at, skip: n})
		}
	}
}

// writeForTaps appends tap-only bytes. REQUIRES: mu.
func (s *Stream) writeForTaps(p []byte) {
	if s.taps == 0 {
		return
	}
	s.shift += int64(len(p))
	s.putAt = s.offset
	for _, c := range s.cursors {
		if c.replica {
			continue
		}
		if d := c.last(); d != nil && d.at == s.offset && d.skip == 0 {
			d.put = append(d.put, p...)
		} else {
			c.detours = append(c.detours, detour{at: s.offset, put: append([]byte(nil), p...)})
		}
	}
}

// selectDB writes SELECT for those of the given readers that are in another database. REQUIRES: mu.
func (s *Stream) selectDB(db int, to Targets) {
	if s.db == db {
		to &^= ToReplicas
	}
	if s.tapDB == db {
		to &^= ToAOF
	}
	if to == 0 {
		return
	}
	b := append(s.scratch[:0], "*2\r\n$6\r\nSELECT\r\n$"...)
	var tmp [20]byte
	n := strconv.AppendInt(tmp[:0], int64(db), 10)
	b = strconv.AppendInt(b, int64(len(n)), 10)
	b = append(b, '\r', '\n')
	b = append(b, n...)
	b = append(b, '\r', '\n')
	s.scratch = b
	s.writeTo(to, b)
	if to&ToReplicas != 0 {
		s.db = db
	}
	if to&ToAOF != 0 {
		s.tapDB = db
	}
}

// reselect forces a SELECT before the next command. REQUIRES: mu.
func (s *Stream) reselect() { s.db, s.tapDB = -1, -1 }

// publish ends an append and unlocks mu. Only relayed data wakes taps: event loops flush their own appends
// at the end of each round.
func (s *Stream) publish(wake bool) int64 {
	off := s.offset
	if s.taps > 0 {
		s.total = off + s.shift
		if wake {
			s.wakeTaps()
		}
	}
	signal := s.mustSignal()
	s.unlock()
	if signal {
		s.Signal()
	}
	return off
}

// mustSignal reports whether an append has to be announced on Signals. REQUIRES: mu.
func (s *Stream) mustSignal() bool { return s.overruns || !s.shipped && len(s.cursors) > s.taps }

// wakeTaps notifies idle taps. REQUIRES: mu.
func (s *Stream) wakeTaps() {
	for i, c := range s.idle {
		c.listed = false
		s.idle[i] = nil
		c.notify()
	}
	s.idle = s.idle[:0]
}
