package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	undoPrefix = "sextant-undo-"
	// UndoWait is how long the undo copy waits for another snapshot to end.
	UndoWait = 5 * time.Minute
	// rollbackTimeout bounds a rollback, which also runs after the command's own time limit has passed.
	rollbackTimeout = 24 * time.Hour
)

// Undo holds what a restore or an import needs to return the cluster to its previous state.
type Undo struct {
	session   *session.Session
	cluster   *session.Cluster
	Dir       string                       // "" if the cluster had no keys
	saved     *archive.Contents            // the backup in dir
	libraries map[string]map[string]string // of each primary, by id
	indexes   *catalog.Catalog             // nil if unknown
	caches    cacheMap                     // before the load
	lost      int64                        // the evictions outside cache databases that the rollback has not repaired
	scope     undoScope
}

// undoScope limits a rollback to what a restore into one database has changed. Without a database, there is no limit.
type undoScope struct {
	database *int
	loaded   *archive.Contents
}

// Change is what a failed command may have done to the keys.
type Change struct {
	Flushed bool              // it deleted all keys
	written *archive.Contents // it sent the first keys of this backup
	sent    int64             // how many
}

// Interruption names the reason if err follows from the end of ctx.
func Interruption(ctx context.Context, err error) error {
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return errors.New("--timeout has passed")
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return err
}

// findUndoDir returns the absolute path of the first of dirs in which it can create a directory. It skips empty names.
func findUndoDir(dirs ...string) (_ string, err error) {
	for _, dir := range dirs {
		if dir == "" {
			continue
		}
		var probe string
		if probe, err = os.MkdirTemp(dir, undoPrefix); err == nil {
			_ = os.Remove(probe)
			return filepath.Abs(dir)
		}
	}
	return "", err
}

// undoDir returns where to keep the copy. The container image has no temporary directory.
func (o LoadOptions) undoDir() (string, error) {
	if o.UndoDir != "" {
		return findUndoDir(o.UndoDir)
	}
	return findUndoDir(os.Getenv("TMPDIR"), "/var/tmp", ".")
}

// PlanUndo adds the undo copy of a cluster that has keys to the plan. It sets NoUndo if the user may not take a backup. flush says
// whether the load deletes all keys first.
func PlanUndo[R any](ctx context.Context, p *session.Plan[R], c *session.Cluster, o *LoadOptions, flush bool) error {
	if o.NoUndo {
		return nil
	}
	probe := c.Entry.Clone()
	defer probe.Disconnect()
	if err := probe.Do(ctx, "REPLCONF", "rdb-only", "1"); session.ErrorCode(err) == resp.NoPerm || session.ErrorCode(err) == "ERR" {
		o.NoUndo = true
		p.Warnf("a failure cannot be rolled back, because this user cannot take a backup: %v", err)
		return nil
	}
	if err := CheckPermissions(ctx, c); Unavailable(err) {
		return session.Errorf("Nothing was changed. Allow the commands of a backup, or add --no-undo.", "the cluster's current data cannot be saved: %v", err)
	}
	dir, err := o.undoDir()
	if err != nil {
		return session.Errorf(undoAdvice, "the cluster's current data cannot be saved: %v", err)
	}
	p.Stepf(">>> Save the cluster's current data under %s, to roll back after a failure.", dir)
	p.Warnings = append(p.Warnings, rollbackRisks(ctx, c, flush)...)
	return nil
}

// rollbackRisks returns a warning for each obstacle to a rollback that the load itself does not meet.
func rollbackRisks(ctx context.Context, c *session.Cluster, flush bool) (warnings []string) {
	_, rs := c.Primaries()
	for _, r := range rs {
		if risk := overdraftRisk(ctx, r); risk != "" {
			warnings = append(warnings, "a rollback may fail, because "+r.Addr+" "+risk)
		}
	}
	if !flush {
		if err := session.CheckPermissions(ctx, rs[:1], "del"); Unavailable(err) {
			warnings = append(warnings, "a rollback will fail: "+err.Error())
		}
	}
	if err := session.CheckPermissions(ctx, rs, "flushall", session.IfPresent("function|flush")); Unavailable(err) {
		warnings = append(warnings, "if this command is killed, this user cannot load the previous data with restore --flush: "+err.Error())
	}
	return warnings
}

const undoAdvice = "Nothing was changed. Name a directory with enough space in --undo-dir, or add --no-undo."

// SaveUndo records the state of c. The caller must call discard or RollBack.
func SaveUndo(ctx context.Context, s *session.Session, c *session.Cluster, o LoadOptions, keys int64) (*Undo, error) {
	return saveUndo(ctx, s, c, o, keys, undoScope{})
}

