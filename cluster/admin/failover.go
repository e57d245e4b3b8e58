package admin

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/manage"
)

// FailoverMode is the option of CLUSTER FAILOVER.
type FailoverMode string

// The failover modes, from the safest to the riskiest.
const (
	Handover FailoverMode = ""         // needs the primary and a quorum; loses no write
	Force    FailoverMode = "FORCE"    // needs a quorum
	Takeover FailoverMode = "TAKEOVER" // bypasses consensus
)

const (
	// failoverAttempts is small because each attempt can pause the shard's writes.
	failoverAttempts = 3
	// handoverTimeout exceeds the five seconds after which the nodes abandon a handover.
	handoverTimeout = 7 * time.Second
)

// Promoted is the result of a failover.
type Promoted struct {
	ID       string `json:"id"`
	Addr     string `json:"addr"`
	Replaced string `json:"replaced"` // the address of the former primary
}

// PlanFailover plans to promote the named replica or, if name is a primary, its most advanced
// replica. An empty name means the node at addr.
func PlanFailover(ctx context.Context, opts Options, addr, name string, mode FailoverMode) (*Plan[Promoted], error) {
	s := &session{Options: opts}
	defer s.disconnect()
	c, err := s.inspect(ctx, addr, queryTimeout)
	if err != nil {
		return nil, err
	}
	o, err := s.observe(ctx, c)
	if err != nil {
		return nil, err
	}
	replica, err := findNode(ctx, o.nodes, cmp.Or(name, myself(c.nodes).ID))
	if err != nil {
		return nil, err
	}
	if named := replica; !named.Replica() {
		if replica = o.bestReplica(named.ID); replica == nil {
			return nil, Errorf(listAdvice, "primary %s has no reachable replica that is allowed to fail over", named.Addr())
		}
	}
	primary := manage.Find(o.nodes, replica.Primary)
	if err := o.checkFailover(replica, primary, mode); err != nil {
		return nil, err
	}
	plan := &Plan[Promoted]{session: s}
	if mode != Handover {
		plan.warnf("writes that %s has not received are lost", replica.Addr())
	}
	if o.vitals[replica.ID].buildsIndexes() {
		plan.warnf("search queries will wait until %s has built its indexes", replica.Addr())
	}
	if mode == Takeover {
		plan.warnf("a takeover bypasses consensus: if %s is still running, the writes that it accepts are lost too", primary.Addr())
	}
	plan.stepf("%s (%s) replaces %s as the primary of slots %s", replica.Addr(), replica.ID, primary.Addr(), cmp.Or(primary.Slots.Brief(), "(none)"))
	plan.apply = func(ctx context.Context) (Promoted, error) {
		if err := s.promote(ctx, o, replica, mode); err != nil {
			return Promoted{}, Errorf("See sextant cluster status and the log of "+replica.Addr()+".", "%v", err)
		}
		return Promoted{replica.ID, replica.Addr(), primary.Addr()}, nil
	}
	return plan, nil
}

// AwaitSuccessor waits while the best replica of the primary at addr is catching up. It returns nil at once if waiting
// cannot help; PlanFailover then gives the reason.
func AwaitSuccessor(ctx context.Context, opts Options, addr string) error {
	s := &session{Options: opts}
	defer s.disconnect()
	o, err := s.observeAt(ctx, addr)
	if err != nil {
		return err
	}
	primary := myself(o.nodes)
	for err == nil {
		replica := o.bestReplica(primary.ID)
		if replica == nil || o.inSync(replica) || primary.Slots.Empty() || o.status().QuorumLost {
			return nil
		}
		pause(ctx)
		if o, err = s.observe(ctx, o.cluster); expired(ctx) {
			return Errorf("Wait until sextant cluster status shows it as ok.", "timed out: %s is not in sync with its primary", replica.Addr())
		}
	}
	return err
}

func (o *observation) checkFailover(replica, primary *manage.Node, mode FailoverMode) error {
	switch {
	case !o.reachable(replica.ID):
		return Errorf("Start it, or name another replica.", "replica %s is unreachable", replica.Addr())
	case primary == nil:
		return Errorf("Run sextant cluster check.", "the primary of %s is not a member of the cluster", replica.Addr())
	case mode != Takeover && o.status().QuorumLost:
		return Errorf("Start the missing voters. sextant cluster check names them and the alternatives.", "the cluster has no quorum")
	case mode == Handover && !o.up(primary.ID):
		return Errorf("Wait for the automatic failover, or add --force, which can lose recent writes.", "primary %s is unreachable and cannot hand over", primary.Addr())
	case mode == Handover && !o.vitals[replica.ID].linkUp():
		return Errorf("Wait until sextant cluster status shows it as ok.", "%s is not in sync with its primary", replica.Addr())
	}
	return nil
}

// bestReplica returns the replica that should replace a primary, or nil. It prefers one that is in
// sync, then one that has built its search indexes, then the highest replication offset.
func (o *observation) bestReplica(primary string) (best *manage.Node) {
	builds := func(n *manage.Node) bool { return o.vitals[n.ID].buildsIndexes() }
	offset := func(n *manage.Node) int64 { return o.vitals[n.ID].number("slave_repl_offset") }
	for _, n := range manage.SurvivingReplicas(o.seen, o.nodes, primary) {
		switch {
		case n.Has("nofailover"):
		case best != nil && o.up(primary) && o.inSync(n) && o.inSync(best) && builds(n) != builds(best): // a handover loses no write
			if builds(best) {
				best = n
			}
		case best == nil, o.inSync(n) && !o.inSync(best), o.inSync(n) == o.inSync(best) && offset(n) > offset(best):
			best = n
		}
	}
	return best
}

// promote makes a replica the primary of its shard, and waits until the connected members agree.
func (s *session) promote(ctx context.Context, o *observation, replica *manage.Node, mode FailoverMode) (err error) {
	r, phase := o.remotes[replica.ID], "promoting "+replica.Addr()
	argv, patience := []string{"CLUSTER", "FAILOVER"}, handoverTimeout
	if mode != Handover {
		argv, patience = append(argv, string(mode)), o.failoverTimeout(ctx)
	}
	promoted := inView(func(nodes []manage.Node) error {
		if n := manage.Find(nodes, replica.ID); n == nil || n.Replica() {
			return fmt.Errorf("it does not see %s as a primary", replica.Addr())
		}
		return nil
	})
	for range failoverAttempts {
		if err := s.run(ctx, r, argv...); err != nil && promoted(ctx, r) != nil {
			return err
		}
		attempt, cancel := context.WithTimeout(ctx, patience)
		err = s.await(attempt, phase, []*remote{r}, promoted)
		cancel()
		if err == nil || expired(ctx) {
			break
		}
	}
	if err != nil {
		return err
	}
	var connected []*remote
	for id, r := range o.remotes {
		if o.up(id) {
			connected = append(connected, r)
		}
	}
	return s.await(ctx, "waiting for agreement", connected, promoted, failedOver(replica.Primary))
}
