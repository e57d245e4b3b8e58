package members

import (
	"cmp"
	"context"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// FailoverMode is the option of CLUSTER FAILOVER.
type FailoverMode string

// The failover modes, from the safest to the riskiest.
const (
	Handover FailoverMode = ""         // needs the primary and a quorum; loses no write
	Force    FailoverMode = "FORCE"    // needs a quorum
	Takeover FailoverMode = "TAKEOVER" // bypasses consensus
)

// Promoted is the result of a failover.
type Promoted struct {
	ID       string `json:"id"`
	Addr     string `json:"addr"`
	Replaced string `json:"replaced"` // the address of the former primary
}

// PlanFailover plans to promote the named replica or, if name is a primary, its most advanced
// replica. An empty name means the node at addr.
func PlanFailover(ctx context.Context, opts session.Options, addr, name string, mode FailoverMode) (*session.Plan[Promoted], error) {
	s := &session.Session{Options: opts}
	defer s.Disconnect()
	c, err := s.Inspect(ctx, addr, session.QueryTimeout)
	if err != nil {
		return nil, err
	}
	o, err := s.Observe(ctx, c)
	if err != nil {
		return nil, err
	}
	replica, err := session.FindNode(ctx, o.Nodes, cmp.Or(name, session.Myself(c.Nodes).ID))
	if err != nil {
		return nil, err
	}
	anyReplica := !replica.Replica()
	if named := replica; anyReplica {
		replica = bestReplica(o, named.ID)
		if replica == nil {
			return nil, session.Errorf(session.ListAdvice, "primary %s has no reachable replica that is allowed to fail over", named.Addr())
		}
	}
	primary := manage.Find(o.Nodes, replica.Primary)
	if err := checkFailover(o, replica, primary, mode); err != nil {
		return nil, err
	}
	if err := session.RequireCommands(ctx, []*session.Remote{o.Remotes[replica.ID]}, "cluster|failover"); err != nil {
		return nil, err
	}
	plan := &session.Plan[Promoted]{Session: s, Warnings: o.ClockWarnings()}
	if mode != Handover {
		plan.Warnf("writes that %s has not received are lost", replica.Addr())
	}
	if wait := manage.ParseStatus(o.Vitals[replica.ID]).Wait; wait != "" { // it names the best copy, and the way to promote it
		hint := ", so try --force before any takeover"
		if needsTakeover(o.Vitals[replica.ID]) {
			hint = ""
		}
		plan.Warnf("%s is not elected automatically%s; it is %s", replica.Addr(), hint, wait)
	}
	if o.Vitals[replica.ID].BuildsIndexes() {
		plan.Warnf("search queries may wait or run slowly until %s has built its indexes", replica.Addr())
	}
	if mode == Takeover {
		plan.Warnf("a takeover bypasses consensus: if %s is still running, the writes that it accepts are lost too", primary.Addr())
	}
	plan.Stepf("%s (%s) replaces %s as the primary of slots %s", replica.Addr(), replica.ID, primary.Addr(), cmp.Or(primary.Slots.Brief(), "(none)"))
	plan.Askf("Promote %s in place of %s?", replica.Addr(), primary.Addr())
	plan.Run = func(ctx context.Context) (Promoted, error) {
		var err error
		if anyReplica && mode == Handover {
			replica, err = handOverToAny(ctx, s, o, replica)
		} else {
			err = promote(ctx, s, o, replica, mode)
		}
		if err != nil {
			return Promoted{}, session.Errorf("See sextant cluster status and the log of "+replica.Addr()+".", "%v", err)
		}
		return Promoted{replica.ID, replica.Addr(), primary.Addr()}, nil
	}
	return plan, nil
}

// AwaitSuccessor waits while the best replica of the primary at addr is catching up. It returns nil at once if waiting
// cannot help; PlanFailover then gives the reason.
func AwaitSuccessor(ctx context.Context, opts session.Options, addr string) error {
	s := &session.Session{Options: opts}
	defer s.Disconnect()
	o, err := s.ObserveAt(ctx, addr)
	if err != nil {
		return err
	}
	primary := session.Myself(o.Nodes)
	for err == nil {
		replica := bestReplica(o, primary.ID)
		if replica == nil || o.InSync(replica) || primary.Slots.Empty() || o.Status().QuorumLost {
			return nil
		}
		session.Pause(ctx)
		if o, err = s.Observe(ctx, o.Cluster); session.Expired(ctx) {
			return session.Errorf("Wait until sextant cluster status shows it as ok.", "timed out: %s is not in sync with its primary", replica.Addr())
		}
	}
	return err
}

func checkFailover(o *session.Observation, replica, primary *nodelist.Node, mode FailoverMode) error {
	switch {
	case !o.Reachable(replica.ID):
		return session.Errorf("Start it, or name another replica.", "replica %s is unreachable", replica.Addr())
	case primary == nil:
		return session.Errorf("Run sextant cluster check.", "the primary of %s is not a member of the cluster", replica.Addr())
	case mode != Takeover && o.Status().QuorumLost:
		return session.Errorf("Start the missing voters. sextant cluster check names them and the alternatives.", "the cluster has no quorum")
	case mode != Takeover && !o.Up(primary.ID) && needsTakeover(o.Vitals[replica.ID]):
		return session.Errorf(takeoverAdvice(o, replica, primary),
			"primary %s is unreachable, and in strict mode the voters do not elect %s, which is not in the in-sync set", primary.Addr(), replica.Addr())
	case mode == Handover && !o.Up(primary.ID):
		return session.Errorf("Wait for the automatic failover, or add --force, which can lose recent writes.", "primary %s is unreachable and cannot hand over", primary.Addr())
	case mode == Handover && !o.Vitals[replica.ID].LinkUp():
		return session.Errorf("Wait until sextant cluster status shows it as ok.", "%s is not in sync with its primary", replica.Addr())
	}
	return nil
}

// needsTakeover reports whether FORCE cannot promote a replica. A node that is loading may turn out to be in the in-sync set.
func needsTakeover(replica session.Vitals) bool {
	return replica["cluster_consistency"] == "strict" && replica["in_sync_member"] == "0" && replica["loading"] != "1"
}

// takeoverAdvice names the ways to replace a failed primary, for a replica that needs a takeover.
func takeoverAdvice(o *session.Observation, replica, primary *nodelist.Node) string {
	for _, n := range manage.SurvivingReplicas(o.Seen, o.Nodes, primary.ID) {
		if o.InSync(n) {
			return "Promote " + n.Addr() + " instead, which is in sync. --takeover would lose the acknowledged writes that " + replica.Addr() + " lacks."
		}
	}
	advice := "Start the primary. If it cannot return, use --takeover, which loses the acknowledged writes that " + replica.Addr() + " lacks."
	if wait := manage.ParseStatus(o.Vitals[replica.ID]).Wait; wait != "" { // it names the best copy
		advice += " The replica is " + wait + "."
	}
	return advice
}

// bestReplica returns the replica that should replace a primary, or nil. It prefers one that is in
// sync, then one whose disk answers, then one that has built its search indexes, then the highest replication offset.
func bestReplica(o *session.Observation, primary string) (best *nodelist.Node) {
	builds := func(n *nodelist.Node) bool { return o.Vitals[n.ID].BuildsIndexes() }
	waits := func(n *nodelist.Node) bool { return waitsForDisk(o.Vitals[n.ID]) }
	offset := func(n *nodelist.Node) int64 { return o.Vitals[n.ID].Number("slave_repl_offset") }
	for _, n := range manage.SurvivingReplicas(o.Seen, o.Nodes, primary) {
		interchangeable := best != nil && o.Up(primary) && o.InSync(n) && o.InSync(best) // a handover loses no write
		switch {
		case n.Has("nofailover"):
		case interchangeable && waits(n) != waits(best):
			if waits(best) {
				best = n
			}
		case interchangeable && builds(n) != builds(best):
			if builds(best) {
				best = n
			}
		case best == nil, o.InSync(n) && !o.InSync(best), o.InSync(n) == o.InSync(best) && offset(n) > offset(best):
			best = n
		}
	}
	return best
}
