package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/store/slot"
)

// DelOptions modify PlanDelNode.
type DelOptions struct {
	// DropSlots allows removing a failed primary that has slots and no reachable replica.
	DropSlots bool
	// Drain first moves the slots of a reachable primary to the other primaries, as Move says.
	Drain bool
	Move  MoveOptions
}

// Removed is the result of removing a node.
type Removed struct {
	ID       string `json:"id"`
	Addr     string `json:"addr"`
	Reset    bool   `json:"reset"`              // false if the node was unreachable
	Replicas []Node `json:"replicas,omitempty"` // its former replicas, with their new primaries
	Drained  *Moved `json:"drained,omitempty"`
}

// PlanDelNode plans to remove the node with the given address or id prefix from the cluster of the node
// at addr.
func PlanDelNode(ctx context.Context, opts Options, addr, name string, o DelOptions) (*Plan[Removed], error) {
	s := &session{Options: opts}
	defer s.disconnect()
	c, err := s.inspect(ctx, addr, busyTimeout)
	if err != nil {
		return nil, err
	}
	plan, nodes := &Plan[Removed]{session: s}, c.placement()
	n, err := findNode(ctx, nodes, name)
	if err != nil {
		return nil, err
	}
	if o.Drain && !n.Slots.Empty() && c.reachable(n.ID) {
		return planDrain(ctx, opts, addr, n, o.Move)
	}
	if !n.Slots.Empty() {
		if err := o.mayDropSlots(c, n); err != nil {
			return nil, err
		}
		plan.warnf("the keys of slots %s are lost. Afterwards, restore them from a backup or assign the slots with sextant cluster fix", n.Slots.Brief())
		n.Slots = slot.Set{}
	}
	removal, err := manage.Remove(nodes, n.ID)
	if err != nil {
		return nil, Errorf(listAdvice, "%v", err)
	}
	result := Removed{ID: n.ID, Addr: n.Addr(), Reset: c.reachable(n.ID)}
	if len(c.live(n.ID)) == 0 {
		return nil, Errorf("Name another node of the cluster as the first argument.", "no other node is reachable")
	}
	if result.Reset {
		if err := checkUnused(ctx, c.remotes[n.ID]); err != nil {
			return nil, err
		}
	}

	plan.warnOfUnreachable(c, n.ID)
	primaryOf := map[string]string{}
	for _, r := range removal.Orphans {
		if to := removal.Follow[r.ID]; c.reachable(r.ID) {
			primaryOf[r.ID] = to.ID
			plan.stepf("%s becomes a replica of %s", r.Addr(), to.Addr())
			result.Replicas = append(result.Replicas, Node{Addr: r.Addr(), ID: r.ID, Role: "replica", Primary: to.Addr(), Zone: r.Zone})
		}
	}
	reset := " and is reset"
	if !result.Reset {
		reset = "; it is unreachable, so it is not reset"
	}
	plan.stepf("%s (%s) leaves the cluster of %d nodes%s", n.Addr(), n.ID, len(nodes), reset)
	plan.apply = func(ctx context.Context) (Removed, error) { return result, s.remove(ctx, c, n.ID, primaryOf) }
	return plan, nil
}

// checkUnused fails for a primary that has slots or keys, or may get them from a running migration.
func checkUnused(ctx context.Context, r *remote) error {
	info, infoErr := r.info(ctx, "INFO", "cluster") // first, so that a job that ends meanwhile shows in the slots
	nodes, nodesErr := r.nodes(ctx)
	if nodesErr == nil && myself(nodes).Replica() {
		return nil
	}
	keys, err := r.totalKeys(ctx)
	switch err = cmp.Or(infoErr, nodesErr, err); {
	case err != nil:
		return Errorf("", "%s: %s", r.addr, explain(err))
	case cmp.Or(info["slot_migrations_active"], "0") != "0", cmp.Or(info["slot_migration_transit_slots"], "0") != "0":
		return Errorf("Wait for it to finish, or send the node CLUSTER MIGRATION CANCEL ALL.", "%s takes part in a slot migration", r.addr)
	case !myself(nodes).Slots.Empty():
		return Errorf("Add --drain.", "%s serves %d slots", r.addr, myself(nodes).Slots.Len())
	case keys > 0:
		return Errorf("It does not own their slots. Stop it with SHUTDOWN SAVE, which keeps the keys on its disk, and run this command again.", "%s still has %d keys", r.addr, keys)
	}
	return nil
}

