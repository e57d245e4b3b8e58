package archiver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/feed"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

const (
	// By default, the archiver writes an object every ObjectInterval, or every idleInterval if there are no writes.
	ObjectInterval, idleInterval = time.Second, 10 * time.Second
	// takeoverObjects is how many objects must fail to appear before a second archiver competes for the log.
	takeoverObjects = 2
	// repeatEventsAfter keeps a lasting failure from filling the output.
	repeatEventsAfter = time.Minute
)

// ArchiveOptions configure a continuous backup.
type ArchiveOptions struct {
	backup.BackupOptions               // for the bases; Keep is ignored
	KeepFor              time.Duration // how far back a restore must be able to go; 0 deletes nothing
	BaseEvery            time.Duration // the longest time between two bases; 0 means a day
	LogEvery             time.Duration // the time between two objects of the log, from 1 to 30 seconds; 0 means a second
	NewBase              bool          // take a base at once
	// Event, if set, gets a line for the operator. Calls do not overlap.
	Event func(text string)
}

// archiver copies a cluster's feed to a log. All its durable state is the log's newest object, so it can be killed at any time,
// and of two archivers the one that creates an object first continues.
type archiver struct {
	// Safe for concurrent use.
	ArchiveOptions
	source   *Source
	log      archive.Log
	events   *EventLog
	failures *failureReporter

	// Owned by Archive.
	id         string // for a new log
	bases      baseKeeper
	rejections session.Rejections
	gap        struct{ after, reason string } // the feed cannot continue the object with this hash
}

// Archive keeps a continuous backup of the cluster at addr in dir, until ctx ends. Once it has reached both, it retries after any
// failure that may pass.
func Archive(ctx context.Context, opts session.Options, addr, dir string, o ArchiveOptions) (err error) {
	opts.Progress, o.BaseEvery = nil, cmp.Or(o.BaseEvery, 24*time.Hour)
	o.LogEvery = cmp.Or(o.LogEvery, ObjectInterval).Truncate(time.Millisecond)
	if o.LogEvery < ObjectInterval || o.LogEvery > archive.MaxInterval {
		return session.Errorf("", "--log-every must be between %v and %v", ObjectInterval, archive.MaxInterval)
	}
	a := &archiver{ArchiveOptions: o, source: &Source{Opts: opts, Entry: addr}, log: backup.OpenLog(&opts, dir), events: &EventLog{Report: o.Event}}
	a.failures = &failureReporter{source: a.source}
	a.bases = baseKeeper{options: o, source: a.source, log: a.log, events: a.events, failures: a.failures, keepFor: o.KeepFor}
	defer a.bases.stop()
	if err := archive.CheckTempDir(); err != nil {
		a.events.Add(fmt.Sprintf("warning: large writes cannot be archived or queued on disk; set TMPDIR to a writable directory: %v", err))
	}
	a.source.Recall(ctx, a.events)
	if err := a.source.Use(ctx, func(_ *session.Session, c *session.Cluster) error { return checkPermissions(ctx, c) }); err != nil {
		return err
	}
	var reporter sync.WaitGroup
	reporting, stop := context.WithCancel(ctx)
	reporter.Go(func() { a.failures.run(reporting) })
	err = a.run(ctx)
	stop()
	reporter.Wait()
	if err != nil {
		a.failures.send(ctx, err.Error())
	}
	return err
}

const overwritesAdvice = "Use a service that has them, or schedule ordinary backups to this location with --keep N instead of --follow."

