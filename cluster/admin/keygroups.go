package admin

import (
	"context"
	"fmt"
	"strings"

	"github.com/sextantdb/sextant/cluster/internal/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// keyGroups returns the key groups of a node's cluster. A server that lacks or denies the command counts as having none, and
// redirects any key that is sent to the wrong node.
func (r *remote) keyGroups(ctx context.Context) (*slot.Groups, error) {
	v, err := r.call(ctx, replyTimeout, "KEYGROUP", "LIST")
	if code := errorCode(err); code == "ERR" || code == resp.NoPerm {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("%s: KEYGROUP LIST: %w", r.addr, err)
	}
	return (*slot.Groups)(nil).WithLines(v.Texts())
}

// keyGroups asks a primary, because the entry node may have failed.
func (c *cluster) keyGroups(ctx context.Context) (*slot.Groups, error) {
	if _, rs := c.primaries(); len(rs) > 0 {
		return rs[0].keyGroups(ctx)
	}
	return nil, nil
}

// planKeyGroups returns the groups of a backup that a restore adds. The keys can be restored without their groups, so a group that
// the cluster might refuse is only a warning.
func (p *Plan[T]) planKeyGroups(ctx context.Context, c *cluster, saved *slot.Groups, keepsKeys bool) (add []string, _ error) {
	if saved == nil {
		return nil, nil
	}
	have, err := c.keyGroups(ctx)
	if err != nil {
		return nil, err
	}
	info, err := c.entry.info(ctx, "CLUSTER", "INFO")
	if err != nil {
		return nil, err
	}
	for _, line := range keygroup.Missing(have, saved) {
		switch _, conflict := have.WithLines([]string{line}); {
		case conflict != nil:
			p.warnf("the key group %q is not restored: %v", line, conflict)
		case vitals(info).number("cluster_feature_level") < 2:
			p.warnf("the key group %q is not restored: it needs release 0.4.0 or later on every node", line)
		case keepsKeys:
			p.warnf("the key group %q is not restored, because the cluster has keys. To keep it, first run KEYGROUP ADD %s", line, line)
		default:
			p.stepf(">>> Add the key group %s.", line)
			add = append(add, line)
		}
	}
	return add, nil
}

// sizeForTarget counts the keys of a backup in the slots that they will have in c, where a group can put all of them on one shard.
func sizeForTarget(ctx context.Context, c *cluster, contents *archive.Contents, keepsKeys bool) error {
	add, err := new(Plan[Restored]).planKeyGroups(ctx, c, contents.KeyGroups, keepsKeys)
	if err != nil {
		return err
	}
	groups, err := c.keyGroups(ctx)
	if err == nil {
		groups, err = groups.WithLines(add)
	}
	if err != nil {
		return err
	}
	if !groups.Equal(contents.KeyGroups) {
		for _, r := range c.remotes { // idle connections may time out while the files are read
			r.disconnect()
		}
	}
	return contents.SizeBy(ctx, groups)
}

// addKeyGroups returns when every primary uses the groups.
func addKeyGroups(ctx context.Context, c *cluster, lines []string) error {
	for _, line := range lines {
		_, rs := c.primaries()
		for _, r := range rs { // on the other primaries, the command only waits for the result
			if _, err := r.call(ctx, loadTimeout, strings.Fields("KEYGROUP ADD "+line)...); err != nil {
				return fmt.Errorf("%s: KEYGROUP ADD %s: %w", r.addr, line, err)
			}
		}
	}
	return nil
}
