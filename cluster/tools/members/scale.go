package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/membership/placement"
	"github.com/sextantdb/sextant/cluster/membership/slotplan"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// AllNodes as ScaleOptions.Replicas keeps every node.
const AllNodes = -1

// redirectTime is how long leaving nodes keep redirecting clients to the new owners of their slots.
const redirectTime = 2 * time.Second

// ScaleOptions are the goal of PlanScale.
type ScaleOptions struct {
	Shards int
	// Replicas is the number per shard, or AllNodes. Surplus nodes are removed, from the end of the order of host names.
	Replicas int
	Move     MoveOptions
}

// Scaled is the result of scaling a cluster.
type Scaled struct {
	Moved   Moved          `json:"moved"`
	Nodes   []session.Node `json:"nodes"`
	Removed []session.Node `json:"removed,omitempty"`
}

// scaling is a plan of PlanScale. It names nodes by ID.
type scaling struct {
	*session.Session
	ScaleOptions
	shape   ShapeStatus      // when planning began
	cluster *session.Cluster // the latest snapshot
	nodes   []nodelist.Node  // at the time of planning, without witnesses, in the order of host names

	leaders  []string          // one node of each resulting shard
	detach   []string          // leaders that are replicas now, and start a new shard
	promote  []string          // leaders that replace a leaving primary
	leaderOf map[string]string // for the other nodes that stay
	leaving  []string
}

// PlanScale plans to change the number of shards of the cluster of the node at addr, to even out their slots and replicas, and to
// remove surplus nodes. It derives the plan from the cluster alone, so repeating it continues an interrupted run.
func PlanScale(ctx context.Context, opts session.Options, addr string, o ScaleOptions) (*session.Plan[Scaled], error) {
	if o.Shards < 1 || o.Shards > slot.Count || o.Replicas < AllNodes || o.Replicas > slot.Count {
		return nil, session.Errorf("", "a cluster needs 1 to %d shards, and 0 or more replicas", slot.Count)
	}
	s := &scaling{Session: &session.Session{Options: opts}, ScaleOptions: o, leaderOf: map[string]string{}}
	defer s.Disconnect()
	if err := s.awaitNodes(ctx, addr); err != nil {
		return nil, err
	}
	s.decide()
	plan := &session.Plan[Scaled]{Session: s.Session, Run: s.apply}
	plan.Askf("Change the shards and replicas as listed, and move the keys?")
	if s.shape.State != "" {
		plan.Run = s.applyAndDeclare
		if s.shape.Problem != "" {
			plan.Stepf("the nodes repair the shape: %s", s.shape.Problem)
		}
	}
	return plan, s.describe(ctx, plan)
}

// awaitNodes takes a snapshot of a healthy cluster with enough nodes and no running migration. Nodes with cluster-seeds join by
// themselves, so it waits for them.
func (s *scaling) awaitNodes(ctx context.Context, addr string) (err error) {
	if s.cluster, err = s.Inspect(ctx, addr, session.BusyTimeout); err != nil {
		return err
	}
	info, _ := s.cluster.Entry.Info(ctx, "CLUSTER", "INFO")
	s.shape = shapeOf(session.Vitals(info))
	seeded, began := info["cluster_formation_state"] != "", time.Now()
	if info["cluster_formation_state"] == "removed" {
		return session.Errorf("Name a node that stays in the cluster.", "%s has been removed from its cluster", addr)
	}
	for {
		temporary, obstacle := s.obstacle(ctx)
		patient := temporary || seeded && (s.Replicas != AllNodes || time.Since(began) < handoverTimeout)
		if obstacle == nil || !patient {
			return obstacle
		}
		s.ReportProgress("waiting: "+obstacle.Error(), 0, 1)
		for range 4 {
			session.Pause(ctx)
		}
		if next, err := s.Refresh(ctx, s.cluster, session.BusyTimeout); session.Expired(ctx) {
			return obstacle
		} else if err == nil {
			s.cluster = next
		}
	}
}

