package clustermode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// This file connects the cluster agent to the shard controller, replication and the commit tracker.

func (c *Mode) agentOptions() agent.Options {
	v := c.Config.Now()
	return agent.Options{
		Dir: v.Dir, File: v.ClusterConfigFile, DataPresent: c.DataPresent, Disk: c.Disk,
		DataComplete: c.Recovery.Complete, RestoredFrom: c.Recovery.RestoredFrom, LedIn: c.Recovery.LedIn,
		Core: coreConfig(v, host.RandomUint64()), Endpoint: preferredEndpoint(v), InSync: c.require,
		Leads: c.Commits.Leads, ReplicaReads: func() bool { return allowsReplicaReads(c.Config.Now()) }, Asking: c.transfers.NoteAsking,
		Pulse: c.Pulse.Hear(), Rerouted: c.reroute, ChannelsDown: func() bool { return c.Config.Now().ClusterAllowPubsubshardWhenDown },
		Publishing: c.takeView, Rerouting: c.transfers.SetView, Tombstones: c.ledger.Tombstones, Conflict: c.slotConflict,
		Local: c.localReport, Events: c.clusterEvents, Removed: c.formation.removed, Owners: c.transfers,
		RefuseOpen: func() resp.Error { return cmp.Or(c.feed.RefuseOpen(), c.standby.RefuseOpen()) },
		Info:       func() []topology.Field { return append(c.formation.fields(), c.shape.Fields()...) },
		InUse:      func(s slot.Slot) bool { return c.disp.HasHold(s) },
		OwnAddress: func(ip string, cport int) bool { return c.wire.listensOn(net.ParseIP(ip), cport) },
		Role:       func(r core.RoleChange) { c.Shard.Step(shard.Role(r)) },
		Pause:      func(p core.Pause) { c.Shard.Step(shard.Pause(p)) },
		GroupCommits: func() uint64 {
			count, _ := c.groups.Commits()
			return count
		},
		Fatal: func(err error) {
			c.Log.Warn("The cluster state cannot be saved: {error}. Exiting.", zap.Error(err))
			c.Exit(1)
		},
	}
}

// takeView runs for every view, before any request is routed by it.
func (c *Mode) takeView(v *topology.View) {
	e := c.Shard.Step(shard.ViewOf(v))
	if e.State.Unmarked {
		c.Repl.Stream.SetMarker("")
	}
	c.Commits.SetQuorum(commit.OwnQuorum(v)) // the replicas that could succeed this node in async mode
	c.agent.nextView.Store(v)
	c.Search.ViewChanged(v)
	if c.disp != nil { // Attach handles the first view
		c.disp.SetFeatureLevel(v.FeatureLevel)
	}
	c.feed.SetView(v)
	c.endpoint.SetView(v)
	c.endpoint.NoteMembership(v)
	c.shared.viewChanged()
	c.scriptCopy.viewChanged()
}

// reroute notes that slots may have another owner. It is called on the agent's loop.
func (c *Mode) reroute(old, now *topology.View) {
	c.disp.Rerouted()
	c.endpointRerouted(old, now)
	c.lost.rerouted(old, now)
	logRoleChanges(c.Log, old, now)
	c.TopologyChanged()
	if old.Role == topology.RoleReplica && now.Role == topology.RolePrimary && old.Shard == now.Shard {
		c.failovers.Inc()
	}
	c.relay.viewChanged()
	c.UpdateTimeline(nil)
}

// localReport describes the data to the cluster machine. It runs on the agent's loop.
func (c *Mode) localReport() core.Local {
	s := shard.Sample{Since: *c.Shard.State()}
	if s.Since.Started {
		st, lastWrite, l := c.Repl.Status(), c.Repl.Stream.LastWrite(), &s.Local
		*l = core.Local{
			Offset: st.Marker.Limit(st.Offset), Marker: c.Markers.Parse(st.Marker), Unsaved: c.Markers.Unsaved(),
			Second: st.Second, Keys: c.Store.TotalKeys(), Floor: c.Commits.Floor(lastWrite), LastWrite: lastWrite, Silent: core.Mono(c.StalledFor()),
			Loading: st.Loading, LinkUp: st.LinkUp, Synced: st.Synced, Diverged: st.Diverged, FullSync: st.Syncing || st.Reverted || c.Repl.Flushed(),
		}
		l.UnmarkedFiles, l.Attached, l.Handshaking, l.Promised = c.Markers.UnmarkedFiles(), st.Attached, st.Handshaking, st.Promised
		l.Cache = c.Markers.RunsAsCache()
		if l.Cache {
			l.FilesEnd = c.Markers.CacheFilesEnd(l.Marker)
		}
		groups, transit := c.Store.GroupsEpoch(), c.ledger.Transit().Slots()
		l.Moving = groups != c.reportedGroups.Swap(groups) || c.Store.HasOtherGroups() || c.Store.MovingKeys() || !transit.Empty()
		l.ReplID, _ = bus.ParseNodeID(st.ID)
		l.ReplID2, _ = bus.ParseNodeID(st.ID2)
		set := c.Commits.Report()
		l.InSync, l.Caught, l.Late, l.SlowCommit = set.Token, set.Caught, set.Late, set.Slow != 0
		s.Changes = c.Store.Stats().Changes
	}
	report := c.Shard.Step(s).Report
	report.Unarchived = c.feed.Unarchived()
	_, diskWait := c.Disk.Oldest()
	report.DiskWait, report.AOFDelay = core.Mono(diskWait), core.Mono(c.AOF.WriteDelay())
	if r := c.shared.replica.Load(); r != nil {
		report.SharedPending = r.Status().PendingVoterVersion
	}
	return report
}

