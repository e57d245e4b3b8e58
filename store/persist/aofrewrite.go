package persist

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/snapshot"
)

// rewrite is one rewrite under way.
type rewrite struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	began  time.Time
	adopts bool          // the base is an existing file; see AdoptBase
	done   chan struct{} // closed at the end

	snap       *snapshot.Snapshot // guarded by AOF.mu; nil before the cut
	cutAt      int64              // guarded by AOF.mu: journal total at the cut
	again      bool               // guarded by AOF.mu: another one is to begin when this one has ended
	committing bool               // guarded by AOF.mu: it can no longer be stopped
	sess       *session           // guarded by AOF.mu: whose commands come behind the new base; nil: none are written
}

// rewriteLimit puts rewrites that begin by themselves off after several have failed in a row.
type rewriteLimit struct {
	minutes int64 // the present delay
	until   time.Time
}

const (
	limitAfter       = 3
	mostLimitMinutes = 60
)

// holds reports whether a rewrite must wait; tell is then the number of minutes to be logged once.
func (l *rewriteLimit) holds(failures int, now time.Time) (held bool, tell int64) {
	if failures < limitAfter {
		*l = rewriteLimit{}
		return false, 0
	}
	if !l.until.IsZero() {
		if now.Before(l.until) {
			return true, 0
		}
		l.until = time.Time{}
		return false, 0
	}
	l.minutes = min(max(1, 2*l.minutes), mostLimitMinutes)
	l.until = now.Add(time.Duration(l.minutes) * time.Minute)
	return true, l.minutes
}

// A file that grows faster than it can be rewritten would be rewritten all the time, and cost a quarter of the throughput. After
// a rewrite the next one begins by itself only when restTimes as long has passed as that one took, or when the file has grown
// restGrowth times as much as is asked for.
const (
	restTimes  = 3
	restGrowth = 4
)

// rested reports whether a file that has grown by so many per cent may be rewritten again.
func rested(now, until time.Time, grown, percentage int64) bool {
	return !now.Before(until) || grown/restGrowth >= percentage
}

// growth is by how many per cent size is above base, as Redis computes it.
func growth(size, base int64) int64 { return size*100/max(base, 1) - 100 }

// Rewrite is BGREWRITEAOF. With later, or while another snapshot is being read, it is done as soon as
// possible and scheduled is true. It does not wait and takes no stripe.
func (a *AOF) Rewrite(later bool) (scheduled bool, err error) {
	_, busy := a.o.Source.Busy()
	a.mu.Lock()
	defer a.mu.Unlock()
	if j := a.job; j != nil {
		if context.Cause(j.ctx) == nil {
			return false, ErrAOFInProgress
		}
		j.again = true // it was stopped, and takes a moment to end
		return false, nil
	}
	if a.scheduled = true; later || busy {
		a.o.Listener(AOFScheduled{})
		return true, nil
	}
	a.startLocked()
	return false, nil
}

// Rewriting reports whether a rewrite runs, from when it was asked for.
func (a *AOF) Rewriting() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.job != nil
}

// tryScheduled begins what is scheduled, if nothing is in the way.
func (a *AOF) tryScheduled() {
	_, busy := a.o.Source.Busy()
	now := a.o.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.scheduled && a.job == nil && !busy && !now.Before(a.retryAt) {
		a.startLocked()
	}
}

// Cron starts a rewrite that is scheduled, needed after a failed fsync, or due to the file's growth or to LimitSize. Call it
// several times a second, except while loading. It locks no stripes.
func (a *AOF) Cron() {
	a.tryScheduled()
	if _, busy := a.o.Source.Busy(); busy {
		return
	}
	st, size, now := a.o.Settings(), a.size.Load(), a.o.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.state != AOFOn || a.job != nil {
		return
	}
	grown := growth(size, a.baseSize)
	large := st.RewritePercentage > 0 && size > st.RewriteMinSize && grown >= st.RewritePercentage &&
		rested(now, a.restUntil, grown, st.RewritePercentage)
	repair := a.sess != nil && a.sess.needsRewrite() && a.Failed() == nil
	crowded := st.RewritePercentage > 0 && size >= a.space.due()
	if !large && !repair && !crowded {
		return
	}
	held, tell := a.limit.holds(a.failures, now)
	if tell > 0 {
		a.o.Listener(AOFRewriteLimited{Minutes: tell})
	}
	if held {
		return
	}
	switch {
	case repair:
		a.o.Listener(AOFProblem{Err: errNeedsRewrite})
	case large:
		a.o.Listener(AOFGrown{Percent: grown})
	default:
		a.o.Listener(AOFCrowded{Bytes: size})
	}
	a.startLocked()
}

