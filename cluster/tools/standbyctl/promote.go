package standbyctl

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/archiver"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/feed"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/standbyclient"
)

const (
	// DefaultSwitchoverPause is the default of PromoteOptions.MaxPause.
	DefaultSwitchoverPause = 30 * time.Second
	// switchoverLag is how far the archive may lag when a switchover stops the writes.
	switchoverLag = 5 * time.Second
	// maxClockWait is how long a promotion waits for the cluster's clocks to reach the end of the log, to spare the log a gap.
	maxClockWait = 30 * time.Second
)

// PromoteOptions say how a standby becomes the active cluster.
type PromoteOptions struct {
	From     string        // a node of the active cluster
	Force    bool          // do not wait for that cluster, and give up the writes that it has not archived
	Detach   bool          // only make the cluster writable, without changing the archive
	MaxPause time.Duration // cancel a switchover whose source has not archived its last write by then

	SkipUsers, Settings bool // as in RestoreOptions
}

// Promotion is the result of a promotion.
type Promotion struct {
	Generation int64     `json:"generation,omitempty"`
	Time       time.Time `json:"time,omitzero"`      // up to which the cluster has the archive's writes, if this run has replayed them
	PauseMs    int64     `json:"pause_ms,omitempty"` // from the demotion of the source, if this run has made it
	Warnings   []string  `json:"warnings,omitempty"`
}

// party is one of the two clusters of a promotion.
type party struct {
	*archiver.Source
	session *session.Session
	cluster *session.Cluster // nil: it and the role must be read again
	role    standby.Role     // the last result of SwapRole
}

func newParty(opts session.Options, addr string) *party {
	opts.Progress = nil
	return &party{Source: &archiver.Source{Opts: opts, Entry: addr}, session: new(session.Session)}
}

// connect does nothing without an address.
func (p *party) connect(ctx context.Context) error {
	if p.cluster != nil || p.Entry == "" {
		return nil
	}
	return p.Use(ctx, func(s *session.Session, c *session.Cluster) (err error) {
		if p.role, err = standbyclient.SwapRole(ctx, c.Entry, standby.Role{}); err == nil {
			p.session, p.cluster = s, c
		}
		return err
	})
}

func (p *party) disconnect() {
	p.session.Disconnect()
	p.cluster = nil
}

func (p *party) swapRole(ctx context.Context, next standby.Role) (err error) {
	p.role, err = standbyclient.SwapRole(ctx, p.cluster.Entry, next)
	return err
}

// promoter performs the steps of a standby.Promotion. One goroutine owns it.
type promoter struct {
	PromoteOptions
	machine        standby.Promotion
	log            standbyclient.LogEnd
	target, source *party
	progress       func(phase string, done, total int)

	demoted time.Time // when this run began to demote the source, or to wait for it
	applied int64     // the end of the log when the target was prepared
	result  Promotion
}

const promoteAdvice = "Remove the cause and repeat the command. If the archive cannot be used, see --detach."