// obstacle sets s.nodes, and returns why scaling cannot begin. A temporary obstacle ends without an operator.
func (s *scaling) obstacle(ctx context.Context) (temporary bool, err error) {
	c := s.cluster
	for _, r := range c.Live() { // an interrupted run may have left a job
		info, _ := r.Info(ctx, "INFO", "cluster")
		if cmp.Or(info["slot_migrations_active"], "0") != "0" {
			return true, session.Errorf("Wait for it to finish, or send the node CLUSTER MIGRATION CANCEL ALL.", "%s takes part in a slot migration", r.Addr)
		}
	}
	if report := manage.Check(c.Seen); !report.OK() {
		return false, session.Errorf("Repair it first: sextant cluster check lists the problems.", "the cluster is not healthy: %s", report.Problems[0])
	}
	s.nodes = nil
	for _, n := range c.Nodes {
		r := c.Remotes[n.ID]
		if r == nil || n.Witness {
			continue
		}
		if !n.Replica() && n.Slots.Empty() {
			if err := staysSpare(ctx, r); err != nil {
				return true, session.Errorf("See its log.", "%s is still joining: %s", r.Addr, session.Explain(err))
			}
		}
		s.nodes = append(s.nodes, n)
	}
	slices.SortFunc(s.nodes, func(a, b nodelist.Node) int {
		return cmp.Or(placement.CompareNames(a.Name, b.Name), placement.CompareNames(a.Addr(), b.Addr()))
	})
	if need := s.Shards * (1 + max(s.Replicas, 0)); len(s.nodes) < need {
		return false, session.Errorf("Start more nodes with cluster-seeds, or add them with sextant cluster add-node.", "the cluster has %d nodes, and needs %d", len(s.nodes), need)
	}
	return false, nil
}

// staysSpare holds on a primary without slots that is not about to become a replica by itself, and has not just become one.
// In a healthy cluster, a waiting node has only not noticed the repair yet.
func staysSpare(ctx context.Context, r *session.Remote) error {
	info, _ := r.Info(ctx, "CLUSTER", "INFO")
	if err := formationObstacle(info, "forming", "joining", "waiting"); err != nil {
		return err
	}
	nodes, err := r.Nodes(ctx)
	if err == nil && session.Myself(nodes).Replica() {
		return errors.New("the other nodes do not know its role yet")
	}
	return err
}

func (s *scaling) decide() {
	members := make([]placement.Member, len(s.nodes))
	for i, n := range s.nodes {
		primary := slices.IndexFunc(s.nodes, func(p nodelist.Node) bool { return p.ID == n.Primary && !p.Replica() })
		if primary < 0 {
			primary = i
		}
		leaves := s.Replicas != AllNodes && i >= s.Shards*(1+s.Replicas)
		members[i] = placement.Member{Zone: n.Zone, Host: n.Host, Primary: primary, Slots: n.Slots.Len(), Leaves: leaves}
	}
	led := map[int]bool{} // the leaving primaries that have a successor
	for i, leader := range placement.Scale(members, s.Shards) {
		switch id, primary := s.nodes[i].ID, members[i].Primary; {
		case leader == placement.Unplaced:
			s.leaving = append(s.leaving, id)
		case leader != i:
			s.leaderOf[id] = s.nodes[leader].ID
		default:
			s.leaders = append(s.leaders, id)
			if members[primary].Leaves && members[primary].Slots > 0 && !led[primary] {
				s.promote, led[primary] = append(s.promote, id), true
			} else if s.nodes[i].Replica() {
				s.detach = append(s.detach, id)
			}
		}
	}
}

// shardPrimary returns the current primary of the shard that a node is in.
func shardPrimary(nodes []nodelist.Node, id string) string {
	if n := manage.Find(nodes, id); n != nil && n.Replica() {
		return n.Primary
	}
	return id
}

// primaries returns the current primaries of the leaders' shards. It fails if two leaders have come to share one.
func (s *scaling) primaries(nodes []nodelist.Node) (map[string]bool, error) {
	ids := map[string]bool{}
	for _, id := range s.leaders {
		ids[shardPrimary(nodes, id)] = true
	}
	if len(ids) != len(s.leaders) {
		return nil, errors.New("the roles of the nodes have changed")
	}
	return ids, nil
}

