package shape

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/membership/slotplan"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// ErrNoRoom means that a step would make a target evict keys.
var ErrNoRoom = errors.New("the keys do not fit")

// Destination is a shard to which a step may move slots.
type Destination struct {
	Primary *topology.Node
	goal    int // see slotplan.Shard
}

// Fit returns a copy of s with the Target and the Slots of one migration. size gives the bytes of the actor's slots, and room the
// bytes that each of s.Destinations can take without eviction. A step that empties its shard fails unless all slots fit. Any other
// step takes the slots that fit.
func (s *Step) Fit(size func(slot.Slot) int64, room []int64) (*Step, error) {
	transfers, rest := s.pack(size, room)
	if s.empties && !rest.Empty() {
		return s, fmt.Errorf("%w: the other shards have no room for %.1f MB in %d slots", ErrNoRoom, float64(capacity.Bytes(&rest, size))/1e6, rest.Len())
	}
	for _, d := range s.Destinations {
		if len(transfers) > 0 && transfers[0].To == d.Primary.ID.String() {
			fitted := *s
			fitted.Target, fitted.Slots = d.Primary, slices.Collect(transfers[0].Slots.All)
			return &fitted, nil
		}
	}
	return s, fmt.Errorf("%w: the target is full, so the shards keep unequal numbers of slots", ErrNoRoom)
}

// pack plans the transfers of the actor's slots, and returns the slots that stay.
func (s *Step) pack(size func(slot.Slot) int64, room []int64) (transfers []slotplan.Transfer, rest slot.Set) {
	shards := make([]slotplan.Shard, len(room))
	for i, d := range s.Destinations {
		shards[i] = slotplan.Shard{ID: d.Primary.ID.String(), Slots: slot.SetOf(d.Primary.Ranges...), Goal: d.goal, Room: room[i]}
	}
	rest = slot.SetOf(s.Actor.Ranges...)
	transfers = slotplan.Plan(append(shards, slotplan.Shard{Slots: rest, Goal: s.goal}), size)
	for i := range transfers {
		rest.Subtract(&transfers[i].Slots)
	}
	return transfers, rest
}

// Evacuates reports whether s moves the slots of a shard whose copies are all stopping.
func (s *Step) Evacuates() bool { return s.urgent && s.empties }

// FitCache is Fit for an evacuation that does not fit, if no copy of the shard has files. The keys would be lost in any case, and
// the other shards would stop serving without the slots. So the slots that do not fit keep only the keys that the eviction policy
// must not evict, whose bytes pinned gives. If even those do not fit, they may displace half of the destinations' cache databases,
// whose bytes caches gives. Otherwise it fails, before any key is dropped.
func (s *Step) FitCache(size, pinned func(slot.Slot) int64, room, caches []int64) (*Step, error) {
	var shed slot.Set
	remaining := func(x slot.Slot) int64 {
		if shed.Has(x) {
			return pinned(x)
		}
		return size(x)
	}
	whole := slot.SetOf(s.Actor.Ranges...)
	for _, rest := s.pack(remaining, room); !rest.Empty() && !whole.Empty(); _, rest = s.pack(remaining, room) {
		if !rest.Intersects(&whole) { // the pinned keys need room that whole slots have taken
			others := slices.Collect(whole.All)
			for _, x := range others[len(others)*7/8:] {
				rest.Add(x)
			}
		}
		shed.Union(&rest)
		whole.Subtract(&rest)
	}
	fitted, err := s.Fit(remaining, room)
	evicts := err != nil
	if evicts {
		room = slices.Clone(room)
		for i, bytes := range caches {
			room[i] += bytes / 2
		}
		fitted, err = s.Fit(remaining, room)
	}
	if err != nil {
		return s, err
	}
	fitted.Evicts = evicts && caches[slices.IndexFunc(s.Destinations, func(d Destination) bool { return d.Primary == fitted.Target })] > 0
	for _, x := range fitted.Slots {
		if shed.Has(x) {
			fitted.Shed.Add(x)
		}
	}
	return fitted, nil
}

// Admit fails if the actor, which has the memory own, would evict keys as the primary of s.Copies' shard. That node has the memory
// primary, and its data takes expansion more bytes on the actor. Equal limits always suffice, even for a full cache.
func (s *Step) Admit(own, primary capacity.Node, expansion int64) error {
	own.Used = primary.Used + expansion
	if own.SafeRoom() >= 0 || expansion == 0 && primary.Max > 0 && own.Max >= primary.Max {
		return nil
	}
	return fmt.Errorf("%w: %s has a maxmemory of %.1f MB, and the shard takes %.1f MB", ErrNoRoom, name(s.Actor), float64(own.Max)/1e6, float64(own.Used)/1e6)
}
