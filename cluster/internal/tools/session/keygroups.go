package session

import (
	"context"
	"fmt"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// KeyGroups returns the key groups of a node's cluster. A server that lacks or denies the command counts as having none, and
// redirects any key that is sent to the wrong node.
func (r *Remote) KeyGroups(ctx context.Context) (*slot.Groups, error) {
	v, err := r.Call(ctx, ReplyTimeout, "KEYGROUP", "LIST")
	if code := ErrorCode(err); code == "ERR" || code == resp.NoPerm {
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
