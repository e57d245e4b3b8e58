package archiver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/feed"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

const (
	// A base is due once the log since the last one is larger than both that base and minLogPerBase.
	minLogPerBase       = 1 << 30
	maintenanceInterval = 5 * time.Minute
	// rivalTimeout is how long after another archiver's last object an incomplete base counts as its work in progress.
	rivalTimeout = time.Minute
)

var errRivalBase = errors.New("waiting for the base of another archiver")

// baseKeeper takes the bases of a log and applies its retention, in one background job at a time.
type baseKeeper struct {
	// Safe for concurrent use.
	source   *Source
	log      archive.Log
	events   *EventLog
	failures *failureReporter
	keepFor  time.Duration // immutable
	newest   atomic.Int64  // the tick of the last base that it has begun

	// Owned by the job while one runs, and otherwise by the archiver.
	options    ArchiveOptions
	checked    map[string]error     // the result of each base's checksums, by path, so that each is read once
	incomplete map[string]time.Time // when each incomplete base was first seen, by path
	next       time.Time            // of the next job
	backoff    time.Duration        // after a failure, because each attempt costs the nodes a snapshot

	// Owned by the archiver.
	rivalSeen time.Time
	cancel    context.CancelFunc // of the job; nil if there is none
	done      chan error
}

// awaits reports whether a base becomes restorable only after the log has passed tick.
func (k *baseKeeper) awaits(tick archive.Tick) bool { return int64(tick) < k.newest.Load() }

func (k *baseKeeper) stop() {
	if k.cancel != nil {
		k.cancel()
		<-k.done //nolint:errcheck // launch has reported a failure of the job
		k.cancel = nil
	}
}

func (k *baseKeeper) launch(ctx context.Context, job func(context.Context) error) {
	ctx, k.cancel = context.WithCancel(ctx)
	k.done = make(chan error, 1)
	go func() {
		err := job(ctx)
		delay := min(maintenanceInterval, k.options.BaseEvery/4, cmp.Or(k.keepFor/4, maintenanceInterval))
		if err == nil || ctx.Err() != nil || errors.Is(err, archive.ErrTaken) {
			k.backoff = 0
		} else {
			k.backoff = min(max(2*k.backoff, ObjectInterval), maintenanceInterval)
			k.events.Add(err.Error())
			if !errors.Is(err, errRivalBase) {
				k.failures.note(err, k.backoff)
			}
		}
		if err != nil {
			delay = k.backoff
		}
		k.next = time.Now().Add(delay)
		k.done <- err
	}()
}

// startLog begins a base, and returns once a Start object after head has its position. The log then continues while the base is
// stored, so that the nodes need not retain their writes for that long.
func (k *baseKeeper) startLog(ctx context.Context, head archive.Header, gap string) error {
	k.stop()
	started := make(chan struct{})
	k.launch(ctx, func(ctx context.Context) error {
		return k.takeBase(ctx, func(at feed.Position) (h archive.Header, err error) {
			h = head.Next(archive.Start)
			h.Tick, h.Reason = archive.Tick(at.Tick), gap
			if h.Position, err = json.Marshal(at); err == nil {
				h, err = k.log.Append(ctx, &head, h, nil)
			}
			if err == nil {
				close(started)
				if head.Seq > 0 {
					k.events.Add(fmt.Sprintf("the log has a gap from %v to %v: %s", head.Tick, h.Tick, gap))
				}
			}
			return h, err
		})
	})
	select {
	case <-started:
	case err := <-k.done:
		k.done <- err
		if errors.Is(err, archive.ErrTaken) {
			return err
		}
		sleep.For(ctx, min(k.backoff, idleInterval)) // the job has reported the error
		if session.Rejected(err) || errors.Is(err, fs.ErrPermission) || lacksSpace(err) {
			return err
		}
	}
	return nil
}

// maintain starts a job if one is due. The caller has just written head.
func (k *baseKeeper) maintain(ctx context.Context, head archive.Header) {
	if k.cancel != nil && len(k.done) == 0 || time.Now().Before(k.next) {
		return
	}
	k.stop()
	rival := time.Since(k.rivalSeen) < rivalTimeout
	k.launch(ctx, func(ctx context.Context) error {
		bases, err := k.log.Bases(ctx)
		if err != nil {
			return fmt.Errorf("listing the bases: %w", err)
		}
		pruneErr := k.prune(ctx, bases, &head) // first, to make room for the base
		base, err := k.log.Current(ctx, bases, &head)
		switch due := k.options.NewBase || baseDue(base, &head, k.options.BaseEvery); {
		case err != nil || !due:
		case rival && slices.ContainsFunc(bases, func(b archive.Base) bool { return b.Incomplete() }):
			err = errRivalBase
		default:
			err = k.takeBase(ctx, func(feed.Position) (archive.Header, error) { return head, nil })
		}
		return cmp.Or(err, pruneErr)
	})
}

// baseDue reports whether the log that ends with head needs a newer base than current, which may be nil.
func baseDue(current *archive.Base, head *archive.Header, every time.Duration) bool {
	return current == nil || head.Tick.End().Sub(current.Tick.End()) >= every || head.Total-current.Total > max(current.Bytes, minLogPerBase)
}

// takeBase stores a base. Once its cut is committed, anchor returns an object that was written no later than the cut.
func (k *baseKeeper) takeBase(ctx context.Context, anchor func(feed.Position) (archive.Header, error)) error {
	err := k.source.Use(ctx, func(s *session.Session, c *session.Cluster) error {
		at, o := k.log.NewBase(time.Now()), k.options.BackupOptions
		w, err := archive.Create(ctx, at)
		if err != nil {
			return err
		}
		w.Cluster = k.source.ClusterID()
		k.events.Add("taking a base")
		hooks := &backup.BaseHooks{Retrying: func(err error) { k.events.Add("the base waits: " + err.Error()) }}
		hooks.OnCut = func(cut feed.Position) error {
			if err := feed.Confirm(ctx, k.source.Feed(), cut); err != nil {
				return err
			}
			h, err := anchor(cut)
			w.Log = h.Anchor(archive.Tick(cut.Tick))
			k.newest.Store(int64(cut.Tick))
			return err
		}
		_, info, err := backup.Take(ctx, s, c, w, hooks.Attach(o))
		if err != nil {
			w.Discard(ctx)
			return err
		}
		if info.UsersMissing != nil { // stopping would end the log, so the archiver leaves it to the alert on the age of the last backup
			info.Warnings = append(info.Warnings, "the nodes' metrics do not count this base as a backup. "+backup.UsersAdvice)
		} else {
			info.Warnings = append(info.Warnings, backup.MarkBackup(ctx, c, info.Time)...)
		}
		for _, warning := range info.Warnings {
			k.events.Add("warning: " + warning)
		}
		k.options.NewBase = false
		k.events.Add(fmt.Sprintf("saved the base of %v: %d keys, %d bytes; writes paused for %.1f ms", w.Log.Tick, info.Keys, info.Bytes, info.PauseMs))
		return nil
	})
	if err != nil {
		return fmt.Errorf("the base failed: %w", err)
	}
	return nil
}
