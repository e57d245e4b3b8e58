package members

import (
	"context"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/cluster/internal/membership/capacity"
	"github.com/sextantdb/sextant/cluster/internal/tools/session"
	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/store/slot"
)

// countTolerance is the share of a target's slots by which fitMoves may miss the planned number.
const countTolerance = 0.02

// fitMoves takes a plan by slot counts. If that would fill a target, it chooses the slots by size, as the nodes do for a declared
// shape. It keeps the plan if no choice with about the same counts fits, or if the sizes cannot be read. checkMoves then refuses the
// plan or reports the eviction.
func fitMoves(ctx context.Context, c *session.Cluster, moves []manage.Move) []manage.Move {
	infos, room, batches := map[string]session.Vitals{}, map[string]int64{}, manage.Group(moves, slot.Count)
	var sources []string
	var atMost int64 // moves
	for i := range batches {
		b := &batches[i]
		for _, id := range []string{b.From, b.To} {
			if infos[id] == nil {
				info, err := c.Remotes[id].ReadInfo(ctx)
				if err != nil {
					return moves
				}
				infos[id] = info
			}
		}
		if !slices.Contains(sources, b.From) {
			sources, atMost = append(sources, b.From), atMost+infos[b.From].DataBytes()
		}
	}
	ample := true
	for i := range batches {
		id := batches[i].To
		safe := infos[id].Memory().SafeRoom()
		room[id] = safe - infos[id].BacklogGrowth(min(atMost, safe/2))
		ample = ample && room[id] >= atMost
	}
	if ample {
		return moves
	}
	sizes := new(manage.SlotLoads)
	for _, id := range sources {
		slots := &manage.Find(c.Nodes, id).Slots
		measured, err := c.Remotes[id].SlotSizes(ctx, infos[id], slots)
		if err != nil {
			return moves
		}
		for s := range slots.All {
			sizes[s] = measured[s]
		}
	}
	return packMoves(c.Nodes, moves, sizes, room)
}

// packMoves is the decision of fitMoves. room has the bytes that each target can take.
func packMoves(nodes []manage.Node, moves []manage.Move, sizes *manage.SlotLoads, room map[string]int64) []manage.Move {
	var sources, receivers []string
	quotas, need, missing := map[[2]string]int{}, map[string]int64{}, map[string]int{}
	for _, m := range moves {
		quotas[[2]string{m.From, m.To}]++
		missing[m.To]++
		need[m.To] += int64(sizes[m.Slot])
		if !slices.Contains(sources, m.From) {
			sources = append(sources, m.From)
		}
		if !slices.Contains(receivers, m.To) {
			receivers = append(receivers, m.To)
		}
	}
	if !slices.ContainsFunc(receivers, func(id string) bool { return need[id] > max(room[id], 0) }) {
		return moves
	}
	targets, size := make([]capacity.Target, len(receivers)), func(s slot.Slot) int64 { return int64(sizes[s]) }
	for i, id := range receivers {
		targets[i].Room = room[id]
	}
	planned := maps.Clone(missing)
	var packed []manage.Move
	for _, from := range sources {
		slots, total := manage.Find(nodes, from).Slots, 0
		for i, to := range receivers {
			targets[i].Quota = quotas[[2]string{from, to}]
			total += targets[i].Quota
		}
		placed, _ := capacity.Pack(slots, size, targets, total == slots.Len())
		for i, to := range receivers {
			missing[to] -= placed[i].Len()
			targets[i].Room -= capacity.Bytes(&placed[i], size)
			for s := range placed[i].All {
				packed = append(packed, manage.Move{Slot: s, From: from, To: to})
			}
		}
	}
	uneven := func(id string) bool {
		return float64(max(missing[id], -missing[id])) > countTolerance*float64(manage.Find(nodes, id).Slots.Len()+planned[id])
	}
	if len(packed) < len(moves) || slices.ContainsFunc(receivers, uneven) {
		return moves
	}
	return packed
}
