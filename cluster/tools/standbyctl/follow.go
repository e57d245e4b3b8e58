package standbyctl

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/archiver"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/standbyclient"
)

const (
	// A follower looks for the next object every tailInterval, and at the nodes every surveyInterval.
	tailInterval, surveyInterval = 200 * time.Millisecond, time.Second
	// problemAfter is how long a failure lasts before the follower reports it. A slot move causes shorter ones.
	problemAfter = 2 * time.Second
	// verifyAgainAfter spaces the attempts to verify a damaged archive, each of which downloads it.
	verifyAgainAfter = 5 * time.Minute
)

// standbyFollower keeps a cluster a standby. All its durable state is in that cluster, so it can be killed at any time, or run twice.
// One goroutine owns it.
type standbyFollower struct {
	options backup.RestoreOptions
	cluster *archiver.Source
	log     standbyclient.LogEnd
	events  *archiver.EventLog

	role         standby.Role // the last result of SwapRole
	following    standby.Role // the last one that it has announced
	saved        standby.Role // the last one whose diverged data it has saved
	base         verifiedBase // while it is being loaded
	refused      gapRefusal
	settings     settingsWatch
	withheld     []archive.Item // standbyReplay.withheld between two replays
	failingSince time.Time
	rejections   session.Rejections
	replayed     int64 // the latest object that any attempt has sent
	reported     bool  // the nodes show a problem
}

type verifiedBase struct {
	newest   string    // the newest base at the time
	retryAt  time.Time // after err
	point    *archive.Point
	contents *archive.Contents
	err      error
	stalled  stalledLoad
}

// stalledLoad spaces the attempts of a load that cannot continue, because each reads the base from its start.
type stalledLoad struct {
	err     error
	from    standby.Position // where the failed attempt began
	retryAt time.Time
	excess  int64 // after OOM, the result of excessMemory; otherwise 0
}

// note records a failed attempt. The first failure at a position is retried at once, unless the standby is full. So is
// TRYAGAIN, for which the attempt has already waited.
func (l *stalledLoad) note(err error, from standby.Position, took time.Duration, excess int64, now time.Time) {
	var wait time.Duration
	if session.ErrorCode(err) != "OOM" {
		excess = 0
	}
	if excess > 0 {
		wait = verifyAgainAfter
	} else if l.err != nil && l.from == from && !errors.Is(err, standby.ErrMoved) && session.ErrorCode(err) != "TRYAGAIN" {
		wait = min(10*took, verifyAgainAfter)
	}
	*l = stalledLoad{err, from, now.Add(wait), excess}
}

// due reports whether to try again. A standby that was full must have gained some room.
func (l *stalledLoad) due(excess int64, now time.Time) bool {
	return !now.Before(l.retryAt) || excess < l.excess-l.excess/10
}

func (b *verifiedBase) forget() {
	b.point.Close()
	*b = verifiedBase{}
}

func baseName(b *archive.Base) string { return path.Base(b.At.Path) }

// PlanFollow plans to make the cluster at addr a standby of the archive at dir. The plan runs until its context ends, and waits
// while the cluster is the active one. event gets lines for the operator.
func PlanFollow(ctx context.Context, opts session.Options, addr, dir string, o backup.RestoreOptions, event func(string)) (*session.Plan[struct{}], error) {
	if o.IntoDatabase != nil {
		return nil, session.Errorf("", "--into-database cannot be combined with --follow")
	}
	opts.Progress = nil
	f := &standbyFollower{options: o, cluster: &archiver.Source{Opts: opts, Entry: addr}, log: standbyclient.LogEnd{Log: backup.OpenLog(&opts, dir)}, events: &archiver.EventLog{Report: event}}
	plan := &session.Plan[struct{}]{Session: &session.Session{Options: opts}, Run: func(ctx context.Context) (struct{}, error) { return struct{}{}, f.run(ctx) }}
	defer plan.Session.Disconnect()
	if _, err := backup.AwaitTarget(ctx, plan.Session, f.cluster.Recall(ctx, f.events), o.Wait); err != nil {
		return nil, err
	}
	if err := f.cluster.Use(ctx, func(_ *session.Session, c *session.Cluster) error {
		if err := checkReplayPermissions(ctx, c); backup.Unavailable(err) { // the follower waits for a node that is down
			return err
		}
		return c.Entry.RetryWhileBusy(ctx, session.BusyTimeout, func() error { return f.readRole(ctx, c) }) // a new cluster has no voters yet
	}); err != nil {
		return nil, session.Errorf(followAdvice, "%v", err)
	}
	if err := f.log.Refresh(ctx); err != nil && err != standbyclient.ErrEmptyLog {
		return nil, session.Errorf("For a bucket, check the AWS_* variables.", "the archive cannot be read: %v", err)
	}
	if l := f.log.Describe(); l.Archive == "" || f.role.Archive != l.Archive && l.Owner != f.role.Cluster {
		plan.Askf("Make the cluster of %s a read-only standby?", addr)
		if o.Flush {
			plan.Stepf(">>> Delete all keys in the cluster of %s, without an undo copy.", addr)
			plan.Askf("Delete all keys in the cluster of %s, and make it a read-only standby?", addr)
		}
		plan.Stepf(">>> Make the cluster of %s a read-only standby of %s.", addr, dir)
		if l.Archive == "" || !f.role.Writable() {
			return plan, nil
		}
		err := f.cluster.Use(ctx, func(s *session.Session, c *session.Cluster) error { return f.checkEnrolment(ctx, s, c) })
		if permanent, ok := errors.AsType[session.PermanentError](err); ok {
			return nil, permanent.Reason()
		} else if err != nil {
			plan.Warnf("the follower cannot load a base yet, and will retry: %s", withAdvice(err))
		}
	}
	return plan, nil
}

