package session

import (
	"context"
	"fmt"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// KeyGroups returns the key groups of a node's cluster. The user needs a permission for that only if there are any.
func (r *Remote) KeyGroups(ctx context.Context) (*slot.Groups, error) {
	v, err := r.Call(ctx, ReplyTimeout, "KEYGROUP", "LIST")
	if ErrorCode(err) == resp.NoPerm {
		if info, err := r.Info(ctx, "INFO", "key_groups"); err != nil || Vitals(info).Number("key_groups") == 0 {
			return nil, err
		}
		return nil, resp.Errorf("%s the cluster of %s has key groups, and the user lacks +keygroup|list", resp.NoPerm, r.Addr)
	} else if ErrorCode(err) == "ERR" && Rejected(err) { // the server lacks the command
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("%s: KEYGROUP LIST: %w", r.Addr, err)
	}
	return (*slot.Groups)(nil).WithLines(v.Texts())
}

// KeyGroups asks a primary, because the entry node may have failed.
func (c *Cluster) KeyGroups(ctx context.Context) (*slot.Groups, error) {
	if _, rs := c.Primaries(); len(rs) > 0 {
		return rs[0].KeyGroups(ctx)
	}
	return nil, nil
}
