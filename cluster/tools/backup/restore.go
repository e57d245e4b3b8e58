package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/plural"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/writer"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// RestoreOptions allow a restore into a cluster that is not empty.
type RestoreOptions struct {
	Replace bool // overwrite the keys and libraries that the backup has, and keep the others
	Flush   bool // delete all keys and libraries first
	// LostSlots, if not empty, limits the restore to the keys of these slots. Without Replace, it overwrites nothing.
	LostSlots slot.Set
	// ListExisting names a file for the keys that Restored.Existing counts. The plan writes it, and the restore writes it again.
	ListExisting string
	// IntoDatabase, if set, receives the keys of a backup that uses only one database. Other databases may have keys, and stay as they are.
	IntoDatabase *int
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
	Keys    int64 `json:"keys"`
	Expired int64 `json:"expired"`           // keys whose expiry time had passed; not counted in Keys
	Evicted int64 `json:"evicted,omitempty"` // keys that the nodes evicted, from cache databases or with IgnoreCapacity; not counted in Keys
	// Existing counts the keys of LostSlots that the cluster already had. They are counted in Keys only if Replace overwrote them.
	Existing  int64   `json:"existing,omitempty"`
	Libraries int     `json:"libraries"`
	Seconds   float64 `json:"seconds"`
	Users     int     `json:"users,omitempty"`
	Settings  int     `json:"settings,omitempty"`
	// Time is the restored point of a continuous archive. Keys then includes those that have expired since.
	Time time.Time `json:"time,omitzero"`
	// Skipped reports that nothing was changed, because of RestoreOptions.Once.
	Skipped bool `json:"skipped,omitempty"`
	// FullShards counts the primaries that the restore has left above maxmemory, so that they refuse writes.
	FullShards int `json:"full_shards,omitempty"`
	// Inexact reports that Keys is a lower bound and Evicted an upper bound, because counting failed, for example without +exists.
	Inexact bool `json:"inexact,omitempty"`

	evictedFromCaches int64 // the part of Evicted that was in cache databases
}

