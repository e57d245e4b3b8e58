package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/plural"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/feature"
)

const (
	// DefaultCutoverPause and DefaultHold are the defaults of ImportOptions.MaxPause and Hold.
	DefaultCutoverPause = 900 * time.Millisecond
	DefaultHold         = time.Hour
	// DefaultMaxRecheck is the default of ImportOptions.MaxRecheck.
	DefaultMaxRecheck = 5 * time.Minute

	// importAttempts bounds the full copies after target failures, and those of one shard that never catches up.
	importAttempts = 4
	// cutoverAttempts bounds the write pauses that one request causes.
	cutoverAttempts = 3
)

// ImportOptions describe a live import.
type ImportOptions struct {
	Source   session.Options // how to connect to the source
	Flush    bool            // accept a target that has keys or libraries, and delete them
	NoVerify bool            // compare the data only on request
	// CheckValues makes the plan scan the source for a key that would stop the copy.
	CheckValues bool
	backup.LoadOptions

	MaxPause time.Duration // abandon a cutover that takes longer
	Hold     time.Duration // how long the source stays paused after the cutover

	MaxRecheck time.Duration // how long a cutover may wait for the verification of changed keys
	MaxAltered int           // stop instead of cutting over if a shard has more keys that cannot be copied exactly

	AutoCutover     bool            // cut over as soon as all shards are ready
	Cutover, Verify <-chan struct{} // requests; a cutover waits until all shards are ready
	// Status, if set, is called on the caller's goroutine once a second and for each event.
	Status func(ImportStatus)
}

// ImportStatus is an event or a progress report.
type ImportStatus struct {
	Event  string        `json:"event,omitempty"`
	Ready  bool          `json:"ready,omitempty"`
	Shards []ShardStatus `json:"shards,omitempty"`

	CutoverRequested bool `json:"cutover_requested,omitempty"`
	// Advice is a step that the operator must take before the cutover, or "".
	Advice string `json:"advice,omitempty"`
}

// ShardStatus is the progress of one source shard.
type ShardStatus struct {
	Addr     string `json:"addr"`
	Phase    string `json:"phase"`
	LagBytes int64  `json:"lag_bytes"` // -1 while connecting or copying
	Copied   int64  `json:"copied"`    // keys of the snapshot
	Commands int64  `json:"commands"`  // writes in the stream
	Recopied int64  `json:"recopied"`  // keys read from the source after the snapshot
	Verified int64  `json:"verified"`  // keys that the latest verification found equal
	Repaired int64  `json:"repaired"`  // keys that any verification found different
	Altered  int    `json:"altered"`   // keys that are not copied exactly

	Rechecked int64 `json:"rechecked"` // comparisons of changed keys, for a cutover, that found them equal
	// Unverified counts the keys on which commands were replayed after their last verification. It is -1 if that is unknown.
	Unverified int `json:"unverified"`
}

const (
	phaseConnecting = "connecting"
	phaseCopying    = "copying"
	phaseCatchingUp = "catching up"
	phaseVerifying  = "verifying"
	phaseReady      = "ready"
)

// Imported is the result of an import.
type Imported struct {
	PauseMs     float64       `json:"pause_ms"`     // from the start of the write pause until the target was complete
	PausedUntil time.Time     `json:"paused_until"` // when the source accepts writes again
	Shards      []ShardStatus `json:"shards"`
	Replicas    []string      `json:"paused_replicas,omitempty"` // those that Sentinel could promote
	Altered     []string      `json:"altered,omitempty"`         // one line for each key that is not copied exactly
	Unverified  []string      `json:"unverified_keys,omitempty"` // one line for each key that ShardStatus.Unverified counts
	Skipped     []string      `json:"skipped,omitempty"`         // the search indexes, module data and flags that are not copied, and a newer RDB version
	// Exact reports that no key was altered, and that all keys were verified after their last write.
	Exact bool `json:"exact"`
}

// An import treats an error in one of three ways. An *Error ends it. A targetLost starts it over, because the target may lack
// acknowledged writes or have applied unacknowledged ones. Any other error makes one follower reconnect to the source.
type targetLost struct{ error }

func isFatal(err error) bool {
	_, ok := errors.AsType[*session.Error](err)
	return ok
}

func isTargetLost(err error) bool {
	_, ok := errors.AsType[targetLost](err)
	return ok
}

// importer coordinates one follower for each source shard. The command's goroutine owns it.
type importer struct {
	ImportOptions
	session   *session.Session
	target    *session.Cluster
	sources   []*sourceShard
	indexes   copiedIndexes
	followers []*follower

	hasLibraries bool // the source had function libraries; immutable after PlanImport
}

