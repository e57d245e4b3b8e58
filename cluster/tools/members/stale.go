package members

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// dropStaleKeys turns the return of keys into their deletion where they are older than a finished move; see topology.Receipts.Stale.
func (m *mover) dropStaleKeys(ctx context.Context, repairs []manage.Repair) (out []manage.Repair, _ error) {
	for _, r := range repairs {
		if r.Do != manage.Return {
			out = append(out, r)
			continue
		}
		unproven, err := m.unprovenSlots(ctx, &r)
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

// unprovenSlots returns the slots of r in which r.Peer may have the only copy of a key.
func (m *mover) unprovenSlots(ctx context.Context, r *manage.Repair) (slot.Set, error) {
	unproven := r.Slots
	receipts, err := m.localState(ctx, r.Node, "RECEIPTS")
	if err != nil || len(receipts) == 0 {
		return unproven, err
	}
	id, err := m.cluster.Remotes[r.Peer].CallIn(ctx, 0, session.ReplyTimeout, "CLUSTER", "MYSHARDID")
	if err != nil {
		return unproven, err
	}
	lineage, err := m.localState(ctx, r.Peer, "LINEAGE")
	if err != nil {
		return unproven, err
	}
	shard, _ := bus.ParseNodeID(id.Text())
	unproven.Subtract(new(topology.ParseReceipts(receipts).Stale(shard, new(topology.ParseLineage(lineage)))))
	return unproven, nil
}

// localState returns a part of CLUSTER LOCALSTATE, or nothing for another server, release 0.11.0 or a restricted user.
func (m *mover) localState(ctx context.Context, node, part string) (words []string, _ error) {
	reply, err := m.cluster.Remotes[node].CallIn(ctx, 0, session.ReplyTimeout, "CLUSTER", "LOCALSTATE", part)
	if code := session.ErrorCode(err); code == "ERR" || code == "NOPERM" {
		return nil, nil
	}
	for _, word := range reply.Elems {
		words = append(words, word.Text())
	}
	return words, err
}

// drop checks again, because a node may have restarted or received keys while the plan awaited its confirmation.
func (m *mover) drop(ctx context.Context, r *manage.Repair) error {
	unproven, err := m.unprovenSlots(ctx, r)
	if err != nil {
		return err
	}
	if !unproven.Empty() {
		return session.Permanent(errors.New("the nodes no longer confirm that the keys of slots " + unproven.Brief() + " are stale"))
	}
	holder, ranges := m.cluster.Remotes[r.Peer], r.Slots.Ranges()
	if err := holder.Do(ctx, session.AppendRanges([]string{"TRIMSLOTS", "RANGES", strconv.Itoa(len(ranges))}, ranges...)...); err != nil {
		return err
	}
	_, err = holder.Pipeline(ctx, session.PerSlot(&r.Slots, "SETSLOT", "STABLE"))
	return err
}