// PlanPromote plans to make the cluster at addr the active cluster of the archive at dir. It continues an interrupted promotion.
func PlanPromote(ctx context.Context, opts session.Options, addr, dir string, o PromoteOptions) (*session.Plan[Promotion], error) {
	plan := &session.Plan[Promotion]{Session: &session.Session{Options: opts}}
	o.MaxPause = cmp.Or(o.MaxPause, DefaultSwitchoverPause)
	p := &promoter{
		PromoteOptions: o, machine: standby.Promotion{Force: o.Force}, log: standbyclient.LogEnd{Log: backup.OpenLog(&opts, dir)},
		target: newParty(opts, addr), source: newParty(opts, o.From), progress: plan.Session.ReportProgress,
	}
	if o.Force {
		p.source.Entry = ""
	}
	defer p.disconnect()
	if o.Detach {
		return plan, p.planDetach(ctx, plan)
	} else if err := p.connect(ctx); err != nil {
		return nil, session.Errorf("Nothing was changed. If the active cluster is lost, use --force. If the archive is lost, see --detach.", "%v", err)
	}
	step := p.next()
	if step.Op == standby.Prepare {
		if err := p.preflight(ctx); needsOperator(err) { // run retries after any other failure
			return nil, session.Errorf("Nothing was changed. "+promoteAdvice, "%v", err)
		}
	}
	switch {
	case step.Op == standby.Refuse:
		return nil, session.Errorf("Nothing was changed.", "%s", step.Reason)
	case step.Op == standby.Done:
	case step.Op != standby.Prepare:
		plan.Stepf(">>> End an interrupted promotion, and let the cluster of %s accept writes.", addr)
		plan.Askf("Finish promoting the cluster of %s?", addr)
	case o.Force:
		if err := p.checkKey(ctx); errors.As(err, new(session.PermanentError)) {
			plan.Warnf("only a running follower can apply further writes of the archive: %v", err)
		}
		plan.Warnf("the archive ends at %v, %s; the cluster will lack later writes", p.log.Last.Tick, relativeToNow(p.log.Last.Tick.End()))
		plan.Stepf(">>> Seal the archive against cluster %s, and let the cluster of %s accept writes.", p.log.Describe().Owner, addr)
		plan.Askf("Promote the cluster of %s, and give up the writes after %v?", addr, p.log.Last.Tick)
	default:
		plan.Stepf(">>> Make the cluster of %s read-only, and archive its last writes.", o.From)
		plan.Stepf(">>> Apply them to the cluster of %s, and let it accept writes.", addr)
		plan.Askf("Stop the writes on the cluster of %s, and promote the cluster of %s?", o.From, addr)
	}
	if len(plan.Steps) > 0 {
		plan.Warnings = slices.Concat(plan.Warnings, p.clockWarnings(ctx), p.settingsWarnings(ctx), p.memoryWarnings(ctx))
	}
	plan.Run = func(ctx context.Context) (Promotion, error) {
		defer p.disconnect()
		last := p.log.Last
		if err := p.run(ctx); err != nil {
			return p.result, session.Errorf(p.cancel(ctx), "%v", err)
		}
		if p.Settings && len(plan.Steps) > 0 {
			if err := p.limitCache(ctx, &last); err != nil {
				p.warn("check that the cluster has a maxmemory: " + err.Error())
			}
		}
		return p.result, nil
	}
	return plan, nil
}

func (p *promoter) connect(ctx context.Context) error {
	if err := cmp.Or(p.target.connect(ctx), p.log.Refresh(ctx)); err != nil || p.log.Describe().Owner == p.target.role.Cluster {
		return err // after the seal, the source may be lost
	}
	return p.source.connect(ctx)
}

func (p *promoter) disconnect() {
	p.target.disconnect()
	p.source.disconnect()
}

func (p *promoter) next() standby.Step {
	return p.machine.Next(p.log.Describe(), p.target.role, p.source.role)
}

func (p *promoter) warn(text string) {
	if !slices.Contains(p.result.Warnings, text) {
		p.result.Warnings = append(p.result.Warnings, text)
	}
}

// run retries through failovers, slot moves and competing tools.
func (p *promoter) run(ctx context.Context) error {
	for last := error(nil); ; p.disconnect() {
		err := p.connect(ctx)
		for err == nil {
			step := p.next()
			if step.Op == standby.Done {
				return nil
			}
			err = p.perform(ctx, step)
		}
		switch {
		case session.Expired(ctx):
			return fmt.Errorf("%w: %w", backup.Interruption(ctx, context.DeadlineExceeded), cmp.Or(last, err))
		case p.overdue(), needsOperator(err):
			return err
		}
		last = err
		p.progress("retrying: "+err.Error(), 0, 1)
		sleep.For(ctx, tailInterval)
	}
}

func needsOperator(err error) bool {
	return err == standbyclient.ErrLoading || err == standbyclient.ErrLostOperands || err == archive.ErrNewGap ||
		session.RejectedCommand(err) || session.ErrorCode(err) == "OOM" ||
		errors.As(err, new(session.PermanentError)) || errors.As(err, new(*archive.GapError)) || errors.As(err, new(*archive.ObjectError))
}

// unsealed reports whether the source may be demoted, and still owns the archive.
func (p *promoter) unsealed() bool {
	return !p.demoted.IsZero() && p.log.Describe().Owner == p.source.ClusterID()
}

func (p *promoter) overdue() bool { return p.unsealed() && time.Since(p.demoted) > p.MaxPause }

// cancel lets the source write again if it can, and returns the advice for the operator.
func (p *promoter) cancel(ctx context.Context) (advice string) {
	if !p.unsealed() {
		return promoteAdvice
	}
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), DefaultSwitchoverPause)
	defer stop()
	p.disconnect()
	back := &promoter{log: p.log, target: p.source, source: newParty(session.Options{}, ""), progress: p.progress}
	if err := back.run(ctx); err != nil {
		return fmt.Sprintf("Both clusters may refuse writes, because the switchover was not cancelled: %v. Repeat the command, or promote %s.", err, p.From)
	}
	return "The switchover was cancelled, and " + p.From + " accepts writes again."
}

