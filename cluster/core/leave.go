package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// This file handles planned departures: shutdown, CLUSTER RESET and CLUSTER FORGET. A primary that shuts down can first
// hand its shard over to a replica. Each command then waits for the voter configuration to match the topology, so that
// the remaining nodes keep a quorum. Every wait has a deadline, and is skipped if no quorum is reachable.

const (
	// voteHandoverWindow bounds the wait for one configuration change.
	voteHandoverWindow = Second
	// sharedWindow bounds the wait of a reset or a removal for the shared state. A shutdown waits for the rest of Admin.CatchUp,
	// and at least minSharedWindow.
	sharedWindow    = 10 * Second
	minSharedWindow = 2 * Second
)

// exitWaits delays a shutdown, reset or removal until the cluster no longer depends on the departing node. Machine owns it, and
// carries out each command that is ready.
//
// Commands become ready in arrival order, and only the oldest makes progress. Every wait has a deadline. The state is volatile.
type exitWaits struct {
	*env
	members   *membership   // read only
	live      *liveness     // read only
	chosen    *chosenState  // read only
	data      *localData    // read only
	inSync    *inSyncKeeper // read only
	change    *changeState  // read only
	plan      *voterPlanner
	departure *departure
	out       *output

	queue exitQueue
}

// exitQueue holds the waiting departures, oldest first.
type exitQueue []exitWait

type exitStep uint8

const (
	handingShard exitStep = iota // AdminLeave: until a replica has taken over
	settling                     // until the configuration matches the topology
	confirming                   // AdminForget: the same, after the node was removed
)

// exitWait is an AdminLeave, AdminReset or AdminForget that is waiting.
type exitWait struct {
	cmd   Admin
	step  exitStep
	began Mono
	until Mono
}

// add queues a command.
func (ds *exitWaits) add(a *Admin) {
	d := exitWait{cmd: *a, step: settling, began: ds.now, until: ds.now + voteHandoverWindow}
	if a.Kind == AdminLeave {
		ds.departure.beginStop(a)
	}
	if a.Kind == AdminLeave && a.Handover {
		d.step = handingShard
	}
	ds.queue = append(ds.queue, d)
}

// mustGiveUpVote reports whether this node is leaving for good, or would leave the other voters without a quorum.
func (pl *voterPlanner) mustGiveUpVote() bool {
	remains := func(id bus.NodeID) bool { return id != pl.self && pl.live.responsive(id) }
	reset := func(d exitWait) bool { return d.cmd.Kind == AdminReset }
	return pl.me.leaving() && (!pl.chosen.quorumOf(remains) || slices.ContainsFunc(*pl.exits, reset))
}

// stay cancels AdminLeave.
func (ds *exitWaits) stay() {
	ds.departure.stop = stopState{}
	ds.queue = slices.DeleteFunc(ds.queue, func(d exitWait) bool {
		if d.cmd.Kind == AdminLeave {
			ds.out.reply(d.cmd.Tok, "ERR the shutdown was cancelled")
		}
		return d.cmd.Kind == AdminLeave
	})
}

// ready returns the oldest departure if it has finished waiting, or nil. The caller must carry it out, and call confirm or finish.
func (ds *exitWaits) ready() *exitWait {
	if len(ds.queue) == 0 || !ds.advance(&ds.queue[0]) {
		return nil
	}
	return &ds.queue[0]
}

// confirm makes the oldest departure wait again, for the voter change that follows the removal of a node.
func (ds *exitWaits) confirm() {
	ds.queue[0].step, ds.queue[0].until = confirming, ds.now+voteHandoverWindow
}

// finish replies to the oldest departure and drops it.
func (ds *exitWaits) finish(refusal string) {
	if ds.queue[0].cmd.Kind == AdminLeave {
		ds.departure.stop.cause = causeExit
	}
	ds.out.reply(ds.queue[0].cmd.Tok, refusal)
	ds.queue = ds.queue[1:]
}

// advance reports whether d has finished waiting.
func (ds *exitWaits) advance(d *exitWait) bool {
	mayWait := !d.cmd.Grouped && !ds.dormant() && ds.live.quorumResponsive()
	if d.step == handingShard {
		if mayWait && ds.departure.awaitsHandover() {
			return false
		}
		ds.departure.explainKeptShard()
		d.step, d.until = settling, ds.now+voteHandoverWindow
	}
	votersChanging := !ds.plan.votersSettled() || ds.change.deciding() || ds.change.installPending(ds.chosen.voterVer)
	if mayWait && ds.now < d.until && (votersChanging || ds.repliesWaitForMe()) {
		return false
	}
	return d.step != settling || !ds.awaitsSharedState(d)
}

// awaitsSharedState reports whether d must wait for the shared state to move to the new voters. Until it has, changes
// to it also need a quorum of the former voters.
func (ds *exitWaits) awaitsSharedState(d *exitWait) bool {
	pending := ds.data.report.SharedPending
	if pending == 0 || ds.chosen.voterVer < pending || d.cmd.Grouped || ds.dormant() || !ds.live.quorumResponsive() {
		return false
	}
	limit := d.began + sharedWindow
	if d.cmd.Kind == AdminLeave {
		limit = max(d.began+d.cmd.CatchUp, d.until+minSharedWindow)
	}
	if ds.now >= limit {
		ds.out.event(EvSharedTimeout, ds.self, ds.epoch, "changes to it may fail until the former voters return or are forgotten")
	}
	return ds.now < limit
}

// repliesWaitForMe reports whether a primary that keeps serving still requires this
// leaving node's acknowledgements.
func (ds *exitWaits) repliesWaitForMe() bool {
	rec := ds.chosen.rec(ds.me.row.Shard)
	return ds.inSync.commitsAwaitSet() && ds.me.leaving() && rec.Has(ds.member()) &&
		ds.live.responsive(rec.Primary.ID) && !ds.members.find(rec.Primary.ID).leaving()
}
