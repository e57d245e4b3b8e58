package members

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/plural"
	"github.com/sextantdb/sextant/cluster/tools/session"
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
	ID       string         `json:"id"`
	Addr     string         `json:"addr"`
	Reset    bool           `json:"reset"`              // false if the node was unreachable
	Replicas []session.Node `json:"replicas,omitempty"` // its former replicas, with their new primaries
	Drained  *Moved         `json:"drained,omitempty"`
}

// PlanDelNode plans to remove the node with the given address or id prefix from the cluster of the node
// at addr.
func PlanDelNode(ctx context.Context, opts session.Options, addr, name string, o DelOptions) (*session.Plan[Removed], error) {
	s := &session.Session{Options: opts}
	defer s.Disconnect()
	c, err := s.Inspect(ctx, addr, session.BusyTimeout)
	if err != nil {
		return nil, err
	}
	plan, nodes := &session.Plan[Removed]{Session: s}, c.Placement()
	n, err := session.FindNode(ctx, nodes, name)
	if err != nil {
		return nil, err
	}
	if o.Drain && !n.Slots.Empty() && c.Reachable(n.ID) {
		return planDrain(ctx, opts, addr, n, o.Move)
	}
	plan.Askf("Remove %s from the cluster?", n.Addr())
	if !n.Slots.Empty() {
		if err := o.mayDropSlots(c, n); err != nil {
			return nil, err
		}
		plan.Warnf("the keys of slots %s are lost. Afterwards, assign the slots with sextant cluster fix. %s", n.Slots.Brief(), restoreAdvice(&n.Slots))
		plan.Askf("Remove %s, and give up the keys of its %s?", n.Addr(), plural.Count(n.Slots.Len(), "slot"))
		n.Slots = slot.Set{}
	}
	removal, err := manage.Remove(nodes, n.ID)
	if err != nil {
		return nil, session.Errorf(session.ListAdvice, "%v", err)
	}
	result := Removed{ID: n.ID, Addr: n.Addr(), Reset: c.Reachable(n.ID)}
	if len(c.Live(n.ID)) == 0 {
		return nil, session.Errorf("Name another node of the cluster as the first argument.", "no other node is reachable")
	}
	if result.Reset {
		if err := checkUnused(ctx, c.Remotes[n.ID]); err != nil {
			return nil, err
		}
	}

	if err := checkRemovalCommands(ctx, c, n.ID); err != nil {
		return nil, err
	}
	warnOfUnreachable(plan, c, n.ID)
	primaryOf := map[string]string{}
	for _, r := range removal.Orphans {
		if to := removal.Follow[r.ID]; c.Reachable(r.ID) {
			primaryOf[r.ID] = to.ID
			plan.Stepf("%s becomes a replica of %s", r.Addr(), to.Addr())
			result.Replicas = append(result.Replicas, session.Node{Addr: r.Addr(), ID: r.ID, Role: "replica", Primary: to.Addr(), Zone: r.Zone})
		}
	}
	reset := " and is reset"
	if !result.Reset {
		reset = "; it is unreachable, so it is not reset"
	}
	plan.Stepf("%s (%s) leaves the cluster of %d nodes%s", n.Addr(), n.ID, len(nodes), reset)
	plan.Run = func(ctx context.Context) (Removed, error) { return result, remove(ctx, s, c, n.ID, primaryOf) }
	return plan, nil
}

func checkRemovalCommands(ctx context.Context, c *session.Cluster, id string) error {
	if err := session.RequireCommands(ctx, c.Live(id), "cluster|forget"); err != nil || !c.Reachable(id) {
		return err
	}
	return session.RequireCommands(ctx, []*session.Remote{c.Remotes[id]}, "cluster|reset")
}

// checkUnused fails for a primary that has slots or keys, or may get them from a running migration.
func checkUnused(ctx context.Context, r *session.Remote) error {
	info, infoErr := r.Info(ctx, "INFO", "cluster") // first, so that a job that ends meanwhile shows in the slots
	nodes, nodesErr := r.Nodes(ctx)
	if nodesErr == nil && session.Myself(nodes).Replica() {
		return nil
	}
	keys, err := r.TotalKeys(ctx)
	switch err = cmp.Or(infoErr, nodesErr, err); {
	case err != nil:
		return session.Errorf("", "%s: %s", r.Addr, session.Explain(err))
	case cmp.Or(info["slot_migrations_active"], "0") != "0", cmp.Or(info["slot_migration_transit_slots"], "0") != "0":
		return session.Errorf("Wait for it to finish, or send the node CLUSTER MIGRATION CANCEL ALL.", "%s takes part in a slot migration", r.Addr)
	case !session.Myself(nodes).Slots.Empty():
		return session.Errorf("Add --drain.", "%s serves %d slots", r.Addr, session.Myself(nodes).Slots.Len())
	case keys > 0:
		return session.Errorf("It does not own their slots. Stop it with SHUTDOWN SAVE, which keeps the keys on its disk, and run this command again.", "%s still has %d keys", r.Addr, keys)
	}
	return nil
}

