package persist

import (
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/store/aof"
)

type syncResult struct {
	log *aof.Log
	at  place
	err error
}

// SyncNow writes and fsyncs on the calling event loop under appendfsync always. If fsync is slow, it is
// left to the session's goroutine so that the loop can serve readers. again asks the loop to call back
// immediately, because the group commit is waiting for more clients.
func (a *AOF) SyncNow() (again bool) {
	if a.deferrable() {
		return false
	}
	s := a.writer.Load()
	if s == nil || !s.io.TryLock() {
		a.Commit() // the lock holder looks again
		return false
	}
	defer s.io.Unlock()
	if !s.canWriteInline() || time.Duration(s.lastSyncTook.Load()) > quickSync || a.sleep.Load() > 0 {
		a.Commit()
		return false
	}
	if s.gather.wait(a.o.Now(), a.journal.Total()) > 0 {
		return true
	}
	if alive, rest := s.write(a.journal.Total(), true); !alive || s.sync() || rest {
		a.Commit()
	}
	return false
}

// SyncsPeriodically reports whether a complete AOF is being synced every second.
func (a *AOF) SyncsPeriodically() bool {
	st := a.o.Settings()
	durable, on := a.Fsynced()
	return on && durable >= 0 && st.Fsync == FsyncEverySec && (!st.NoFsyncOnRewrite || !a.childActive())
}

// SyncSoon starts the background fsync of the journal so far without waiting for the end of the second. It does not block.
func (a *AOF) SyncSoon() {
	total := a.journal.Total()
	a.mu.Lock()
	a.syncWanted.Store(max(a.syncWanted.Load(), total))
	a.mu.Unlock()
	select {
	case a.syncDue <- struct{}{}:
	default:
	}
}

// sync does what appendfsync asks for. more reports that the stream may hold more than was written.
func (s *session) sync() (more bool) {
	a := s.a
	st := a.o.Settings()
	now := a.o.Now()
	if s.clean() {
		return false
	}
	wanted := s.synced.Load().total < a.syncWanted.Load()
	switch {
	case st.Fsync == FsyncAlways:
		if s.gather.wait(now, s.at.total) > 0 {
			return false
		}
		s.awaitSync()
		from, to := s.synced.Load(), s.at
		err := s.syncLog(s.log)
		a.observer.Latency("aof-fsync-always", a.o.Now().Sub(now))
		if err != nil {
			s.syncFailed(err)
			return false
		}
		s.syncRecovered()
		ended := a.o.Now()
		s.gather.synced(from.total, to.total, a.journal.Total(), now, ended)
		s.markSynced(to)
		select {
		case <-a.now: // whole rounds have ended meanwhile
			return true
		default:
			return false
		}
	case st.Fsync == FsyncEverySec || wanted:
		if s.syncRunning {
			if !s.slowLogged && now.Sub(s.lastSync) >= delayedAfter {
				s.slowLogged = true
				a.delayed.Add(1)
				a.o.Listener(AOFSyncSlow{})
			}
			return false
		}
		if !wanted && (now.Sub(s.lastSync) < syncEvery || st.NoFsyncOnRewrite && a.childActive()) {
			return false
		}
		if s.syncErr != nil && now.Sub(s.lastFail) < retryAfter {
			return false
		}
		s.syncRunning, s.slowLogged, s.lastSync = true, false, now
		a.syncing.Store(true)
		log, at := s.log, s.at
		go func() { s.syncDone <- syncResult{log, at, s.syncLog(log)} }()
	}
	return false
}

// flush writes everything appended so far and, with sync, makes it durable.
func (s *session) flush(sync bool) error {
	s.lastFail = time.Time{} // try now
	for end := s.a.journal.Total(); ; {
		alive, more := s.write(end, false)
		if !alive {
			return errNewHistory
		}
		if !more || s.at.total >= end {
			break
		}
	}
	if s.writeErr != nil {
		return s.writeErr
	}
	if !sync {
		return nil
	}
	s.awaitSync()
	if !s.clean() {
		if err := s.syncLog(s.log); err != nil {
			s.syncFailed(err)
			return err
		}
		s.syncRecovered()
		s.markSynced(s.at)
	}
	s.a.mu.Lock()
	defer s.a.mu.Unlock()
	if s.needsRewrite() {
		return errNeedsRewrite
	}
	return nil
}

