package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/manage"
)

// AddOptions choose the role of a new node. The default is a primary without slots.
type AddOptions struct {
	Replica   bool   // replicate the primary that gains most from another replica
	ReplicaOf string // replicate the primary with this address or id prefix
}

// PlanAddNode plans to add the running, empty node at newAddr to the cluster of the node at addr.
// The cluster need not be healthy, because adding a node is often part of a repair.
func PlanAddNode(ctx context.Context, opts Options, addr, newAddr string, role AddOptions) (*Plan[Node], error) {
	s := &session{Options: opts}
	defer s.disconnect()
	newcomer, err := s.resolve(ctx, newAddr)
	if err != nil {
		return nil, err
	}
	c, err := s.inspect(ctx, addr, busyTimeout)
	if err != nil {
		return nil, err
	}
	for i := range c.nodes {
		switch n := &c.nodes[i]; {
		case n.Host != newcomer.ip || n.Port != newcomer.port:
		case c.reachable(n.ID):
			return nil, Errorf(listAdvice, "%s is already a node of this cluster", newAddr)
		default:
			return nil, Errorf(fmt.Sprintf("Remove the old node first: sextant cluster del-node %s %s", addr, n.ID),
				"%s is still the address of node %s", newAddr, n.ID)
		}
	}
	rs := append([]*remote{newcomer, c.entry}, c.live(myself(c.nodes).ID)...)
	facts, reach := s.survey(ctx, rs)
	for i := 1; i < len(facts); i++ {
		facts[i].Member = true
	}
	if inUse := func(f manage.Fact) bool { return f.Known > 1 || f.Slots > 0 }; inUse(facts[0]) && facts[1].Err == "" && !inUse(facts[1]) {
		return nil, Errorf(fmt.Sprintf("Name the new node first: sextant cluster add-node %s %s", addr, newAddr),
			"the arguments appear to be swapped: %s belongs to a cluster, and %s does not", newAddr, addr)
	}
	ignoreOlderDialers(ctx, rs, facts, reach)
	if problems := manage.Preflight(facts, reach); len(problems) > 0 {
		return nil, preflightError(problems)
	}
	primary, err := role.choosePrimary(ctx, c.placement(), newcomer.ip, facts[0].Zone)
	if err != nil {
		return nil, err
	}

	plan := &Plan[Node]{session: s}
	if err := checkRole(plan, facts, primary); err != nil {
		return nil, err
	}
	plan.warnOfUnreachable(c, "")
	added, as := Node{Addr: newAddr, ID: facts[0].ID, Role: "primary", Zone: facts[0].Zone}, "a primary without slots"
	if primary != nil {
		added.Role, added.Primary = "replica", primary.Addr()
		as = fmt.Sprintf("a replica of %s (%s)", primary.Addr(), primary.ID)
		plan.warnOfSharedZone(&facts[0], primary.Addr(), primary.Zone)
	} else if added.Witness = facts[0].Witness; added.Witness {
		as = "a witness"
	} else {
		plan.warnOfLibraries(ctx, c.entry, newcomer)
	}
	plan.stepf(">>> %s (%s) joins the cluster of %d nodes as %s.", newAddr, added.ID, len(c.nodes), as)
	plan.apply = func(ctx context.Context) (Node, error) {
		if primary == nil && !added.Witness {
			if err := copyLibraries(ctx, c.entry, newcomer); err != nil {
				return Node{}, Errorf("The node has not joined.", "%v", err)
			}
		}
		if err := s.join(ctx, rs, facts, primary); err != nil {
			return Node{}, Errorf("The node may have joined: see sextant cluster check. sextant cluster del-node removes it again.", "%v", err)
		}
		return added, nil
	}
	return plan, nil
}

// checkRole fails if the new node, facts[0], could not replicate primary, which is nil for a new primary.
func checkRole(plan *Plan[Node], facts []manage.Fact, primary *manage.Node) error {
	const advice = "Set masterauth to the cluster's password, with CONFIG SET and in its configuration."
	newcomer := facts[0]
	needsPassword := func(f manage.Fact) bool { return f.NeedsPassword && (primary == nil || f.ID == primary.ID) }
	switch lockedOut := newcomer.NoMasterAuth && slices.ContainsFunc(facts[1:], needsPassword); {
	case newcomer.Witness && primary != nil:
		return Errorf("Add it without --replica and --replica-of.", "%s is a witness, which holds no data", newcomer.Addr)
	case primary != nil && primary.Witness:
		return Errorf(listAdvice, "%s is a witness, which has no data to replicate", primary.Addr())
	case lockedOut && primary != nil:
		return Errorf(advice, "%s has no masterauth, but its primary %s requires a password; nothing was changed", newcomer.Addr, primary.Addr())
	case lockedOut && !newcomer.Witness:
		plan.warnf("%s has no masterauth, so it could not become a replica after a failover. %s", newcomer.Addr, advice)
	}
	return nil
}

const listAdvice = "sextant cluster status lists the nodes, their ids and their slots."

func (p *Plan[R]) warnOfUnreachable(c *cluster, exceptID string) {
	for i := range c.seen {
		if s := &c.seen[i]; s.Want != exceptID && !c.reachable(s.Want) {
			p.warnf("%s (%s) is unreachable and is skipped", s.Addr, s.Want)
		}
	}
}

// choosePrimary returns nil if the new node is to be a primary itself.
func (o AddOptions) choosePrimary(ctx context.Context, nodes []manage.Node, host, zone string) (primary *manage.Node, err error) {
	switch {
	case o.ReplicaOf != "":
		if primary, err = findPrimary(ctx, nodes, o.ReplicaOf); err != nil {
			return nil, err
		}
		if primary.Has("fail") {
			return nil, Errorf("Start it, or name the node that replaced it.", "primary %s is unreachable", primary.Addr())
		}
	case o.Replica:
		if primary = manage.HomeInZone(nodes, host, zone); primary == nil {
			return nil, Errorf("Assign slots to a primary first.", "no reachable primary has slots")
		}
	}
	return primary, nil
}

// join adds rs[0] to the cluster of rs[1:], as a replica if primary is not nil. Facts describe rs.
func (s *session) join(ctx context.Context, rs []*remote, facts []manage.Fact, primary *manage.Node) error {
	if err := s.run(ctx, rs[0], meetCommand(rs[1], facts[1].CPort)...); err != nil {
		return err
	}
	if err := s.await(ctx, "joining", rs, introduced(rs[1], facts[1].CPort), connectedTo(facts)); err != nil || primary == nil {
		return err
	}
	if err := s.run(ctx, rs[0], "CLUSTER", "REPLICATE", primary.ID); err != nil {
		return err
	}
	if err := s.await(ctx, "assigning the replica", rs, seesReplicas(map[string]string{facts[0].ID: primary.ID})); err != nil {
		return err
	}
	return s.await(ctx, "synchronizing", rs[:1], synchronized)
}
