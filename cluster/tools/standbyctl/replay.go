package standbyctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/redo"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/standbyclient"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// recordSteps is the distance between the first steps of two records, so that skipping a record needs no knowledge of its steps.
const recordSteps = 1 << 32

// ownGeneration reports that the log continues with a generation of the standby itself.
type ownGeneration int64

func (g ownGeneration) Error() string {
	return fmt.Sprintf("the promotion of this cluster to generation %d is incomplete", int64(g))
}

// standbyReplay applies a base and the log to a standby. One goroutine owns it, and closes it after an error.
type standbyReplay struct {
	*standbyclient.Target
	cluster *session.Cluster
	log     archive.Log
	options backup.RestoreOptions
	warn    func(string)

	replayer *redo.Replayer // nil before the first command
	previous archive.Header // of the object at.Seq, once it has been read
	withheld []archive.Item // the active cluster's maxmemory while the keys do not fit under it, or nil
}

// checkReplayPermissions checks that the user may apply a log.
func checkReplayPermissions(ctx context.Context, c *session.Cluster, more ...string) error {
	_, rs := c.Primaries()
	// A batch needs the permission for FLUSHALL, but not the command.
	return session.CheckPermissions(ctx, rs, append(more, "cluster|standby", "command|getkeysandflags", session.IfPresent("function|list"), session.IfPresent("flushall"))...)
}

func openReplay(ctx context.Context, c *session.Cluster, role standby.Role, log archive.Log, o backup.RestoreOptions, warn func(string)) (*standbyReplay, error) {
	t, err := standbyclient.Open(ctx, c, role)
	o.ReplaceUsers = !o.SkipUsers // a revoked password must not return with a promotion
	return &standbyReplay{Target: t, cluster: c, log: log, options: o, warn: warn}, err
}

// loadBase replaces the keys of the slots that lack the base. Each key is one step.
func (r *standbyReplay) loadBase(ctx context.Context, from *archive.Header, contents *archive.Contents, progress func(done, total int64)) error {
	all := &standby.Flush{DB: archive.AllDatabases}
	all.Slots.AddRange(slot.Range{Last: slot.Count - 1})
	r.At = standby.Position{}
	err := r.Flush(ctx, all)
	if err == nil {
		err = r.addGroups(ctx, contents.KeyGroups)
	}
	if err == nil {
		err = r.applyState(ctx, from, contents, contents.Shared, contents.Libraries, contents.Indexes.Encode())
	}
	if err != nil {
		return err
	}
	var keys backup.Restorer
	err = contents.EachKey(ctx, func(_ slot.Slot, rec *rdb.Record) error {
		progress(r.At.Step, contents.Keys+contents.InTransit)
		return r.Queue(ctx, r.Groups.Of(rec.Key), rec.DB, keys.Command(rec))
	})
	if err != nil {
		return err
	}
	r.At = r.Role.Start
	return cmp.Or(r.Advance(ctx, r.Lanes...), r.Wait())
}

// catchUp applies the log up to the object last. verified, if set, provides the objects that it has downloaded.
func (r *standbyReplay) catchUp(ctx context.Context, verified *archive.Point, last int64) (err error) {
	if r.At.Seq == 0 {
		return standbyclient.ErrLoading
	} else if r.previous.Seq != r.At.Seq {
		if r.previous, err = r.log.Header(ctx, r.At.Seq); err != nil {
			return err
		} else if r.previous.Hash != r.At.Hash {
			return &archive.ObjectError{Seq: r.At.Seq, Defect: archive.Foreign, Cause: errors.New("the standby has applied another object with that number")}
		}
	}
	from := r.At.Seq
	for o, err := range verified.After(ctx, r.log, r.previous, last) {
		switch {
		case err != nil:
		case o.Kind != archive.Seal && o.Cluster == r.Role.Cluster && o.Generation > r.Role.Generation:
			err = ownGeneration(o.Generation)
		case o.Kind == archive.Start:
			err = &archive.GapError{After: r.previous.Tick, Reason: o.Reason}
		default:
			err = r.applyObject(ctx, o)
		}
		if err != nil {
			return cmp.Or(r.Wait(), err)
		}
	}
	if err := r.Wait(); err != nil || r.At.Seq == from {
		return err
	}
	return r.applyWithheldLimit(ctx)
}

