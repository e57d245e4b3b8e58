package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/cluster/internal/recovery/standby"
	"github.com/sextantdb/sextant/cluster/internal/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/internal/tools/redo"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// recordSteps is the distance between the first steps of two records, so that skipping a record needs no knowledge of its steps.
const recordSteps = 1 << 32

var errLoading = errors.New("the standby has not loaded its base yet")

// ownGeneration reports that the log continues with a generation of the standby itself.
type ownGeneration int64

func (g ownGeneration) Error() string {
	return fmt.Sprintf("the promotion of this cluster to generation %d is incomplete", int64(g))
}

// standbyReplay applies a base and the log to a standby. One goroutine owns it, and closes it after an error.
type standbyReplay struct {
	*standbyTarget
	cluster *cluster
	log     archive.Log
	options RestoreOptions
	warn    func(string)

	replayer *redo.Replayer // nil before the first command
	previous archive.Header // of the object at.Seq, once it has been read
}

func openReplay(ctx context.Context, c *cluster, role standby.Role, log archive.Log, o RestoreOptions, warn func(string)) (*standbyReplay, error) {
	t, err := openStandby(ctx, c, role)
	o.ReplaceUsers = !o.SkipUsers // a revoked password must not return with a promotion
	return &standbyReplay{standbyTarget: t, cluster: c, log: log, options: o, warn: warn}, err
}

// loadBase replaces the keys of the slots that lack the base. Each key is one step.
func (r *standbyReplay) loadBase(ctx context.Context, contents *archive.Contents, progress func(done, total int64)) error {
	all := &standby.Flush{DB: archive.AllDatabases}
	all.Slots.AddRange(slot.Range{Last: slot.Count - 1})
	r.at = standby.Position{}
	err := r.flush(ctx, all)
	if err == nil {
		err = r.addGroups(ctx, contents.KeyGroups)
	}
	if err == nil {
		err = r.applyState(ctx, contents.Shared, contents.Libraries, contents.Indexes.Encode())
	}
	if err != nil {
		return err
	}
	var keys restorer
	err = contents.EachKey(ctx, func(_ slot.Slot, rec *rdb.Record) error {
		progress(r.at.Step, contents.Keys+contents.InTransit)
		return r.Queue(ctx, r.groups.Of(rec.Key), rec.DB, keys.command(rec))
	})
	if err != nil {
		return err
	}
	r.at = r.role.Start
	return cmp.Or(r.advance(ctx, r.lanes...), r.wait())
}

// catchUp applies the log up to the object last.
func (r *standbyReplay) catchUp(ctx context.Context, last int64) (err error) {
	if r.at.Seq == 0 {
		return errLoading
	} else if r.previous.Seq != r.at.Seq {
		if r.previous, err = r.log.Header(ctx, r.at.Seq); err != nil {
			return err
		} else if r.previous.Hash != r.at.Hash {
			return &archive.ObjectError{Seq: r.at.Seq, Defect: archive.Foreign, Cause: errors.New("the standby has applied another object with that number")}
		}
	}
	for o, err := range r.log.After(ctx, r.previous, last) {
		switch {
		case err != nil:
		case o.Kind == archive.Start:
			err = &archive.GapError{After: r.previous.Tick, Reason: o.Reason}
		case o.Kind != archive.Seal && o.Cluster == r.role.Cluster && o.Generation > r.role.Generation:
			err = ownGeneration(o.Generation)
		default:
			err = r.applyObject(ctx, o)
		}
		if err != nil {
			return cmp.Or(r.wait(), err)
		}
	}
	return r.wait()
}

