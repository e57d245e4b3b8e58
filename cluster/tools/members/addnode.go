package members

import (
	"context"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/feature"
)

// AddOptions choose the role of a new node. The default is a primary without slots.
type AddOptions struct {
	Replica   bool   // replicate the primary that gains most from another replica
	ReplicaOf string // replicate the primary with this address or id prefix
}

// PlanAddNode plans to add the running, empty node at newAddr to the cluster of the node at addr.
// The cluster need not be healthy, because adding a node is often part of a repair. Repeating the call continues an
// interrupted run.
func PlanAddNode(ctx context.Context, opts session.Options, addr, newAddr string, role AddOptions) (*session.Plan[session.Node], error) {
	s := &session.Session{Options: opts}
	defer s.Disconnect()
	newcomer, err := s.Resolve(ctx, newAddr)
	if err != nil {
		return nil, err
	}
	c, err := s.Inspect(ctx, addr, session.BusyTimeout)
	if err != nil {
		return nil, err
	}
	if err := c.RequirePeers(); err != nil {
		return nil, err
	}
	earlier, resumes := earlierJoin(ctx, c, newcomer, role)
	for i := range c.Nodes {
		switch n := &c.Nodes[i]; {
		case n.Host != newcomer.IP || n.Port != newcomer.Port, n.Has("handshake"), resumes && n.ID == earlier.ID:
		case c.Reachable(n.ID):
			return nil, session.Errorf(session.ListAdvice, "%s is already a node of this cluster", newAddr)
		default:
			return nil, session.Errorf(fmt.Sprintf("Remove the old node first: sextant cluster del-node %s %s", addr, n.ID),
				"%s is still the address of node %s", newAddr, n.ID)
		}
	}
	// A member with a stalled disk lists the new node only once it has saved it.
	info, _ := c.Entry.Info(ctx, "CLUSTER", "INFO")
	skipped := append(health.ParseReport(info).StalledDisks, session.Myself(c.Nodes).ID, earlier.ID)
	rs := append([]*session.Remote{newcomer, c.Entry}, c.Live(skipped...)...)
	facts, reach := survey(ctx, s, rs)
	for i := range facts {
		facts[i].Member = i > 0 || resumes
	}
	inUse := func(f manage.Fact) bool { return f.Known > 1 || f.Slots > 0 }
	if !resumes && inUse(facts[0]) && facts[1].Err == "" && !inUse(facts[1]) {
		return nil, session.Errorf(fmt.Sprintf("Name the new node first: sextant cluster add-node %s %s", addr, newAddr),
			"the arguments appear to be swapped: %s belongs to a cluster, and %s does not", newAddr, addr)
	}
	if err := requireRelease(facts, feature.OldestPeer); err != nil {
		return nil, err
	}
	if problems := manage.Preflight(facts, reach); len(problems) > 0 {
		return nil, preflightError(problems)
	}
	if earlier.Replica() {
		role.ReplicaOf = earlier.Primary
	}
	primary, err := role.choosePrimary(ctx, c.Placement(), newcomer.IP, facts[0].Zone)
	if err != nil {
		return nil, err
	}

	commands := []string{"cluster|meet"}
	if primary != nil {
		commands = append(commands, "cluster|replicate")
	}
	if err := session.RequireCommands(ctx, rs[:1], commands...); err != nil {
		return nil, err
	}
	plan := &session.Plan[session.Node]{Session: s}
	if err := checkRole(plan, facts, primary); err != nil {
		return nil, err
	}
	warnOfUnreachable(plan, c, "")
	added, as := session.Node{Addr: newAddr, ID: facts[0].ID, Role: "primary", Zone: facts[0].Zone}, "a primary without slots"
	if primary != nil {
		added.Role, added.Primary = "replica", primary.Addr()
		as = fmt.Sprintf("a replica of %s (%s)", primary.Addr(), primary.ID)
		warnOfSharedZone(plan, &facts[0], primary.Addr(), primary.Zone)
	} else {
		added.Witness = facts[0].Witness
		if added.Witness {
			as = "a witness"
		} else {
			plan.WarnOfLibraries(ctx, c.Entry, newcomer)
		}
	}
	plan.WarnOfZoneRisk(ctx, c, afterJoin(&added, newcomer.IP, primary), added.Zone)
	members := len(c.Nodes)
	if manage.Find(c.Nodes, added.ID) != nil {
		members--
	}
	plan.Stepf(">>> %s (%s) joins the cluster of %d nodes as %s.", newAddr, added.ID, members, as)
	plan.Askf("Add %s to the cluster as %s?", newAddr, as)
	plan.Run = func(ctx context.Context) (session.Node, error) {
		if primary == nil && !added.Witness {
			if err := session.CopyLibraries(ctx, c.Entry, newcomer); err != nil {
				return session.Node{}, session.Errorf("The node has not joined.", "%v", err)
			}
		}
		if err := join(ctx, s, rs, facts, primary); err != nil {
			return session.Node{}, session.Errorf("The node may have joined: see sextant cluster check. "+
				"Run the command again to continue. sextant cluster del-node removes it again.", "%v", err)
		}
		return added, nil
	}
	return plan, nil
}

