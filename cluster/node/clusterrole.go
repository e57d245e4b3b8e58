package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/internal/shard"
	"github.com/sextantdb/sextant/cluster/internal/shard/commit"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// This file connects the cluster agent to the shard controller, replication and the commit tracker.

func (c *clusterMode) agentOptions() agent.Options {
	v := c.cfg.Now()
	return agent.Options{
		Dir: v.Dir, File: v.ClusterConfigFile, DataPresent: c.dataPresent,
		DataComplete: c.recovery.Complete, RestoredFrom: c.recovery.RestoredFrom, LedIn: c.recovery.LedIn,
		Core: coreConfig(v, randomUint64()), Endpoint: preferredEndpoint(v), Strict: c.strictAgent(), InSync: c.require,
		Pulse: c.pulse.hear(), Rerouted: c.reroute, ChannelsDown: func() bool { return c.cfg.Now().ClusterAllowPubsubshardWhenDown },
		Publishing: c.takeView, Rerouting: c.transfers.SetView, Tombstones: c.ledger.Tombstones, Conflict: c.slotConflict,
		Local: c.localReport, Events: c.clusterEvents, Removed: c.formation.removed,
		RefuseOpen: func() resp.Error { return cmp.Or(c.feed.RefuseOpen(), c.standby.RefuseOpen()) },
		Info:       func() []topology.Field { return append(c.formation.fields(), c.shape.Fields()...) },
		InUse:      func(s slot.Slot) bool { return c.disp.HasHold(s) },
		Role:       func(r core.RoleChange) { c.shard.step(shard.Role(r)) },
		Pause:      func(p core.Pause) { c.shard.step(shard.Pause(p)) },
		Fatal: func(err error) {
			c.log.Warn("The cluster state cannot be saved: {error}. Exiting.", zap.Error(err))
			c.exit(1)
		},
	}
}

// takeView runs for every view, before any request is routed by it.
func (c *clusterMode) takeView(v *topology.View) {
	e := c.shard.step(shard.View{Serving: v.Serving, Leading: v.Leading, MixedReleases: !v.Supports(bus.FeatureLevel1), Marker: v.Marker})
	if e.State.Unmarked {
		c.repl.Stream.SetMarker("")
	}
	c.commits.SetQuorum(commit.OwnQuorum(v)) // the replicas that could succeed this node in async mode
	c.agent.nextView.Store(v)
	c.search.ViewChanged(v)
	c.feed.SetView(v)
	c.shared.viewChanged()
}

// reroute notes that slots may have another owner. It is called on the agent's loop.
func (c *clusterMode) reroute(old, now *topology.View) {
	c.disp.Rerouted()
	c.endpointRerouted(old, now)
	c.lost.rerouted(old, now)
	logRoleChanges(c.log, old, now)
	c.topologyChanged()
	if old.Role == topology.RoleReplica && now.Role == topology.RolePrimary && old.Shard == now.Shard {
		c.failovers.Inc()
	}
	c.relay.viewChanged()
	c.updateTimeline(nil)
}

// localReport describes the data to the cluster machine. It runs on the agent's loop.
func (c *clusterMode) localReport() core.Local {
	s := shard.Sample{Since: *c.shard.State()}
	if s.Since.Started {
		st, l := c.repl.Status(), &s.Local
		*l = core.Local{
			Offset: st.Marker.Limit(st.Offset), Marker: c.markers.parse(st.Marker), Unsaved: c.markers.unsaved(),
			Second: st.Second, Keys: c.store.TotalKeys(), Floor: c.commits.Floor(c.repl.Stream.LastWrite()), Silent: core.Mono(c.stalledFor()),
			Loading: st.Loading, LinkUp: st.LinkUp, Synced: st.Synced, Diverged: st.Diverged, FullSync: st.Syncing || st.Reverted || c.repl.Flushed(),
		}
		l.UnmarkedFiles, l.Attached = c.markers.unmarkedFiles(), st.Attached
		if l.Cache = c.markers.runsAsCache(); l.Cache {
			l.FilesEnd = c.markers.cacheFilesEnd(l.Marker)
		}
		groups, transit := c.store.GroupsEpoch(), c.ledger.Transit().Slots()
		l.Moving = groups != c.reportedGroups.Swap(groups) || c.store.HasOtherGroups() || c.store.MovingKeys() || !transit.Empty()
		l.ReplID, _ = bus.ParseNodeID(st.ID)
		l.ReplID2, _ = bus.ParseNodeID(st.ID2)
		set := c.commits.Report()
		l.InSync, l.Caught, l.Late, l.SlowCommit = set.Token, set.Caught, set.Late, set.Slow != 0
		s.Changes = c.store.Stats().Changes
	}
	report := c.shard.step(s).Report
	report.Unarchived = c.feed.Unarchived()
	if r := c.shared.replica.Load(); r != nil {
		report.SharedPending = r.Status().PendingVoterVersion
	}
	return report
}