// PlanImport plans to copy the Redis or Valkey server at from, or its whole cluster, into the cluster of the node at addr, and to
// follow its writes. Apply returns after the cutover.
func PlanImport(ctx context.Context, opts session.Options, addr, from string, o ImportOptions) (_ *session.Plan[Imported], err error) {
	o.MaxPause, o.Hold = cmp.Or(o.MaxPause, DefaultCutoverPause), cmp.Or(o.Hold, DefaultHold)
	if o.MaxPause < time.Millisecond || o.Hold < o.MaxPause {
		return nil, session.Errorf("", "--max-pause must be at least 1ms, and --hold at least as long")
	}
	o.MaxRecheck = cmp.Or(o.MaxRecheck, DefaultMaxRecheck)
	o.Source.SkipModuleKeys = o.Source.SkipModuleKeys || opts.SkipModuleKeys
	s := &session.Session{Options: opts}
	defer s.Disconnect()
	im := &importer{ImportOptions: o, session: s}
	if im.target, err = s.Inspect(ctx, addr, session.BusyTimeout); err != nil {
		return nil, err
	}
	existing, err := im.checkTarget(ctx)
	if err != nil {
		return nil, err
	}
	var keys int64
	if im.sources, keys, err = surveySource(ctx, &im.Source, from); err == nil {
		im.hasLibraries, err = checkLibraries(ctx, im.sources)
	}
	if err != nil {
		return nil, session.Errorf(strings.TrimSpace("Nothing was changed. "+sourceAdvice(err)), "the source cannot be imported: %v", err)
	}
	_, targets := im.target.Primaries()
	if err := im.checkTargetPermissions(ctx); err != nil {
		return nil, err
	}
	if err := im.checkRules(ctx); err != nil {
		return nil, err
	}
	warnings, err := im.checkSourcePermissions(ctx)
	if err != nil {
		return nil, err
	}
	for _, source := range im.sources {
		if err := session.OnAll(targets, func(_ int, r *session.Remote) error { return r.CheckDatabases(ctx, source.databases...) }); err != nil {
			return nil, session.Errorf("Nothing was changed.", "the source cannot be imported: %v", err)
		}
	}
	if slices.ContainsFunc(im.sources, func(source *sourceShard) bool { return source.hasBlessedKeys }) {
		if err := backup.CheckLevel(ctx, im.target, feature.Release012, "the source"); err != nil {
			return nil, err
		}
	}
	if o.CheckValues {
		unchecked, err := im.checkValues(ctx)
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, unchecked...)
	}
	plan := &session.Plan[Imported]{Session: s, Run: im.run}
	if plan.Warnings, err = im.checkLoad(ctx); err != nil {
		return nil, err
	}
	plan.Warnings = append(plan.Warnings, warnings...)
	if existing > 0 {
		if err := backup.PlanUndo(ctx, plan, im.target, &im.LoadOptions, true); err != nil {
			return nil, err
		}
	}
	if err := backup.CheckSharedLibraries(ctx, plan, im.target); err != nil {
		return nil, err
	}
	plan.Askf("Import %s from %s?", plural.Count(keys, "key"), from)
	if o.Flush {
		plan.Stepf(">>> Delete all %d keys and all function libraries in the cluster of %s.", existing, addr)
		plan.Askf("Delete %s and import %s from %s?", plural.Count(existing, "key"), plural.Count(keys, "key"), from)
	}
	plan.Stepf(">>> Copy %d keys of %d shards from %s into the cluster of %s, and follow their writes.", keys, len(im.sources), from, addr)
	plan.Stepf(">>> At the cutover, pause writes on the source and leave them paused for %v.", o.Hold)
	if err := im.planReplicaPause(ctx, plan); err != nil {
		return nil, err
	}
	plan.HoldShape(ctx, im.target)
	return plan, nil
}

const notEmptyAdvice = "Nothing was changed. To add a second server, save it with redis-cli --rdb FILE, and load that file into a database " +
	"of its own with sextant cluster restore ENTRY FILE --into-database N. A cache can instead start empty in such a database. " +
	"To replace the target's data, add --flush. " + session.FlushEffect