// PlanRestore verifies the backup at path and plans to load it into the cluster of the node at addr.
func PlanRestore(ctx context.Context, opts session.Options, addr, path string, o RestoreOptions) (*session.Plan[Restored], error) {
	if err := cmp.Or(o.checkInto(), o.checkRefill()); err != nil {
		return nil, err
	}
	s := &session.Session{Options: opts}
	defer s.Disconnect()
	waitEnd := time.Now().Add(o.Wait)
	c, err := AwaitTarget(ctx, s, addr, o.Wait)
	if err != nil {
		return nil, err
	}
	if done, err := alreadyRestored(ctx, s, c, o, time.Until(waitEnd)); err != nil { // first, because the backup may no longer exist
		return nil, err
	} else if done {
		return &session.Plan[Restored]{Session: s, Run: func(context.Context) (Restored, error) { return Restored{Skipped: true}, nil }}, nil
	}
	point, contents, info, err := openSource(ctx, s, path, o)
	if err != nil {
		return nil, err
	}
	if err := o.redirect(contents); err != nil {
		return nil, err
	}
	o.point = point
	s.Disconnect() // idle connections may have timed out during the verification
	if c, err = s.Refresh(ctx, c, session.BusyTimeout); err != nil {
		return nil, err
	}
	if o.refills() {
		if contents, err = o.lostKeys(ctx, s, c, contents); err != nil {
			return nil, err
		}
		info.Keys, info.Libraries, o.NoUndo = contents.Keys, 0, true // a rollback would revert the clients' writes
	}
	existing, warnings, err := PreflightRestore(ctx, o, c, contents)
	if err != nil {
		return nil, err
	}
	atRisk, err := o.keysAtRisk(ctx, c, existing)
	if err != nil {
		return nil, err
	}
	state, err := o.planShared(ctx, c, contents.Shared)
	if err != nil {
		return nil, err
	}
	plan := &session.Plan[Restored]{Session: s, Warnings: slices.Concat(info.Warnings, warnings, state.Warnings)}
	if skipped := contents.SkippedSeries(); skipped > 0 {
		info.Keys -= skipped
		plan.Warnf("%s", contents.DescribeSkippedSeries())
	}
	if o.Flush || len(contents.Libraries) > 0 {
		if err := CheckSharedLibraries(ctx, plan, c); err != nil {
			return nil, err
		}
	}
	if atRisk > 0 {
		if err := PlanUndo(ctx, plan, c, &o.LoadOptions, o.Flush || point != nil); err != nil {
			return nil, err
		}
	}
	if o.Flush {
		plan.Stepf(">>> Delete all %d keys and all function libraries in the cluster of %s.", existing, addr)
	} else if o.refills() {
		if err := o.planRefill(ctx, plan, c, contents); err != nil {
			return nil, err
		}
	} else if atRisk > 0 && o.IntoDatabase != nil {
		plan.Warnf("%s has %d keys; those that are also in the backup will be overwritten", o.scope(), atRisk)
	} else if atRisk > 0 {
		plan.Warnf("the cluster has %d keys; those that are also in the backup will be overwritten. To restore only a lost shard, use --lost-slots", existing)
	}
	if existing > 0 {
		o.warnOfProtectedDatabase(ctx, plan, c, contents)
	}
	plan.Question = o.question(atRisk, info.Keys, info.Time)
	groups, err := planKeyGroups(ctx, plan, c, contents.KeyGroups, existing > 0 && !o.Flush)
	if err != nil {
		return nil, err
	}
	if !info.Time.IsZero() {
		path += " (taken " + info.Time.Format(time.RFC3339) + ")"
	}
	plan.Stepf(">>> Load %d keys and %d function libraries from %s into %s of %s.", info.Keys, info.Libraries, path, o.scope(), addr)
	if err := planIndexes(ctx, plan, c, contents, o.Flush); err != nil {
		return nil, err
	}
	if point != nil {
		plan.Stepf(">>> Replay %d changes from the log, up to %v.", point.Records, point.Tick)
		if o.IgnoreCapacity {
			plan.Warnf("nodes with an eviction policy may slightly exceed maxmemory until the restore ends, and may then evict keys")
		}
	}
	if len(state.Items) > 0 {
		plan.Stepf(">>> Restore %s.", describeItems(state.Items))
	}
	plan.Run = func(ctx context.Context) (Restored, error) {
		defer point.Close()
		if existing > 0 && !o.NoUndo { // the undo copy needs the temporary space more
			point.Close()
		}
		c, err := s.Refresh(ctx, c, session.BusyTimeout) // the confirmation may have taken long
		if err != nil {
			return Restored{}, err
		}
		if done, err := alreadyRestored(ctx, s, c, o, session.BusyTimeout); err != nil || done {
			return Restored{Skipped: done}, err
		}
		if existing, _, err = PreflightRestore(ctx, o, c, contents); err != nil {
			return Restored{}, err
		}
		_, primaries := c.Primaries()
		session.Announce(ctx, primaries, "restore")
		result, err := restoreOrRollBack(ctx, s, c, contents, groups, o, existing)
		if err != nil {
			return result, err
		}
		recordErr := recordRestore(ctx, s, c, o) // first, because clients may write from now on
		repeat := "See SHAREDSTATE LIST. Remove the cause, then repeat the command"
		if recordErr != nil {
			repeat = "The restore is not recorded either, so another run with --once would overwrite newer writes. " + repeat
		} else if o.Once {
			repeat = "Later runs with --once do nothing, and one without it overwrites newer writes. " + repeat + " without --once and"
		}
		// Last, so that a rollback has nothing to undo here, and restored users never see partial data.
		if err := replaceSharedLibraries(ctx, c, contents.Libraries, o.Flush); err != nil {
			return result, session.Errorf(repeat+o.repeatWith(true), "the keys are restored, but replacing the shared function libraries failed: %v", err)
		}
		if err := applyShared(ctx, s, c, o, contents.Shared, state); err != nil {
			return result, session.Errorf(repeat+o.repeatWith(false), "the keys are restored, but restoring the users and settings failed: %v", err)
		}
		result.Users, result.Settings = countItems(state.Items)
		result.FullShards = countFull(ctx, c)
		return result, recordErr
	}
	plan.HoldShape(ctx, c)
	return plan, nil
}

