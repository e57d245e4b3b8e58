// Package slots decides what a node does with the keys of each slot, for both migration methods: whether they are hidden, whether
// the slot is frozen, and when they may be deleted.
//
// The package is pure. Package transfer performs its decisions in the server, and the simulator performs them on its own data.
//
// A primary deletes the keys of a slot in only two cases:
//
//	atomic       Moving -> InDoubt -> Obsolete   a handoff can no longer be chosen, and the slot map names another shard
//	key by key   Owned -> Lost -> Stray          the node owned the slot in this term, and no migration was interrupted
//
// In every other state the node may hold the only copy of a key. A replica never decides; it applies its primary's deletions.
package slots

import (
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// State is the state of one slot on one node. Table.State derives it.
type State uint8

// The states of a slot that is not in atomic migration.
const (
	// Unassigned slots have no owner.
	Unassigned State = iota
	// Owned slots belong to this shard.
	Owned
	// Open slots are marked as migrating or importing.
	Open
	// Foreign slots belong to another shard. Their keys may have been imported under a mark that was lost or cleared.
	Foreign
	// Lost slots belonged to this node in this term, and now belong to another shard.
	Lost
	// Orphaned slots are lost slots whose keys are deleted: the cluster machine found no interrupted migration.
	Orphaned
)

// The states of a slot in atomic migration.
const (
	// Moving slots belong to a running job.
	Moving State = Orphaned + 1 + iota
	// Logged slots were in the export log at startup. The data files may hold keys that have since moved.
	Logged
	// InDoubt slots have no job, but a handoff may still be chosen.
	InDoubt
	// Retained slots are settled, and their keys count in this shard.
	Retained
	// Giving slots are settled and belong to another shard, whose primary may not know that yet.
	Giving
	// Obsolete slots are settled, and their keys are deleted.
	Obsolete
)

func (s State) String() string {
	return [...]string{
		Unassigned: "unassigned", Owned: "owned", Open: "open", Foreign: "foreign", Lost: "lost", Orphaned: "stray",
		Moving: "moving", Logged: "logged", InDoubt: "in doubt", Retained: "retained", Giving: "giving", Obsolete: "obsolete",
	}[s]
}

// Input is the state that other components own.
type Input struct {
	View    *topology.View    // the published view
	Transit *topology.Transit // from the shard's migration ledger
	Primary bool              // the data side writes its own replication stream
}

// Leads reports whether the node may resolve atomic migrations. It is false for a restarted primary that may have been replaced.
// A shard without a record has no lease to wait for.
func (in Input) Leads() bool {
	return in.Primary && in.View.Leading && (in.View.Serving || in.View.Rec.IsZero())
}

// Elsewhere reports whether another shard owns s and no key-by-key migration of s involves this node.
func Elsewhere(v *topology.View, s slot.Slot) bool {
	_, owned := v.OwnerOf(s)
	return owned && !v.MyShardOwns(s) && !v.Opened.Has(s)
}

// Table holds what one process knows about its slots beyond Input. The zero value is ready for SetView. It is not safe for
// concurrent use.
type Table struct {
	newest *topology.View // may not be published yet
	marked slot.Set       // open in newest, on this node or on its primary

	claimed slot.Set // a job has put them in transit and has not ended
	logged  slot.Set // read from the export log; neither the cleaner nor a primary has taken them over
	frozen  slot.Set // the last result of Freeze

	settled slot.Set // no handoff can be chosen any more; valid for this term
	sweep   sweep    // valid for this term
}

// SetView must receive every view that changes a route, before the view is published.
func (t *Table) SetView(v *topology.View) {
	t.newest, t.marked = v, v.Opened
	for _, o := range v.PrimaryOpen {
		t.marked.Add(o.Slot)
	}
	t.sweep.setView(v)
}

// Newest returns the argument of the last SetView.
func (t *Table) Newest() *topology.View { return t.newest }

// Reset forgets what is valid for one term only. Call it when the node becomes a primary or stops being one.
func (t *Table) Reset() { t.settled, t.sweep = slot.Set{}, sweep{} }

// State returns the state of s.
func (t *Table) State(in Input, s slot.Slot) State {
	v := in.View
	if in.Transit.Has(s) {
		switch {
		case t.claimed.Has(s):
			return Moving
		case !t.settled.Has(s):
			return InDoubt
		case !in.Transit.IsForeign(v, s):
			return Retained
		case v.Giving.Has(s):
			return Giving
		}
		return Obsolete
	}
	switch _, owned := v.OwnerOf(s); {
	case t.logged.Has(s) && !t.marked.Has(s): // an open slot may have received keys since it was exported
		return Logged
	case v.Opened.Has(s):
		return Open
	case v.MyShardOwns(s):
		return Owned
	case !owned:
		return Unassigned
	case t.sweep.orphaned.Has(s):
		return Orphaned
	case t.sweep.served.Has(s):
		return Lost
	}
	return Foreign
}

// MayDelete reports whether the node may delete keys of s now. The caller must hold the slot's lock until it has deleted them.
// The newest view must agree with the published one, because requests are routed by it before it is published.
func (t *Table) MayDelete(in Input, s slot.Slot) bool {
	switch t.State(in, s) {
	case Obsolete:
		return in.Leads() && in.Transit.IsForeign(t.newest, s)
	case Orphaned: // SetView ends this state
		return in.Primary && in.View.Leading
	default:
		return false
	}
}

// Plan is the cleaner's next work. The sets are disjoint.
type Plan struct {
	// Adopt is true if there are logged slots. Journal the change that Table.Adopt makes, and then call DropLogged.
	Adopt bool
	// Fence are the slots in doubt. Have the voters decide a new map version, and then call Settle.
	Fence slot.Set
	// Release are the retained slots. Remove them from Transit.
	Release slot.Set
	// Trim are the obsolete slots. Delete their keys while MayDelete holds, and then remove them from Transit.
	Trim slot.Set
	// Sweep are the orphaned slots. Delete their keys while MayDelete holds, and then call Swept.
	Sweep slot.Set
	// Pending is true if there is work, now or after a change of the view.
	Pending bool
}

// Plan returns the cleaner's next work. A replica has none.
func (t *Table) Plan(in Input) (p Plan) {
	if !in.Primary {
		return p
	}
	leads := in.Leads()
	p.Pending = !t.logged.Empty()
	p.Adopt = p.Pending && leads
	candidates := in.Transit.Slots()
	candidates.Union(&t.sweep.orphaned)
	for s := range candidates.All {
		state := t.State(in, s)
		p.Pending = p.Pending || state != Moving
		switch {
		case state == InDoubt && leads:
			p.Fence.Add(s)
		case state == Retained && leads:
			p.Release.Add(s)
		case state == Obsolete && t.MayDelete(in, s):
			p.Trim.Add(s)
		case state == Orphaned && t.MayDelete(in, s):
			p.Sweep.Add(s)
		}
	}
	return p
}
