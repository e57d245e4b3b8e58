package members

import (
	"context"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/slotplan"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// planSlots returns the moves that bring the shards to their goals. If the goals cannot be reached without eviction, it plans by
// the sizes of the protected keys, and failing that by slot counts. checkMoves then refuses the plan or reports the eviction.
func planSlots(ctx context.Context, c *session.Cluster, shards []slotplan.Shard) []manage.Transfers {
	type measurement func(context.Context, *session.Cluster, []slotplan.Shard) (func(slot.Slot) int64, error)
	for _, measure := range []measurement{measureShards, measureProtected} {
		size, err := measure(ctx, c, shards)
		if err != nil {
			break
		}
		if transfers := slotplan.Plan(shards, size); slotplan.Reaches(shards, transfers) {
			return batchesOf(transfers)
		}
	}
	return batchesOf(slotplan.Plan(shards, slotplan.Weightless))
}

func batchesOf(transfers []slotplan.Transfer) (batches []manage.Transfers) {
	for _, t := range transfers {
		batches = append(batches, manage.Transfers(t))
	}
	return batches
}

// measureShards sets the room of the receivers, and returns the sizes of the sources' slots. Measuring slots loads the sources, so it
// is skipped if each receiver could take all their data.
func measureShards(ctx context.Context, c *session.Cluster, shards []slotplan.Shard) (size func(slot.Slot) int64, err error) {
	infos := make([]session.Vitals, len(shards))
	var atMost int64 // the bytes that move
	for i := range shards {
		if infos[i], err = c.Remotes[shards[i].ID].ReadInfo(ctx); err != nil {
			return nil, err
		} else if shards[i].Surplus() > 0 {
			atMost += infos[i].DataBytes()
		}
	}
	for i, info := range infos {
		safe := info.Memory().SafeRoom()
		shards[i].Room = safe - info.BacklogGrowth(min(atMost, safe/2))
	}
	if !slices.ContainsFunc(shards, func(s slotplan.Shard) bool { return s.Receives() && s.Room < atMost }) {
		return slotplan.Weightless, nil
	}
	sizes := new(manage.SlotLoads)
	for i := range shards {
		if from := &shards[i]; from.Surplus() > 0 {
			measured, err := c.Remotes[from.ID].SlotSizes(ctx, infos[i], &from.Slots)
			if err != nil {
				return nil, err
			}
			for s := range from.Slots.All {
				sizes[s] = measured[s]
			}
		}
	}
	return func(s slot.Slot) int64 { return int64(sizes[s]) }, nil
}
