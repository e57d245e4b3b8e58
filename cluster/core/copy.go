package core

import (
	"slices"

	"github.com/sextantdb/sextant/bus"
)

// localData describes this node's own copy: whether the data belongs to the node's current shard, when it last
// replicated, and whether it has been restarted or replaced since. choice.go compares copies.
//
// Invariant: report never has the replication ID or offset of damaged data, or of data from a previous shard, because
// every report passes through ownCopy. An election therefore cannot mistake such data for a good copy.
type localData struct {
	*env
	members *membership  // read only
	live    *liveness    // read only
	chosen  *chosenState // read only
	out     *output

	report       Local       // the data side's last report, after ownCopy
	foreign      foreignCopy // durable
	restoredFrom uint64      // Boot.RestoredFrom, until the restore has ended
	copyStatus
}

// copyStatus is what this process has observed about the copy. It is volatile.
type copyStatus struct {
	fedAt   Mono   // when the primary's stream last arrived, or this node was last not a replica
	wroteAt Mono   // when Local.LastWrite last changed
	synced  bool   // this process has replicated or led its shard, and needs no full sync
	tooOld  bool   // the age of the copy kept this node from standing at the last check
	resumed bool   // see bus.StatResumed
	ledIn   uint64 // Boot.LedIn
	lastFed lastFed
	// syncingAt is when this replica last received a full sync, or when the process started. It is 0 after the stream has arrived.
	syncingAt Mono
	move      lastMove
	// asyncMember is true from a switch to strict mode until the node's incarnation vouches for its copy. Strict elections trust every
	// member of the in-sync set, but in async mode an outdatedReplica stays a member. It must therefore take a new incarnation.
	asyncMember bool
	// followedAsync is true if this replica's primary was async when the process started, until the replica has synchronized.
	followedAsync bool
}

// foreignCopy describes the data that this node held when it last changed shards.
type foreignCopy struct {
	held    bool       // the node has neither replicated nor led since
	history bus.ReplID // the data files can keep this history for longer than memory does
}

// stalled reports whether the data path has been unresponsive for so long that another node should serve. The lease is not
// renewed, and other nodes stop counting this node's messages as signs of life, as if the process had been stopped.
func (d *localData) stalled() bool { return d.report.Silent > d.t()/4 }

// stuck reports whether this node could not serve clients even with a lease, because it is stalled or loading its files
// at startup.
func (d *localData) stuck() bool { return d.stalled() || d.report.Starting }

// outdatedReplica reports whether this node is a replica that an async election would not count as intact.
func (d *localData) outdatedReplica() bool {
	return d.chosen.isReplica() && d.stat().Flags&(bus.StatDetached|bus.StatStale) != 0
}

// restoring reports whether an operator has replaced this node's data files, and it may still become the primary; see
// restore.go.
func (d *localData) restoring() bool { return d.restoredFrom != 0 }

// leaveShard marks the current data as another shard's.
func (d *localData) leaveShard() {
	d.synced, d.resumed, d.ledIn, d.restoredFrom = false, false, 0, 0
	d.lastFed = lastFed{}
	d.move.begin(d.now)
	if !d.foreign.held {
		d.foreign = foreignCopy{held: true, history: d.report.ReplID}
	}
	d.report = d.ownCopy(d.report)
}

// ownCopy removes from a report whatever does not describe a usable copy of this node's shard.
func (d *localData) ownCopy(l Local) Local {
	foreign := d.rules.isForeign(d.foreign, l.ReplID)
	if foreign {
		l.Marker = bus.ShardMarker{}
	}
	if foreign || l.Damaged {
		l.ReplID, l.ReplID2, l.Second, l.Offset, l.Synced, l.LinkUp = bus.ReplID{}, bus.ReplID{}, 0, 0, false, false
		l.Promised = 0
		l.Empty = !l.Damaged // an empty node must not replace damaged files
		l.Loading = l.Loading && !l.Damaged
	}
	return l
}

