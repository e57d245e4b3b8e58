package persist

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/journal"
)

// WriteNow writes pending journal bytes on the calling event loop, before its replies are sent, so that a
// killed process loses no acknowledged write. If the write could block (during an fsync, a rotation, an
// error or a background write), it is left to the session's goroutine. WriteNow then returns the total that
// Written must reach before those replies may leave, and otherwise 0. Use SyncNow under appendfsync always.
func (a *AOF) WriteNow() (pending int64) {
	end := a.journal.Total()
	if !a.deferrable() && !a.writeInline() {
		a.Commit()
	}
	if a.Written() >= end {
		return 0
	}
	return end
}

// writeInline writes in turn with the event loops. It returns false if it leaves bytes to the session's goroutine.
func (a *AOF) writeInline() bool {
	end := a.journal.Total()
	s := a.writer.Load()
	if s != nil {
		if !s.inline.Lead(&a.written, end) {
			return true
		}
		defer s.inline.Done()
	}
	if s == nil || !s.io.TryLock() {
		return false // the lock holder may have looked before this round appended
	}
	defer s.io.Unlock()
	if !s.canWriteInline() {
		return false
	}
	clean := s.clean()
	alive, rest := s.write(a.journal.Total(), true)
	if clean || s.writeErr != nil { // an fsync or a retry has become due
		s.timer.Reset(max(syncEvery-a.o.Now().Sub(s.lastSync), gatherTime))
	}
	return alive && (!rest || s.at.total >= end) // later bytes belong to the round of another loop
}

// maxParts is the number of journal blocks in one write.
const maxParts = 16

// rotation is a switch to the next incremental file at a journal total.
type rotation struct {
	total   int64
	log     *aof.Log
	db      int
	covered bool // a base holds what is before pos: it need not be written any more
}

// canWriteInline reports whether an event loop may expect a write to be quick.
func (s *session) canWriteInline() bool {
	return !s.syncRunning && !s.behind && s.writeErr == nil && !s.closed
}

// write writes up to the total end, or about one batch under appendfsync always. It needs the bound because
// other event loops may append forever. alive is false if the tap has ended. loop means that the caller is
// an event loop, which does not rotate files.
func (s *session) write(end int64, loop bool) (alive, more bool) {
	a := s.a
	if s.writeErr != nil && a.o.Now().Sub(s.lastFail) < retryAfter {
		return true, false
	}
	st := a.o.Settings()
	age, enough := a.age(), end
	s.pendingSince.CompareAndSwap(0, age)
	defer func() {
		if more && st.Fsync != FsyncAlways { // under always, an fsync follows, and is timed by itself
			s.pendingSince.Store(age) // what is left came since
		} else {
			s.pendingSince.Store(0)
		}
		a.observer.Wrote()
	}()
	if st.Fsync == FsyncAlways {
		enough = min(end, s.at.total+batchBytes)
	}
	defer clear(s.parts[:])
	for {
		before, clean := s.at, s.clean()
		p, whole, t, skip, ok := s.look(loop)
		if s.at != before && clean && !loop {
			s.markSynced(s.at) // nothing that it moved over is for the file
		}
		switch {
		case !ok:
			return false, false
		case t != nil && loop:
			return true, true
		case t != nil:
			s.pendingSince.Store(0) // that syncs, beside a rewrite: no loop shall stand still for it
			a.observer.Wrote()
			err := s.rotate(t)
			age = a.age()
			s.pendingSince.Store(age)
			if err != nil {
				s.writeFailed(err)
				a.mu.Lock()
				s.rotations = slices.Insert(s.rotations, 0, t) // again later
				a.mu.Unlock()
				return true, false
			}
			continue
		case len(p) == 0:
			s.seal()
			return true, false
		case skip: // a base holds it
			s.advance(len(p), whole)
			continue
		case s.at.total >= enough:
			return true, s.at.total < end || s.seal()
		case s.at.total+int64(len(p)) >= end:
			p, whole = p[:end-s.at.total], true
		}
		parts, size := append(s.parts[:0], p), len(p)
		if cursor, ok := s.tap.(*journal.Cursor); ok && !whole && !s.rotationPending() {
			// A rotation that is requested from now on lies at or after end.
			parts, size = cursor.Gather(parts, maxParts, end)
			whole = s.at.total+int64(size) == end
		}
		if err := s.prefix(st); err != nil {
			s.writeFailed(err)
			return true, false
		}
		if ns := a.sleep.Load(); ns > 0 {
			time.Sleep(time.Duration(ns))
		}
		began := a.o.Now()
		n, err := s.writeRecords(parts, size, whole)
		if took := a.o.Now().Sub(began); took >= slowWrite {
			a.observer.Latency(s.writeEvent(), took)
		}
		if n > 0 {
			s.advance(n, whole && n == size)
			s.position.Offset = s.at.pos
			s.lastWrite = began
		}
		if err != nil {
			if n < size && n > 0 {
				err = fmt.Errorf("%w (nwritten=%d, expected=%d)", err, n, size)
			}
			s.writeFailed(err)
			return true, false
		}
	}
}