// syncLog syncs log, and shows Overdue how long that takes. A session runs one fsync at a time.
func (s *session) syncLog(log *aof.Log) error {
	began := s.a.age()
	s.syncingSince.Store(began)
	err := log.Sync()
	s.syncingSince.Store(0)
	s.lastSyncTook.Store(s.a.age() - began)
	s.a.observer.Wrote()
	return err
}

// clean reports that nothing is to be synced.
func (s *session) clean() bool { return s.synced.Load().total >= s.at.total }

// awaitSync waits for the background fsync, if there is one.
func (s *session) awaitSync() {
	if s.syncRunning {
		s.endSync(<-s.syncDone)
	}
}

func (s *session) endSync(r syncResult) {
	s.syncRunning = false
	s.a.syncing.Store(false)
	if r.err != nil {
		s.syncFailed(r.err)
		return
	}
	s.syncRecovered()
	s.markSynced(r.at)
}

// markSynced records a successful fsync up to at.
func (s *session) markSynced(at place) {
	s.synced.Store(&at)
	s.publishDurable()
}

// publishDurable reports the synced position as durable, unless the files may have a hole before it.
func (s *session) publishDurable() {
	a := s.a
	a.mu.Lock()
	at, intact := s.synced.Load(), !s.needsRewrite()
	if intact && a.state == AOFOn && a.sess == s {
		a.durable.Store(at.pos)
	}
	a.mu.Unlock()
	if intact {
		a.release(at.total)
	}
}

// release lets the replies up to total leave. After a full sync they wait for the new base, because a restart would load the old
// files. They do not wait for the first base of an AOF that was enabled at run time, which has promised nothing yet.
func (a *AOF) release(total int64) {
	a.mu.Lock()
	if a.replaced {
		total = 0
	}
	a.mu.Unlock()
	a.observer.Synced(total)
}

var errNoBase = errors.New("the AOF could not be rewritten after a full sync")

// BaseFailed returns an error while replies wait for a base whose last rewrite has failed. The caller should refuse writes.
func (a *AOF) BaseFailed() error {
	always := a.o.Settings().Fsync == FsyncAlways
	a.mu.Lock()
	defer a.mu.Unlock()
	if always && a.replaced && a.failures > 0 {
		return errNoBase
	}
	return nil
}

var errNeedsRewrite = errors.New("an fsync of the append only file failed and the file has not been rewritten yet")

// needsRewrite reports whether a failed fsync may have lost data that no base covers. The kernel drops the
// pages it could not write and reports that only once, so a later successful fsync proves nothing.
// REQUIRES: a.mu.
func (s *session) needsRewrite() bool { return s.suspectTo > s.baseTo }

// markSuspect records that anything written so far may be missing from the disk.
func (s *session) markSuspect() {
	s.a.mu.Lock()
	defer s.a.mu.Unlock()
	s.suspectTo = s.at.total
}

func (s *session) syncFailed(err error) {
	a := s.a
	if s.syncErr == nil {
		a.o.Listener(AOFSyncFailed{Err: err})
	}
	s.markSuspect()
	s.syncErr, s.lastFail = err, a.o.Now()
	s.fail(err)
	if a.o.Settings().Fsync == FsyncAlways {
		a.o.Listener(AOFFatal{Text: fmt.Sprintf("Can't persist AOF for fsync error when the AOF fsync policy is 'always': %v. Exiting...", err)})
		a.observer.Fatal(err)
	}
}

// syncRecovered accepts writes again. Cron then starts the rewrite that makes them durable.
func (s *session) syncRecovered() {
	if s.syncErr == nil {
		return
	}
	s.syncErr = nil
	s.fail(s.writeErr)
}

// childActive reports whether a snapshot is being written to a file.
func (a *AOF) childActive() bool {
	a.mu.Lock()
	busy := a.job != nil
	a.mu.Unlock()
	return busy || a.o.Saving != nil && a.o.Saving()
}