// checkRole fails if the new node, facts[0], could not replicate primary, which is nil for a new primary.
func checkRole(plan *session.Plan[session.Node], facts []manage.Fact, primary *nodelist.Node) error {
	const advice = "Set masterauth to the cluster's password, with CONFIG SET and in its configuration."
	newcomer := facts[0]
	needsPassword := func(f manage.Fact) bool { return f.NeedsPassword && (primary == nil || f.ID == primary.ID) }
	switch lockedOut := newcomer.NoMasterAuth && slices.ContainsFunc(facts[1:], needsPassword); {
	case newcomer.Witness && primary != nil:
		return session.Errorf("Add it without --replica and --replica-of.", "%s is a witness, which holds no data", newcomer.Addr)
	case primary != nil && primary.Witness:
		return session.Errorf(session.ListAdvice, "%s is a witness, which has no data to replicate", primary.Addr())
	case lockedOut && primary != nil:
		return session.Errorf(advice, "%s has no masterauth, but its primary %s requires a password; nothing was changed", newcomer.Addr, primary.Addr())
	case lockedOut && !newcomer.Witness:
		plan.Warnf("%s has no masterauth, so it could not become a replica after a failover. %s", newcomer.Addr, advice)
	}
	return nil
}

func warnOfUnreachable[R any](p *session.Plan[R], c *session.Cluster, exceptID string) {
	for i := range c.Seen {
		if s := &c.Seen[i]; s.Want != exceptID && !c.Reachable(s.Want) {
			p.Warnf("%s (%s) is unreachable and is skipped", s.Addr, s.Want)
		}
	}
}

// choosePrimary returns nil if the new node is to be a primary itself.
func (o AddOptions) choosePrimary(ctx context.Context, nodes []nodelist.Node, host, zone string) (primary *nodelist.Node, err error) {
	switch {
	case o.ReplicaOf != "":
		if primary, err = session.FindPrimary(ctx, nodes, o.ReplicaOf); err != nil {
			return nil, err
		}
		if primary.Has("fail") {
			return nil, session.Errorf("Start it, or name the node that replaced it.", "primary %s is unreachable", primary.Addr())
		}
	case o.Replica:
		primary = manage.HomeInZone(nodes, host, zone)
		if primary == nil {
			return nil, session.Errorf("Assign slots to a primary first.", "no reachable primary has slots")
		}
	}
	return primary, nil
}

// join adds rs[0] to the cluster of rs[1:], as a replica if primary is not nil. Facts describe rs.
func join(ctx context.Context, s *session.Session, rs []*session.Remote, facts []manage.Fact, primary *nodelist.Node) error {
	if err := s.Run(ctx, rs[0], meetCommand(rs[1], facts[1].CPort)...); err != nil {
		return err
	}
	if err := s.Await(ctx, "joining", rs, introduced(rs[1], facts[1].CPort), connectedTo(facts)); err != nil || primary == nil {
		return err
	}
	assigned := seesReplicas(map[string]string{facts[0].ID: primary.ID})
	if assigned(ctx, rs[0]) != nil {
		if err := s.Run(ctx, rs[0], "CLUSTER", "REPLICATE", primary.ID); err != nil {
			return err
		}
	}
	if err := s.Await(ctx, "assigning the replica", rs, assigned); err != nil {
		return err
	}
	return s.Await(ctx, "synchronizing", rs[:1], synchronized)
}