// require tells the tracker which replicas a commit must wait for.
func (c *Mode) require(s core.InSync) {
	r := repl.Requirement{Token: s.Tok, Sure: s.Sure, AckTimeout: time.Duration(s.AckTimeout)}
	for _, m := range s.Members {
		r.Members = append(r.Members, repl.Member{Node: m.ID.String(), Incarnation: m.Inc})
	}
	c.Repl.Require(r)
	c.SampleReplication()
}

// Poke makes the agent ask for a new localReport.
func (c *Mode) Poke() { c.agent.Poke() }

// Submit gives the cluster machine a command and waits for the result.
func (c *Mode) Submit(cmd core.Admin) error {
	r, ok := c.agent.DoWait(cmd, agentTimeout)
	if !ok {
		return errors.New("the cluster state machine is not responding")
	}
	if r.Err != "" {
		return errors.New(r.Err)
	}
	return nil
}

// SetTerm passes on shard.State.Term. REQUIRES: all stripes are held.
func (c *Mode) SetTerm(term uint64) {
	c.feed.SetTerm(term)
	c.transfers.SetTerm(term)
	c.crossShard.SetTerm(term)
}

// DiscardUnits calls crossshard.Service.Discard. REQUIRES: all stripes are held.
func (c *Mode) DiscardUnits() [][]byte { return c.crossShard.Discard() }

// Perform performs the role tasks that only a cluster has.
func (c *Mode) Perform(t shard.Task) {
	switch t.Kind {
	case shard.TaskFollow:
		c.follow(t.Role)
	case shard.TaskDrain:
		c.crossShard.AwaitCommits() // before the feed stops asking for acknowledgements
		c.awaitHeldReplies()
		c.Repl.PauseFeed(true)
		c.disp.Fence(time.Now().UnixMilli())
	case shard.TaskResume:
		c.transfers.WriteMarks()
		c.Repl.PauseFeed(false)
	case shard.TaskFailReplies:
		c.failWaitingReplies("this node was demoted")
		c.Commits.EndHold()
	case shard.TaskFailWrites:
		c.disp.Fence(time.Now().UnixMilli())
		c.failWaitingReplies("too few replicas were in sync")
		c.Commits.Excuse(t.Shortage)
	case shard.TaskSwitch:
		if t.Strict {
			c.Repl.HoldReplies()
		} else {
			c.Commits.EndHold()
		}
	default:
		panic(fmt.Sprintf("node: unknown role task %d", t.Kind))
	}
}

// follow replicates the primary in r. It accepts any incarnation until the cluster machine knows one.
func (c *Mode) follow(r core.RoleChange) {
	var member repl.Member
	if r.PrimaryInc != 0 {
		member = repl.Member{Node: r.Primary.String(), Incarnation: r.PrimaryInc}
	}
	c.Repl.Expect(member)
	port := r.Port
	if c.Config.Now().TLSReplication {
		port = r.TLSPort
	}
	c.Repl.Follow(r.IP, int(port), nil)
}

// Unleased implements repl.Deps.Unleased. A shard without a record has neither leases nor elections.
func (c *Mode) Unleased() bool { return !c.agent.View().Rec.IsZero() && !c.agent.leased() }

// PrimaryOffset ignores a primary that the bus does not reach either, because a new connection would not help.
func (c *Mode) PrimaryOffset() (offset int64, timeout time.Duration) {
	v, timeout := c.agent.View(), max(NodeTimeout(c.Config.Now()), time.Second)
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
func (c *Mode) awaitHeldReplies() {
	if !c.Commits.Holding() {
		return
	}
	c.disp.Fence(time.Now().UnixMilli())
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(c.Config.Now().ClusterManualFailoverTimeout)*time.Millisecond/2)
	defer cancel()
	go func() {
		select {
		case <-c.Quit:
			cancel()
		case <-ctx.Done():
		}
	}()
	_ = c.Commits.Wait(ctx, commit.Committed) // failWaitingReplies reports what is left
}

func (c *Mode) failWaitingReplies(reason string) {
	if replies := c.srv.Doubt(c.Quit); replies > 0 {
		c.Log.Warn("{replies} replies were in doubt when {reason}. The clients received an error; their writes may or may not have been committed.",
			zap.Int64("replies", replies), zap.String("reason", reason))
	}
}