// checkTarget returns how many keys the target has, provided that the import may use it.
func (im *importer) checkTarget(ctx context.Context) (keys int64, err error) {
	if report := manage.Check(im.target.Seen); !report.OK() {
		return 0, session.Errorf("Nothing was changed. sextant cluster check lists the problems.", "the target is not healthy: %s", report.Problems[0])
	}
	_, rs := im.target.Primaries()
	for _, r := range rs {
		info, err := r.Info(ctx, "INFO", "server")
		if err != nil {
			return 0, fmt.Errorf("%s: INFO: %w", r.Addr, err)
		}
		if info["server_name"] != "sextant" {
			return 0, session.Errorf("Nothing was changed. Name the source with --from.", "the target %s is not a Sextant node", r.Addr)
		}
		size, err := r.TotalKeys(ctx)
		if err != nil {
			return 0, fmt.Errorf("%s: DBSIZE: %w", r.Addr, err)
		}
		libraries, err := r.Libraries(ctx)
		if err != nil {
			return 0, err
		}
		replies, err := r.Pipeline(ctx, [][]string{{"CLIENT", "LIST"}})
		switch {
		case err != nil:
			return 0, err
		case len(backup.ImportClients(replies[0])) > 0:
			return 0, session.Errorf("Nothing was changed. CLIENT LIST shows its connections as "+backup.ImportClientName+".", "another import is writing to %s", r.Addr)
		case !im.Flush && (size > 0 || len(libraries) > 0):
			return 0, session.Errorf(notEmptyAdvice, "the target is not empty: %s has %d keys and %d function libraries", r.Addr, size, len(libraries))
		}
		keys += size
	}
	return keys, nil
}

func (im *importer) run(ctx context.Context) (Imported, error) {
	existing, err := im.checkTarget(ctx) // the confirmation may have taken long
	if err == nil {
		err = im.checkTargetPermissions(ctx)
	}
	if err == nil {
		_, err = im.checkLoad(ctx)
	}
	var u *backup.Undo
	if err == nil && !im.NoUndo {
		u, err = backup.SaveUndo(ctx, im.session, im.target, im.LoadOptions, existing)
	}
	if err != nil {
		return Imported{}, err
	}
	result, err := im.attempts(ctx)
	if err == nil {
		if u != nil {
			u.Discard()
		}
		for _, f := range im.followers { // they have stopped
			result.Altered = append(result.Altered, f.altered.describeAll()...)
			result.Unverified = append(result.Unverified, f.describeUnverified()...)
		}
		result.Skipped = im.describeOmissions()
		result.Exact = len(result.Altered) == 0 && !slices.ContainsFunc(result.Shards, func(s ShardStatus) bool { return s.Unverified != 0 })
		return result, nil
	}
	advice := "There was no cutover: keep using the source. "
	if e, ok := errors.AsType[*session.Error](err); ok && e.Advice != "" {
		advice = e.Advice + "\n" + advice
	}
	altered := errors.Is(err, errAltered)
	if altered {
		im.reportAltered()
		advice = alteredAdvice + "\n" + advice
	}
	err = backup.Interruption(ctx, err)
	switch {
	case u == nil:
	case altered:
		advice = u.Keep("the copy is complete apart from those keys") + "\n" + advice
	case errors.Is(err, errCannotPause):
		advice = u.Keep("only the cutover has failed") + "\n" + advice
	default:
		advice = im.abandon(ctx, u) + "\n" + advice
	}
	return Imported{}, session.Errorf(advice+im.repeatAdvice(ctx), "the import stopped: %v", err)
}

// repeatAdvice says how to start again after a failure. It names --flush only if the command now needs it.
func (im *importer) repeatAdvice(ctx context.Context) string {
	const repeat = "To start again, repeat the command"
	if im.Flush {
		return repeat + "."
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), session.ReplyTimeout)
	defer cancel()
	_, rs := im.target.Primaries()
	for _, r := range rs {
		keys, _ := r.TotalKeys(ctx) // if this fails, the next run gives the advice
		libraries, _ := r.Libraries(ctx)
		if keys > 0 || len(libraries) > 0 {
			return repeat + " with --flush. " + session.FlushEffect
		}
	}
	return repeat + "."
}

// abandon rolls the target back, unless the operator may need the copy. It returns the advice for the operator.
func (im *importer) abandon(ctx context.Context, u *backup.Undo) (advice string) {
	probe, cancel := context.WithTimeout(context.WithoutCancel(ctx), session.ReplyTimeout)
	defer cancel()
	complete := len(im.followers) > 0
	for _, f := range im.followers {
		if f.pos.History == "" {
			complete = false
			continue
		}
		err := f.source.locate(probe)
		f.source.primary.Disconnect()
		if err != nil && !isFatal(err) {
			return u.Keep("the source " + f.status.Addr + " is unavailable, and the target may have the only copy of its keys")
		}
	}
	if complete && u.Dir == "" && errors.Is(ctx.Err(), context.Canceled) { // the operator may have switched the applications by hand
		return u.Keep("it was empty, and the copy was complete when the tool was stopped")
	}
	return u.RollBack(ctx, backup.Change{Flushed: true})
}

