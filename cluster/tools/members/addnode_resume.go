package members

import (
	"context"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// earlierJoin reports whether an interrupted run with the same role could have left the new node in its present state. If so, it
// returns the node's own entry. Such a node has met the cluster, and has either no data and no role, or the requested role.
func earlierJoin(ctx context.Context, c *session.Cluster, newcomer *session.Remote, role AddOptions) (none nodelist.Node, resumes bool) {
	var known []nodelist.Node
	err := newcomer.RetryWhileBusy(ctx, session.BusyTimeout, func() (err error) {
		known, err = newcomer.Nodes(ctx)
		return err
	})
	self := session.Myself(known)
	listed := manage.Find(c.Nodes, self.ID)
	member := listed != nil
	foreign := func(n nodelist.Node) bool {
		return n.ID != self.ID && !n.Has("handshake") && manage.Find(c.Nodes, n.ID) == nil
	}
	switch {
	case err != nil, self.ID == session.Myself(c.Nodes).ID: // the preflight checks report the error
	case member && (listed.Host != newcomer.IP || listed.Port != newcomer.Port): // it may have a copy of the member's state file
	case !member && (len(known) == 1 || slices.ContainsFunc(known, foreign)):
	case self.Replica():
		resumes = member && role.Replica
		if role.ReplicaOf != "" {
			primary, err := session.FindPrimary(ctx, c.Nodes, role.ReplicaOf)
			resumes = member && err == nil && primary.ID == self.Primary
		}
	default:
		keys, err := newcomer.TotalKeys(ctx)
		resumes = err == nil && keys == 0 && self.Slots.Empty() && len(self.Importing) == 0 &&
			!slices.ContainsFunc(c.Nodes, func(n nodelist.Node) bool { return n.Primary == self.ID })
	}
	if !resumes {
		return none, false
	}
	return *self, true
}
