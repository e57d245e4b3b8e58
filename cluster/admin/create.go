package admin

import (
	"context"
	"fmt"
	"strconv"

	"github.com/sextantdb/sextant/cluster/manage"
)

// maxNamedVoters is the largest voter set that every release accepts in CLUSTER VOTERS.
const maxNamedVoters = 7

// PlanCreate plans a cluster of the running, empty nodes at addrs, with the given number of
// replicas per primary. The result lists the nodes in the order of addrs.
func PlanCreate(ctx context.Context, opts Options, addrs []string, replicas int) (*Plan[[]Node], error) {
	s := &session{Options: opts}
	defer s.disconnect()
	rs, err := s.resolveAll(ctx, addrs)
	if err != nil {
		return nil, err
	}
	c, err := s.newCreation(ctx, rs, replicas)
	if err != nil {
		return nil, err
	}
	plan := &Plan[[]Node]{session: s, apply: func(ctx context.Context) ([]Node, error) {
		if err := c.form(ctx); err != nil {
			return nil, Errorf("The cluster may be partly formed. Run the same command again to continue.", "%v", err)
		}
		return listMembers(ctx, rs[0], c.facts)
	}}
	c.describe(plan)
	return plan, nil
}

// creation is a new cluster that has passed the preflight checks. Layout indexes rs and facts.
type creation struct {
	*session
	rs      []*remote
	facts   []manage.Fact
	layout  *manage.Plan
	earlier []manage.Node // see earlierProgress
}

func (s *session) newCreation(ctx context.Context, rs []*remote, replicas int) (*creation, error) {
	facts, reach := s.survey(ctx, rs)
	places, zones := make([]manage.Place, len(rs)), make([]string, len(rs))
	for i, r := range rs {
		places[i], zones[i] = manage.Place{Host: r.ip, Port: r.port}, facts[i].Zone
	}
	layout, err := manage.CreateInZones(places, zones, replicas)
	if err != nil {
		return nil, Errorf("Name more nodes, or ask for fewer replicas.", "%v", err)
	}
	c := &creation{session: s, rs: rs, facts: facts, layout: layout}
	c.earlier = c.earlierProgress(ctx)
	for i := range c.earlier {
		facts[i].Known, facts[i].Slots = 1, 0 // the node counts as empty
	}
	problems := append(manage.Preflight(facts, reach), manage.Witnesses(facts)...)
	if replicas > 0 {
		problems = append(problems, manage.LockedOut(facts)...)
	}
	if len(problems) > 0 {
		return nil, preflightError(problems)
	}
	return c, nil
}

// describe writes the layout in the format of redis-cli --cluster create.
func (c *creation) describe(plan *Plan[[]Node]) {
	if c.earlier != nil {
		plan.warnf("an earlier run has applied some or all of this plan; only the remaining steps are run")
	}
	plan.stepf(">>> Performing hash slots allocation on %d nodes...", len(c.rs))
	for i, r := range c.layout.Slots {
		plan.stepf("Master[%d] -> Slots %d - %d", i, r.First, r.Last)
	}
	extra := false
	for _, a := range c.layout.Replicas {
		if a.Extra && !extra {
			extra = true
			plan.stepf("Adding extra replicas...")
		}
		replica, primary := &c.facts[a.Replica], &c.facts[a.Primary]
		plan.stepf("Adding replica %s to %s", replica.Addr, primary.Addr)
		plan.warnOfSharedZone(replica, primary.Addr, primary.Zone)
	}
	if c.layout.Score > 0 {
		plan.stepf("%s", c.layout.Affinity())
	}
	for i, f := range c.facts {
		if slots, ok := c.layout.SlotsOf(i); ok {
			plan.stepf("M: %s %s\n   slots:[%s] (%d slots) master", f.ID, f.Addr, slots, slots.Len())
		} else {
			plan.stepf("S: %s %s\n   replicates %s", f.ID, f.Addr, c.facts[c.layout.PrimaryOf(i)].ID)
		}
		if f.Zone != "" {
			plan.stepf("   zone %q", f.Zone)
		}
	}
}