// slotGoals spreads all slots evenly over the shards of the leaders.
func (s *scaling) slotGoals(nodes []nodelist.Node) ([]slotplan.Shard, error) {
	primaries, err := s.primaries(nodes)
	if err != nil {
		return nil, err
	}
	var involved []nodelist.Node
	weights := map[string]float32{}
	for _, n := range nodes {
		if primaries[n.ID] {
			involved = append(involved, n)
		} else if !n.Slots.Empty() {
			involved, weights[n.ID] = append(involved, n), 0
		}
	}
	return slotplan.ByWeight(involved, slotplan.Weighting{Weights: weights, UseEmpty: true})
}

func (s *scaling) describe(ctx context.Context, plan *session.Plan[Scaled]) error {
	nodes := slices.Clone(s.cluster.Nodes)
	addr := func(id string) string { return manage.Find(nodes, id).Addr() }
	for _, id := range s.detach {
		plan.Stepf("%s discards its copy and becomes the primary of a new shard", addr(id))
		n := manage.Find(nodes, id)
		n.Flags, n.Primary = []string{"master"}, ""
	}
	for _, id := range s.promote {
		plan.Stepf("%s takes over from %s", addr(id), addr(shardPrimary(nodes, id)))
	}
	shards, err := s.slotGoals(nodes)
	if err != nil {
		return err
	}
	var batches []manage.Transfers
	if len(s.detach) == 0 {
		batches = planSlots(ctx, s.cluster, shards)
	} else { // see below
		batches = batchesOf(slotplan.Plan(shards, slotplan.Weightless))
	}
	for _, b := range batches {
		plan.Stepf("%s -> %s: %d slots", addr(b.From), addr(b.To), b.Slots.Len())
	}
	for i := range s.nodes {
		n := &s.nodes[i]
		if leader, stays := s.leaderOf[n.ID]; stays && n.Primary != shardPrimary(nodes, leader) {
			plan.Stepf("%s becomes a replica of %s", n.Addr(), addr(leader))
			warnOfSharedZone(plan, &manage.Fact{Addr: n.Addr(), Zone: n.Zone}, addr(leader), manage.Find(nodes, leader).Zone)
		}
	}
	for _, id := range s.leaving {
		n := manage.Find(nodes, id)
		plan.Stepf("%s (%s) leaves the cluster and is reset", n.Addr(), cmp.Or(n.Name, n.ID))
	}
	if bare := s.Shards - len(s.leaderOf); bare > 0 && s.Replicas != 0 && len(plan.Steps) > 0 {
		plan.Warnf("%d of the %d shards will have no replica", bare, s.Shards)
	}
	if err := s.checkCommands(ctx, nodes, batches); err != nil {
		return err
	}
	// A replica's memory says nothing about the empty primary that it becomes. Such targets are checked before the move.
	check, err := s.Move.checkMoves(ctx, s.cluster, slices.DeleteFunc(batches, func(b manage.Transfers) bool { return slices.Contains(s.detach, b.To) }))
	plan.Warnings = append(plan.Warnings, check.warnings...)
	return err
}

// checkCommands fails if a node refuses a command that the plan sends it. In nodes, the new shards have started.
func (s *scaling) checkCommands(ctx context.Context, nodes []nodelist.Node, batches []manage.Transfers) error {
	for _, n := range s.nodes {
		var commands []string
		if leader, stays := s.leaderOf[n.ID]; slices.Contains(s.detach, n.ID) || stays && n.Primary != shardPrimary(nodes, leader) {
			commands = append(commands, "cluster|replicate")
		}
		if slices.Contains(s.promote, n.ID) {
			commands = append(commands, "cluster|failover")
		}
		if n.ID == s.leaders[0] && s.shape.Version > 0 { // see applyAndDeclare
			commands = append(commands, "cluster|shape")
		}
		if slices.Contains(s.leaving, n.ID) {
			commands = append(commands, "cluster|reset")
		} else if len(s.leaving) > 0 {
			commands = append(commands, "cluster|forget")
		}
		if len(commands) == 0 {
			continue
		}
		if err := session.RequireCommands(ctx, []*session.Remote{s.cluster.Remotes[n.ID]}, commands...); err != nil {
			return err
		}
	}
	return s.Move.checkMoveCommands(ctx, s.cluster, batches)
}

