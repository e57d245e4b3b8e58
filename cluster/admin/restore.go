package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/store/rdb"
)

// RestoreOptions allow a restore into a cluster that is not empty.
type RestoreOptions struct {
	Replace bool // overwrite the keys and libraries that the backup has, and keep the others
	Flush   bool // delete all keys and libraries first
	LoadOptions
	Wait time.Duration // how long to wait for the cluster to be reachable and healthy; 0 means not at all
	// Once records the finished restore in the cluster, and skips the restore if the cluster has such a record.
	Once bool

	// By default, a restore adds the backup's shared users that the cluster lacks, and changes no setting.
	SkipUsers    bool
	ReplaceUsers bool // also overwrite or delete the users that differ from the backup
	Settings     bool // apply the backup's shared settings

	// Time or Latest selects a point in a continuous archive.
	Time   time.Time
	Latest bool
	point  *archive.Point

	// AcceptGap lets a standby load a much smaller base after the gap with this number.
	AcceptGap int64
}

// Restored is the result of a restore.
type Restored struct {
	Keys      int64   `json:"keys"`
	Expired   int64   `json:"expired"`           // keys whose expiry time had passed; not counted in Keys
	Evicted   int64   `json:"evicted,omitempty"` // keys that the nodes evicted, with IgnoreCapacity; not counted in Keys
	Libraries int     `json:"libraries"`
	Seconds   float64 `json:"seconds"`
	Users     int     `json:"users,omitempty"`
	Settings  int     `json:"settings,omitempty"`
	// Time is the restored point of a continuous archive. Keys then includes those that have expired since.
	Time time.Time `json:"time,omitzero"`
	// Skipped reports that nothing was changed, because of RestoreOptions.Once.
	Skipped bool `json:"skipped,omitempty"`
}

// PlanRestore verifies the backup at path and plans to load it into the cluster of the node at addr.
func PlanRestore(ctx context.Context, opts Options, addr, path string, o RestoreOptions) (*Plan[Restored], error) {
	s := &session{Options: opts}
	defer s.disconnect()
	waitEnd := time.Now().Add(o.Wait)
	c, err := s.awaitTarget(ctx, addr, o.Wait)
	if err != nil {
		return nil, err
	}
	if done, err := s.alreadyRestored(ctx, c, o, time.Until(waitEnd)); err != nil { // first, because the backup may no longer exist
		return nil, err
	} else if done {
		return &Plan[Restored]{session: s, apply: func(context.Context) (Restored, error) { return Restored{Skipped: true}, nil }}, nil
	}
	point, contents, info, err := s.openSource(ctx, path, o)
	if err != nil {
		return nil, err
	}
	o.point = point
	s.disconnect() // idle connections may have timed out during the verification
	if c, err = s.refresh(ctx, c, busyTimeout); err != nil {
		return nil, err
	}
	existing, warnings, err := o.preflight(ctx, c, contents)
	if err != nil {
		return nil, err
	}
	state, err := o.planShared(ctx, c, contents.Shared)
	if err != nil {
		return nil, err
	}
	plan := &Plan[Restored]{session: s, Warnings: slices.Concat(info.Warnings, warnings, state.warnings)}
	if o.Flush || len(contents.Libraries) > 0 {
		if err := plan.checkSharedLibraries(ctx, c); err != nil {
			return nil, err
		}
	}
	if existing > 0 {
		if err := plan.planUndo(ctx, c, &o.LoadOptions); err != nil {
			return nil, err
		}
	}
	if o.Flush {
		plan.stepf(">>> Delete all %d keys and all function libraries in the cluster of %s.", existing, addr)
	} else if existing > 0 {
		plan.warnf("the cluster has %d keys; those that are also in the backup will be overwritten", existing)
	}
	groups, err := plan.planKeyGroups(ctx, c, contents.KeyGroups, existing > 0 && !o.Flush)
	if err != nil {
		return nil, err
	}
	if !info.Time.IsZero() {
		path += " (taken " + info.Time.Format(time.RFC3339) + ")"
	}
	plan.stepf(">>> Load %d keys and %d function libraries from %s into the cluster of %s.", info.Keys, info.Libraries, path, addr)
	if err := plan.planIndexes(ctx, c, contents); err != nil {
		return nil, err
	}
	if point != nil {
		plan.stepf(">>> Replay %d changes from the log, up to %v.", point.Records, point.Tick)
	}
	if len(state.items) > 0 {
		plan.stepf(">>> Restore %s.", describeItems(state.items))
	}
	plan.apply = func(ctx context.Context) (Restored, error) {
		c, err := s.refresh(ctx, c, busyTimeout) // the confirmation may have taken long
		if err != nil {
			return Restored{}, err
		}
		if done, err := s.alreadyRestored(ctx, c, o, busyTimeout); err != nil || done {
			return Restored{Skipped: done}, err
		}
		if existing, _, err = o.preflight(ctx, c, contents); err != nil {
			return Restored{}, err
		}
		result, err := s.restoreOrRollBack(ctx, c, contents, groups, o, existing)
		if err != nil {
			return result, err
		}
		recordErr := s.recordRestore(ctx, c, o) // first, because clients may write from now on
		repeat := "See SHAREDSTATE LIST. Remove the cause, then repeat the command"
		if recordErr != nil {
			repeat = "The restore is not recorded either, so another run with --once would overwrite newer writes. " + repeat
		} else if o.Once {
			repeat = "Later runs with --once do nothing, and one without it overwrites newer writes. " + repeat + " without --once and"
		}
		// Last, so that a rollback has nothing to undo here, and restored users never see partial data.
		if err := replaceSharedLibraries(ctx, c, contents.Libraries, o.Flush); err != nil {
			return result, Errorf(repeat+" with --replace or --flush.", "the keys are restored, but replacing the shared function libraries failed: %v", err)
		}
		if err := s.applyShared(ctx, c, o, contents.Shared, state); err != nil {
			return result, Errorf(repeat+" with --replace.", "the keys are restored, but restoring the users and settings failed: %v", err)
		}
		result.Users, result.Settings = countItems(state.items)
		return result, recordErr
	}
	return plan, nil
}

