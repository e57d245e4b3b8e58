package backup

import (
	"context"
	"fmt"

	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// planKeyGroups returns the groups of a backup that a restore adds. The keys can be restored without their groups, so a group that
// the cluster might refuse is only a warning.
func planKeyGroups[T any](ctx context.Context, p *session.Plan[T], c *session.Cluster, saved *slot.Groups, keepsKeys bool) (add []string, _ error) {
	if saved == nil {
		return nil, nil
	}
	have, err := c.KeyGroups(ctx)
	if err != nil {
		return nil, err
	}
	for _, line := range keygroup.Missing(have, saved) {
		switch _, conflict := have.WithLines([]string{line}); {
		case conflict != nil:
			p.Warnf("the key group %q is not restored: %v", line, conflict)
		case c.Status().Protocol == 0:
			p.Warnf("the key group %q is not restored, because Redis and Valkey have no key groups", line)
		case keepsKeys:
			p.Warnf("the key group %q is not restored, because the cluster has keys. To keep it, first run KEYGROUP ADD %s", line, keygroup.Typed(line))
		default:
			p.Stepf(">>> Add the key group %s.", keygroup.Typed(line))
			add = append(add, line)
		}
	}
	return add, nil
}

// sizeForTarget counts the keys of a backup in the slots that they will have in c, where a group can put all of them on one shard.
// It first checks that those slots keep the series of each compaction rule together.
func (o RestoreOptions) sizeForTarget(ctx context.Context, c *session.Cluster, contents *archive.Contents, keepsKeys bool) error {
	add, err := planKeyGroups(ctx, new(session.Plan[Restored]), c, contents.KeyGroups, keepsKeys)
	if err != nil {
		return err
	}
	groups, err := c.KeyGroups(ctx)
	if err == nil {
		groups, err = groups.WithLines(add)
	}
	if err == nil {
		err = o.checkSeries(contents, groups)
	}
	if err != nil {
		return err
	}
	if !groups.Equal(contents.KeyGroups) || contents.SkippedSeries() > 0 {
		for _, r := range c.Remotes { // idle connections may time out while the files are read
			r.Disconnect()
		}
	}
	return contents.SizeBy(ctx, groups)
}

// AddKeyGroups returns when every primary uses the groups.
func AddKeyGroups(ctx context.Context, c *session.Cluster, lines []string) error {
	for _, line := range lines {
		_, rs := c.Primaries()
		for _, r := range rs { // on the other primaries, the command only waits for the result
			if _, err := r.Call(ctx, session.LoadTimeout, append([]string{"KEYGROUP", "ADD"}, keygroup.AddArguments(line)...)...); err != nil {
				return fmt.Errorf("%s: KEYGROUP ADD %s: %w", r.Addr, line, err)
			}
		}
	}
	return nil
}