// checkEnrolment makes the checks of enrol without changing the cluster. A later load uses the base that it has verified.
func (f *standbyFollower) checkEnrolment(ctx context.Context, s *session.Session, c *session.Cluster) error {
	if info, err := c.Entry.Info(ctx, "INFO", "archive"); err != nil || info[health.FieldArchiveID] == f.log.Last.Archive {
		return err
	} else if info[health.FieldArchiveID] != "" {
		return errOtherArchive
	}
	defer func(events *archiver.EventLog) { f.events = events }(f.events)
	f.events = new(archiver.EventLog) // a plan prints nothing
	if err := f.verify(ctx, s, 0); err != nil {
		return err
	}
	keys, _, err := backup.PreflightRestore(ctx, backup.ForStandby(f.options), c, f.base.contents)
	if err != nil {
		return err
	}
	return f.checkEmpty(keys)
}

var errOtherArchive = session.Permanent(session.Errorf("Check the location, or run sextant cluster stop-archive first.", "the cluster is the source of another archive"))

const followAdvice = "A standby needs a user with +cluster|standby +psync +flushall."

func (f *standbyFollower) run(ctx context.Context) error {
	for ctx.Err() == nil {
		err := f.cluster.Use(ctx, func(s *session.Session, c *session.Cluster) error {
			err := f.attempt(ctx, s, c)
			f.report(ctx, c, err)
			return err
		})
		final := f.rejections.Final(err)
		switch permanent, ok := errors.AsType[session.PermanentError](err); {
		case ok:
			return permanent.Reason()
		case err == nil || ctx.Err() != nil:
		case final:
			return session.Errorf(archiver.RejectionAdvice, "the standby cannot continue: %v", err)
		case f.lasts(err):
			f.events.Add("retrying: " + withAdvice(err))
			sleep.For(ctx, surveyInterval)
		default: // at random, so that one of two followers gets ahead
			sleep.For(ctx, rand.N(2*tailInterval))
		}
	}
	return nil
}

// withAdvice describes a failure that the follower retries, and the operator's next step if there is one.
func withAdvice(err error) string {
	if e, ok := errors.AsType[*session.Error](err); ok {
		if advice := strings.TrimSpace(strings.Replace(e.Advice, "Nothing was changed.", "", 1)); advice != "" {
			return err.Error() + ". " + advice
		}
	}
	return err.Error()
}

// lasts reports whether the follower has been failing for problemAfter.
func (f *standbyFollower) lasts(err error) bool {
	if err == nil || errors.Is(err, standby.ErrMoved) {
		f.failingSince = time.Time{}
		return false
	} else if f.failingSince.IsZero() {
		f.failingSince = time.Now()
	}
	return time.Since(f.failingSince) > problemAfter
}

// report shows a lasting failure in the nodes' INFO, or removes it.
func (f *standbyFollower) report(ctx context.Context, c *session.Cluster, err error) {
	problem := ""
	if f.lasts(err) {
		problem = err.Error()
	} else if !f.reported {
		return
	}
	f.reported = problem != ""
	_ = session.OnAll(c.Live(), func(_ int, r *session.Remote) error { return r.Do(ctx, "CLUSTER", "STANDBY", "REPORT", problem) }) // the lag shows anyway
}

// readRole asks a quorum only if the role appears to have changed, because that makes every node save a file.
func (f *standbyFollower) readRole(ctx context.Context, c *session.Cluster) error {
	p, err := standbyclient.ReadProgress(ctx, c.Entry)
	if err != nil || p.Role == f.role {
		return err
	}
	return f.swapRole(ctx, c, standby.Role{})
}

