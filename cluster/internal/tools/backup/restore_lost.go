package backup

import (
	"context"

	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/internal/tools/session"
)

const lostSlotsArchiveAdvice = "Restore the last time before the loss into a spare cluster, back that cluster up, and name the backup. " +
	"Later times and bases lack the lost keys. " + timesAdvice

// refills reports whether the restore only adds the missing keys of LostSlots.
func (o RestoreOptions) refills() bool { return !o.LostSlots.Empty() }

// checkRefill refuses the options that would change more than the missing keys.
func (o RestoreOptions) checkRefill() error {
	switch {
	case !o.refills():
	case o.Latest || !o.Time.IsZero():
		return session.Errorf(lostSlotsArchiveAdvice, "--lost-slots cannot be combined with --time")
	case o.Flush || o.Replace || o.ReplaceUsers || o.Settings || o.Once:
		return session.Errorf("", "--lost-slots cannot be combined with --flush, --replace, --replace-users, --settings or --once")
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