// apply gives new shards their replicas before their slots, and leaves a draining shard its replicas until it has no slots.
func (s *scaling) apply(ctx context.Context) (result Scaled, err error) {
	for _, step := range []func(context.Context) error{
		s.startShards,
		s.moveReplicas,
		s.replaceLeavingPrimaries,
		func(ctx context.Context) (err error) { result.Moved, err = s.moveSlots(ctx); return err },
		s.moveReplicas,
		func(ctx context.Context) (err error) { result.Removed, err = s.removeSurplus(ctx); return err },
		func(ctx context.Context) error {
			return s.Await(ctx, "waiting for agreement", s.cluster.Live(), synchronized, ready)
		},
	} {
		if err = s.update(ctx); err == nil {
			err = step(ctx)
		}
		if err != nil {
			advice := "Run the command again to continue."
			if advised, ok := errors.AsType[*session.Error](err); ok && advised.Advice != "" {
				advice = advised.Advice + " " + advice
			}
			return Scaled{}, session.Errorf(advice, "%v", err)
		}
	}
	result.Nodes = s.members()
	return result, nil
}

// members describes the nodes that have stayed.
func (s *scaling) members() (nodes []session.Node) {
	for _, n := range s.nodes {
		if now := manage.Find(s.cluster.Nodes, n.ID); now != nil {
			nodes = append(nodes, session.Describe(s.cluster.Nodes, now))
		}
	}
	return nodes
}

// update takes a new snapshot through a node that stays, and fails if one of those is unreachable.
func (s *scaling) update(ctx context.Context) error {
	old := *s.cluster
	old.Entry = old.Remotes[s.leaders[0]]
	c, err := s.Refresh(ctx, &old, session.BusyTimeout)
	if err != nil {
		return err
	}
	for _, n := range s.nodes {
		if !c.Reachable(n.ID) && !slices.Contains(s.leaving, n.ID) {
			return fmt.Errorf("%s is unreachable", n.Addr())
		}
	}
	s.cluster = c
	return nil
}

func (s *scaling) startShards(ctx context.Context) error {
	for _, id := range s.detach {
		if err := s.reassign(ctx, id, ""); err != nil {
			return err
		}
	}
	return nil
}

// moveReplicas moves the misplaced nodes, one at a time, except those of a shard that is yet to be drained.
func (s *scaling) moveReplicas(ctx context.Context) error {
	for moved := map[string]bool{}; ; {
		nodes, next := s.cluster.Nodes, ""
		primaries, err := s.primaries(nodes)
		if err != nil {
			return err
		}
		for _, n := range s.nodes {
			leader, stays := s.leaderOf[n.ID]
			from := manage.Find(nodes, shardPrimary(nodes, n.ID))
			if !stays || moved[n.ID] || from == nil || from.ID == shardPrimary(nodes, leader) {
				continue
			}
			if !from.Slots.Empty() && (!primaries[from.ID] || from.ID == n.ID) {
				continue
			}
			if next == "" || from.Slots.Empty() || len(s.siblings(n.ID)) > 0 { // a shard's last replica goes last
				next = n.ID
			}
		}
		if next == "" {
			return nil
		}
		moved[next] = true
		if err := s.reassign(ctx, next, shardPrimary(nodes, s.leaderOf[next])); err != nil {
			return err
		}
	}
}

// siblings returns the other replicas of a replica's primary.
func (s *scaling) siblings(id string) (rs []*session.Remote) {
	c := s.cluster
	for _, n := range manage.SurvivingReplicas(c.Seen, c.Nodes, shardPrimary(c.Nodes, id)) {
		if n.ID != id && n.Primary != id {
			rs = append(rs, c.Remotes[n.ID])
		}
	}
	return rs
}