// update makes a report of the data side the current one. leased is true while this node holds the shard's lease.
func (d *localData) update(report Local, leased bool) {
	replica := d.chosen.isReplica()
	current := report.Shard.IsZero() || report.Shard == d.shard()
	if current && (report.LinkUp || leased) || !replica && d.chosen.myRec().IsZero() {
		native := foreignCopy{history: d.foreign.history}
		if native.history == report.ReplID {
			native.history = bus.ReplID{}
		}
		if native != d.foreign {
			d.foreign = native
			d.out.save("self")
		}
	}
	old, now := d.report, d.ownCopy(report)
	d.report = now
	if now.LastWrite != old.LastWrite {
		d.wroteAt = d.now
	}
	// Reports are samples. If the link came up and broke between two of them, only the change of Synced shows it.
	streamed := now.LinkUp || now.Synced && !old.Synced
	// LinkUp stays true for a while after the primary becomes unreachable, so also require progress or a responsive
	// primary.
	if !replica || (old.LinkUp || streamed) && (old.Offset != now.Offset || d.live.responsive(d.chosen.myPrimary())) {
		d.fedAt = d.now
	}
	d.synced = (d.synced || streamed || leased) && !d.rules.copyBeingReplaced(&now)
	d.resumed = d.resumed && !streamed
	d.followedAsync = d.followedAsync && !d.synced
	if now.FullSync { // a primary can reject each handshake for ever
		d.syncingAt = d.now
	} else if streamed || leased {
		d.syncingAt = 0
	}
	d.trackCache(leased, streamed)
}

// awaitsSync reports whether this replica awaits or receives a sync. That includes the time before its first attempt to connect, and
// between two attempts.
func (d *localData) awaitsSync() bool {
	return d.report.FullSync || d.report.Handshaking || d.syncingAt != 0 && d.now-d.syncingAt < d.t()
}

// stat describes the copy. It lacks the flags that nodeStatus adds.
func (d *localData) stat() bus.Stat {
	l := &d.report
	s := bus.Stat{Shard: d.shard(), ReplID: l.ReplID, ReplID2: l.ReplID2, Second: l.Second, Offset: max(l.Offset, l.Promised), Unchanged: l.Unchanged}
	s.Flags = flagIf(l.CannotPersist, bus.StatCannotPersist) | flagIf(d.restoring(), bus.StatRestored) |
		flagIf(d.tooOld || l.Diverged, bus.StatStale) | flagIf(l.LinkUp, bus.StatLinkUp) | flagIf(l.Synced, bus.StatSynced) |
		flagIf(l.Loading, bus.StatLoading) | flagIf(l.Empty, bus.StatEmpty) | flagIf(d.stalled(), bus.StatStuck) |
		flagIf(l.Starting && l.Positioned, bus.StatPositioned) | flagIf(d.resumed, bus.StatResumed) | flagIf(l.Damaged, bus.StatDamaged) |
		flagIf(!d.synced, bus.StatDetached)
	if l.Marker.Shard == s.Shard {
		s.Marker = l.Marker.Marker
	}
	s.Foreign, s.Recent = s.Marker != l.Marker.Marker, d.recent(s.Position())
	if l.Damaged {
		s.Lost = l.Lost
	}
	return s
}

func flagIf(set bool, flag bus.StatFlags) bus.StatFlags {
	if set {
		return flag
	}
	return 0
}

// nodeStatus reads the parts of the machine that a bus.Stat describes.
type nodeStatus struct {
	data     *localData
	saves    *saveQueue
	voter    *voterState
	change   *changeState
	lease    *leaseHolder
	election *election
}

// stat describes this node to others.
func (n nodeStatus) stat() bus.Stat {
	d, c := n.data, n.data.chosen
	s := d.stat()
	s.Flags |= flagIf(max(n.saves.lag(d.now), d.report.DiskWait) > d.t(), bus.StatSlowDisk) |
		flagIf(c.formed() && slices.Contains(c.voters, d.self) && n.voter.lostPromises(d.cluster, c.voterVer), bus.StatForgot) |
		flagIf(n.change.installPending(c.voterVer), bus.StatNewSet) | flagIf(n.lease.unleased(), bus.StatUnleased)
	s.Standing, s.Yielded = n.election.phase != idle, n.lease.pause.released
	if !c.isReplica() {
		s.Cache, s.Needed = d.asCache()
	}
	return s
}
