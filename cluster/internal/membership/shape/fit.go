package shape

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// ErrNoRoom means that a step would make a target evict keys. The tools look for its text in cluster_shape_problem.
var ErrNoRoom = errors.New("the keys do not fit")

// A large slot exceeds both the bytes of its shard and the room of the fullest destination, divided by largeSlotDivisor.
const largeSlotDivisor = 100

// Destination is a shard to which a step may move slots.
type Destination struct {
	Primary *topology.Node
	quota   int // the slots that it lacks for an equal share
}

// Fit returns a copy of s with the Target and the Slots of one migration. size gives the bytes of the actor's slots, and room the
// bytes that each of s.Destinations can take without eviction. A step that empties its shard fails unless all slots fit. Any other
// step takes the slots that fit.
func (s *Step) Fit(size func(slot.Slot) int64, room []int64) (*Step, error) {
	p := packing{size: size, room: slices.Clone(room), placed: make([]slot.Set, len(room)), rest: slot.SetOf(s.Actor.Ranges...)}
	p.large = max(p.restBytes(), slices.Min(room)) / largeSlotDivisor
	if s.empties {
		p.placeLarge()
	}
	for i, d := range s.Destinations {
		p.fill(i, d.quota)
	}
	if s.empties {
		for i := range s.Destinations {
			p.fill(i, slot.Count)
		}
		if !p.rest.Empty() {
			return s, fmt.Errorf("%w: the other shards have no room for %.1f MB in %d slots", ErrNoRoom, float64(p.restBytes())/1e6, p.rest.Len())
		}
	}
	for i, d := range s.Destinations {
		if !p.placed[i].Empty() {
			fitted := *s
			fitted.Target, fitted.Slots = d.Primary, slices.Collect(p.placed[i].All)
			return &fitted, nil
		}
	}
	return s, fmt.Errorf("%w: the target is full, so the shards keep unequal numbers of slots", ErrNoRoom)
}

// packing is a partial assignment of one shard's slots. room and placed have one element for each destination.
type packing struct {
	size   func(slot.Slot) int64
	room   []int64
	placed []slot.Set
	rest   slot.Set
	large  int64 // the size above which a slot is large
}

func (p *packing) restBytes() (bytes int64) {
	for s := range p.rest.All {
		bytes += p.size(s)
	}
	return bytes
}

// place assigns s to a destination if it fits.
func (p *packing) place(s slot.Slot, to int) bool {
	if p.size(s) > max(p.room[to], 0) {
		return false
	}
	p.room[to] -= p.size(s)
	p.placed[to].Add(s)
	p.rest.Remove(s)
	return true
}

// placeLarge assigns the slots that matter to the destinations' memory first, the largest to the destination with the most room.
func (p *packing) placeLarge() {
	large := slices.DeleteFunc(slices.Collect(p.rest.All), func(s slot.Slot) bool { return p.size(s) <= p.large })
	slices.SortStableFunc(large, func(a, b slot.Slot) int { return cmp.Compare(p.size(b), p.size(a)) })
	for _, s := range large {
		p.place(s, slices.Index(p.room, slices.Max(p.room)))
	}
}

// fill assigns slots in ascending order until a destination has limit slots or is full. It skips only large slots, which keeps
// ranges together.
func (p *packing) fill(to, limit int) {
	missing := limit - p.placed[to].Len()
	for _, s := range slices.Collect(p.rest.All) {
		if missing > 0 && p.place(s, to) {
			missing--
		} else if p.size(s) <= p.large {
			return
		}
	}
}
