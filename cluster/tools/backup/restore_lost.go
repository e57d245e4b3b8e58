package backup

import (
	"context"
	"fmt"
	"os"

	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/plural"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/rdb"
)

const lostSlotsArchiveAdvice = "Restore the last time before the loss into a spare cluster, back that cluster up, and name the backup. " +
	"Later times and bases lack the lost keys. " + timesAdvice

// refills reports whether the restore is limited to LostSlots.
func (o RestoreOptions) refills() bool { return !o.LostSlots.Empty() }

// checkRefill refuses the options that would change more than the keys of LostSlots.
func (o RestoreOptions) checkRefill() error {
	switch {
	case !o.refills() && o.ListExisting != "":
		return session.Errorf("", "--list-existing needs --lost-slots")
	case !o.refills():
	case o.Latest || !o.Time.IsZero():
		return session.Errorf(lostSlotsArchiveAdvice, "--lost-slots cannot be combined with --time")
	case o.Flush || o.ReplaceUsers || o.Settings || o.Once:
		return session.Errorf("", "--lost-slots cannot be combined with --flush, --replace-users, --settings or --once")
	}
	return nil
}

// lostKeys returns the part of a backup that is in LostSlots. Libraries, indexes, users and settings survive on the other shards.
func (o RestoreOptions) lostKeys(ctx context.Context, s *session.Session, c *session.Cluster, all *archive.Contents) (*archive.Contents, error) {
	groups, err := c.KeyGroups(ctx)
	if err != nil {
		return nil, err
	}
	s.Disconnect() // idle connections may time out while the files are read
	lost, err := all.KeysOf(ctx, o.LostSlots, groups)
	if err == nil && lost.Keys == 0 {
		err = session.Errorf("Nothing was changed. If the slots were on another shard at the time, name the whole backup.", "the backup has no keys in slots %s", o.LostSlots.Brief())
	}
	return lost, err
}

// planRefill describes the restore, and warns of the keys that clients have created since the loss. Once the restore has run,
// nothing tells those from the restored ones.
func (o RestoreOptions) planRefill(ctx context.Context, p *session.Plan[Restored], c *session.Cluster, lost *archive.Contents) error {
	if o.Replace {
		p.Stepf(">>> Restore only slots %s, and overwrite their keys that are in the backup. This cannot be undone.", o.LostSlots.Brief())
	} else {
		p.Stepf(">>> Keep all existing keys, and restore only slots %s.", o.LostSlots.Brief())
	}
	existing, err := o.findExisting(ctx, c, lost, memoryUsage, nil)
	switch found := "the cluster already has " + plural.Count(existing, "key") + " of the backup in these slots"; {
	case Unavailable(err):
		p.Warnf("the keys that already exist are counted only by the restore itself: %v", err)
	case err != nil:
		return err
	case existing > 0 && o.Replace:
		p.Warnf("%s; what clients have written to them will be lost", found)
	case existing > 0:
		p.Warnf("%s; they will not get their old contents. --list-existing names them, and --replace overwrites them", found)
	}
	return nil
}

// refill loads the keys, and returns how many already existed. A key that has expired in the backup never replaces a live one.
func (o RestoreOptions) refill(ctx context.Context, c *session.Cluster, lost *archive.Contents, l *Restorer) (existing int64, err error) {
	if !o.Replace {
		return o.findExisting(ctx, c, lost, l.commandIfMissing, nil)
	}
	found := keySet{}
	if existing, err = o.findExisting(ctx, c, lost, l.commandIfMissing, found); err != nil || existing == 0 {
		return existing, err
	}
	var again Restorer
	_, err = sendPerKey(ctx, c, lost, func(rec *rdb.Record) []string {
		if !found.has(rec) || hasExpired(rec) {
			return nil
		}
		return again.Command(rec)
	})
	return existing, err
}

const repeatRefill = "Remove the cause, then repeat the command to restore the rest. Omit --list-existing, which would now list restored keys too."

// findExisting sends a command for each key, and counts and lists the keys that the replies show to exist. found may be nil.
func (o RestoreOptions) findExisting(ctx context.Context, c *session.Cluster, lost *archive.Contents, command func(*rdb.Record) []string, found keySet) (n int64, err error) {
	var list []byte
	_, err = keyPass{command: command, exists: func(db int, key string) {
		n++
		if found != nil {
			found.add(db, key)
		}
		if o.ListExisting != "" {
			list = fmt.Appendf(list, "%d %q\n", db, key)
		}
	}}.send(ctx, c, lost)
	if err == nil && o.ListExisting != "" { // an interrupted restore keeps the list of its plan
		if err := os.WriteFile(o.ListExisting, list, 0o600); err != nil {
			return n, fmt.Errorf("--list-existing: %w", err)
		}
	}
	return n, err
}
