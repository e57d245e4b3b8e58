package core

import "github.com/sextantdb/sextant/bus"

// This file lets a failed replica leave the in-sync set of an idle strict shard. While the replica is a member, a primary that has
// crashed must wait for it. Removing it would cause the opposite wait: if the primary died and the replica returned, the replica
// could not take over, although it has every committed write.
//
// The primary therefore only lists the member as absent (bus.AbsentMembers). Commits still wait for it, so the first write removes it
// like any late member. The shard must be idle, because the recorded position must cover every write for which the member has counted
// as a copy, and a member can fail on the bus while it still acknowledges writes.

// absentMembers returns the members that the next record must list as absent, and whether they differ from those in rec.
func (k *inSyncKeeper) absentMembers(rec *bus.Rec) (ids []bus.NodeID, changed bool) {
	if k.data.stat().Marker != k.office.marker() || k.hand.running() { // the floor is an offset after this primary's marker
		return nil, false
	}
	idle := k.now-k.data.wroteAt >= k.t()/2
	for _, x := range rec.ISR {
		q := k.members.find(x.ID)
		failed := k.cfg.Strict && idle && q != nil && q != k.me && q.failed()
		stillAway := rec.IsAbsent(x.ID) && !k.dataSideReports(k.data.report.Caught, x)
		absent := failed || stillAway
		if absent {
			ids = append(ids, x.ID)
		}
		changed = changed || absent != rec.IsAbsent(x.ID)
	}
	return ids, changed
}

// proposeAbsent proposes the successor of rec that lists ids as absent.
func (k *inSyncKeeper) proposeAbsent(rec *bus.Rec, ids []bus.NodeID) {
	next := k.recordWith(rec, bus.NodeID{}, nil)
	next.Absent = listAbsent(ids, bus.Position{Marker: k.office.marker(), Offset: k.data.report.LastWrite})
	k.changeSet(rec, next)
	for _, id := range ids {
		if k.proposer.rec != nil && !rec.IsAbsent(id) {
			k.out.event(EvInSyncRemoval, id, rec.Epoch, "it has failed. It can still take over if it returns before the next write")
		}
	}
}

func listAbsent(ids []bus.NodeID, floor bus.Position) *bus.AbsentMembers {
	if len(ids) == 0 {
		return nil
	}
	return &bus.AbsentMembers{IDs: ids, Floor: floor}
}