// require tells the tracker which replicas a commit must wait for.
func (c *clusterMode) require(s core.InSync) {
	r := repl.Requirement{Token: s.Tok, Sure: s.Sure, AckTimeout: time.Duration(s.AckTimeout)}
	for _, m := range s.Members {
		r.Members = append(r.Members, repl.Member{Node: m.ID.String(), Incarnation: m.Inc})
	}
	c.repl.Require(r)
	c.sampleReplication()
}

// poke makes the agent ask for a new localReport.
func (c *clusterMode) poke() { c.agent.Poke() }

// submit gives the cluster machine a command and waits for the result.
func (c *clusterMode) submit(cmd core.Admin) error {
	r, ok := c.agent.DoWait(cmd, agentTimeout)
	if !ok {
		return errors.New("the cluster state machine is not responding")
	}
	if r.Err != "" {
		return errors.New(r.Err)
	}
	return nil
}

// setTerm passes on shard.State.Term. REQUIRES: all stripes are held.
func (c *clusterMode) setTerm(term uint64) {
	c.feed.SetTerm(term)
	c.transfers.SetTerm(term)
	c.crossShard.SetTerm(term)
}

// discardUnits calls service.Service.Discard. REQUIRES: all stripes are held.
func (c *clusterMode) discardUnits() [][]byte { return c.crossShard.Discard() }

// perform performs the role tasks that only a cluster has.
func (c *clusterMode) perform(t shard.Task) {
	switch t.Kind {
	case shard.TaskFollow:
		c.follow(t.Role)
	case shard.TaskDrain:
		c.crossShard.AwaitCommits() // before the feed stops asking for acknowledgements
		c.awaitHeldReplies()
		c.repl.PauseFeed(true)
		c.disp.Fence(time.Now().UnixMilli())
	case shard.TaskResume:
		c.transfers.WriteMarks()
		c.repl.PauseFeed(false)
	case shard.TaskFailReplies:
		c.failWaitingReplies("this node was demoted")
		c.commits.EndHold()
	case shard.TaskFailWrites:
		c.disp.Fence(time.Now().UnixMilli())
		c.failWaitingReplies("too few replicas were in sync")
		c.commits.Excuse(t.Shortage)
	default:
		panic(fmt.Sprintf("node: unknown role task %d", t.Kind))
	}
}

// follow replicates the primary in r. It accepts any incarnation until the cluster machine knows one.
func (c *clusterMode) follow(r core.RoleChange) {
	var member repl.Member
	if r.PrimaryInc != 0 {
		member = repl.Member{Node: r.Primary.String(), Incarnation: r.PrimaryInc}
	}
	c.repl.Expect(member)
	port := r.Port
	if c.cfg.Now().TLSReplication {
		port = r.TLSPort
	}
	c.repl.Follow(r.IP, int(port), nil)
}

// primaryOffset ignores a primary that the bus does not reach either, because a new connection would not help.
func (c *clusterMode) primaryOffset() (offset int64, timeout time.Duration) {
	v, timeout := c.agent.View(), max(nodeTimeout(c.cfg.Now()), time.Second)
	if v.Primary < 0 {
		return 0, timeout
	}
	primary := &v.Nodes[v.Primary]
	if silence, _ := c.agent.Silence(primary.ID); primary.Health != topology.Online || silence > timeout/2 {
		return 0, timeout
	}
	return primary.Offset, timeout
}

// awaitHeldReplies lets the writes before a handover commit, because the demotion fails the replies that are still held. It leaves
// half of the handover's time for the election.
func (c *clusterMode) awaitHeldReplies() {
	if !c.commits.Holding() {
		return
	}
	c.disp.Fence(time.Now().UnixMilli())
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(c.cfg.Now().ClusterManualFailoverTimeout)*time.Millisecond/2)
	defer cancel()
	go func() {
		select {
		case <-c.quit:
			cancel()
		case <-ctx.Done():
		}
	}()
	_ = c.commits.Wait(ctx, commit.Committed) // failWaitingReplies reports what is left
}

func (c *clusterMode) failWaitingReplies(reason string) {
	if replies := c.srv.Doubt(resp.ErrInDoubt, c.quit); replies > 0 {
		c.inDoubt.Add(replies)
		c.log.Warn("{replies} replies were in doubt when {reason}. The clients received an error; their writes may or may not have been committed.",
			zap.Int64("replies", replies), zap.String("reason", reason))
	}
}
