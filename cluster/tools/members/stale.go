package members

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// dropStaleKeys turns the return of keys into their deletion where the owner has a receipt for them; see topology.Receipts.
func (m *mover) dropStaleKeys(ctx context.Context, repairs []manage.Repair) (out []manage.Repair, _ error) {
	for _, r := range repairs {
		if r.Do != manage.Return {
			out = append(out, r)
			continue
		}
		unproven, err := m.withoutReceipt(ctx, &r)
		if err != nil {
			return nil, err
		}
		drop := manage.Repair{Do: manage.Drop, Slots: r.Slots, Node: r.Node, Peer: r.Peer}
		drop.Slots.Subtract(&unproven)
		r.Slots = unproven
		out = append(out, r, drop)
	}
	return slices.DeleteFunc(out, func(r manage.Repair) bool { return r.Slots.Empty() }), nil
}

// withoutReceipt returns the slots of r for which their owner has no receipt from the shard of r.Peer.
func (m *mover) withoutReceipt(ctx context.Context, r *manage.Repair) (slot.Set, error) {
	unproven := r.Slots
	receipts, err := m.cluster.Remotes[r.Node].CallIn(ctx, 0, session.ReplyTimeout, "CLUSTER", "LOCALSTATE", "RECEIPTS")
	if code := session.ErrorCode(err); code == "ERR" || code == "NOPERM" { // another server, release 0.11.0 or a restricted user
		return unproven, nil
	}
	if err != nil || len(receipts.Elems) == 0 {
		return unproven, err
	}
	shard, err := m.cluster.Remotes[r.Peer].CallIn(ctx, 0, session.ReplyTimeout, "CLUSTER", "MYSHARDID")
	if err != nil {
		return unproven, err
	}
	for i := 0; i+1 < len(receipts.Elems); i += 2 {
		if span, ok := slot.ParseRange(receipts.Elems[i+1].Text()); ok && receipts.Elems[i].Text() == shard.Text() {
			unproven.Subtract(new(slot.SetOf(span)))
		}
	}
	return unproven, nil
}

// drop checks the receipts again, because the owner may have restarted while the plan awaited its confirmation.
func (m *mover) drop(ctx context.Context, r *manage.Repair) error {
	unproven, err := m.withoutReceipt(ctx, r)
	if err != nil {
		return err
	}
	if !unproven.Empty() {
		return session.Permanent(errors.New("the owner no longer confirms that it has received slots " + unproven.Brief()))
	}
	holder, ranges := m.cluster.Remotes[r.Peer], r.Slots.Ranges()
	if err := holder.Do(ctx, session.AppendRanges([]string{"TRIMSLOTS", "RANGES", strconv.Itoa(len(ranges))}, ranges...)...); err != nil {
		return err
	}
	_, err = holder.Pipeline(ctx, session.PerSlot(&r.Slots, "SETSLOT", "STABLE"))
	return err
}