func (p *promoter) perform(ctx context.Context, step standby.Step) (err error) {
	if step.Op == standby.Demote || step.Op == standby.Wait {
		p.demoted = cmp.Or(p.demoted, time.Now())
		var stop context.CancelFunc
		ctx, stop = context.WithDeadline(ctx, p.demoted.Add(p.MaxPause))
		defer stop()
	}
	switch step.Op {
	case standby.Prepare:
		err = p.prepare(ctx)
		p.machine.Prepared, p.applied = err == nil, p.log.Last.Seq
	case standby.Demote:
		err = p.source.swapRole(ctx, step.Role)
	case standby.Wait:
		p.progress("waiting for the archiver", 0, 1)
		if session.Pause(ctx) {
			err = p.log.Refresh(ctx)
		}
		if session.Expired(ctx) {
			err = errors.New("the archiver of the active cluster has not stored its last writes; see its output")
		}
	case standby.Seal:
		err = p.seal(ctx)
	case standby.SealNow:
		err = p.sealNow(ctx)
	case standby.Resume:
		err = p.resume(ctx)
	case standby.Continue:
		h := p.log.Last.Next(archive.Resume)
		h.Position = p.log.Last.Position
		err = p.log.Extend(ctx, h)
	case standby.Activate:
		err = p.activate(ctx, step.Role)
	case standby.Refuse, standby.Done:
		err = session.Permanent(errors.New(step.Reason))
	}
	return err
}

// prepare finds what would make the promotion fail or take long, before anything changes.
func (p *promoter) prepare(ctx context.Context) error {
	if err := p.checkTarget(ctx); err != nil {
		return err
	}
	if role := p.target.role; role.State != standby.Standby {
		seal, err := p.log.FindSeal(ctx, role.Generation, p.log.Last.Seq)
		if err != nil {
			return err
		} else if seal.Final != role.Epoch {
			return session.Permanent(errors.New("the cluster may have writes that the archive lacks; run sextant cluster restore --follow on it first"))
		} else if err := p.target.swapRole(ctx, role.Join(standbyclient.PositionAfter(&seal))); err != nil {
			return err
		}
	}
	if _, err := p.log.Claim(ctx); err != nil {
		return fmt.Errorf("the archive cannot be written: %w", err)
	}
	for {
		began := time.Now()
		if err := cmp.Or(p.log.Refresh(ctx), p.catchUp(ctx)); err != nil || p.Force {
			return err
		} else if time.Since(began) < archiver.ObjectInterval {
			return cmp.Or(p.checkKey(ctx), p.checkArchiver(ctx))
		}
	}
}

// checkKey decodes a recent object, because catchUp decodes none if a follower is ahead of it.
func (p *promoter) checkKey(ctx context.Context) error {
	const maxObjects = 8
	for h := p.log.Last; h.Seq > max(p.log.Last.Seq-maxObjects, 1); {
		previous, err := p.log.Header(ctx, h.Seq-1)
		if archive.IsMissing(err) {
			break
		} else if err != nil {
			return err
		} else if h.Bytes == 0 {
			h = previous
			continue
		}
		for o, err := range p.log.After(ctx, previous, h.Seq) {
			if err != nil {
				return err
			} else if err := o.Each(func(*archive.Record) error { return nil }); err != nil {
				return session.Permanent(err)
			}
		}
		break
	}
	return nil
}

func (p *promoter) checkArchiver(ctx context.Context) error {
	_, rs := p.source.cluster.Primaries()
	return session.OnAll(rs, func(_ int, r *session.Remote) error {
		info, err := r.Info(ctx, "INFO", "archive")
		if lag := time.Duration(session.Vitals(info).Number(health.FieldArchiveLag)) * time.Millisecond; lag > switchoverLag+p.log.Last.Interval()-archiver.ObjectInterval && p.source.role.Writable() {
			return session.Permanent(fmt.Errorf("the archive is %v behind; a switchover needs a running sextant cluster backup --follow", lag.Round(time.Second)))
		}
		return err
	})
}

// catchUp applies the log, beside any follower.
func (p *promoter) catchUp(ctx context.Context) error {
	for {
		r, err := openReplay(ctx, p.target.cluster, p.target.role, p.log.Log, backup.RestoreOptions{SkipUsers: p.SkipUsers, Settings: p.Settings}, p.warn)
		if err != nil {
			return err
		}
		p.progress("applying the log", int(r.At.Seq), int(p.log.Last.Seq))
		err = r.catchUp(ctx, nil, p.log.Last.Seq)
		r.Close()
		if _, ok := errors.AsType[archive.KeyError](err); ok {
			return p.awaitFollower(ctx, err)
		} else if !errors.Is(err, standby.ErrMoved) || !session.Pause(ctx) {
			return err
		}
	}
}