// attempts starts over for as long as the target may have lost writes, up to importAttempts times.
func (im *importer) attempts(ctx context.Context) (Imported, error) {
	for n := 1; ; n++ {
		result, err := im.attempt(ctx)
		if !isTargetLost(err) || n == importAttempts || session.Expired(ctx) {
			return result, err
		}
		im.report(ImportStatus{Event: fmt.Sprintf("starting over, because the target may have lost writes: %v", err)})
		recovered, err := backup.AwaitPrimaries(ctx, im.session, im.target)
		if err != nil {
			return Imported{}, err
		}
		im.target = recovered
	}
}

// attempt empties the target and runs the followers until the cutover or the first failure.
func (im *importer) attempt(ctx context.Context) (Imported, error) {
	_, rs := im.target.Primaries()
	if err := session.OnAll(rs, func(_ int, r *session.Remote) error { return resetTarget(ctx, r) }); err != nil {
		return Imported{}, err
	}
	if im.Flush {
		if err := backup.SetSearchIndexes(ctx, im.target, im.indexes.sent, true); err != nil && !backup.Unavailable(err) {
			return Imported{}, targetError(err)
		}
	}
	groups, err := im.target.KeyGroups(ctx)
	if err != nil {
		return Imported{}, targetError(err)
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	events := make(chan string, 64)
	im.followers = nil
	for _, source := range im.sources {
		f := newFollower(source, newTargetWriter(im.target, &source.slots, groups), &im.ImportOptions, events)
		im.followers = append(im.followers, f)
		running.Go(func() { fail(f.run(ctx)) })
	}
	return im.supervise(ctx, events)
}

// supervise reports progress and serves the operator's requests.
func (im *importer) supervise(ctx context.Context, events <-chan string) (Imported, error) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	requested, failures := im.AutoCutover, 0
	rechecked := make(chan struct{}, 1)
	for {
		select {
		case <-ctx.Done():
			return Imported{}, context.Cause(ctx)
		case event := <-events:
			im.report(ImportStatus{Event: event})
			continue
		case <-im.Verify:
			for _, f := range im.followers {
				f.verifyRequested.Store(true)
			}
			im.report(ImportStatus{Event: "verification requested"})
		case <-im.Cutover:
			requested, failures = true, 0
			im.report(ImportStatus{Event: "cutover requested"})
		case <-rechecked:
		case <-tick.C:
		}
		status := im.status()
		if im.indexes.refusal == nil { // after a refusal, only a cutover tries again
			if err := im.copyIndexes(ctx); err != nil {
				im.report(ImportStatus{Event: fmt.Sprintf("cannot copy the search indexes yet: %v", err)})
			}
		}
		status.CutoverRequested = requested
		im.report(status)
		if !status.Ready || !requested {
			continue
		}
		if im.startRechecks(rechecked) {
			im.report(ImportStatus{Event: fmt.Sprintf("comparing the keys that changed since their verification, for at most %v", im.MaxRecheck)})
			continue
		}
		recheckFor := im.MaxPause / recheckPauseShare
		if failures == cutoverAttempts-1 { // the comparisons may be why the pause was too long
			recheckFor = 0
		}
		result, err := im.cutover(ctx, status.Shards, recheckFor)
		if err == nil || errors.Is(err, errAltered) {
			return result, err
		}
		if ctx.Err() != nil {
			continue
		}
		failures++
		requested = failures < cutoverAttempts
		if !requested {
			im.stopRechecks()
		}
		im.report(ImportStatus{Event: fmt.Sprintf("cutover attempt %d of %d failed, the source stays in use: %v", failures, cutoverAttempts, err)})
		if !requested && im.AutoCutover {
			return Imported{}, err
		}
		tick.Reset(time.Second)
	}
}

func (im *importer) status() ImportStatus {
	status := ImportStatus{Ready: true}
	for _, f := range im.followers {
		r := f.recheck.Load()
		verifying := f.verifyRequested.Load() || r != nil && !r.settled.Load()
		shard := *f.published.Load()
		if verifying && shard.Phase == phaseReady {
			shard.Phase = phaseVerifying
		}
		status.Shards = append(status.Shards, shard)
		status.Ready = status.Ready && shard.Phase == phaseReady
	}
	if err := checkAltered(status.Shards, im.MaxAltered); err != nil {
		status.Advice = "First correct or delete the altered keys on the source, or a cutover will stop the import: " + err.Error()
	}
	return status
}

func (im *importer) report(status ImportStatus) {
	if im.Status != nil {
		im.Status(status)
	}
}