func (f *standbyFollower) swapRole(ctx context.Context, c *session.Cluster, next standby.Role) (err error) {
	f.role, err = standbyclient.SwapRole(ctx, c.Entry, next)
	return err
}

// attempt does what the cluster's role requires. It returns nil after it has changed that role.
func (f *standbyFollower) attempt(ctx context.Context, s *session.Session, c *session.Cluster) error {
	// Only a follower that waits, in an unchanged role, may see an old end of the log.
	for period := time.Duration(0); ; sleep.For(ctx, surveyInterval) { // a bucket sends no notifications
		if period != 0 {
			f.rejections.Progress()
		}
		before := f.role
		if err := f.readRole(ctx, c); err != nil {
			return err
		} else if f.role != before || !f.role.Writable() {
			period = 0
		}
		if err := f.log.Poll(ctx, period); err != nil {
			return err
		}
		period = surveyInterval
		switch l := f.log.Describe(); {
		case f.role.Writable() && l.Owner == f.role.Cluster:
			f.events.Add("this cluster is the active one; waiting")
		case f.role.Writable() || f.role.Archive != l.Archive:
			return f.enrol(ctx, s, c)
		case f.role.State == standby.Standby:
			return f.follow(ctx, s, c)
		case f.role.Superseded(l):
			return f.rejoin(ctx, s, c)
		default:
			f.events.Add("this cluster is demoted; waiting for sextant cluster promote")
		}
		f.report(ctx, c, nil)
		f.cluster.KeepMembersCurrent(ctx)
	}
}

// enrol fences a former source, or makes another cluster a standby.
func (f *standbyFollower) enrol(ctx context.Context, s *session.Session, c *session.Cluster) error {
	l := f.log.Describe()
	if fenced, err := standbyclient.Fence(ctx, c.Entry, l); err != nil {
		return err
	} else if fenced {
		f.events.Add(standbyclient.DescribeFence(l))
		return nil
	}
	info, err := c.Entry.Info(ctx, "INFO", "archive")
	switch id := info[health.FieldArchiveID]; {
	case err != nil:
		return err
	case id == l.Archive || f.role.Archive == l.Archive && f.role.State == standby.Active:
		return errors.New("the cluster's role has changed, or is newer than the archive")
	case id != "":
		return errOtherArchive
	}
	return f.replaceData(ctx, s, c, 0)
}

// checkEmpty protects data that is not from the archive. --flush does not apply to a detached cluster, because a service restarts with it.
func (f *standbyFollower) checkEmpty(keys int64) error {
	switch known := f.role.Archive == f.log.Last.Archive; {
	case keys == 0, known && !f.role.Writable(), !known && f.options.Flush:
		return nil
	case known:
		return session.Permanent(session.Errorf("To make it a standby again, empty it with FLUSHALL.", "the cluster was detached from this archive"))
	}
	return session.Permanent(session.Errorf("Nothing was changed. Add --flush to delete them. "+session.FlushEffect, "the cluster is not empty: it has %d keys", keys))
}

// verify finds a base that does not need the log before the object from, and checks it and the log after it.
func (f *standbyFollower) verify(ctx context.Context, s *session.Session, from int64) error {
	bases, err := f.log.Bases(ctx)
	if err != nil {
		return err
	}
	errNoBase := errors.New("waiting for the archiver to complete a base")
	newest, err := f.log.Current(ctx, bases, &f.log.Last)
	if err != nil {
		return err
	} else if newest == nil || newest.Seq < from || newest.Tick > f.log.Last.Tick {
		return errNoBase
	}
	b := &f.base
	if b.newest != baseName(newest) || b.err != nil && time.Now().After(b.retryAt) {
		f.events.Add("verifying the base and the log")
		b.forget()
		began := time.Now()
		b.point, b.contents, _, b.err = backup.OpenPoint(ctx, s, f.log.Log, archive.Latest)
		b.newest, b.retryAt = baseName(newest), time.Now().Add(min(10*time.Since(began), verifyAgainAfter))
		s.Disconnect() // idle connections may have timed out
	}
	if b.err == nil && b.point.From.Seq < from {
		return errNoBase
	}
	return b.err
}