// awaitSibling waits until a replica is not the only synchronized one of its shard, unless it is the only one.
func (s *scaling) awaitSibling(ctx context.Context, id string) error {
	siblings := s.siblings(id)
	return s.Await(ctx, "waiting for another replica", []*session.Remote{s.cluster.Remotes[id]}, func(ctx context.Context, _ *session.Remote) (err error) {
		for _, r := range siblings {
			if err = synchronized(ctx, r); err == nil {
				break
			}
		}
		return err
	})
}

// finishedJoining fails while a seeded node still chooses its own role, because it would undo a reassignment.
func finishedJoining(ctx context.Context, r *session.Remote) error {
	info, err := r.Info(ctx, "CLUSTER", "INFO")
	return cmp.Or(formationObstacle(info, "joining", "syncing"), err)
}

// formationObstacle returns the node's reason if its CLUSTER INFO shows one of the formation states.
func formationObstacle(info map[string]string, states ...string) error {
	if slices.Contains(states, info["cluster_formation_state"]) {
		return errors.New(info["cluster_formation_reason"])
	}
	return nil
}

// reassign makes a node a synchronized replica of primary or, if that is "", an empty primary.
func (s *scaling) reassign(ctx context.Context, id, primary string) error {
	r, argv := s.cluster.Remotes[id], []string{"CLUSTER", "REPLICATE", primary}
	if primary == "" {
		argv = []string{"CLUSTER", "REPLICATE", "NO", "ONE"}
	}
	if err := s.Await(ctx, "waiting for "+r.Addr+" to join", []*session.Remote{r}, finishedJoining); err != nil {
		return err
	}
	if err := s.awaitSibling(ctx, id); err != nil {
		return err
	}
	if err := s.Run(ctx, r, argv...); err != nil {
		return err
	}
	if err := s.Await(ctx, "reassigning "+r.Addr, s.cluster.Live(), seesReplicas(map[string]string{id: primary})); err != nil {
		return err
	}
	if err := s.Await(ctx, "synchronizing "+r.Addr, []*session.Remote{r}, synchronized); err != nil {
		return err
	}
	return s.update(ctx)
}

func (s *scaling) replaceLeavingPrimaries(ctx context.Context) error {
	for _, id := range s.promote {
		if shardPrimary(s.cluster.Nodes, id) == id {
			continue
		}
		r := s.cluster.Remotes[id]
		if err := s.Await(ctx, "synchronizing "+r.Addr, []*session.Remote{r}, synchronized); err != nil {
			return err
		}
		plan, err := PlanFailover(ctx, s.Options, r.Addr, id, Handover)
		if err != nil {
			return err
		}
		if _, err := plan.Apply(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *scaling) moveSlots(ctx context.Context) (Moved, error) {
	if err := s.Settle(ctx, s.cluster, manage.Check); err != nil {
		return Moved{}, err
	}
	plan, err := planMoves(ctx, s.Options, s.cluster.Entry.Addr, s.Move, func(c *session.Cluster) ([]manage.Transfers, error) {
		shards, err := s.slotGoals(c.Nodes)
		return planSlots(ctx, c, shards), err
	})
	if err != nil {
		return Moved{}, err
	}
	return plan.Apply(ctx)
}

// removeSurplus removes the leaving nodes once the nodes that stay hold every copy.
func (s *scaling) removeSurplus(ctx context.Context) (removed []session.Node, err error) {
	if err := s.Await(ctx, "synchronizing", s.cluster.Live(s.leaving...), synchronized); err != nil {
		return nil, err
	}
	// No signal shows that every client has reloaded the topology.
	for end := time.Now().Add(redirectTime); len(s.leaving) > 0 && time.Now().Before(end) && session.Pause(ctx); {
		s.ReportProgress("letting clients follow the slots", 0, 1)
	}
	for _, id := range slices.Backward(s.leaving) {
		n := manage.Find(s.cluster.Nodes, id)
		if n == nil {
			continue
		}
		plan, err := PlanDelNode(ctx, s.Options, s.cluster.Entry.Addr, id, DelOptions{})
		if err != nil {
			return nil, err
		}
		if _, err := plan.Apply(ctx); err != nil {
			return nil, err
		}
		removed = append(removed, session.Describe(s.cluster.Nodes, n))
	}
	return removed, nil
}