// repeatWith ends the advice to repeat a restore with --replace, or also with --flush. A restore to a time refuses --replace, so it
// needs --flush.
func (o RestoreOptions) repeatWith(offerFlush bool) string {
	switch {
	case o.point != nil:
		return " with --flush. " + session.FlushEffect
	case offerFlush && o.IntoDatabase == nil:
		return " with --replace or --flush. " + session.FlushEffect
	}
	return " with --replace."
}

// question asks to confirm a restore of the data of a time, which may be zero, into a cluster with existing keys.
func (o RestoreOptions) question(existing, keys int64, taken time.Time) string {
	backup := "the backup"
	if o.point != nil {
		backup = "the archive as of " + o.point.Tick.String()
	} else if !taken.IsZero() {
		backup += " of " + taken.Format(time.RFC3339)
	}
	switch {
	case o.refills() && o.Replace:
		return "Overwrite or add " + plural.Count(keys, "key") + " from " + backup + ", without a way back?"
	case o.refills():
		return "Add up to " + plural.Count(keys, "missing key") + " from " + backup + "?"
	case o.Flush:
		return "Delete " + plural.Count(existing, "key") + " and restore " + backup + "?"
	case existing > 0:
		return "Overwrite up to " + plural.Count(min(existing, keys), "key") + " and restore " + backup + "?"
	}
	return "Restore " + backup + "?"
}

// AwaitTarget polls until the cluster is healthy. After wait, it returns the last result, even if that is an unhealthy cluster.
func AwaitTarget(ctx context.Context, s *session.Session, addr string, wait time.Duration) (*session.Cluster, error) {
	for end := time.Now().Add(wait); ; {
		c, err := s.Inspect(ctx, addr, session.BusyTimeout)
		if err == nil && manage.Check(c.Seen).OK() || !time.Now().Before(end) {
			return c, err
		}
		s.Disconnect()
		s.ReportProgress("waiting for a healthy cluster", 0, 1)
		select {
		case <-ctx.Done():
			return nil, Interruption(ctx, ctx.Err())
		case <-time.After(time.Second):
		}
	}
}

func restoreOrRollBack(ctx context.Context, s *session.Session, c *session.Cluster, contents *archive.Contents, groups []string, o RestoreOptions, existing int64) (Restored, error) {
	var u *Undo
	if !o.NoUndo {
		atRisk, err := o.keysAtRisk(ctx, c, existing)
		if err != nil {
			return Restored{}, err
		}
		if u, err = saveUndo(ctx, s, c, o.LoadOptions, atRisk, undoScope{o.IntoDatabase, contents}); err != nil {
			return Restored{}, err
		}
		s.Disconnect() // idle connections may have timed out during the copy
	}
	var result Restored
	done := Change{}
	err := restoreLibraries(ctx, c, contents, o.Flush) // first, because a node may reject one
	if err == nil {
		err = SetSearchIndexes(ctx, c, contents.Indexes, o.Flush)
	}
	if err == nil {
		var l Restorer
		result, err = restoreKeys(ctx, s, c, contents, groups, o, &l)
		done = Change{Flushed: o.Flush || o.point != nil, written: contents, sent: l.keys.Load()}
	}
	if err == nil {
		err = o.checkEvictions(result, existing)
	}
	switch {
	case err != nil && u != nil:
		return Restored{}, session.Errorf(u.RollBack(ctx, done), "%v", Interruption(ctx, err))
	case err != nil && o.refills() && o.Replace:
		return Restored{}, session.Errorf("Some keys may be overwritten. "+repeatRefill, "%v", Interruption(ctx, err))
	case err != nil && o.refills():
		return Restored{}, session.Errorf("No key was overwritten. "+repeatRefill, "%v", Interruption(ctx, err))
	case err != nil:
		return Restored{}, session.Errorf("The cluster may hold part of the backup. Remove the cause, then repeat the command"+o.repeatWith(true),
			"%v", Interruption(ctx, err))
	case u != nil:
		u.Discard()
	}
	return result, nil
}

