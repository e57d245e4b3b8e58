package persist

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/journal"
)

// session copies the journal to incremental files for the lifetime of one tap. Fields are guarded by io
// unless noted. The run goroutine holds io except while it waits.
type session struct {
	a  *AOF
	io sync.Mutex

	// Immutable.
	tap      Tap
	flushes  chan flushRequest
	stop     chan struct{}
	stopOnce sync.Once
	done     chan struct{}

	inline journal.WriteGroup // the callers of WriteNow; its leader takes io

	rotations    []*rotation           // guarded by a.mu; in journal order
	synced       atomic.Pointer[place] // everything before it is on disk; written under io
	pendingSince atomic.Int64          // AOF.age of the oldest unwritten bytes, or 0; written under io

	// Journal totals, guarded by a.mu. An fsync failed for bytes before suspectTo; the base covers those
	// before baseTo. See needsRewrite.
	suspectTo, baseTo int64

	log         *aof.Log
	at          place                // everything before it is in a file
	whole       bool                 // at is the end of a unit
	firstDB     int                  // the database that is to be selected before anything else; -1: the stream says so
	head        []byte               // written before the next bytes of the stream
	second      int64                // of the last annotation
	position    aof.Position         // what a reader of the file computes at its end
	key         aof.Key              // of the file; 0 until it has one
	sum         aof.Summer           // covers the file and head
	anchored    int64                // file size at the last position anchor
	parts       [maxParts + 1][]byte // the journal blocks and the trailer of the current write
	trailer     []byte               // the checksum line of the current write
	syncDone    chan syncResult
	behind      bool // run has left more unwritten than an event loop should take on
	syncRunning bool // a sync runs
	lastSync    time.Time
	slowLogged  bool // the running fsync was reported as slow
	lastFail    time.Time
	lastLogged  time.Time
	// lastWrite is the time of the last write.
	lastWrite time.Time
	closed    bool
	writeErr  error
	syncErr   error
	gather    gathering
	syncTook  time.Duration // the last sync under always
}

// place is a journal position, as an offset and as a total.
type place struct{ pos, total int64 }

// flushRequest asks a session to write everything, and optionally to fsync.
type flushRequest struct {
	sync bool
	done chan error
}

// begin starts a session. REQUIRES: mu and all stripes.
func (a *AOF) begin(tap Tap, db int, log *aof.Log, key aof.Key) {
	s := &session{
		a: a, tap: tap, log: log, key: key, whole: true, firstDB: db,
		flushes: make(chan flushRequest), stop: make(chan struct{}), done: make(chan struct{}), syncDone: make(chan syncResult, 1),
		lastSync: a.o.Now(),
	}
	s.at.pos, s.at.total = tap.Place()
	at := s.at
	s.synced.Store(&at)
	a.written.Store(at.total)
	if a.state == AOFOn {
		a.durable.Store(at.pos)
	}
	a.sess = s
	cursor, _ := tap.(*journal.Cursor)
	a.cursor.Store(cursor)
	a.writer.Store(s)
	go s.run()
}

// lost schedules a new base after a session ended because it could not follow the journal.
func (a *AOF) lost(s *session) {
	a.mu.Lock()
	if a.sess == s {
		a.sess, a.ended = nil, s.done
		a.state, a.scheduled, a.replaced = AOFWaiting, true, a.replaced || a.state == AOFOn
		a.retryAt = time.Time{}
		a.durable.Store(-1)
		if j := a.job; j != nil && !j.committing {
			j.cancel(errNewHistory)
		}
	}
	a.mu.Unlock()
	a.observer.Complete(false)
}

// end asks the session to finish: to write and sync what is there, and to close.
func (s *session) end() { s.stopOnce.Do(func() { close(s.stop) }) }

// requestFlush runs flush on the session's goroutine and waits for it.
func (s *session) requestFlush(sync bool) error {
	c := flushRequest{sync, make(chan error, 1)}
	select {
	case s.flushes <- c:
	case <-s.done:
		return nil
	}
	err := <-c.done
	if errors.Is(err, errNewHistory) {
		<-s.done // so that the caller finds the AOF waiting for a new base
		return nil
	}
	return err
}

func (s *session) run() {
	defer close(s.done)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	gather := time.NewTimer(time.Hour)
	defer gather.Stop()
	s.io.Lock()
	defer s.io.Unlock()
	s.a.release(s.synced.Load().total) // no sync will come for what was before the cut
	for {
		alive, rest := s.write(s.a.journal.Total(), false)
		s.behind = rest && s.a.Lag() > batchBytes
		if s.writeErr != nil && s.a.Lag() > maxBufferedBytes {
			s.a.o.Listener(AOFProblem{Err: errBufferLimit})
			alive = false
		}
		if !alive {
			s.close()
			s.a.lost(s)
			s.a.release(s.a.journal.Total())
			return
		}
		if s.sync() || rest {
			s.a.Commit() // by way of the select: there may always be more, and others wait for an answer
		}
		timer.Reset(s.idleTimeout())
		// Wait so that writes are batched.
		wait, lastWrite := commitTime, s.lastWrite
		if s.a.o.Settings().Fsync != FsyncAlways {
			wait = gatherTime - s.a.o.Now().Sub(s.lastWrite)
		}
		s.io.Unlock()
		var request *flushRequest
		var synced *syncResult
		stop, more := false, false
		select {
		case <-s.tap.Ready():
			more = true
			if s.a.o.Settings().Fsync == FsyncAlways { // a write that follows a pause needs no timer
				wait = commitTime - max(0, s.a.o.Now().Sub(lastWrite))
			}
		case <-s.a.now:
			more = s.a.o.Settings().Fsync != FsyncAlways
		case <-timer.C:
		case r := <-s.syncDone:
			synced = &r
		case c := <-s.flushes:
			request = &c
		case <-s.stop:
			stop = true
		}
		if more && wait > 0 {
			gather.Reset(wait)
			// Under always a Commit means that clients are waiting. Otherwise it must not cut the batch short.
			urgent := s.a.now
			if s.a.o.Settings().Fsync != FsyncAlways {
				urgent = nil
			}
			select {
			case <-gather.C:
			case <-urgent:
			case c := <-s.flushes:
				request = &c
			}
		}
		s.io.Lock()
		if synced != nil {
			s.endSync(*synced)
		}
		if request != nil {
			request.done <- s.flush(request.sync)
		}
		if stop {
			_ = s.flush(true) // failures are logged
			s.close()
			s.a.release(s.a.journal.Total())
			return
		}
	}
}

// idleTimeout returns the time until the next fsync or retry is due.
func (s *session) idleTimeout() time.Duration {
	now := s.a.o.Now()
	switch {
	case s.writeErr != nil || s.syncErr != nil:
		return max(retryAfter-now.Sub(s.lastFail), time.Millisecond)
	case s.syncRunning:
		return delayedAfter
	case !s.clean():
		if s.a.o.Settings().Fsync == FsyncAlways {
			return s.gather.wait(now, s.at.total)
		}
		// Also under no, and while no-appendfsync-on-rewrite holds: the settings may change.
		if left := syncEvery - now.Sub(s.lastSync); left > 0 {
			return left
		}
		return syncEvery / 10
	}
	return time.Hour
}

func (s *session) close() {
	s.awaitSync()
	s.closed = true
	s.a.writer.CompareAndSwap(s, nil)
	s.tap.Close()
	_ = s.log.Close()
	s.a.mu.Lock()
	for _, t := range s.rotations {
		_ = t.log.Close()
	}
	s.rotations = nil
	s.a.mu.Unlock()
}