func (r *standbyReplay) applyObject(ctx context.Context, o *archive.Object) error {
	applied, first := r.at.Step, int64(0)
	err := o.Each(func(rec *archive.Record) (err error) {
		first += recordSteps
		switch r.at.Step = first; {
		case first+recordSteps <= applied, rec.Tick.End().UnixMilli() <= r.role.Start.TimeMs:
			return nil
		case rec.State != nil:
			return r.applyState(ctx, rec.State.Shared, rec.State.LibrariesByName(), rec.State.Indexes)
		case rec.KeyGroups != nil:
			return r.addGroups(ctx, rec.KeyGroups.Groups)
		case rec.Flush != nil:
			f := &standby.Flush{DB: rec.Flush.DB, Groups: rec.Flush.Groups}
			f.Slots.Set = rec.Flush.SlotSet()
			return r.flush(ctx, f)
		case r.replayer == nil:
			if r.replayer, err = redo.New(ctx, r.standbyTarget, r.groups); err != nil {
				return err
			}
		}
		return r.replayer.Apply(ctx, rec.DB, rec.Argv)
	})
	if err != nil {
		return err
	}
	r.previous, r.at = o.Header, positionAfter(&o.Header)
	return r.advance(ctx, r.lanes...)
}

// applyState is one step, which can be repeated. What belongs to the whole cluster is not applied again for a shard that lags.
func (r *standbyReplay) applyState(ctx context.Context, items []archive.Item, libraries map[string]string, indexes []byte) error {
	behind, err := r.barrier(ctx)
	for _, l := range behind {
		if err == nil {
			err = r.setLibraries(ctx, l, libraries)
		}
	}
	if err == nil && len(behind) == len(r.lanes) && indexes != nil {
		at := standby.Encode(standby.Batch{Role: r.role, To: r.at})
		err = r.tolerate(behind[0].remote.do(ctx, "CLUSTER", "STANDBY", "INDEXES", string(at), string(indexes)))
	}
	if err != nil || len(behind) < len(r.lanes) || len(items) == 0 {
		return err
	}
	target, err := readSharedTarget(ctx, r.cluster)
	if err == nil {
		change := target.plan(items, r.options)
		for _, warning := range change.warnings {
			r.warn(warning)
		}
		err = change.send(ctx, r.cluster, "APPLY")
	}
	return r.tolerate(err)
}

// addGroups is one step. Keys may change their slots only while all slots are at the same position.
func (r *standbyReplay) addGroups(ctx context.Context, groups *slot.Groups) error {
	behind, err := r.barrier(ctx)
	if err != nil || len(behind) < len(r.lanes) {
		return err
	}
	for _, line := range keygroup.Missing(r.groups, groups) {
		if err := r.tolerate(addKeyGroups(ctx, r.cluster, []string{line})); err != nil {
			return err
		}
	}
	if groups, err = r.cluster.keyGroups(ctx); err != nil {
		return err
	} else if !groups.Equal(r.groups) {
		r.groups, r.replayer = groups, nil
	}
	return nil
}

// tolerate turns a refusal into a warning, because the keys matter more than a user or a key group.
func (r *standbyReplay) tolerate(err error) error {
	if errorCode(err) != "ERR" && !unavailable(err) {
		return err
	}
	r.warn("the standby lacks a user, setting, search index or key group of the archive: " + err.Error())
	return nil
}

func (r *standbyReplay) setLibraries(ctx context.Context, l *standbyLane, want map[string]string) error {
	have, err := l.remote.libraries(ctx)
	if err != nil || maps.Equal(have, want) {
		return err
	}
	names := maps.Clone(have)
	maps.Copy(names, want)
	l.payload.Add(r.at.Step, 0, []string{"FUNCTION", "FLUSH"})
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if have[name] != want[name] { // a shared library would return with the next restart
			if err := l.remote.do(ctx, "SHAREDSTATE", "RELEASE", "LIBRARY", name); err != nil {
				return err
			}
		}
		if want[name] != "" {
			l.payload.Add(r.at.Step, 0, []string{"FUNCTION", "LOAD", want[name]})
		}
	}
	return l.run(ctx, r.batch(l, l.At))
}

// checkPositions fails if the role, the owners or the positions have changed. REQUIRES: no batch is in flight.
func (r *standbyReplay) checkPositions(ctx context.Context) error {
	lanes, roles, err := surveyStandby(ctx, r.cluster)
	if err == nil && (roles[0] != r.role || !slices.EqualFunc(lanes, r.lanes, func(a, b *standbyLane) bool { return a.Span == b.Span })) {
		return standby.ErrMoved
	}
	return err
}