func (p *Plan[R]) warnOfSharedZone(replica *manage.Fact, primaryAddr, primaryZone string) {
	if replica.Zone != "" && replica.Zone == primaryZone {
		p.warnf("replica %s and its primary %s are both in zone %q", replica.Addr, primaryAddr, primaryZone)
	}
}

// form builds the cluster with the standard Redis Cluster commands.
func (c *creation) form(ctx context.Context) error {
	var primaries []string
	for i, p := range c.layout.Primaries {
		c.progress("assigning slots", i, len(c.layout.Primaries))
		primaries = append(primaries, c.facts[p].ID)
		if c.hasRole(p) {
			continue
		}
		if err := c.run(ctx, c.rs[p], appendRanges([]string{"CLUSTER", "ADDSLOTSRANGE"}, c.layout.Slots[i])...); err != nil {
			return err
		}
	}
	for i, r := range c.rs {
		_ = r.do(ctx, "CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1)) // optional: nodes resolve epoch collisions
	}
	seed, busPort := c.rs[0], c.facts[0].CPort
	for i, r := range c.rs[1:] {
		c.progress("introducing nodes", i+1, len(c.rs)-1)
		if err := c.run(ctx, r, meetCommand(seed, busPort)...); err != nil {
			return err
		}
	}
	if err := c.await(ctx, "joining", c.rs, introduced(seed, busPort), connectedTo(c.facts), inView(c.matchesLayout)); err != nil {
		return err
	}
	primaryOf := map[string]string{}
	for i, a := range c.layout.Replicas {
		c.progress("assigning replicas", i, len(c.layout.Replicas))
		primaryOf[c.facts[a.Replica].ID] = c.facts[a.Primary].ID
		if c.hasRole(a.Replica) {
			continue
		}
		if err := c.run(ctx, c.rs[a.Replica], "CLUSTER", "REPLICATE", c.facts[a.Primary].ID); err != nil {
			return err
		}
	}
	if c.facts[0].Server == "sextant" && len(primaries) <= maxNamedVoters { // naming only some primaries would pin the set
		// This only saves time: the nodes also form a voter set on their own, and may have done so.
		_ = c.rs[c.layout.Primaries[0]].do(ctx, votersCommand(primaries)...)
	}
	return c.await(ctx, "waiting for agreement", c.rs, connectedTo(c.facts), seesReplicas(primaryOf), synchronized, ready)
}

func votersCommand(ids []string) []string {
	return append([]string{"CLUSTER", "VOTERS"}, ids[:min(len(ids), maxNamedVoters)]...)
}

func (c *creation) matchesLayout(nodes []manage.Node) error {
	if len(nodes) != len(c.rs) {
		return fmt.Errorf("it lists %d nodes instead of %d", len(nodes), len(c.rs))
	}
	for i, p := range c.layout.Primaries {
		if n := manage.Find(nodes, c.facts[p].ID); n == nil || n.Slots.String() != c.layout.Slots[i].String() {
			return fmt.Errorf("it does not see slots %s on %s", c.layout.Slots[i], c.rs[p].addr)
		}
	}
	return nil
}

// listMembers returns the nodes of facts as r sees them. It runs after the work has succeeded, so
// it ignores the deadline of ctx.
func listMembers(ctx context.Context, r *remote, facts []manage.Fact) (members []Node, err error) {
	nodes, err := r.nodes(context.WithoutCancel(ctx))
	if err != nil {
		return nil, Errorf("Run sextant cluster check.", "the cluster has formed, but %s cannot list it: %s", r.addr, explain(err))
	}
	for _, f := range facts {
		if n := manage.Find(nodes, f.ID); n != nil {
			n.Zone = f.Zone
			members = append(members, describe(nodes, n))
		}
	}
	return members, nil
}
