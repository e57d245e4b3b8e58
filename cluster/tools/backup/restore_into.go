package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store"
)

// This file has the rules of RestoreOptions.IntoDatabase.

// checkInto refuses the options that would change other databases.
func (o RestoreOptions) checkInto() error {
	switch {
	case o.IntoDatabase == nil:
	case *o.IntoDatabase < 0 || *o.IntoDatabase >= store.MaxDatabases:
		return session.Errorf("", "--into-database must be between 0 and %d", store.MaxDatabases-1)
	case o.Flush || o.Latest || !o.Time.IsZero() || o.refills():
		return session.Errorf("", "--into-database cannot be combined with --flush, --time or --lost-slots")
	case o.Settings || o.ReplaceUsers:
		return session.Errorf("Settings and users apply to all databases. Change them with CONFIG SET and ACL SETUSER.",
			"--into-database cannot be combined with --settings or --replace-users")
	}
	return nil
}

// redirect moves the keys of contents to IntoDatabase, if that is set.
func (o RestoreOptions) redirect(contents *archive.Contents) error {
	switch {
	case o.IntoDatabase == nil:
		return nil
	case len(contents.Databases) > 1:
		return session.Errorf("Nothing was changed. Load a copy into a spare server, empty its other databases, and save it again.",
			"--into-database needs a file whose keys are all in one database, but this one uses databases %v", slices.Sorted(maps.Keys(contents.Databases)))
	case *o.IntoDatabase != 0 && contents.Indexes.Len() > 0:
		return session.Errorf("Nothing was changed. Drop the indexes on the source and save it again, or load the file into database 0.",
			"the file has search indexes, which work only in database 0")
	}
	contents.IntoDatabase(*o.IntoDatabase)
	return nil
}

// keysAtRisk returns how many keys the databases have that the restore may change. The whole cluster has total keys.
func (o RestoreOptions) keysAtRisk(ctx context.Context, c *session.Cluster, total int64) (keys int64, _ error) {
	if o.IntoDatabase == nil {
		return total, nil
	}
	_, primaries := c.Primaries()
	for _, r := range primaries {
		size, err := r.CallIn(ctx, *o.IntoDatabase, session.ReplyTimeout, "DBSIZE")
		if err != nil {
			return 0, fmt.Errorf("%s: DBSIZE: %w", r.Addr, err)
		}
		keys += size.Int
	}
	return keys, nil
}

// scope names what the restore may change.
func (o RestoreOptions) scope() string {
	if o.IntoDatabase == nil {
		return "the cluster"
	}
	return fmt.Sprint("database ", *o.IntoDatabase)
}

// notEmptyAdvice lists the ways to restore into a cluster that has data.
func (o RestoreOptions) notEmptyAdvice() string {
	switch {
	case o.IntoDatabase != nil:
		return "Nothing was changed. Add --replace to overwrite what the file has, and keep the rest."
	case o.point != nil:
		return "Nothing was changed. Add --flush to empty the cluster first. " + session.FlushEffect
	}
	return "Nothing was changed. Add --replace to overwrite only what the backup has, --into-database to load another server's file " +
		"into a database of its own, --lost-slots to restore a lost shard, or --flush to empty the cluster first. " + session.FlushEffect
}

// warnOfProtectedDatabase warns if a file, which may be that of a second server, joins the keys of a protected database.
func (o RestoreOptions) warnOfProtectedDatabase(ctx context.Context, p *session.Plan[Restored], c *session.Cluster, contents *archive.Contents) {
	if o.IntoDatabase != nil || o.Flush || o.refills() || len(contents.Databases) != 1 {
		return
	}
	db := slices.Collect(maps.Keys(contents.Databases))[0]
	for _, caches := range readCaches(ctx, c).lists {
		if !caches.Empty() && !caches.Has(db) {
			p.Warnf("the keys go to database %d, which never evicts. If they are a cache, add --into-database %d", db, slices.Collect(caches.All)[0])
			return
		}
	}
}