func (r *standbyReplay) applyObject(ctx context.Context, o *archive.Object) error {
	applied, first := r.At.Step, int64(0)
	err := o.Each(func(rec *archive.Record) (err error) {
		first += recordSteps
		r.At.Step = first
		switch {
		case first+recordSteps <= applied, rec.Tick.End().UnixMilli() <= r.Role.Start.TimeMs:
			return nil
		case rec.State != nil:
			return r.applyState(ctx, &o.Header, nil, rec.State.Shared, rec.State.LibrariesByName(), rec.State.Indexes)
		case rec.KeyGroups != nil:
			return r.addGroups(ctx, rec.KeyGroups.Groups)
		case rec.Flush != nil:
			f := &standby.Flush{DB: rec.Flush.DB, Groups: rec.Flush.Groups}
			f.Slots.Set = rec.Flush.SlotSet()
			return r.Flush(ctx, f)
		case r.replayer == nil:
			if r.replayer, err = redo.New(ctx, r.Target, r.Groups); err != nil {
				return err
			}
		}
		return r.replayer.Apply(ctx, rec.DB, rec.Argv)
	})
	if err != nil {
		return err
	}
	r.previous, r.At = o.Header, standbyclient.PositionAfter(&o.Header)
	return r.Advance(ctx, r.Lanes...)
}

// applyState is one step, which can be repeated. What belongs to the whole cluster is not applied again for a shard that lags.
// See withoutTightLimit for object and base.
func (r *standbyReplay) applyState(ctx context.Context, object *archive.Header, base *archive.Contents, items []archive.Item, libraries map[string]string, indexes []byte) error {
	behind, err := r.Barrier(ctx)
	for _, l := range behind {
		if err == nil {
			err = r.setLibraries(ctx, l, libraries)
		}
	}
	if err == nil && len(behind) == len(r.Lanes) && indexes != nil {
		at := standby.Encode(standby.Batch{Role: r.Role, To: r.At})
		err = r.tolerate(behind[0].Remote.Do(ctx, "CLUSTER", "STANDBY", "INDEXES", string(at), string(indexes)))
	}
	if err != nil || len(behind) < len(r.Lanes) {
		return err
	}
	return r.applyShared(ctx, items, object, base)
}

// applyShared applies the users and settings that the options select.
func (r *standbyReplay) applyShared(ctx context.Context, items []archive.Item, object *archive.Header, base *archive.Contents) error {
	if len(items) == 0 {
		return nil
	}
	target, err := backup.ReadSharedTarget(ctx, r.cluster)
	if err == nil {
		change := target.Plan(items, r.options)
		for _, warning := range change.Warnings {
			r.warn(warning)
		}
		if change.Items, err = r.withoutTightLimit(ctx, change.Items, object, base, target.Shares(limitKey)); err == nil {
			err = change.Send(ctx, r.cluster, "APPLY")
		}
	}
	return r.tolerate(err)
}

// addGroups is one step. Keys may change their slots only while all slots are at the same position.
func (r *standbyReplay) addGroups(ctx context.Context, groups *slot.Groups) error {
	behind, err := r.Barrier(ctx)
	if err != nil || len(behind) < len(r.Lanes) {
		return err
	}
	for _, line := range keygroup.Missing(r.Groups, groups) {
		if err := r.tolerate(backup.AddKeyGroups(ctx, r.cluster, []string{line})); err != nil {
			return err
		}
	}
	if groups, err = r.cluster.KeyGroups(ctx); err != nil {
		return err
	} else if !groups.Equal(r.Groups) {
		r.Groups, r.replayer = groups, nil
	}
	return nil
}

// tolerate turns a refusal into a warning, because the keys matter more than a user or a key group.
func (r *standbyReplay) tolerate(err error) error {
	if session.ErrorCode(err) != "ERR" && !backup.Unavailable(err) {
		return err
	}
	r.warn("the standby lacks a user, setting, search index or key group of the archive: " + err.Error())
	return nil
}

func (r *standbyReplay) setLibraries(ctx context.Context, l *standbyclient.Lane, want map[string]string) error {
	have, err := l.Remote.Libraries(ctx)
	if err != nil || maps.Equal(have, want) {
		return err
	}
	names := maps.Clone(have)
	maps.Copy(names, want)
	r.Add(l, 0, []string{"FUNCTION", "FLUSH"})
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if have[name] != want[name] { // a shared library would return with the next restart
			if err := l.Remote.Do(ctx, "SHAREDSTATE", "RELEASE", "LIBRARY", name); err != nil {
				return err
			}
		}
		if want[name] != "" {
			r.Add(l, 0, []string{"FUNCTION", "LOAD", want[name]})
		}
	}
	return l.Run(ctx, r.Batch(l, l.At))
}

// checkPositions fails if the role, the owners or the positions have changed. REQUIRES: no batch is in flight.
func (r *standbyReplay) checkPositions(ctx context.Context) error {
	lanes, roles, err := standbyclient.Survey(ctx, r.cluster)
	if err == nil && (roles[0] != r.Role || !slices.EqualFunc(lanes, r.Lanes, func(a, b *standbyclient.Lane) bool { return a.Span == b.Span })) {
		return standby.ErrMoved
	}
	return err
}