// startLocked begins a rewrite; after Close it does nothing. REQUIRES: mu, no job.
func (a *AOF) startLocked() {
	if a.closed {
		return
	}
	j := &rewrite{began: a.o.Now(), done: make(chan struct{})}
	j.ctx, j.cancel = context.WithCancelCause(context.Background())
	a.job, a.scheduled = j, false
	before := a.ended
	go func() {
		<-before // of the files it may still write
		a.finish(j, a.perform(j))
	}()
}

// errBusy: another snapshot came first.
var errBusy = errors.New("another snapshot is in progress")

// perform does a rewrite from its cut to the new manifest.
func (a *AOF) perform(j *rewrite) error {
	st := a.o.Settings()
	next, err := a.nextLog()
	if err != nil {
		return err
	}
	a.o.Listener(AOFRewriteStarted{PID: a.o.PID})
	snap, o, err := a.cut(j, st, next)
	if err != nil {
		if next != nil {
			_ = next.Close()
		}
		return err
	}
	temp := a.tempBase()
	// The cut, and what happens under a.mu, is not for a thread of low priority: event loops would wait for it.
	written := snapshot.Go(!Lockstep(), func() error { return a.writeBase(j.ctx, st, temp, snap, o) })
	if err := <-written; err != nil {
		return err
	}
	a.o.Listener(AOFBaseWritten{Name: temp})
	return a.commitBase(j, temp, st.RDBPreamble, next)
}

func (a *AOF) tempBase() string { return fmt.Sprintf("temp-rewriteaof-bg-%d.aof", a.o.PID) }

// commitBase switches the manifest to the durable base file temp, followed by next.
func (a *AOF) commitBase(j *rewrite, temp string, isRDB bool, next *aof.Log) error {
	a.mu.Lock()
	if err := context.Cause(j.ctx); err != nil {
		a.mu.Unlock()
		_ = a.o.FS.Remove(a.dir.Path(temp))
		return err
	}
	j.committing = true
	initial := a.state == AOFWaiting
	a.mu.Unlock()

	a.dirMu.Lock()
	defer a.dirMu.Unlock()
	keep := int64(0)
	if next != nil {
		keep = next.File.Seq
	}
	base, incr, err := a.dir.CommitBase(temp, isRDB, keep, initial && next != nil)
	if err != nil {
		_ = a.o.FS.Remove(a.dir.Path(temp))
		return err
	}
	if j.adopts {
		a.o.Listener(AOFBaseAdopted{Name: base.Name})
	} else {
		a.o.Listener(AOFRewriteDone{})
		defer a.o.Listener(AOFRewriteFinished{})
	}
	a.o.Listener(AOFRenamed{What: "base", From: temp, To: base.Name})
	if initial && next != nil {
		a.o.Listener(AOFRenamed{What: "incr", From: a.dir.TempIncr(), To: incr.Name})
	}
	baseBytes, all := a.dir.Sizes()
	a.mu.Lock()
	completed := false // the files hold all data for the first time, or again
	if s := j.sess; s != nil && a.sess == s {
		for _, t := range s.rotations { // this rewrite's and those before it
			t.covered = true
		}
		completed = initial || s.needsRewrite()
		s.baseTo = j.cutAt
		if initial {
			a.state, a.replaced = AOFOn, false
		}
	}
	a.size.Store(all)
	a.baseSize, a.space.rewritten = all, baseBytes
	a.mu.Unlock()
	a.Commit() // the writer may have waited for a disk that works
	if completed {
		j.sess.clearOldError()
		j.sess.publishDurable()
		a.observer.Complete(true)
	}
	if !a.o.Settings().KeepHistory {
		a.dropHistory()
	}
	return nil
}