// awaitTarget polls until the cluster is healthy. After wait, it returns the last result, even if that is an unhealthy cluster.
func (s *session) awaitTarget(ctx context.Context, addr string, wait time.Duration) (*cluster, error) {
	for end := time.Now().Add(wait); ; {
		c, err := s.inspect(ctx, addr, busyTimeout)
		if err == nil && manage.Check(c.seen).OK() || !time.Now().Before(end) {
			return c, err
		}
		s.disconnect()
		s.progress("waiting for a healthy cluster", 0, 1)
		select {
		case <-ctx.Done():
			return nil, interruption(ctx, ctx.Err())
		case <-time.After(time.Second):
		}
	}
}

func (s *session) restoreOrRollBack(ctx context.Context, c *cluster, contents *archive.Contents, groups []string, o RestoreOptions, existing int64) (Restored, error) {
	var u *undo
	if !o.NoUndo {
		var err error
		if u, err = s.saveUndo(ctx, c, o.LoadOptions, existing); err != nil {
			return Restored{}, err
		}
		s.disconnect() // idle connections may have timed out during the copy
	}
	var result Restored
	done := change{}
	err := restoreLibraries(ctx, c, contents, o.Flush) // first, because a node may reject one
	if err == nil {
		err = c.setSearchIndexes(ctx, contents.Indexes, o.Flush)
	}
	if err == nil {
		var l restorer
		result, err = s.restoreKeys(ctx, c, contents, groups, o, &l)
		done = change{flushed: o.Flush || o.point != nil, written: contents, sent: l.keys.Load()}
	}
	if err == nil {
		err = o.checkEvictions(result, existing)
	}
	switch {
	case err != nil && u != nil:
		return Restored{}, Errorf(u.rollBack(ctx, done), "%v", interruption(ctx, err))
	case err != nil:
		return Restored{}, Errorf("The cluster may hold part of the backup. Remove the cause, then repeat the command with --replace or --flush.",
			"%v", interruption(ctx, err))
	case u != nil:
		u.discard()
	}
	return result, nil
}

