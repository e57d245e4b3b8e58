package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/search/catalog"
	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
)

const (
	undoPrefix = "sextant-undo-"
	// undoWait is how long the undo copy waits for another snapshot to end.
	undoWait = 5 * time.Minute
	// rollbackTimeout bounds a rollback, which also runs after the command's own time limit has passed.
	rollbackTimeout = 24 * time.Hour
)

// undo holds what a restore or an import needs to return the cluster to its previous state.
type undo struct {
	session   *session
	cluster   *cluster
	dir       string                       // "" if the cluster had no keys
	saved     *archive.Contents            // the backup in dir
	libraries map[string]map[string]string // of each primary, by id
	indexes   *catalog.Catalog             // nil if unknown
	evicted   int64                        // the primaries' evicted_keys
}

// change is what a failed command may have done to the keys.
type change struct {
	flushed bool              // it deleted all keys
	written *archive.Contents // it sent the first keys of this backup
	sent    int64             // how many
}

// interruption names the reason if err follows from the end of ctx.
func interruption(ctx context.Context, err error) error {
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return errors.New("--timeout has passed")
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return err
}

// evictedKeys sums the counters of the primaries that answer.
func evictedKeys(ctx context.Context, c *cluster) (n int64) {
	_, rs := c.primaries()
	for _, r := range rs {
		info, _ := r.info(ctx, "INFO", "stats")
		n += vitals(info).number("evicted_keys")
	}
	return n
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

// planUndo adds the undo copy of a cluster that has keys to the plan. It sets NoUndo if the user may not take a backup.
func (p *Plan[R]) planUndo(ctx context.Context, c *cluster, o *LoadOptions) error {
	if o.NoUndo {
		return nil
	}
	probe := c.entry.clone()
	defer probe.disconnect()
	if err := probe.do(ctx, "REPLCONF", "rdb-only", "1"); errorCode(err) == resp.NoPerm || errorCode(err) == "ERR" {
		o.NoUndo = true
		p.warnf("a failure cannot be rolled back, because this user cannot take a backup: %v", err)
		return nil
	}
	dir, err := o.undoDir()
	if err != nil {
		return Errorf(undoAdvice, "the cluster's current data cannot be saved: %v", err)
	}
	p.stepf(">>> Save the cluster's current data under %s, to roll back after a failure.", dir)
	return nil
}

const undoAdvice = "Nothing was changed. Name a directory with enough space in --undo-dir, or add --no-undo."

// saveUndo records the state of c. The caller must call discard or rollBack.
func (s *session) saveUndo(ctx context.Context, c *cluster, o LoadOptions, keys int64) (_ *undo, err error) {
	u := &undo{session: s, cluster: c, libraries: map[string]map[string]string{}, evicted: evictedKeys(ctx, c)}
	nodes, rs := c.primaries()
	for i, r := range rs {
		if u.libraries[nodes[i].ID], err = r.libraries(ctx); err != nil && errorCode(err) != resp.NoPerm {
			return nil, err
		}
	}
	if u.indexes, err = c.searchIndexes(ctx); err != nil {
		return nil, err
	}
	if keys == 0 {
		return u, nil
	}
	var w *archive.Writer
	parent, err := o.undoDir()
	if err == nil {
		u.dir, err = os.MkdirTemp(parent, undoPrefix)
	}
	if err == nil {
		w, err = archive.Create(ctx, archive.Location{Path: u.dir})
	}
	if err == nil {
		u.saved, _, err = s.backup(ctx, c, w, BackupOptions{Wait: undoWait, dataOnly: true})
	}
	if err != nil {
		u.discard()
		return nil, Errorf(undoAdvice, "the cluster's current data cannot be saved: %v", err)
	}
	return u, nil
}

func (u *undo) discard() {
	if u.dir != "" {
		_ = os.RemoveAll(u.dir)
	}
}

// keep returns the advice for the operator when a rollback could do harm.
func (u *undo) keep(reason string) (advice string) {
	if advice = "The target was not rolled back, because " + reason + "."; u.dir != "" {
		advice += " " + u.loadAdvice()
	}
	return advice
}

func (u *undo) loadAdvice() string {
	return "The previous data is in " + u.dir + "; load it with sextant cluster restore --flush --no-undo."
}

// rollBack returns the advice for the operator. It keeps the copy if it fails.
func (u *undo) rollBack(ctx context.Context, done change) (advice string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	u.session.progress("rolling back", 0, 1)
	switch err := u.revert(ctx, done); {
	case err == nil:
		u.discard()
		return "The cluster was rolled back to its previous data."
	case u.dir == "":
		return fmt.Sprintf("The cluster may hold part of the new data, because the rollback failed: %v.", err)
	default:
		return fmt.Sprintf("The rollback failed: %v. %s", err, u.loadAdvice())
	}
}

func (u *undo) revert(ctx context.Context, done change) error {
	c, err := u.session.awaitPrimaries(ctx, u.cluster)
	var indexErr error
	if err == nil && u.indexes != nil { // first, because new indexes take memory that the old keys may need
		indexErr = c.setSearchIndexes(ctx, *u.indexes, true)
	}
	switch {
	case err != nil:
	case done.flushed:
		err = u.revertAll(ctx, c)
	case done.sent > 0:
		err = u.revertKeys(ctx, c, done)
	}
	if err != nil {
		return err
	}
	nodes, rs := c.primaries()
	err = onAll(rs, func(i int, r *remote) error {
		if libraries := u.librariesOf(nodes[i].ID); libraries != nil {
			if err := setLibraries(ctx, r, libraries); err != nil {
				return err
			}
		}
		return awaitReplicas(ctx, r)
	})
	return errors.Join(err, indexErr)
}

func (u *undo) revertAll(ctx context.Context, c *cluster) error {
	_, rs := c.primaries()
	_ = onAll(rs, func(_ int, r *remote) error { return closeImportClients(ctx, r) }) // the user of a restore may not be allowed to
	err := onPrimaries(ctx, c, "FLUSHALL", "SYNC")
	if err == nil && u.saved != nil {
		_, err = sendPerKey(ctx, c, u.saved, new(restorer).command)
	}
	return err
}

// revertKeys keeps the writes of clients to keys that the load did not reach. If the load caused evictions, it also restores missing keys.
func (u *undo) revertKeys(ctx context.Context, c *cluster, done change) error {
	seed, deleted := maphash.MakeSeed(), map[uint64]bool{}
	id := func(rec *rdb.Record) uint64 { return maphash.Bytes(seed, rec.Key) + uint64(rec.DB) }
	_, err := sendPerKey(ctx, c, done.written, func(rec *rdb.Record) []string {
		if done.sent--; done.sent < 0 {
			return nil
		}
		if u.saved != nil {
			deleted[id(rec)] = true
		}
		return []string{"DEL", string(rec.Key)}
	})
	if err != nil || u.saved == nil {
		return err
	}
	var r restorer
	evicted := evictedKeys(ctx, c) != u.evicted
	_, err = sendPerKey(ctx, c, u.saved, func(rec *rdb.Record) []string {
		switch {
		case deleted[id(rec)]:
			return r.command(rec)
		case evicted:
			return slices.Delete(r.command(rec), replaceAt, replaceAt+1)
		}
		return nil
	})
	return err
}

// librariesOf returns the libraries that the shard of a node had, or nil if they are unknown.
func (u *undo) librariesOf(id string) map[string]string {
	for i := range u.cluster.nodes {
		if n := &u.cluster.nodes[i]; n.ID == id && n.Replica() {
			return u.libraries[n.Primary]
		}
	}
	return u.libraries[id]
}

// awaitPrimaries waits until every slot of a cluster has a primary that serves it and is not migrating it.
func (s *session) awaitPrimaries(ctx context.Context, old *cluster) (c *cluster, err error) {
	for end := time.Now().Add(failoverPatience); time.Now().Before(end) && pause(ctx); {
		s.disconnect()
		for _, entry := range old.remotes {
			if c, err = s.refresh(ctx, &cluster{entry: entry, remotes: old.remotes}, 0); err != nil {
				continue
			}
			nodes, rs := c.primaries()
			if _, err = describeShards(c.nodes, nodes); err == nil {
				err = onAll(rs, func(i int, r *remote) error { return checkOwner(ctx, r, &nodes[i].Slots) })
			}
			if err == nil {
				return c, nil
			}
			break
		}
	}
	return nil, fmt.Errorf("the target did not recover: %w", cmp.Or(err, ctx.Err(), errors.New("it has no nodes")))
}
