package members

import (
	"context"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// Ensure makes the nodes at addrs one working cluster and returns them in that order. It is for a
// supervisor that owns all the nodes: without asking, it resets a partly formed cluster that has no
// keys, completes one that has keys, and turns a node that lost its cluster state into a replica. Formed says that an earlier
// call succeeded for the same data directories.
func Ensure(ctx context.Context, opts session.Options, addrs []string, replicas int, formed bool) ([]session.Node, error) {
	s := &session.Session{Options: opts}
	defer s.Disconnect()
	rs, err := s.ResolveAll(ctx, addrs)
	if err != nil {
		return nil, err
	}
	facts, _ := survey(ctx, s, rs)
	begun, hasKeys, served, ownersMet := false, false, false, true
	for _, f := range facts {
		if f.Err != "" || f.Loading { // its empty facts would make it look like a new node
			return nil, preflightError(manage.Preflight([]manage.Fact{f}, nil))
		}
		begun = begun || f.Known > 1 || f.Slots > 0
		hasKeys = hasKeys || f.Keys > 0
		served = served || f.Slots == slot.Count
		ownersMet = ownersMet && (f.Known > 1 || f.Slots == 0)
	}
	switch {
	case formed && begun, hasKeys && served && ownersMet:
		err := resume(ctx, s, rs, facts)
		if err == nil && !formed {
			err = assignReplicas(ctx, s, rs, facts)
		}
		if err != nil {
			return nil, err
		}
		return listMembers(ctx, rs[0], facts)
	case begun && !hasKeys:
		for _, r := range rs {
			if err := s.Run(ctx, r, "CLUSTER", "RESET", "HARD"); err != nil {
				return nil, err
			}
		}
	}
	c, err := newCreation(ctx, s, rs, replicas)
	if err != nil {
		return nil, err
	}
	if err := c.form(ctx); err != nil {
		return nil, err
	}
	return listMembers(ctx, rs[0], c.facts)
}

// resume waits until restarted nodes serve again. A node that knows no other has lost its cluster
// state: the members forget its old identity and add it as a replica.
func resume(ctx context.Context, s *session.Session, rs []*session.Remote, facts []manage.Fact) error {
	var members []*session.Remote
	var memberFacts []manage.Fact
	var outsiders []int
	for i, f := range facts {
		if f.Known > 1 {
			members, memberFacts = append(members, rs[i]), append(memberFacts, f)
		} else {
			outsiders = append(outsiders, i)
		}
	}
	if len(members) == 0 {
		return session.Errorf("Restore the nodes.conf files.", "all nodes have lost their cluster state")
	}
	for _, i := range outsiders {
		if err := forgetOldIdentity(ctx, s, members, facts[i]); err != nil {
			return err
		}
	}
	for _, i := range outsiders {
		if err := s.Await(ctx, "resuming", members, synchronized, ready); err != nil {
			return err
		}
		nodes, err := members[0].Nodes(ctx)
		if err != nil {
			return fmt.Errorf("%s: %s", members[0].Addr, session.Explain(err))
		}
		// The members serve the slots, so any keys here are stale. The node claimed their slots at startup.
		for _, argv := range [][]string{{"FLUSHALL"}, {"CLUSTER", "RESET"}} {
			if err := s.Run(ctx, rs[i], argv...); err != nil {
				return err
			}
		}
		members, memberFacts = slices.Insert(members, 0, rs[i]), slices.Insert(memberFacts, 0, facts[i])
		if err := join(ctx, s, members, memberFacts, manage.Home(nodes, rs[i].IP)); err != nil {
			return err
		}
	}
	return s.Await(ctx, "resuming", rs, synchronized, ready)
}

// assignReplicas completes an interrupted creation: each primary without slots becomes a replica.
func assignReplicas(ctx context.Context, s *session.Session, rs []*session.Remote, facts []manage.Fact) error {
	if err := s.Await(ctx, "joining", rs, connectedTo(facts)); err != nil {
		return err
	}
	for _, r := range rs {
		nodes, err := r.Nodes(ctx)
		if err != nil {
			return fmt.Errorf("%s: %s", r.Addr, session.Explain(err))
		}
		self, primary := session.Myself(nodes), manage.Home(nodes, r.IP)
		if self.Replica() || !self.Slots.Empty() || primary == nil {
			continue
		}
		if err := s.Run(ctx, r, "CLUSTER", "REPLICATE", primary.ID); err != nil {
			return err
		}
		if err := s.Await(ctx, "assigning replicas", rs, seesReplicas(map[string]string{self.ID: primary.ID})); err != nil {
			return err
		}
	}
	return s.Await(ctx, "synchronizing", rs, synchronized, ready)
}

// forgetOldIdentity removes the member whose address outsider now has, once a replica has taken over
// its slots. It fails if outsider may hold the only or the newest copy of the data.
func forgetOldIdentity(ctx context.Context, s *session.Session, members []*session.Remote, outsider manage.Fact) error {
	c, err := s.Refresh(ctx, &session.Cluster{Entry: members[0]}, session.BusyTimeout)
	if err != nil {
		return err
	}
	var ids []string
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if n.ID == outsider.ID || n.Addr() != outsider.Addr && !n.Has("noaddr") {
			continue
		}
		switch {
		case n.Slots.Empty():
		case len(manage.SurvivingReplicas(c.Seen, c.Nodes, n.ID)) == 0:
			return session.Errorf("Restore its nodes.conf. Its data has not been touched.",
				"%s has lost its cluster state, and no replica can take over slots %s", outsider.Addr, n.Slots.Brief())
		case outsider.Keys > 0:
			return session.Errorf("Restore its nodes.conf, or delete its directory to continue with the replica's data.",
				"%s has lost its cluster state, and its keys may be newer than its replica's", outsider.Addr)
		default:
			if err := replacePrimary(ctx, s, c, n); err != nil {
				return err
			}
		}
		ids = append(ids, n.ID)
	}
	return s.Await(ctx, "forgetting the old "+outsider.Addr, members, forgot(ids...))
}
