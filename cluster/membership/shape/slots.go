package shape

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/store/slot"
)

// This file has the rules that move slots.

// chooseDraining records which surplus shard goes, so that a failure during the drain does not change the choice.
func (l *layout) chooseDraining() *Step {
	switch {
	case len(l.record.Draining) > 0 && (len(l.draining) == 0 || len(l.kept) == 0):
		return &Step{Kind: EndDrain, Actor: l.staying[0], Text: "finish draining"}
	case len(l.kept) <= l.spec.Shards:
		return nil
	}
	worth := func(g *group) []int { return []int{len(g.staying), rank(!l.retiring(g.primary)), g.slots()} }
	g := slices.MinFunc(l.kept, func(a, b *group) int { return slices.Compare(worth(a), worth(b)) })
	return &Step{Kind: Drain, Actor: g.primary, Text: "drain the shard of " + name(g.primary)}
}

// drain waits until the other shards have a spare copy for the slots, unless only the drain can free a node for that.
func (l *layout) drain() *Step {
	if len(l.draining) == 0 {
		return nil
	}
	from := l.draining[0]
	for _, to := range l.kept {
		switch {
		case count(to.live, inSync) >= min(l.copies(), 2, len(from.live)):
		case len(to.live) > 1:
			return awaitSync(to)
		case len(l.staying) < l.spec.Shards*l.copies():
			return l.awaitNodes()
		}
	}
	return empty(from, l.kept)
}

// slotTolerance allows for the rounding of sextant cluster rebalance.
const slotTolerance = 2

// balance evens out the slots at the end of a change.
func (l *layout) balance() *Step {
	if !l.record.Resharding {
		return nil
	}
	from, to := slices.MaxFunc(l.kept, bySlots), slices.MinFunc(l.kept, bySlots)
	if to.slots() > 0 && from.slots()-to.slots() <= slotTolerance {
		return &Step{Kind: EndResharding, Actor: l.staying[0], Text: "finish resharding"}
	}
	goal := max(slot.Count/len(l.kept), from.slots()+to.slots()-share(l.kept))
	return &Step{
		Kind: Move, Actor: from.primary, goal: goal, Destinations: []Destination{{to.primary, share(l.kept)}},
		Text: fmt.Sprintf("move %d slots from %s to %s", from.slots()-goal, name(from.primary), name(to.primary)),
	}
}

func bySlots(a, b *group) int { return a.slots() - b.slots() }

// share is the number of slots per group, rounded up.
func share(groups []*group) int { return (slot.Count + len(groups) - 1) / len(groups) }

// empty moves all slots of a shard. Each step serves one destination, in one job, because a job may cost its target a snapshot.
func empty(from *group, to []*group) *Step {
	s := &Step{Kind: Move, Actor: from.primary, empties: true, Text: fmt.Sprintf("move %d slots from %s to other shards", from.slots(), name(from.primary))}
	for _, g := range slices.SortedStableFunc(slices.Values(to), bySlots) {
		s.Destinations = append(s.Destinations, Destination{g.primary, max(share(to), g.slots())})
	}
	return s
}