// run returns nil when ctx ends.
func (a *archiver) run(ctx context.Context) (err error) {
	if a.id, err = a.log.Claim(ctx); lacksSpace(err) {
		full := a.bases.makeRoom(ctx, err)
		if a.id, err = a.log.Claim(ctx); lacksSpace(err) {
			return session.Errorf("", "the archive cannot be written: %v", full)
		}
	}
	if errors.Is(err, archive.ErrOverwrites) {
		return session.Errorf(overwritesAdvice, "the archive cannot be written: %v", err)
	}
	if err != nil {
		return session.Errorf(backup.DirectoryAdvice, "the archive cannot be written: %v", err)
	}
	for ctx.Err() == nil {
		err := a.attempt(ctx)
		final := a.rejections.Final(err)
		switch permanent, isPermanent := errors.AsType[session.PermanentError](err); {
		case err == nil || ctx.Err() != nil:
		case errors.Is(err, archive.ErrTaken):
			a.standBy(ctx)
		case isPermanent && errors.As(permanent.Reason(), new(*session.Error)):
			return permanent.Reason()
		case isPermanent:
			return session.Errorf(archiveAdvice, "%v", err)
		case final:
			return session.Errorf(RejectionAdvice, "%v", err)
		default:
			a.retrying(ctx, err)
			sleep.For(ctx, ObjectInterval)
		}
	}
	return nil
}

// retrying handles a failure that may pass.
func (a *archiver) retrying(ctx context.Context, err error) {
	err = a.bases.makeRoom(ctx, err)
	a.events.Add("retrying: " + err.Error())
	a.failures.note(err, ObjectInterval)
}

// checkPermissions leaves any other failure to the retries.
func checkPermissions(ctx context.Context, c *session.Cluster) error {
	if err := backup.CheckPermissions(ctx, c, "cluster|archive", session.IfPresent("function|list")); backup.Unavailable(err) {
		return session.Errorf(session.PermissionAdvice(err), "%v", err)
	}
	return nil
}

// RejectionAdvice is the advice of a tool that has given up because of session.Rejections.
const RejectionAdvice = "Remove the cause, then start the command again. It continues where it has stopped."

const archiveAdvice = "An archive needs a user with +cluster|archive, and a location of its own. " +
	"sextant cluster stop-archive ends the cluster's previous archive."

// attempt continues the log from its newest object.
func (a *archiver) attempt(ctx context.Context) error {
	head, err := a.log.Head(ctx)
	if _, defect := errors.AsType[*archive.ObjectError](err); defect {
		return fmt.Errorf("%w; put it back or delete it", err)
	} else if err != nil {
		return err
	}
	if head.Seq == 0 {
		head = archive.Header{Archive: a.id, Cluster: a.source.ClusterID()}
	}
	if err := a.source.Use(ctx, func(_ *session.Session, c *session.Cluster) error { return a.admit(ctx, c, &head) }); err != nil {
		return err
	}
	if err := feed.Register(ctx, a.source.Feed(), head.Archive); session.RejectedCommand(err) { // Use judges logins
		return session.Permanent(err)
	} else if err != nil {
		return err
	}
	if head.Seq == 0 || a.gap.after == head.Hash {
		return a.bases.startLog(ctx, head, a.gap.reason)
	}
	err = a.follow(ctx, head)
	if gap, ok := errors.AsType[*feed.GapError](err); ok {
		// It is a gap only if head is still the newest object. Otherwise the nodes may have freed what is already archived.
		a.gap.after, a.gap.reason = head.Hash, gap.Error()
		return nil
	}
	return err
}

// standBy returns when no other archiver of this cluster advances the log.
func (a *archiver) standBy(ctx context.Context) {
	for seen := int64(0); ; {
		head, err := a.log.Head(ctx)
		if err != nil || head.Seq == seen || head.Kind == archive.Seal || head.Cluster != a.source.ClusterID() {
			return
		}
		seen, a.bases.rivalSeen = head.Seq, time.Now()
		a.rejections.Progress()
		a.events.Add("another archiver is writing the log; standing by")
		sleep.For(ctx, takeoverObjects*head.Interval()) // a bucket sends no notifications
	}
}

