package members

import (
	"context"
	"fmt"
	"strconv"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// maxNamedVoters is the largest voter set that CLUSTER VOTERS accepts in a new cluster.
const maxNamedVoters = 7

// PlanCreate plans a cluster of the running, empty nodes at addrs, with the given number of
// replicas per primary. The result lists the nodes in the order of addrs.
func PlanCreate(ctx context.Context, opts session.Options, addrs []string, replicas int) (*session.Plan[[]session.Node], error) {
	s := &session.Session{Options: opts}
	defer s.Disconnect()
	rs, err := s.ResolveAll(ctx, addrs)
	if err != nil {
		return nil, err
	}
	c, err := newCreation(ctx, s, rs, replicas)
	if err != nil {
		return nil, err
	}
	plan := &session.Plan[[]session.Node]{Session: s, Run: func(ctx context.Context) ([]session.Node, error) {
		if err := c.form(ctx); err != nil {
			return nil, session.Errorf("The cluster may be partly formed. Run the same command again to continue.", "%v", err)
		}
		return listMembers(ctx, rs[0], c.facts)
	}}
	plan.Askf("Can I set the above configuration?") // as redis-cli asks, for scripts that expect it
	c.describe(plan)
	return plan, nil
}

// creation is a new cluster that has passed the preflight checks. Layout indexes rs and facts.
type creation struct {
	*session.Session
	rs      []*session.Remote
	facts   []manage.Fact
	layout  *manage.Plan
	earlier []nodelist.Node // see earlierProgress
}

func newCreation(ctx context.Context, s *session.Session, rs []*session.Remote, replicas int) (*creation, error) {
	facts, reach := survey(ctx, s, rs)
	if err := requireRelease(facts, session.OldestManaged); err != nil {
		return nil, err
	}
	places, zones := make([]manage.Place, len(rs)), make([]string, len(rs))
	for i, r := range rs {
		places[i], zones[i] = manage.Place{Host: r.IP, Port: r.Port}, facts[i].Zone
	}
	layout, err := manage.CreateInZones(places, zones, replicas)
	if err != nil {
		return nil, session.Errorf("Name more nodes, or ask for fewer replicas.", "%v", err)
	}
	c := &creation{Session: s, rs: rs, facts: facts, layout: layout}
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
	commands := []string{"cluster|meet", "cluster|addslotsrange"}
	if len(layout.Replicas) > 0 {
		commands = append(commands, "cluster|replicate")
	}
	return c, session.RequireCommands(ctx, rs, commands...)
}

// describe writes the layout in the format of redis-cli --cluster create.
func (c *creation) describe(plan *session.Plan[[]session.Node]) {
	if c.earlier != nil {
		plan.Warnf("an earlier run has applied some or all of this plan; only the remaining steps are run")
	}
	plan.Stepf(">>> Performing hash slots allocation on %d nodes...", len(c.rs))
	for i, r := range c.layout.Slots {
		plan.Stepf("Master[%d] -> Slots %d - %d", i, r.First, r.Last)
	}
	extra := false
	for _, a := range c.layout.Replicas {
		if a.Extra && !extra {
			extra = true
			plan.Stepf("Adding extra replicas...")
		}
		replica, primary := &c.facts[a.Replica], &c.facts[a.Primary]
		plan.Stepf("Adding replica %s to %s", replica.Addr, primary.Addr)
		warnOfSharedZone(plan, replica, primary.Addr, primary.Zone)
	}
	if c.layout.Score > 0 {
		plan.Stepf("%s", c.layout.Affinity())
	}
	for i, f := range c.facts {
		if slots, ok := c.layout.SlotsOf(i); ok {
			plan.Stepf("M: %s %s\n   slots:[%s] (%d slots) master", f.ID, f.Addr, slots, slots.Len())
		} else {
			plan.Stepf("S: %s %s\n   replicates %s", f.ID, f.Addr, c.facts[c.layout.PrimaryOf(i)].ID)
		}
		if f.Zone != "" {
			plan.Stepf("   zone %q", f.Zone)
		}
	}
}

func warnOfSharedZone[R any](p *session.Plan[R], replica *manage.Fact, primaryAddr, primaryZone string) {
	if replica.Zone != "" && replica.Zone == primaryZone {
		p.Warnf("replica %s and its primary %s are both in zone %q", replica.Addr, primaryAddr, primaryZone)
	}
}

// form builds the cluster with the standard Redis Cluster commands.
func (c *creation) form(ctx context.Context) error {
	var primaries []string
	for i, p := range c.layout.Primaries {
		c.ReportProgress("assigning slots", i, len(c.layout.Primaries))
		primaries = append(primaries, c.facts[p].ID)
		if c.hasRole(p) {
			continue
		}
		if err := c.Run(ctx, c.rs[p], session.AppendRanges([]string{"CLUSTER", "ADDSLOTSRANGE"}, c.layout.Slots[i])...); err != nil {
			return err
		}
	}
	for i, r := range c.rs {
		_ = r.Do(ctx, "CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1)) // optional: nodes resolve epoch collisions
	}
	seed, busPort := c.rs[0], c.facts[0].CPort
	for i, r := range c.rs[1:] {
		c.ReportProgress("introducing nodes", i+1, len(c.rs)-1)
		if err := c.Run(ctx, r, meetCommand(seed, busPort)...); err != nil {
			return err
		}
	}
	if err := c.Await(ctx, "joining", c.rs, introduced(seed, busPort), connectedTo(c.facts), inView(c.matchesLayout)); err != nil {
		return err
	}
	primaryOf := map[string]string{}
	for i, a := range c.layout.Replicas {
		c.ReportProgress("assigning replicas", i, len(c.layout.Replicas))
		primaryOf[c.facts[a.Replica].ID] = c.facts[a.Primary].ID
		if c.hasRole(a.Replica) {
			continue
		}
		if err := c.Run(ctx, c.rs[a.Replica], "CLUSTER", "REPLICATE", c.facts[a.Primary].ID); err != nil {
			return err
		}
	}
	if c.facts[0].Server == "sextant" && len(primaries) <= maxNamedVoters { // naming only some primaries would pin the set
		// This only saves time: the nodes also form a voter set on their own, and may have done so.
		_ = c.rs[c.layout.Primaries[0]].Do(ctx, votersCommand(primaries)...)
	}
	return c.Await(ctx, "waiting for agreement", c.rs, connectedTo(c.facts), seesReplicas(primaryOf), synchronized, ready)
}

func votersCommand(ids []string) []string {
	return append([]string{"CLUSTER", "VOTERS"}, ids[:min(len(ids), maxNamedVoters)]...)
}

func (c *creation) matchesLayout(nodes []nodelist.Node) error {
	if len(nodes) != len(c.rs) {
		return fmt.Errorf("it lists %d nodes instead of %d", len(nodes), len(c.rs))
	}
	for i, p := range c.layout.Primaries {
		if n := manage.Find(nodes, c.facts[p].ID); n == nil || n.Slots.String() != c.layout.Slots[i].String() {
			return fmt.Errorf("it does not see slots %s on %s", c.layout.Slots[i], c.rs[p].Addr)
		}
	}
	return nil
}

// listMembers returns the nodes of facts as r sees them. It runs after the work has succeeded, so
// it ignores the deadline of ctx.
func listMembers(ctx context.Context, r *session.Remote, facts []manage.Fact) (members []session.Node, err error) {
	nodes, err := r.Nodes(context.WithoutCancel(ctx))
	if err != nil {
		return nil, session.Errorf("Run sextant cluster check.", "the cluster has formed, but %s cannot list it: %s", r.Addr, session.Explain(err))
	}
	for _, f := range facts {
		if n := manage.Find(nodes, f.ID); n != nil {
			n.Zone = f.Zone
			members = append(members, session.Describe(nodes, n))
		}
	}
	return members, nil
}
