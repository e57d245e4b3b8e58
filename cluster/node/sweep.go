package node

import (
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// sweeper deletes keys whose slots went to another shard. Owned by runCron's goroutine.
type sweeper struct {
	n     *Node
	s     *dispatch.Sweeper
	owner *topology.SlotTable // swept for this slot table already
	ready <-chan struct{}     // closed when the machine knows what was loaded: see claimLoaded
	// served are the slots that this node has owned as a primary and has not swept since. Only their keys are known to be
	// obsolete. Keys of any other foreign slot may be the only copies, imported under a mark that was lost or cleared.
	served slot.Set
}

// foreign reports whether another shard serves sl and this node may delete its keys: it leads
// its own shard and the slot is not on its way here.
func foreign(v *topology.View, sl slot.Slot) bool {
	if !v.Leading || v.MyShardOwns(sl) {
		return false
	}
	_, owned := v.OwnerOf(sl)
	_, open := v.OpenSlot(sl)
	return owned && !open
}

// run looks at the slots again when their owners have changed.
func (w *sweeper) run() {
	select {
	case <-w.ready:
	default:
		return
	}
	v := w.n.agent.View()
	if !v.Leading || w.n.repl.IsReplica() || w.n.roles.flushing.Load() {
		w.owner, w.served = nil, slot.Set{}
		return
	}
	if v.Owner == w.owner {
		return
	}
	now, deleted := nowMs(), 0
	var lost, unknown []slot.Slot
	for _, sl := range w.n.held(now, func(sl slot.Slot) bool { return foreign(v, sl) }) {
		if w.served.Has(sl) {
			lost = append(lost, sl)
		} else {
			unknown = append(unknown, sl)
		}
	}
	// The machine marks the unknown slots as importing, and also those that were lost in the middle of a migration.
	if !w.report(core.AdminLoaded, unknown) || !w.report(core.AdminStray, lost) {
		return
	}
	w.owner = v.Owner
	for sl := range slot.Slot(slot.Count) {
		if v.MyShardOwns(sl) {
			w.served.Add(sl)
		} else if _, owned := v.OwnerOf(sl); owned {
			w.served.Remove(sl)
		}
	}
	for _, sl := range lost {
		deleted += w.s.Slot(sl, now, func() bool { return foreign(w.n.agent.View(), sl) && !w.n.migration.Transit().Has(sl) })
	}
	if deleted > 0 {
		w.n.log.Info("Deleted {keys} keys in slots that now belong to other nodes", zap.Int("keys", deleted))
	}
}

// report tells the machine that these slots have keys here, and returns whether it has acted on that.
func (w *sweeper) report(kind core.AdminKind, slots []slot.Slot) bool {
	if len(slots) == 0 {
		return true
	}
	r, ok := w.n.agent.DoWait(core.Admin{Kind: kind, Slots: slots}, strayWithin)
	return ok && r.Err == ""
}

// strayWithin bounds a wait for the machine's answer; the next run asks again.
const strayWithin = 100 * time.Millisecond

// claimLoaded tells the machine of which slots there are keys at the start. It must know before they are looked at as somebody
// else's, and the voters' decision about those that nobody has may take its time.
func (n *Node) claimLoaded(done chan<- struct{}) {
	defer close(done)
	slots := n.held(nowMs(), func(slot.Slot) bool { return true })
	if len(slots) == 0 {
		return
	}
	refused := ""
	for range claimTries {
		r, _ := n.agent.DoWait(core.Admin{Kind: core.AdminLoaded, Slots: slots}, claimWithin)
		if refused = r.Err; refused == "" {
			return
		}
	}
	n.log.Warn("Cannot claim the unassigned slots that hold keys on this node: {error}", zap.String("error", refused))
}

// claimTries: a claim is refused when the slot map that this node had not heard of gives some of the slots to others. Asked again, the
// machine marks those, and their keys are not swept away.
const claimTries = 5

// claimWithin bounds the wait for the machine's answer. It has marked what is others' long before.
const claimWithin = 10 * time.Second

// held lists the slots of some kind that have keys here. Atomic migration cleans up its own slots, so they are left out.
func (n *Node) held(now int64, kind func(slot.Slot) bool) (slots []slot.Slot) {
	var t store.Txn
	stripes := n.store.Stripes()
	for stripe := range stripes {
		t.BeginStripe(n.store, now, stripe)
		transit := n.transfers.InTransit()
		for sl := stripe; sl < slot.Count; sl += stripes {
			if kind(slot.Slot(sl)) && t.TotalInSlot(slot.Slot(sl)) > 0 && !transit.Has(slot.Slot(sl)) {
				slots = append(slots, slot.Slot(sl))
			}
		}
		t.End()
	}
	return slots
}