// mayDropSlots explains why n cannot be removed together with its slots, or returns nil.
func (o DelOptions) mayDropSlots(c *cluster, n *manage.Node) error {
	replicas := manage.SurvivingReplicas(c.seen, c.nodes, n.ID)
	switch {
	case c.reachable(n.ID):
		return Errorf(fmt.Sprintf("Add --drain, or move them first: sextant cluster rebalance %s --weight %s=0", c.entry.addr, n.ID),
			"%s serves %d slots", n.Addr(), n.Slots.Len())
	case len(replicas) > 0:
		return Errorf("Wait for the failover. If none happens, sextant cluster check gives the reason.",
			"%s is unreachable, and its replica %s has not taken over its slots", n.Addr(), replicas[0].Addr())
	case c.status().Protocol == 1:
		return Errorf("Start the node. Dropping its slots requires cluster protocol 2.", "%s is unreachable and has slots %s", n.Addr(), n.Slots.Brief())
	case !o.DropSlots:
		return Errorf("Start the node. If it is gone for good, add --drop-slots.",
			"%s is unreachable and holds the only copy of slots %s", n.Addr(), n.Slots.Brief())
	case !manage.Gone(c.seen, n.ID):
		return Errorf("If it has just failed, try again after cluster-node-timeout.",
			"%s is unreachable from here, but the other nodes do not report it as failed", n.Addr())
	}
	return nil
}

// remove reassigns a node's replicas as in primaryOf, makes the others forget it, and resets it.
func (s *session) remove(ctx context.Context, c *cluster, id string, primaryOf map[string]string) error {
	const again = "Run the command again to continue."
	if n := manage.Find(c.nodes, id); !n.Slots.Empty() {
		if err := s.verifyStillGone(ctx, c, n); err != nil {
			return err
		}
	}
	if c.reachable(id) { // the confirmation may have taken long
		if err := checkUnused(ctx, c.remotes[id]); err != nil {
			return err
		}
	}
	others := c.live(id)
	for replica, primary := range primaryOf {
		if err := s.run(ctx, c.remotes[replica], "CLUSTER", "REPLICATE", primary); err != nil {
			return Errorf(again, "%v", err)
		}
	}
	if len(primaryOf) > 0 {
		if err := s.await(ctx, "moving replicas", others, seesReplicas(primaryOf)); err != nil {
			return Errorf(again, "%v", err)
		}
	}
	if status := c.status(); status.Protocol == 1 && slices.Contains(status.Voters, id) {
		if err := s.moveVotesToPrimaries(ctx, c, id); err != nil {
			return Errorf(again, "%v", err)
		}
	}
	if err := s.await(ctx, "forgetting", others, forgot(id), voteReleased(id)); err != nil {
		return Errorf(again, "%v", err)
	}
	if c.reachable(id) {
		if err := s.run(ctx, c.remotes[id], "CLUSTER", "RESET", "HARD"); err != nil {
			return Errorf("The other nodes have forgotten it. Send it CLUSTER RESET HARD before you reuse it.", "%v", err)
		}
	}
	return nil
}

// moveVotesToPrimaries takes the vote from a leaving node. Under cluster protocol 1, CLUSTER FORGET
// does not do this, and the cluster could lose its quorum.
func (s *session) moveVotesToPrimaries(ctx context.Context, c *cluster, leaving string) error {
	var primaries []string
	for i := range c.nodes {
		if n := &c.nodes[i]; !n.Slots.Empty() && c.reachable(n.ID) {
			primaries = append(primaries, n.ID)
		}
	}
	if len(primaries) == 0 {
		return fmt.Errorf("no reachable primary can take over the vote of %s", leaving)
	}
	if err := s.run(ctx, c.remotes[primaries[0]], votersCommand(primaries)...); err != nil {
		return err
	}
	return s.await(ctx, "handing over the vote", c.live(leaving), voteReleased(leaving))
}