// seal ends the source's generation, unless either cluster has changed its role during the wait for the archiver.
func (p *promoter) seal(ctx context.Context) error {
	source, target, generation := p.source.role, p.target.role, p.log.Describe().Generation
	if err := cmp.Or(p.target.swapRole(ctx, standby.Role{}), p.source.swapRole(ctx, standby.Role{})); err != nil {
		return err
	} else if p.source.role != source || p.target.role != target {
		if err := p.log.Refresh(ctx); err != nil || p.log.Describe().Generation != generation { // another run has sealed it
			return err
		}
		return session.Permanent(errors.New("the role of a cluster has changed during the switchover"))
	} else if p.log.Last.Start > p.applied {
		return archive.ErrNewGap
	}
	seal := p.log.Last.Next(archive.Seal)
	seal.Successor, seal.Final = target.Cluster, p.log.Last.Final
	return p.log.Extend(ctx, seal)
}

func (p *promoter) sealNow(ctx context.Context) error {
	l, id := p.log.Describe(), p.target.role.Cluster
	seal, err := p.log.Seal(ctx, l.Generation, id, l.Owner != id, p.applied)
	if err != nil {
		return err
	}
	p.log.Last = seal
	if !seal.Forced {
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, standbyclient.FenceTimeout)
	defer stop()
	fence := func(_ *session.Session, c *session.Cluster) error {
		// The cluster's follower may have fenced it first, and made it a standby.
		if _, err := standbyclient.Fence(ctx, c.Entry, p.log.Describe()); err != nil && !errors.Is(err, standby.ErrRoleChanged) {
			return err
		}
		now, err := standbyclient.ReadProgress(ctx, c.Entry)
		if now.Role.Cluster != seal.Cluster || now.Role.Writable() {
			return standby.ErrRoleChanged
		}
		return err
	}
	if p.From == "" || newParty(p.target.Opts, p.From).Use(ctx, fence) != nil {
		p.warn("the old cluster accepts writes until its archiver or follower reads the seal; keep clients away from it")
	}
	return nil
}

// resume begins the target's feed after the last write of the log.
func (p *promoter) resume(ctx context.Context) error {
	if err := p.catchUp(ctx); err != nil {
		return err
	} else if err := feed.Register(ctx, p.target.Feed(), p.log.Last.Archive); err != nil {
		return err
	}
	cut, err := feed.FirstCut(ctx, p.target.Feed())
	if err != nil {
		return err
	}
	// A failover before the cut may have undone another follower's batch. After the cut, the feed reports a loss as a gap.
	if at, err := p.commonPosition(ctx); err != nil || at.Seq != p.log.Last.Seq {
		return cmp.Or(err, standby.ErrMoved)
	}
	h, behind := p.log.Last.Next(archive.Resume), p.log.Last.Tick.End().Sub(cut.Tick.End())
	if behind > maxClockWait { // only a Start object may go back in time
		h = p.log.Last.Next(archive.Start)
		h.Reason = fmt.Sprintf("a clock of the promoted cluster was %v behind the archive", behind.Round(time.Second))
	} else if behind > 0 {
		return fmt.Errorf("the cluster's clocks are behind the archive, which ends at %v", p.log.Last.Tick)
	}
	h.Tick, p.result.Time = archive.Tick(cut.Tick), p.log.Last.Tick.End()
	if h.Position, err = json.Marshal(cut); err != nil {
		return err
	}
	if err = p.log.Extend(ctx, h); err == nil && h.Kind == archive.Start {
		p.warn(h.Reason + ", so the log has a gap; no later time can be restored until the archiver has taken a base, and other standbys need a new copy")
	}
	return err
}

// commonPosition returns the cut at which all slots of the target are.
func (p *promoter) commonPosition(ctx context.Context) (at standby.Position, _ error) {
	lanes, _, err := standbyclient.Survey(ctx, p.target.cluster)
	if err != nil {
		return at, err
	}
	return standbyclient.CommonCut(lanes)
}

func (p *promoter) activate(ctx context.Context, role standby.Role) error {
	if p.target.role.State == standby.Standby { // a shard may have lost data since an earlier run resumed the log
		if _, err := p.commonPosition(ctx); err != nil {
			return err
		}
	}
	err := p.target.swapRole(ctx, role)
	p.result.Generation = role.Generation
	if !p.demoted.IsZero() {
		p.result.PauseMs = time.Since(p.demoted).Milliseconds()
	}
	return err
}