// follow archives the ticks after head. It always returns an error, but first stores the ticks that are complete.
func (a *archiver) follow(ctx context.Context, head archive.Header) error {
	var stored feed.Position
	if err := json.Unmarshal(head.Position, &stored); err != nil {
		return fmt.Errorf("the position in object %d: %w", head.Seq, err)
	}
	confirmed := time.Now()
	reader, err := feed.Open(ctx, a.source.Feed(), stored)
	if err != nil {
		return err
	}
	defer reader.Close()
	reader.Ack(stored, stored.Tick)
	queue, states := newTickQueue(a.log, stored), &statePoller{source: a.source, events: a.events, skipUsers: a.SkipUsers}
	defer queue.close()
	var workers sync.WaitGroup
	defer workers.Wait()
	reading, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	workers.Go(func() {
		states.run(reading)
		stop(archive.ErrTaken)
	})
	workers.Go(func() { stop(collectTicks(reading, reader, states, queue)) })
	a.events.Add(fmt.Sprintf("archiving to %s from %v", a.log.Path, head.Tick))

	ticker := time.NewTicker(ObjectInterval)
	defer ticker.Stop()
	for through := stored.Tick; ; {
		ended, previous := reading.Err() != nil, head.Seq
		urgent := func(end feed.Position) bool {
			return ended || a.bases.awaits(head.Tick) || end.Supersedes(stored) || states.demotion.EpochAt(end.Tick) > head.Final ||
				head.Interval() != a.LogEvery // the other tools learn the interval from the log
		}
		b, more := queue.take(func(end feed.Position) bool {
			return urgent(end) || a.LogEvery == ObjectInterval || time.Since(confirmed) > a.LogEvery-ObjectInterval/2
		})
		b.final, through = states.demotion.EpochAt(b.end.Tick), max(through, b.end.Tick)
		if b.end.Tick > stored.Tick && (b.body != nil || urgent(b.end) || time.Since(confirmed) >= max(idleInterval, a.LogEvery)) {
			began := time.Now()
			if head, err = a.store(ctx, head, b, confirmed); err != nil {
				return err
			}
			stored, confirmed = b.end, began
			a.bases.maintain(ctx, head)
		}
		reader.Ack(stored, through)
		if more {
			continue
		} else if ended {
			return context.Cause(reading)
		}
		if time.Since(confirmed) >= ObjectInterval && head.Seq == previous && a.taken(ctx, head.Seq+1) {
			return archive.ErrTaken
		}
		if waiting := reader.Waiting(); waiting != "" {
			a.events.Add("waiting for " + waiting)
		}
		select {
		case <-ticker.C:
		case <-queue.filled:
		case <-reading.Done():
		}
	}
}

// store appends a batch, however long the storage is unavailable, unless it denies access. head was the newest object at the time confirmed.
func (a *archiver) store(ctx context.Context, head archive.Header, b tickBatch, confirmed time.Time) (h archive.Header, err error) {
	defer b.body.Close()
	next := head.Next(archive.Writes)
	next.Tick, next.Final = archive.Tick(b.end.Tick), b.final
	if a.LogEvery > ObjectInterval {
		next.IntervalMs = a.LogEvery.Milliseconds()
	}
	if next.Position, err = json.Marshal(b.end); err != nil {
		return h, err
	}
	slow := time.AfterFunc(idleInterval, func() { a.events.Add("waiting for the storage") })
	defer slow.Stop()
	for {
		h, err = a.log.Append(ctx, &head, next, b.body)
		if _, storage := errors.AsType[*fs.PathError](err); a.rejections.Final(err) || !storage || ctx.Err() != nil {
			break
		}
		a.retrying(ctx, err)
		sleep.For(ctx, ObjectInterval)
	}
	// After a long stall, the number may have been free because retention had deleted it. The wall clock includes a suspension.
	if err == nil && time.Since(confirmed.Round(0)) > idleInterval+max(idleInterval, a.LogEvery) {
		var last int64
		if last, err = a.log.Last(ctx); err == nil && last != h.Seq {
			err = archive.ErrTaken
		}
	}
	if err == nil && !slow.Stop() {
		a.events.Add("the storage accepts writes again")
	}
	return h, err
}

// EventLog drops a line that it has reported recently. It is safe for concurrent use.
type EventLog struct {
	Report func(string) // may be nil

	mu     sync.Mutex
	since  time.Time       // guarded by mu
	recent map[string]bool // guarded by mu
}

func (l *EventLog) Add(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.since) > repeatEventsAfter {
		l.since, l.recent = time.Now(), map[string]bool{}
	}
	if l.Report != nil && !l.recent[text] {
		l.recent[text] = true
		l.Report(text)
	}
}