// look is Tap.Look, limited to the next rotation. t is set when that rotation is due.
func (s *session) look(loop bool) (p []byte, whole bool, t *rotation, skip, ok bool) {
	a := s.a
	a.mu.Lock()
	defer a.mu.Unlock()
	t = s.nextRotation()
	switch {
	case t == nil:
	case loop:
		return nil, false, t, false, true
	case s.at.total >= t.total:
		s.rotations = s.rotations[1:]
		return nil, true, t, false, true
	}
	p, whole, ok = s.tap.Look()
	s.moved()
	if t == nil {
		return p, whole, nil, false, ok
	}
	if s.at.total >= t.total { // what only replicas receive reached up to there
		s.rotations = s.rotations[1:]
		return nil, true, t, false, ok
	}
	if s.at.total+int64(len(p)) > t.total {
		p, whole = p[:t.total-s.at.total], true
	}
	return p, whole, nil, t.covered, ok
}

// writeEvent returns the latency event name for a write.
func (s *session) writeEvent() string {
	switch {
	case s.syncRunning:
		return "aof-write-pending-fsync"
	case s.a.childActive():
		return "aof-write-active-child"
	}
	return "aof-write-alone"
}

func (s *session) advance(n int, whole bool) {
	s.tap.Advance(n)
	s.at.pos, s.at.total = s.tap.Place()
	s.whole = whole
	s.a.written.Store(s.at.total)
	s.a.observer.Wrote()
}

// moved records the tap's position after it skipped replica-only bytes.
func (s *session) moved() {
	s.at.pos, s.at.total = s.tap.Place()
	s.a.written.Store(s.at.total)
}

// prefix writes what must precede the next journal bytes: annotations, and the initial SELECT of a file.
func (s *session) prefix(st AOFSettings) error {
	summed := len(s.head)
	if st.Timestamps && s.whole {
		if now := s.a.o.Now().Unix(); now != s.second {
			s.head, s.second = fmt.Appendf(s.head, "#TS:%d\r\n", now), now
		}
	}
	if st.RecordChecksums && !s.sum.Active() && s.whole {
		s.beginChecksums()
		summed = len(s.head)
	}
	var at aof.Position
	if c, ok := s.tap.(*journal.Cursor); ok && st.Positions {
		at.Offset, at.Marker = s.at.pos, string(c.Marker())
		at.ID, at.Local = c.Origin()
	}
	if s.firstDB >= 0 {
		s.annotate(aof.Position{ID: at.ID, Offset: at.Offset, Local: true, Marker: at.Marker})
		db := strconv.Itoa(s.firstDB)
		s.head, s.firstDB = fmt.Appendf(s.head, "*2\r\n$6\r\nSELECT\r\n$%d\r\n%s\r\n", len(db), db), -1
	}
	s.annotate(at)
	s.sum.Add(s.head[summed:])
	return s.writeHead()
}

// annotate queues a position annotation unless a reader can derive it. The two differ only at the start
// of a file and at journal detours, which lie between commands.
func (s *session) annotate(at aof.Position) {
	if at.ID != "" && at != s.position {
		s.head, s.position = at.AppendTo(s.head), at
	}
}

func (s *session) writeHead() error {
	if len(s.head) == 0 {
		return nil
	}
	n, err := s.log.Write(s.head)
	s.a.size.Add(int64(n))
	s.head = s.head[n:]
	return err
}

// nextRotation returns the first pending rotation, or nil. REQUIRES: a.mu.
func (s *session) nextRotation() *rotation {
	if len(s.rotations) == 0 {
		return nil
	}
	return s.rotations[0]
}

func (s *session) rotationPending() bool {
	s.a.mu.Lock()
	defer s.a.mu.Unlock()
	return s.nextRotation() != nil
}

// rotate makes the current file durable and switches to the next one.
func (s *session) rotate(t *rotation) error {
	s.awaitSync()
	if !t.covered {
		if err := s.writeTrailer(); err != nil {
			return err
		}
		// Also if the session is clean, because a checksum line can follow the last fsync.
		if err := s.syncLog(s.log); err != nil {
			s.markSuspect()
			return err
		}
	}
	if !s.clean() {
		s.markSynced(s.at)
	}
	_ = s.log.Close() // it is on disk, or of no use
	s.log, s.firstDB, s.second, s.whole, s.head = t.log, t.db, 0, true, nil
	s.position, s.key, s.sum, s.anchored = aof.Position{}, 0, aof.Summer{}, 0
	s.syncRecovered() // a write error lasts until seal, because the pending bytes may not fit into the new file either
	return nil
}

func (s *session) writeFailed(err error) {
	a := s.a
	if s.writeErr == nil || a.o.Now().Sub(s.lastLogged) >= logInterval {
		s.lastLogged = a.o.Now()
		a.o.Listener(AOFWriteFailed{Err: err})
	}
	s.writeErr, s.lastFail = err, a.o.Now()
	s.fail(err)
	if a.o.Settings().Fsync == FsyncAlways {
		a.o.Listener(AOFFatal{Text: "Can't recover from AOF write error when the AOF fsync policy is 'always'. Exiting..."})
		a.observer.Fatal(err)
	}
}

func (s *session) writeRecovered() {
	if s.writeErr == nil {
		return
	}
	s.writeErr = nil
	s.fail(s.syncErr)
}