func saveUndo(ctx context.Context, s *session.Session, c *session.Cluster, o LoadOptions, keys int64, scope undoScope) (_ *Undo, err error) {
	u := &Undo{session: s, cluster: c, libraries: map[string]map[string]string{}, caches: readCaches(ctx, c), scope: scope}
	nodes, rs := c.Primaries()
	for i, r := range rs {
		if u.libraries[nodes[i].ID], err = r.Libraries(ctx); err != nil && session.ErrorCode(err) != resp.NoPerm {
			return nil, err
		}
	}
	if u.indexes, err = searchIndexes(ctx, c); err != nil {
		return nil, err
	}
	if keys == 0 {
		return u, nil
	}
	var w *archive.Writer
	parent, err := o.undoDir()
	if err == nil {
		u.Dir, err = os.MkdirTemp(parent, undoPrefix)
	}
	whole := u.Dir
	if scope.database != nil {
		whole = filepath.Join(u.Dir, "all")
	}
	if err == nil {
		w, err = archive.Create(ctx, archive.Location{Path: whole})
	}
	if err == nil {
		u.saved, _, err = Take(ctx, s, c, w, BackupOptions{Wait: UndoWait, dataOnly: true})
	}
	if err == nil && scope.database != nil { // so that the operator can load the copy without touching the other databases
		u.saved, err = u.saved.ExtractDatabase(ctx, *scope.database, u.path())
		err = cmp.Or(err, os.RemoveAll(whole))
	}
	if err != nil {
		u.Discard()
		return nil, session.Errorf(undoAdvice, "the cluster's current data cannot be saved: %v", err)
	}
	if err := CheckLevel(ctx, c, u.saved.Level, "the copy for a rollback"); err != nil {
		u.Discard()
		return nil, err
	}
	if s.UndoSaved != nil {
		s.UndoSaved(c.Entry.Addr, u.path())
	}
	return u, nil
}

// path returns the location of the copy, for a restore.
func (u *Undo) path() string {
	if u.scope.database != nil {
		return filepath.Join(u.Dir, fmt.Sprintf("database-%d.rdb", *u.scope.database))
	}
	return u.Dir
}

func (u *Undo) Discard() {
	if u.Dir != "" {
		_ = os.RemoveAll(u.Dir)
	}
}

// Keep returns the advice for the operator when a rollback could do harm.
func (u *Undo) Keep(reason string) (advice string) {
	advice = "The target was not rolled back, because " + reason + "."
	if u.Dir != "" {
		advice += " " + u.loadAdvice()
	}
	return advice
}

func (u *Undo) loadAdvice() string {
	if db := u.scope.database; db != nil {
		return fmt.Sprintf("The previous keys of database %d are in %s; load them with sextant cluster restore --into-database %d --replace --no-undo.", *db, u.path(), *db)
	}
	return "The previous data is in " + u.Dir + "; load it with sextant cluster restore --flush --no-undo --ignore-capacity. " + session.FlushEffect
}

// RollBack returns the advice for the operator. It keeps the copy if it fails.
func (u *Undo) RollBack(ctx context.Context, done Change) (advice string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	u.session.ReportProgress("rolling back", 0, 1)
	switch err := u.revert(ctx, done); {
	case err == nil:
		u.Discard()
		if u.lost > 0 {
			return fmt.Sprintf("The cluster was rolled back to its previous data, but the nodes evicted %d keys to stay under maxmemory.", u.lost)
		}
		if len(u.caches.owner) > 0 {
			return "The cluster was rolled back to its previous data. Keys that were evicted from cache databases do not return."
		}
		return "The cluster was rolled back to its previous data."
	case u.Dir == "":
		return fmt.Sprintf("The cluster may hold part of the new data, because the rollback failed: %v.", err)
	default:
		return fmt.Sprintf("The rollback failed: %v. %s", err, u.loadAdvice())
	}
}

func (u *Undo) revert(ctx context.Context, done Change) error {
	c, err := AwaitPrimaries(ctx, u.session, u.cluster)
	var indexErr error
	if err == nil && u.indexes != nil { // first, because new indexes take memory that the old keys may need
		indexErr = u.revertIndexes(ctx, c)
	}
	switch {
	case err != nil:
	case done.Flushed:
		err = u.revertAll(ctx, c)
	case done.sent > 0:
		err = u.revertKeys(ctx, c, done)
	}
	if err != nil {
		return err
	}
	nodes, rs := c.Primaries()
	err = session.OnAll(rs, func(i int, r *session.Remote) error {
		if libraries := u.librariesOf(nodes[i].ID); libraries != nil {
			if err := u.revertLibraries(ctx, r, libraries); err != nil {
				return err
			}
		}
		return session.AwaitReplicas(ctx, r)
	})
	return errors.Join(err, indexErr)
}

