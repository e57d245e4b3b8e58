package members

import (
	"context"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// earlierProgress returns each node's own state if the nodes hold nothing but a part of this very
// layout, as after an interrupted run with the same arguments. Otherwise it returns nil.
func (c *creation) earlierProgress(ctx context.Context) []nodelist.Node {
	if !slices.ContainsFunc(c.facts, func(f manage.Fact) bool { return f.Known > 1 || f.Slots > 0 }) {
		return nil
	}
	foreign := func(n nodelist.Node) bool {
		return !n.Has("handshake") && !slices.ContainsFunc(c.facts, func(f manage.Fact) bool { return f.ID == n.ID })
	}
	states := make([]nodelist.Node, len(c.rs))
	for i, r := range c.rs {
		if c.facts[i].Err != "" {
			continue // the preflight checks report it
		}
		var nodes []nodelist.Node
		err := c.Retry(ctx, "querying nodes", r, func() (err error) {
			nodes, err = r.Nodes(ctx)
			return err
		})
		if err != nil || c.facts[i].Keys > 0 || slices.ContainsFunc(nodes, foreign) || !c.fitsLayout(i, session.Myself(nodes)) {
			return nil
		}
		states[i] = *session.Myself(nodes)
	}
	return states
}

// fitsLayout reports whether node i has either its planned role or none yet.
func (c *creation) fitsLayout(i int, n *nodelist.Node) bool {
	if slots, primary := c.layout.SlotsOf(i); primary {
		return !n.Replica() && (n.Slots.Empty() || n.Slots.String() == slots.String())
	}
	return n.Slots.Empty() && (!n.Replica() || n.Primary == c.facts[c.layout.PrimaryOf(i)].ID)
}

// hasRole reports whether an earlier run has given node i its slots or its primary.
func (c *creation) hasRole(i int) bool {
	return c.earlier != nil && (c.earlier[i].Replica() || !c.earlier[i].Slots.Empty())
}