// checkEvictions decides whether a restore stands although the nodes evicted keys, as they do for the backup of a full cache.
// A cluster that had keys before gives them up only for at least nine tenths of the backup.
func (o RestoreOptions) checkEvictions(r Restored, existing int64) error {
	switch acceptable := existing == 0 || o.Flush && r.Keys >= 9*r.Evicted; {
	case r.Evicted > 0 && o.point != nil: // later writes would rebuild a part of an evicted value
	case r.Evicted == 0 || acceptable && o.IgnoreCapacity:
		return nil
	case acceptable:
		return fmt.Errorf("the nodes evicted %d keys during the restore: raise maxmemory, or add --ignore-capacity to accept evictions", r.Evicted)
	}
	return fmt.Errorf("the nodes evicted %d keys during the restore: maxmemory is too low", r.Evicted)
}

// preflight checks that the cluster can take the backup, and returns how many keys it has now.
func (o RestoreOptions) preflight(ctx context.Context, c *cluster, contents *archive.Contents) (keys int64, warnings []string, err error) {
	if keys, err = o.checkTarget(ctx, c, contents); err != nil {
		return 0, nil, err
	}
	if err := sizeForTarget(ctx, c, contents, keys > 0 && !o.Flush); err != nil {
		return 0, nil, err
	}
	check := loadCheck{LoadOptions: o.LoadOptions, sizes: (*manage.SlotLoads)(&contents.SlotBytes), unsaved: contents.Unsaved(), flush: o.Flush}
	check.savings = (*manage.SlotLoads)(&contents.SlotSavings)
	check.nextMax, check.advice = o.restoredMaxmemory(contents.Shared), limitsAdvice(contents.Shared)
	if o.Replace && keys > 0 {
		check.overwritten = func(ctx context.Context, c *cluster) ([]int64, error) {
			return sendPerKey(ctx, c, contents, func(rec *rdb.Record) []string { return []string{"MEMORY", "USAGE", string(rec.Key)} })
		}
	}
	warnings, err = check.run(ctx, c)
	return keys, warnings, err
}

// checkTarget checks the cluster's health, limits and contents.
func (o RestoreOptions) checkTarget(ctx context.Context, c *cluster, contents *archive.Contents) (keys int64, err error) {
	if report := manage.Check(c.seen); !report.OK() {
		return 0, Errorf("Nothing was changed. sextant cluster check lists the problems.", "the cluster is not healthy: %s", report.Problems[0])
	}
	notEmpty := "Nothing was changed. Add --flush to empty the cluster first, or --replace to overwrite only what the backup has."
	if o.point != nil {
		notEmpty = "Nothing was changed. Add --flush to empty the cluster first."
	}
	_, primaries := c.primaries()
	for _, r := range primaries {
		size, err := r.totalKeys(ctx)
		if err != nil {
			return 0, fmt.Errorf("%s: DBSIZE: %w", r.addr, err)
		}
		keys += size
		if err := r.checkDatabases(ctx, slices.Sorted(maps.Keys(contents.Databases))...); err != nil {
			return 0, Errorf("Nothing was changed.", "the cluster cannot take the backup: %v", err)
		}
		for _, name := range []string{"proto-max-bulk-len", "client-query-buffer-limit"} {
			if limit, err := strconv.ParseInt(r.setting(ctx, name), 10, 64); err == nil && contents.Largest > limit {
				return 0, Errorf("Nothing was changed. Raise "+name+" on all nodes."+limitsAdvice(contents.Shared),
					"the backup has a value of %d bytes, but %s accepts only %d", contents.Largest, r.addr, limit)
			}
		}
		if o.point != nil {
			if err := checkReplayable(ctx, r); err != nil {
				return 0, Errorf("Nothing was changed.", "%s cannot replay the log: %v", r.addr, err)
			}
		}
		if o.Flush || o.Replace || len(contents.Libraries) == 0 {
			continue
		}
		libraries, err := r.libraries(ctx)
		if err != nil {
			return 0, err
		}
		for name, code := range libraries {
			if saved, ok := contents.Libraries[name]; ok && saved != code {
				return 0, Errorf(notEmpty, "%s has a different version of function library %q", r.addr, name)
			}
		}
	}
	if keys > 0 && !o.Flush && !o.Replace {
		return 0, Errorf(notEmpty, "the cluster is not empty: it has %d keys", keys)
	}
	return keys, nil
}