// checkEvictions decides whether a restore stands although the nodes evicted keys, as they do for the backup of a full cache.
// A cluster that had keys before gives them up only for at least nine tenths of the backup. Evictions from cache databases do not count.
func (o RestoreOptions) checkEvictions(r Restored, existing int64) error {
	r.Keys, r.Evicted = r.Keys+r.evictedFromCaches, r.Evicted-r.evictedFromCaches
	switch acceptable := existing == 0 || o.refills() || o.Flush && r.Keys >= 9*r.Evicted; {
	case r.Evicted > 0 && o.point != nil: // later writes would rebuild a part of an evicted value
	case r.Evicted == 0 || acceptable && o.IgnoreCapacity:
		return nil
	case acceptable:
		return fmt.Errorf("the nodes evicted %d keys during the restore: raise maxmemory, or add --ignore-capacity to accept evictions", r.Evicted)
	}
	return fmt.Errorf("the nodes evicted %d keys during the restore: maxmemory is too low", r.Evicted)
}

// PreflightRestore checks that the cluster can take the backup, and returns how many keys it has now.
func PreflightRestore(ctx context.Context, o RestoreOptions, c *session.Cluster, contents *archive.Contents) (keys int64, warnings []string, err error) {
	if keys, err = o.checkTarget(ctx, c, contents); err != nil {
		return 0, nil, err
	}
	if err := o.checkPermissions(ctx, c, contents, keys); err != nil {
		return 0, nil, err
	}
	if err := CheckLevel(ctx, c, contents.Level, "the backup"); err != nil {
		return 0, nil, err
	}
	if err := o.checkProtectedKeys(ctx, c, contents.Shared); err != nil {
		return 0, nil, err
	}
	if err := o.sizeForTarget(ctx, c, contents, keys > 0 && !o.Flush); err != nil {
		return 0, nil, err
	}
	check, err := o.loadCheck(ctx, c, contents, keys)
	if err != nil {
		return 0, nil, err
	}
	parts := map[store.DatabaseSet]*LoadCheck{}
	check.protected = func(caches store.DatabaseSet) (*LoadCheck, error) {
		evictsAfterReplay := check.replays && o.keepsCaches(caches, contents.Shared)
		mayEvict := evictsAfterReplay || o.acceptsEvictions(caches, contents.Shared)
		if !mayEvict || parts[caches] != nil {
			return parts[caches], nil
		}
		for _, r := range c.Remotes { // idle connections may time out while the files are read for the size of indexes
			r.Disconnect()
		}
		part, err := o.loadCheck(ctx, c, contents.WithoutDatabases(caches), keys)
		parts[caches] = part
		return part, err
	}
	warnings, err = check.Run(ctx, c)
	return keys, warnings, err
}

// loadCheck returns the check for contents. The cluster has keys now.
func (o RestoreOptions) loadCheck(ctx context.Context, c *session.Cluster, contents *archive.Contents, keys int64) (*LoadCheck, error) {
	check := &LoadCheck{LoadOptions: o.LoadOptions, Sizes: (*manage.SlotLoads)(&contents.SlotBytes), Unsaved: contents.Unsaved(), Flush: o.Flush}
	check.savings, check.largest = (*manage.SlotLoads)(&contents.SlotSavings), &contents.SlotLargest
	check.nextMax, check.advice = o.restoredMaxmemory(contents.Shared), limitsAdvice(contents.Shared)
	check.compressed = slices.ContainsFunc(savedSettings(contents.Shared, "value-compression"), func(item archive.Item) bool { return item.Value == "yes" })
	if o.standby {
		check.advice = ""
	}
	if o.overdraws() && check.nextMax == 0 {
		check.overdrawing = contents
	}
	if (o.Replace || o.refills()) && keys > 0 {
		check.overwritten = func(ctx context.Context, c *session.Cluster) ([]int64, error) {
			return sendPerKey(ctx, c, contents, memoryUsage)
		}
	}
	check.replays = o.point != nil
	return check, check.countIndexes(ctx, c, contents)
}

