package protocol

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/shard/slots"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// The export log tells a restarted node which keys in its data files it may have given away. A slot enters the log before its
// handoff is proposed, and leaves it once the data files are newer than the end of the migration. At startup the node treats the
// logged slots as outgoing, so the cleaner fences and then deletes the keys of those that its shard no longer owns.

// Exports are the reasons for which slots must be in the export log. The zero value is ready for use.
type Exports struct {
	// ChangedAt is the last change of the pinned slots, the slots in transit or the logged slots of the slot table.
	ChangedAt time.Time
	Off       Rule

	pinned []*slot.Set // a job on this node or on its primary is about to freeze them
	seen   slot.Set    // they were outgoing since the log was last written

	// A lagging replica can save after a job has ended, and still lack the job's records. It therefore keeps the job's slots.
	awaited  slot.Set // they were pinned, and the stream has not shown them as outgoing
	reported int64    // the primary's offset at the first Follow after the last Unpin, or noReport
}

const noReport = -1

// Pin keeps set in the log until Unpin is called with the same pointer.
func (x *Exports) Pin(set *slot.Set) {
	x.pinned = append(x.pinned, set)
	x.awaited.Union(set)
}

// Unpin ends a Pin.
func (x *Exports) Unpin(set *slot.Set, now time.Time) {
	x.pinned, x.ChangedAt = slices.DeleteFunc(x.pinned, func(p *slot.Set) bool { return p == set }), now
	x.reported = noReport
}

// Pinned reports whether any slots are pinned.
func (x *Exports) Pinned() bool { return len(x.pinned) > 0 }

// Observe adds the slots that a replica has seen outgoing to the next log.
func (x *Exports) Observe(outgoing *slot.Set) {
	x.seen.Union(outgoing)
	x.awaited.Subtract(outgoing)
}

// Follow ends a replica's wait for slots that its stream will never show as outgoing, because the job has failed or a full sync has
// skipped it. The replica must have reached an offset that its primary has reported after the job.
func (x *Exports) Follow(v *topology.View, offset int64, following bool, now time.Time) {
	if x.Pinned() || x.awaited.Empty() || !CaughtUp(v, offset, following) {
		return
	}
	switch reported := v.Nodes[v.Primary].Offset; {
	case x.reported == noReport:
		x.reported = reported
	case x.reported != reported:
		x.awaited, x.ChangedAt = slot.Set{}, now
	}
}

// Plan returns what the log must hold, if it holds logged now and the data files have all changes before filesAsOf. Pass observed
// to Written once that is on disk.
func (x *Exports) Plan(t *slots.Table, in slots.Input, logged slot.Set, filesAsOf time.Time) (next, observed slot.Set) {
	if x.Off == RuleReplicaLog && !in.Primary {
		return logged, x.seen
	}
	if in.Primary {
		x.awaited = slot.Set{}
	}
	unresolved := t.Logged()
	unresolved.Union(&x.awaited)
	unresolved.Union(&in.Transit.Outgoing)
	var owned slot.Set
	if in.Leads() { // a replica's view can lag
		for s := range logged.All {
			if in.View.MyShardOwns(s) {
				owned.Add(s)
			}
		}
	}
	return x.next(logged, unresolved, owned, filesAsOf), x.seen
}

// Written completes a Plan.
func (x *Exports) Written(observed *slot.Set) { x.seen.Subtract(observed) }

// next keeps the unresolved slots, which are outgoing, awaited or were in the log at startup. It drops the idle slots in owned: if they
// are reassigned by force while the node is down, its files have the only copy of their keys.
func (x *Exports) next(logged, unresolved, owned slot.Set, filesAsOf time.Time) slot.Set {
	active := unresolved
	for _, set := range x.pinned {
		active.Union(set)
	}
	if active.Empty() && filesAsOf.After(x.ChangedAt) {
		return slot.Set{}
	}
	logged.Union(&x.seen)
	logged.Subtract(&owned)
	active.Union(&logged)
	return active
}

// CaughtUp reports whether a replica may drop the slots that its log named at startup, because its primary's stream has decided
// about their keys.
func CaughtUp(v *topology.View, offset int64, following bool) bool {
	return v.Role == topology.RoleReplica && v.Primary >= 0 && following && offset >= v.Nodes[v.Primary].Offset
}
