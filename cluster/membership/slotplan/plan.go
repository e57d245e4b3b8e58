// Package slotplan chooses the slots that move between shards, for a declared shape and for scale, rebalance and del-node. The caller
// gives each shard a goal, and may give the sizes of the slots. The package is pure, and does not know how a slot is moved.
package slotplan

import (
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/store/slot"
)

// Shard is one primary in a plan.
type Shard struct {
	ID    string
	Slots slot.Set
	Goal  int   // the number of slots that it should have
	Room  int64 // the bytes that it can take without eviction
}

// Surplus returns how many slots the shard has above its goal. It is negative if the shard lacks slots.
func (s *Shard) Surplus() int { return s.Slots.Len() - s.Goal }

// Receives reports whether the shard may get slots.
func (s *Shard) Receives() bool { return s.Goal > 0 && s.Surplus() <= 0 }

// Transfer is the slots that move from one shard to another.
type Transfer struct {
	From, To string
	Slots    slot.Set
}

// Weightless is the size of a slot that has not been measured. With it, Plan goes by slot counts alone.
func Weightless(slot.Slot) int64 { return 0 }

// Plan moves the surplus slots to the shards that lack some, without exceeding the room of any. The last shard gives first, and the
// first receives first. Memory that a shard frees does not count as room. A shard exceeds its goal only to empty another one.
func Plan(shards []Shard, size func(slot.Slot) int64) (transfers []Transfer) {
	var receivers []string
	var targets []capacity.Target
	for i := range shards {
		if s := &shards[i]; s.Receives() {
			receivers, targets = append(receivers, s.ID), append(targets, capacity.Target{Quota: -s.Surplus(), Room: s.Room})
		}
	}
	for _, from := range slices.Backward(shards) {
		if from.Surplus() <= 0 || len(targets) == 0 {
			continue
		}
		for i, slots := range capacity.Pack(from.Slots, from.Surplus(), size, targets) {
			if !slots.Empty() {
				targets[i].Quota -= slots.Len()
				targets[i].Room -= capacity.Bytes(&slots, size)
				transfers = append(transfers, Transfer{from.ID, receivers[i], slots})
			}
		}
	}
	return transfers
}

// goalTolerance is the share of its goal by which a receiver may miss it.
const goalTolerance = 0.02

// Reaches reports whether the transfers move all surplus slots, and bring each receiver close to its goal.
func Reaches(shards []Shard, transfers []Transfer) bool {
	gain := map[string]int{}
	for i := range transfers {
		t := &transfers[i]
		gain[t.From] -= t.Slots.Len()
		gain[t.To] += t.Slots.Len()
	}
	return !slices.ContainsFunc(shards, func(s Shard) bool {
		miss := s.Surplus() + gain[s.ID]
		return miss != 0 && (!s.Receives() || float64(max(miss, -miss)) > goalTolerance*float64(s.Goal))
	})
}