// overdraws reports whether the restore uses an overdraft. The log of an archive and the batches of a standby cannot.
func (o RestoreOptions) overdraws() bool { return o.Flush && o.point == nil && !o.standby }

// checkPermissions covers the commands that a restore sends after its first change. The cluster has keys now.
func (o RestoreOptions) checkPermissions(ctx context.Context, c *session.Cluster, contents *archive.Contents, keys int64) error {
	if o.standby {
		return nil // it sends batches instead
	}
	commands := []string{"restore", "wait"}
	if o.Flush && hasLibraries(ctx, c) {
		commands = append(commands, "function|flush")
	} else if o.Flush {
		commands = append(commands, session.IfPresent("function|flush"))
	}
	if o.Flush && keys > 0 {
		commands = append(commands, "flushall")
	}
	if len(contents.Libraries) > 0 {
		commands = append(commands, "function|load")
	}
	if o.point != nil {
		commands = append(commands, o.point.Commands()...)
		for _, name := range []string{"unlink", "dump", "pexpiretime"} { // a replay sends these only for writes that span the cluster's slots
			if !slices.Contains(commands, name) {
				commands = append(commands, session.IfPresent(name))
			}
		}
	}
	if add, err := planKeyGroups(ctx, new(session.Plan[Restored]), c, contents.KeyGroups, keys > 0 && !o.Flush); err != nil {
		return err
	} else if len(add) > 0 {
		commands = append(commands, "keygroup|add")
	}
	_, rs := c.Primaries()
	if err := session.CheckPermissions(ctx, rs, commands...); err != nil {
		return session.Errorf(session.PermissionAdvice(err), "%v", err)
	}
	return nil
}

// checkTarget checks the cluster's health, limits and contents.
func (o RestoreOptions) checkTarget(ctx context.Context, c *session.Cluster, contents *archive.Contents) (keys int64, err error) {
	if report := manage.Check(c.Seen); !report.OK() {
		return 0, session.Errorf("Nothing was changed. sextant cluster check lists the problems.", "the cluster is not healthy: %s", report.Problems[0])
	}
	notEmpty := o.notEmptyAdvice()
	_, primaries := c.Primaries()
	for _, r := range primaries {
		size, err := r.TotalKeys(ctx)
		if err != nil {
			return 0, fmt.Errorf("%s: DBSIZE: %w", r.Addr, err)
		}
		keys += size
		if err := r.CheckDatabases(ctx, slices.Sorted(maps.Keys(contents.Databases))...); err != nil {
			return 0, session.Errorf("Nothing was changed.", "the cluster cannot take the backup: %v", err)
		}
		for _, name := range []string{"proto-max-bulk-len", "client-query-buffer-limit"} {
			if limit, err := strconv.ParseInt(r.Setting(ctx, name), 10, 64); err == nil && contents.Largest > limit {
				return 0, session.Errorf("Nothing was changed. Raise "+name+" on all nodes."+limitsAdvice(contents.Shared),
					"the backup has a value of %d bytes, but %s accepts only %d", contents.Largest, r.Addr, limit)
			}
		}
		if o.point != nil {
			if err := checkReplayable(ctx, r); err != nil {
				return 0, session.Errorf("Nothing was changed.", "%s cannot replay the log: %v", r.Addr, err)
			}
		}
		if o.Flush || o.Replace || len(contents.Libraries) == 0 {
			continue
		}
		libraries, err := r.Libraries(ctx)
		if err != nil {
			return 0, err
		}
		for name, code := range libraries {
			if saved, ok := contents.Libraries[name]; ok && saved != code {
				return 0, session.Errorf(notEmpty, "%s has a different version of function library %q", r.Addr, name)
			}
		}
	}
	atRisk, err := o.keysAtRisk(ctx, c, keys)
	if atRisk > 0 && !o.Flush && !o.Replace && !o.refills() {
		return 0, session.Errorf(notEmpty, "%s is not empty: it has %d keys", o.scope(), atRisk)
	}
	return keys, err
}

