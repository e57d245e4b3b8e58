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
	timer    *time.Timer // wakes run for the next fsync or retry; reset under io
	oldError *error      // AOF.failed at the start, which an earlier session has left; see clearOldError

	inline journal.WriteGroup // the callers of WriteNow; its leader takes io

	rotations    []*rotation           // guarded by a.mu; in journal order
	synced       atomic.Pointer[place] // everything before it is on disk; written under io
	pendingSince atomic.Int64          // AOF.age of the oldest unwritten bytes, or 0; written under io
	syncingSince atomic.Int64          // AOF.age at the start of the running fsync, or 0; written by its caller
	lastSyncTook atomic.Int64          // a time.Duration; written by the same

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
		lastSync: a.o.Now(), timer: time.NewTimer(time.Hour), oldError: a.failed.Load(),
	}
	s.at.pos, s.at.total = tap.Place()
	at := s.at
	s.synced.Store(&at)
	a.written.Store(at.total)
	if a.state == AOFOn {
		a.durable.Store(at.pos)
	}
	a.sess = s
	a.tap.Store(&tap)
	a.writer.Store(s)
	go s.run()
}

// fail sets or clears the AOF's error. It does nothing once the AOF has given up s, whose last flush can still fail.
func (s *session) fail(err error) {
	a := s.a
	a.mu.Lock()
	changed := a.sess == s && a.swapFailed(err)
	a.mu.Unlock()
	switch {
	case changed && err != nil:
		a.observer.WriteFailed()
	case changed:
		a.announceRecovery()
	}
}

// clearOldError accepts writes again once a base has replaced the files of the session that failed. It keeps an error of s itself.
func (s *session) clearOldError() {
	if s.oldError != nil && s.a.failed.CompareAndSwap(s.oldError, nil) {
		s.a.announceRecovery()
	}
}

// announceRecovery reports that the AOF's last error has ended.
func (a *AOF) announceRecovery() {
	a.o.Listener(AOFWriteWorks{})
	a.observer.HealthChanged()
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
	defer s.timer.Stop()
	gather := time.NewTimer(time.Hour)
	defer gather.Stop()
	s.io.Lock()
	defer s.io.Unlock()
	s.a.release(s.synced.Load().total) // no sync will come for what was before the cut
	for {
		end := s.a.journal.Total()
		alive, rest := s.write(end, false)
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
		// Later bytes of a primary are written by the event loop that has appended them, unless they need an fsync too.
		leftToLoops := s.at.total >= end && !s.behind && !s.a.relays() && s.a.o.Settings().Fsync != FsyncAlways
		if s.sync() || rest && !leftToLoops {
			s.a.Commit() // by way of await: there may always be more, and others wait for an answer
		}
		s.timer.Reset(s.idleTimeout())
		lastWrite := s.lastWrite
		s.io.Unlock()
		e := s.await(gather, lastWrite)
		s.io.Lock()
		if e.synced != nil {
			s.endSync(*e.synced)
		}
		if e.request != nil {
			e.request.done <- s.flush(e.request.sync)
		}
		if e.stop {
			_ = s.flush(true) // failures are logged
			s.close()
			s.a.release(s.a.journal.Total())
			return
		}
	}
}

// sessionEvent is what has ended a wait of the session's goroutine. The zero value means that a write or an fsync is due.
type sessionEvent struct {
	request *flushRequest
	synced  *syncResult
	stop    bool
}

// await blocks until the session has work. New bytes start the timer gather, so that they are written in batches.
// REQUIRES: io is not held.
func (s *session) await(gather *time.Timer, lastWrite time.Time) sessionEvent {
	a := s.a
	defer gather.Stop()
	pause := gatherTime - a.o.Now().Sub(lastWrite)
	commits := a.now  // nil after the first
	var due time.Time // of a write that is not deferred
	for {
		select {
		case <-s.tap.Ready():
		case <-commits:
			commits = nil
		case <-a.urgent:
			// An event loop would not wait for a write under io alone, and would reply before its bytes are in the file.
			if a.o.Settings().Fsync != FsyncAlways && !a.relays() && a.writeInline() {
				continue
			}
			return sessionEvent{}
		case <-a.syncDue:
			return sessionEvent{}
		case <-gather.C:
			return sessionEvent{}
		case <-s.timer.C:
			return sessionEvent{}
		case r := <-s.syncDone:
			return sessionEvent{synced: &r}
		case c := <-s.flushes:
			return sessionEvent{request: &c}
		case <-s.stop:
			return sessionEvent{stop: true}
		}
		now := a.o.Now()
		if due.IsZero() {
			due = now.Add(pause)
		}
		always := a.o.Settings().Fsync == FsyncAlways
		until := due
		switch {
		case always && commits == nil: // clients are waiting
			until = now
		case commits != nil && a.deferrable():
			until = lastWrite.Add(deferTime)
		case always:
			until = lastWrite.Add(commitTime)
		}
		if !until.After(now) {
			return sessionEvent{}
		}
		gather.Reset(min(until.Sub(now), deferTime))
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