// onPrimaries runs a command that may take long on every primary.
func onPrimaries(ctx context.Context, c *cluster, argv ...string) error {
	_, rs := c.primaries()
	return onAll(rs, func(_ int, r *remote) error {
		if _, err := r.call(ctx, loadTimeout, argv...); err != nil {
			return fmt.Errorf("%s: %w", argv[0], err)
		}
		return nil
	})
}

func restoreLibraries(ctx context.Context, c *cluster, contents *archive.Contents, flush bool) error {
	if flush {
		if err := onPrimaries(ctx, c, "FUNCTION", "FLUSH"); err != nil {
			return err
		}
	}
	for _, code := range contents.Libraries {
		if err := onPrimaries(ctx, c, "FUNCTION", "LOAD", "REPLACE", code); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) restoreKeys(ctx context.Context, c *cluster, contents *archive.Contents, groups []string, o RestoreOptions, l *restorer) (Restored, error) {
	began := time.Now()
	_, rs := c.primaries()
	if o.Flush {
		if err := onPrimaries(ctx, c, "FLUSHALL", "SYNC"); err != nil {
			return Restored{}, err
		}
	}
	if err := addKeyGroups(ctx, c, groups); err != nil {
		return Restored{}, err
	}
	before := make([]map[string]string, len(rs))
	err := onAll(rs, func(i int, r *remote) (err error) {
		if before[i], err = r.info(ctx, "INFO"); err == nil && o.point != nil {
			err = r.do(ctx, "CLIENT", "IMPORT-STREAM") // the log may extend the life of a key that has expired in the base
		}
		return err
	})
	if err != nil {
		return Restored{}, err
	}
	report := func() { s.progress("restoring keys", int(l.keys.Load()), int(contents.Keys+contents.InTransit)) }
	err = reporting(report, func() error {
		_, err := sendPerKey(ctx, c, contents, l.command)
		return err
	})
	if err == nil && o.point != nil {
		err = s.replayLog(ctx, c, o.point)
	}
	if err != nil {
		return Restored{}, err
	}
	s.progress("waiting for replicas", 0, len(rs))
	var evicted, keys atomic.Int64
	err = onAll(rs, func(i int, r *remote) error {
		n, err := confirmRestore(ctx, r, before[i])
		if evicted.Add(n); err == nil && o.point != nil {
			n, err = r.totalKeys(ctx)
			keys.Add(n)
		}
		return err
	})
	result := Restored{
		Keys: max(l.keys.Load()-l.expired-evicted.Load(), 0), Expired: l.expired, Evicted: evicted.Load(),
		Libraries: len(contents.Libraries), Seconds: time.Since(began).Seconds(),
	}
	if o.point != nil {
		result.Keys, result.Expired, result.Time = keys.Load(), 0, o.point.Tick.End()
	}
	return result, err
}

// confirmRestore waits until a primary's healthy replicas have all that r has written, and returns how many keys it has evicted.
// before is its INFO from the start.
func confirmRestore(ctx context.Context, r *remote, before vitals) (evicted int64, err error) {
	if err := awaitReplicas(ctx, r); err != nil {
		return 0, err
	}
	after, err := r.info(ctx, "INFO")
	switch evicted = vitals(after).number("evicted_keys") - before.number("evicted_keys"); {
	case err != nil:
		return 0, err
	case after["role"] != "master" || after["master_replid2"] != before["master_replid2"]:
		return 0, errors.New("its shard failed over during the restore")
	case evicted < 0:
		return 0, errors.New("its statistics were reset during the restore, so its evictions are unknown")
	}
	return evicted, nil
}