func (u *Undo) revertIndexes(ctx context.Context, c *session.Cluster) error {
	if u.scope.database == nil {
		return SetSearchIndexes(ctx, c, *u.indexes, true)
	}
	loaded := u.scope.loaded.Indexes
	return ChangeIndexes(ctx, c, loaded.CommandsTo(u.indexes.NamedIn(loaded))...)
}

// revertLibraries gives a primary the libraries that it had before.
func (u *Undo) revertLibraries(ctx context.Context, r *session.Remote, before map[string]string) error {
	if u.scope.database == nil {
		return session.SetLibraries(ctx, r, before)
	}
	want, err := r.Libraries(ctx)
	if err != nil {
		return err
	}
	for name := range u.scope.loaded.Libraries {
		delete(want, name)
		if code, existed := before[name]; existed {
			want[name] = code
		}
	}
	return session.SetLibraries(ctx, r, want)
}

func (u *Undo) revertAll(ctx context.Context, c *session.Cluster) error {
	_, rs := c.Primaries()
	_ = session.OnAll(rs, func(_ int, r *session.Remote) error { return CloseImportClients(ctx, r) }) // the user of a restore may not be allowed to
	err := deleteAllKeys(ctx, c)
	if err == nil && u.saved != nil {
		err = u.load(ctx, c, new(Restorer).Command)
	}
	return err
}

// load sends a RESTORE for the saved keys for which command returns one.
func (u *Undo) load(ctx context.Context, c *session.Cluster, command func(*rdb.Record) []string) error {
	before := readCaches(ctx, c).otherEvictions
	_, err := keyPass{command: command, over: newOverdraft(ctx, c, u.saved)}.send(ctx, c, u.saved)
	u.lost += readCaches(ctx, c).otherEvictions - before
	return err
}

// revertKeys keeps the writes of clients to keys that the load did not reach. If the load caused evictions, it also restores the
// missing keys of primaries without cache databases. On the others, a missing key is either a cache entry or one that a client has deleted.
func (u *Undo) revertKeys(ctx context.Context, c *session.Cluster, done Change) error {
	deleted := keySet{}
	_, err := sendPerKey(ctx, c, done.written, func(rec *rdb.Record) []string {
		done.sent--
		if done.sent < 0 {
			return nil
		}
		if u.saved != nil {
			deleted.add(rec.DB, string(rec.Key))
		}
		return []string{"DEL", string(rec.Key)}
	})
	caches := readCaches(ctx, c)
	evicted := caches.otherEvictions != u.caches.otherEvictions
	if u.scope.database != nil { // it restores only the keys that the load has replaced
		u.lost, evicted = max(caches.otherEvictions-u.caches.otherEvictions, 0), false
	}
	if err != nil || u.saved == nil {
		return err
	}
	groups, err := c.KeyGroups(ctx)
	if err != nil {
		return err
	}
	evictsAnyKey := func(at slot.Slot) bool { return caches.at(at).Empty() || u.caches.at(at).Empty() }
	var r Restorer
	return u.load(ctx, c, func(rec *rdb.Record) []string {
		switch {
		case deleted.has(rec):
			return r.Command(rec)
		case evicted && evictsAnyKey(groups.Of(rec.Key)):
			return r.commandIfMissing(rec)
		}
		return nil
	})
}

// librariesOf returns the libraries that the shard of a node had, or nil if they are unknown.
func (u *Undo) librariesOf(id string) map[string]string {
	for i := range u.cluster.Nodes {
		if n := &u.cluster.Nodes[i]; n.ID == id && n.Replica() {
			return u.libraries[n.Primary]
		}
	}
	return u.libraries[id]
}

// AwaitPrimaries waits until every slot of a cluster has a primary that serves it and is not migrating it.
func AwaitPrimaries(ctx context.Context, s *session.Session, old *session.Cluster) (c *session.Cluster, err error) {
	for end := time.Now().Add(FailoverTimeout); time.Now().Before(end) && session.Pause(ctx); {
		s.Disconnect()
		for _, entry := range old.Remotes {
			if c, err = s.Refresh(ctx, &session.Cluster{Entry: entry, Remotes: old.Remotes}, 0); err != nil {
				continue
			}
			nodes, rs := c.Primaries()
			if _, err = DescribeShards(c.Nodes, nodes); err == nil {
				err = session.OnAll(rs, func(i int, r *session.Remote) error { return CheckOwner(ctx, r, &nodes[i].Slots) })
			}
			if err == nil {
				return c, nil
			}
			break
		}
	}
	return nil, fmt.Errorf("the target did not recover: %w", cmp.Or(err, ctx.Err(), errors.New("it has no nodes")))
}