// nextLog makes the file for what comes behind the cut, nil when no commands are written.
func (a *AOF) nextLog() (*aof.Log, error) {
	a.mu.Lock()
	state := a.state
	a.mu.Unlock()
	a.dirMu.Lock()
	defer a.dirMu.Unlock()
	if state != AOFOn && a.dir.Parent != a.o.Settings().Dir { // moved while nobody wrote
		dir, err := a.openDir()
		if err != nil {
			return nil, err
		}
		a.dir = dir
	}
	if err := a.dir.Make(); err != nil {
		return nil, err
	}
	switch state {
	case AOFOn:
		log, err := a.dir.NewIncr()
		if err == nil {
			a.o.Listener(AOFIncrCreated{Name: log.File.Name, When: "on background rewrite"})
		}
		return log, err
	case AOFWaiting:
		return a.dir.NewTempIncr()
	}
	return nil, nil
}

// cut makes the snapshot, and in the same instant lets the commands that follow go to next.
func (a *AOF) cut(j *rewrite, st AOFSettings, next *aof.Log) (*snapshot.Snapshot, StreamOptions, error) {
	o := StreamOptions{
		Info:     rdb.Info{CreatedUnix: j.began.Unix(), AOFBase: true},
		Compress: st.Compress, Checksum: st.Checksum, Policy: st.Policy, Pace: st.Pace,
	}
	if a.o.UsedMemory != nil {
		o.Info.UsedMemory = a.o.UsedMemory()
	}
	var refused error
	release := a.journal.Quiesce()
	snap, err := a.o.Source.Begin(snapshot.ForRewrite, a.o.Now().UnixMilli(),
		snapshot.Options{MaxPreImageBytes: st.MaxPreImageBytes, Lockstep: Lockstep()}, func(*store.Txn) {
			if st.Positions && a.o.Replication != nil {
				o.Info.Replication = a.o.Replication()
			}
			if a.o.Migration != nil {
				o.Info.Migration = string(a.o.Migration())
			}
			if a.o.Libraries != nil {
				o.Libraries = a.o.Libraries()
			}
			refused = a.attach(j, next)
		})
	release()
	if err != nil {
		var busy *snapshot.BusyError
		if errors.As(err, &busy) {
			err = errBusy
		}
		return nil, o, err
	}
	a.mu.Lock()
	j.snap = snap
	a.mu.Unlock()
	if refused != nil {
		snap.Drop(refused)
		return nil, o, refused
	}
	o.useDialect(a.o.ValkeyDialect, snap.Content())
	return snap, o, nil
}

// attach sends the commands that follow to next, if it is not nil. REQUIRES: all stripes, with the journal quiesced.
func (a *AOF) attach(j *rewrite, next *aof.Log) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := context.Cause(j.ctx); err != nil || next == nil {
		return err
	}
	switch {
	case a.state == AOFOn && a.sess != nil && next.File.Seq != 0:
		total, db := a.journal.mark()
		a.sess.rotations = append(a.sess.rotations, &rotation{total: total, log: next, db: db})
		a.Commit()
	case a.state == AOFWaiting && a.sess == nil && next.File.Seq == 0:
		tap, db := a.journal.tap()
		a.begin(tap, db, next, 0)
	default:
		return errAOFOff // the state changed since the file was made
	}
	j.sess, j.cutAt = a.sess, a.journal.Total()
	return nil
}

// writeBase writes the snapshot to the file temp, which is complete and durable when it succeeds, and gone when
// it fails.
func (a *AOF) writeBase(ctx context.Context, st AOFSettings, temp string, snap *snapshot.Snapshot, o StreamOptions) error {
	return snap.Read(ctx, true, func(in *snapshot.Stream) error {
		path := a.dir.Path(temp)
		file, err := a.o.FS.Create(path)
		if err != nil {
			return fmt.Errorf("Opening the temp file for AOF rewrite: %w", err)
		}
		out := disk.Paced(file, st.IncrementalSync)
		if st.RDBPreamble {
			_, err = WriteStream(ctx, out, snap, in, o)
		} else {
			ts := int64(0)
			if st.Timestamps {
				ts = a.o.Now().Unix()
			}
			err = writeCommands(ctx, out, in, o, ts, st.RecordChecksums)
		}
		if err == nil {
			err = file.Sync()
		}
		if closeErr := file.Close(); err == nil {
			err = closeErr
		}
		if err != nil {
			_ = a.o.FS.Remove(path)
			return fmt.Errorf("Write error writing append only file on disk: %w", err)
		}
		return nil
	})
}