// mayDropSlots explains why n cannot be removed together with its slots, or returns nil.
func (o DelOptions) mayDropSlots(c *session.Cluster, n *nodelist.Node) error {
	replicas := manage.SurvivingReplicas(c.Seen, c.Nodes, n.ID)
	switch {
	case c.Reachable(n.ID):
		return session.Errorf(fmt.Sprintf("Add --drain, or move them first: sextant cluster rebalance %s --weight %s=0", c.Entry.Addr, n.ID),
			"%s serves %d slots", n.Addr(), n.Slots.Len())
	case len(replicas) > 0:
		return session.Errorf("Wait for the failover. If none happens, sextant cluster check gives the reason.",
			"%s is unreachable, and its replica %s has not taken over its slots", n.Addr(), replicas[0].Addr())
	case c.Status().Protocol == 1:
		return session.Errorf("Start the node. Dropping its slots requires cluster protocol 2.", "%s is unreachable and has slots %s", n.Addr(), n.Slots.Brief())
	case !o.DropSlots:
		return session.Errorf(dropSlotsAdvice(c, n), "%s is unreachable, and no running node serves its slots %s", n.Addr(), n.Slots.Brief())
	case !manage.Gone(c.Seen, n.ID):
		return session.Errorf("If it has just failed, try again after cluster-node-timeout.",
			"%s is unreachable from here, but the other nodes do not report it as failed", n.Addr())
	}
	return nil
}

// dropSlotsAdvice names the nodes whose files may hold the keys of a primary. It offers to drop the slots only if none of them runs.
func dropSlotsAdvice(c *session.Cluster, primary *nodelist.Node) string {
	var holders []string
	for i := range c.Seen {
		if seen := &c.Seen[i]; seen.Want == primary.ID || manage.Find(c.Nodes, seen.Want).Primary == primary.ID {
			if seen.Status.Loading {
				return seen.Addr + " is running, but " + seen.Err + ". sextant cluster check gives the next step."
			}
			holders = append(holders, seen.Addr)
		}
	}
	return "Start " + cmp.Or(strings.Join(holders, " or "), "the node") + ". sextant check-aof repairs damaged files. Only if no disk of the shard survives, add --drop-slots."
}

// remove reassigns a node's replicas as in primaryOf, makes the others forget it, and resets it.
func remove(ctx context.Context, s *session.Session, c *session.Cluster, id string, primaryOf map[string]string) error {
	const again = "Run the command again to continue."
	if n := manage.Find(c.Nodes, id); !n.Slots.Empty() {
		if err := verifyStillGone(ctx, s, c, n); err != nil {
			return err
		}
	}
	if c.Reachable(id) { // the confirmation may have taken long
		if err := checkUnused(ctx, c.Remotes[id]); err != nil {
			return err
		}
	}
	others := c.Live(id)
	for replica, primary := range primaryOf {
		if err := s.Run(ctx, c.Remotes[replica], "CLUSTER", "REPLICATE", primary); err != nil {
			return session.Errorf(again, "%v", err)
		}
	}
	if len(primaryOf) > 0 {
		if err := s.Await(ctx, "moving replicas", others, seesReplicas(primaryOf)); err != nil {
			return session.Errorf(again, "%v", err)
		}
	}
	if status := c.Status(); status.Protocol == 1 && slices.Contains(status.Voters, id) {
		if err := moveVotesToPrimaries(ctx, s, c, id); err != nil {
			return session.Errorf(again, "%v", err)
		}
	}
	if err := s.Await(ctx, "forgetting", others, forgot(id), voteReleased(id)); err != nil {
		return session.Errorf(again, "%v", err)
	}
	if c.Reachable(id) {
		if err := s.Run(ctx, c.Remotes[id], "CLUSTER", "RESET", "HARD"); err != nil {
			return session.Errorf("The other nodes have forgotten it. Send it CLUSTER RESET HARD before you reuse it.", "%v", err)
		}
	}
	return nil
}

// moveVotesToPrimaries takes the vote from a leaving node. Under cluster protocol 1, CLUSTER FORGET
// does not do this, and the cluster could lose its quorum.
func moveVotesToPrimaries(ctx context.Context, s *session.Session, c *session.Cluster, leaving string) error {
	var primaries []string
	for i := range c.Nodes {
		if n := &c.Nodes[i]; !n.Slots.Empty() && c.Reachable(n.ID) {
			primaries = append(primaries, n.ID)
		}
	}
	if len(primaries) == 0 {
		return fmt.Errorf("no reachable primary can take over the vote of %s", leaving)
	}
	if err := s.Run(ctx, c.Remotes[primaries[0]], votersCommand(primaries)...); err != nil {
		return err
	}
	return s.Await(ctx, "handing over the vote", c.Live(leaving), voteReleased(leaving))
}