// onPrimaries runs a command that may take long on every primary.
func onPrimaries(ctx context.Context, c *session.Cluster, argv ...string) error {
	_, rs := c.Primaries()
	return session.OnAll(rs, func(_ int, r *session.Remote) error {
		if _, err := r.Call(ctx, session.LoadTimeout, argv...); err != nil {
			return fmt.Errorf("%s: %w", argv[0], err)
		}
		return nil
	})
}

// hasLibraries reports whether a primary has function libraries, even if rename-command hides them.
func hasLibraries(ctx context.Context, c *session.Cluster) bool {
	_, rs := c.Primaries()
	return slices.ContainsFunc(rs, func(r *session.Remote) bool {
		info, err := r.ReadInfo(ctx)
		return err != nil || info.Number("number_of_libraries") > 0
	})
}

func restoreLibraries(ctx context.Context, c *session.Cluster, contents *archive.Contents, flush bool) error {
	if flush {
		if err := onPrimaries(ctx, c, "FUNCTION", "FLUSH"); err != nil && !session.Unsupported(err) { // see checkPermissions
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

func restoreKeys(ctx context.Context, s *session.Session, c *session.Cluster, contents *archive.Contents, groups []string, o RestoreOptions, l *Restorer) (Restored, error) {
	began, w := time.Now(), writer.New(c)
	if o.Flush {
		if err := deleteAllKeys(ctx, c); err != nil {
			return Restored{}, err
		}
	}
	if err := AddKeyGroups(ctx, c, groups); err != nil {
		return Restored{}, err
	}
	caches := readCaches(ctx, c)
	err := w.Mark(ctx)
	if err == nil && o.point != nil {
		err = beginReplay(ctx, c, o.IgnoreCapacity, caches) // the log may extend the life of a key that has expired in the base
	}
	if err != nil {
		return Restored{}, err
	}
	report := func() { s.ReportProgress("restoring keys", int(l.keys.Load()), int(contents.Keys+contents.InTransit)) }
	load, existing := keyPass{command: l.Command}, int64(0)
	if o.overdraws() {
		load.over = newOverdraft(ctx, c, contents)
	}
	err = session.Reporting(report, func() (err error) {
		if o.refills() {
			existing, err = o.refill(ctx, c, contents, l)
		} else {
			_, err = load.send(ctx, c, contents)
		}
		return err
	})
	if err == nil && o.point != nil {
		err = replayLog(ctx, s, c, o.point)
	}
	if err != nil {
		return Restored{}, err
	}
	s.ReportProgress("waiting for replicas", 0, len(w.Primaries))
	var keys atomic.Int64
	counts := make([]int64, len(w.Primaries))
	err = w.Each(func(i int, p *writer.Primary) error {
		if err := session.AwaitReplicas(ctx, p.Remote); err != nil {
			return err
		}
		n, err := p.Check(ctx)
		counts[i] = n
		if err == nil && o.point != nil {
			n, err = p.Remote.TotalKeys(ctx)
			keys.Add(n)
		}
		return err
	})
	evicted := o.classifyEvictions(caches, readCaches(ctx, c), counts, contents.Shared)
	missing, exact := int64(0), true
	if err == nil && o.point == nil {
		missing, exact = evicted.missingCacheKeys(ctx, c, contents, l.keys.Load()-l.expired)
	}
	kept := existing
	if o.Replace {
		kept = 0
	}
	result := Restored{
		Keys: max(l.keys.Load()-kept-l.expired-evicted.other-missing, 0), Expired: l.expired, Evicted: evicted.other + missing, Existing: existing,
		Libraries: len(contents.Libraries), Seconds: time.Since(began).Seconds(), evictedFromCaches: missing, Inexact: !exact,
	}
	if o.point != nil {
		result.Keys, result.Expired, result.Time = keys.Load(), 0, o.point.Tick.End()
	}
	return result, err
}