// firstBase makes the base of what is in the store. REQUIRES: dirMu; nobody changes the store.
func (a *AOF) firstBase(ctx context.Context, st AOFSettings) error {
	j := &rewrite{ctx: ctx, began: a.o.Now()}
	snap, o, err := a.cut(j, st, nil)
	if err != nil {
		return err
	}
	o.Pace = Pace{}
	temp := fmt.Sprintf("temp-rewriteaof-%d.aof", a.o.PID)
	if err := a.writeBase(ctx, st, temp, snap, o); err != nil {
		return err
	}
	base, err := a.dir.FirstBase(temp, st.RDBPreamble)
	if err != nil {
		return err
	}
	a.o.Listener(AOFBaseCreated{Name: base.Name})
	return nil
}

// finish records how a rewrite ended.
func (a *AOF) finish(j *rewrite, err error) {
	now := a.o.Now()
	cancelled := err != nil && context.Cause(j.ctx) != nil
	busy := errors.Is(err, errBusy) || errors.Is(err, errAOFOff) && !cancelled
	a.mu.Lock()
	initial, failures := a.state == AOFWaiting, a.failures
	var temp *session // collected commands for a base that did not come about
	if err != nil && j.sess != nil && a.sess == j.sess && initial {
		temp, a.sess, a.ended = a.sess, nil, j.sess.done
	}
	switch {
	case err == nil:
		a.stats.failed, a.failures = false, 0
		a.restUntil = now.Add(restTimes * now.Sub(j.began))
		if !j.adopts {
			a.stats.rewrites++
		}
	case busy:
		a.scheduled = true
	case cancelled:
	default:
		a.stats.failed = true
		a.failures++
	}
	if !busy {
		a.stats.took = steadyClock{j.began}.seconds(now) - j.began.Unix()
	}
	if j.snap != nil {
		a.stats.peak = j.snap.Progress().PreImageBytesPeak
	}
	if err != nil && initial {
		a.scheduled = true
		if !busy {
			a.retryAt = now.Add(retryAfter)
		}
	}
	off, healthChanged := a.state == AOFOff, (failures == 0) != (a.failures == 0)
	a.mu.Unlock()
	if healthChanged {
		a.observer.HealthChanged()
	}
	if temp != nil {
		temp.end()
		<-temp.done
	}
	if err != nil && !busy {
		if cancelled {
			a.o.Listener(AOFRewriteCancelled{Reason: context.Cause(j.ctx)})
		} else {
			a.o.Listener(AOFProblem{Err: err})
			a.o.Listener(AOFRewriteFailed{})
		}
		if temp != nil || off && j.sess != nil {
			if off {
				<-j.sess.done
			}
			a.dirMu.Lock()
			a.o.Listener(AOFTempRemoved{Name: a.dir.TempIncr()})
			a.dir.DropTempIncr()
			a.dirMu.Unlock()
		}
	}
	j.cancel(nil)
	a.mu.Lock()
	a.space.arm()
	if a.job = nil; j.again {
		a.startLocked()
	}
	a.mu.Unlock()
	close(j.done)
	if a.o.Ended != nil {
		a.o.Ended()
	}
}

// CancelRewrite stops a rewrite that runs: its snapshot would be in the way. It does not wait.
func (a *AOF) CancelRewrite(why error) {
	a.mu.Lock()
	if j := a.job; j != nil && !j.committing {
		j.cancel(why)
	}
	a.mu.Unlock()
}

// Reschedule makes a new base as soon as possible: the data was changed past the stream.
func (a *AOF) Reschedule() {
	a.mu.Lock()
	if a.state != AOFOff {
		a.scheduled = true
	}
	a.mu.Unlock()
}