// replaceData gives up the cluster's data, once a base is verified and fits.
func (f *standbyFollower) replaceData(ctx context.Context, s *session.Session, c *session.Cluster, from int64) error {
	if err := f.verify(ctx, s, from); err != nil {
		return err
	}
	c, err := s.Refresh(ctx, c, 0)
	if err != nil {
		return err
	}
	o, point := f.options, f.base.point
	if err := f.checkGap(ctx, c, point.From.Start); err != nil {
		return err
	}
	o = backup.ForStandby(o)
	keys, warnings, err := backup.PreflightRestore(ctx, o, c, f.base.contents)
	if err != nil {
		return err
	} else if err := f.checkEmpty(keys); err != nil {
		return err
	}
	for _, warning := range slices.Concat(point.Warnings, warnings) {
		f.warn(warning)
	}
	start := standbyclient.PositionAfter(&point.From)
	start.TimeMs = point.Base.Tick.End().UnixMilli()
	return f.swapRole(ctx, c, f.role.Load(f.log.Describe(), baseName(point.Base), start))
}

func (f *standbyFollower) warn(text string) { f.events.Add("warning: " + text) }

// follow applies the archive until something fails.
func (f *standbyFollower) follow(ctx context.Context, s *session.Session, c *session.Cluster) error {
	r, err := openReplay(ctx, c, f.role, f.log.Log, f.options, f.warn)
	if err != nil {
		return err
	}
	defer r.Close()
	defer func() { f.withheld = r.withheld }()
	r.withheld = f.withheld
	if r.At.Seq == 0 {
		return f.load(ctx, s, r)
	}
	err = f.tail(ctx, r)
	own, promoted := errors.AsType[ownGeneration](err)
	from := r.At.Seq + 1
	switch l := f.log.Describe(); {
	case promoted && l.Generation > int64(own):
		return f.swapRole(ctx, c, f.role.FenceAt(l, int64(own)))
	case err == standbyclient.ErrLostOperands:
		from = 0
	case !errors.As(err, new(*archive.GapError)) && !errors.As(err, new(*archive.ObjectError)):
		return err
	}
	if failure := f.replaceData(ctx, s, c, from); failure != nil {
		return fmt.Errorf("%w; %w", err, failure)
	}
	f.events.Add(err.Error() + "; the standby needs a new copy")
	return nil
}

// load continues with the base of the role, or begins again with a newer one.
func (f *standbyFollower) load(ctx context.Context, s *session.Session, r *standbyReplay) error {
	verified := func() bool { return f.base.point != nil && baseName(f.base.point.Base) == f.role.Base }
	if !verified() {
		if err := f.verify(ctx, s, 0); err != nil || verified() {
			return err
		}
		return f.replaceData(ctx, s, r.cluster, 0)
	}
	stalled := &f.base.stalled
	if stalled.err != nil && !stalled.due(excessMemory(ctx, r.cluster), time.Now()) {
		return stalled.err
	}
	if r.At.Step > 0 { // do not compete with another follower: each attempt reads the base from its start
		sleep.For(ctx, surveyInterval)
		if err := r.checkPositions(ctx); err != nil {
			return err
		}
	}
	f.events.Add(fmt.Sprintf("loading the base of %v: %d keys", f.base.point.Base.Tick, f.base.contents.Keys))
	from, began, shown := r.At, time.Now(), time.Now()
	err := r.loadBase(ctx, &f.base.point.From, f.base.contents, func(done, total int64) {
		if done%1024 == 0 && time.Since(shown) > standbyclient.ListInterval {
			shown = time.Now()
			f.events.Add(fmt.Sprintf("loading the base: %d%%", 100*done/max(total, 1)))
		}
	})
	if errors.Is(err, fs.ErrNotExist) { // retention has deleted it
		f.base.forget()
	} else if err != nil {
		stalled.note(err, from, time.Since(began), excessMemory(ctx, r.cluster), time.Now())
	}
	return err
}

func (f *standbyFollower) tail(ctx context.Context, r *standbyReplay) error {
	if f.following != f.role {
		f.following = f.role
		f.events.Add(fmt.Sprintf("following %s from %v", f.log.Path, archive.TickBefore(time.UnixMilli(r.At.TimeMs))))
	}
	for checked := time.Now(); ; {
		err := r.catchUp(ctx, f.base.point, f.log.Last.Seq)
		if err == nil || r.previous.Seq > f.replayed {
			f.rejections.Progress()
		}
		f.replayed = max(f.replayed, r.previous.Seq)
		if err != nil {
			return err
		} else if r.At.Seq > f.log.Last.Seq {
			return standby.ErrMoved
		}
		f.base.forget()
		if f.reported {
			f.events.Add("the standby has caught up")
		}
		f.report(ctx, r.cluster, nil)
		f.compareSettings(ctx, r.cluster)
		f.cluster.KeepMembersCurrent(ctx)
		sleep.For(ctx, tailInterval)
		if time.Since(checked) > surveyInterval { // a restart can take a shard back while the log is idle
			checked = time.Now()
			if err := r.checkPositions(ctx); err != nil {
				return err
			}
		}
		if err := f.log.Poll(ctx, tailInterval); err != nil {
			return err
		}
	}
}
