package shape

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/store/slot"
)

// evictionFailedError refuses to repeat a move that has evicted. The keys may fit, but the planner waits as it does for ErrNoRoom.
type evictionFailedError struct{}

func (evictionFailedError) Error() string {
	return "an earlier move has evicted cache keys and then failed; to retry it, declare the shape again, or use --resume if the shape is still declared"
}

func (evictionFailedError) Unwrap() error { return ErrNoRoom }

// FitsWithoutEviction reports whether room suffices for all the slots that s should move. The arguments are those of Fit.
func (s *Step) FitsWithoutEviction(size func(slot.Slot) int64, room []int64) bool {
	_, rest := s.pack(size, room)
	return rest.Len() <= s.goal
}

// FitProtected is Fit for destinations that have the same cache databases as the actor, and so can evict to make room. room gives
// the capacity.Node.Room of each, and jobBytes the size of a job that all of them can take without eviction.
//
// A target evicts after the handoff of each job, so a failed job evicts nothing. A slot above jobBytes is the exception. It moves in
// a step of its own, which has Evicts.
func (s *Step) FitProtected(size capacity.Sizes, room []int64, jobBytes int64) (*Step, error) {
	lasting := size.Protected
	if !s.admitsJobs(size, room, jobBytes) { // the cache keys of a large slot need room during its copy
		lasting = func(x slot.Slot) int64 {
			if size.Total(x) > jobBytes {
				return size.Total(x)
			}
			return size.Protected(x)
		}
	}
	fitted, err := s.Fit(lasting, room)
	if err != nil {
		advice := size.CacheAdvice(new(slot.SetOf(s.Actor.Ranges...)), jobBytes)
		if advice != "" && s.FitsWithoutEviction(size.Protected, room) {
			err = fmt.Errorf("%w: %s", ErrNoRoom, advice)
		}
		return s, err
	}
	fitted.Jobs, _ = size.Jobs(new(fitted.slotSet()), jobBytes)
	first := fitted.Jobs[0]
	if capacity.Bytes(&first, size.Total) <= jobBytes {
		return fitted, nil
	}
	if s.evictionFailed {
		return s, evictionFailedError{}
	}
	fitted.Slots, fitted.Jobs, fitted.Evicts = slices.Collect(first.All), nil, true
	return fitted, nil
}

// admitsJobs reports whether each destination has room for all its jobs, if the slots are assigned by their protected keys.
func (s *Step) admitsJobs(size capacity.Sizes, room []int64, jobBytes int64) bool {
	transfers, _ := s.pack(size.Protected, room)
	for i := range transfers {
		t := &transfers[i]
		to := slices.IndexFunc(s.Destinations, func(d Destination) bool { return d.Primary.ID.String() == t.To })
		if _, need := size.Jobs(&t.Slots, jobBytes); need > max(room[to], 0) {
			return false
		}
	}
	return true
}

// Migrations returns the jobs of a Move, in order.
func (s *Step) Migrations() []slot.Set {
	if s.Jobs != nil {
		return s.Jobs
	}
	return []slot.Set{s.slotSet()}
}

func (s *Step) slotSet() (slots slot.Set) {
	for _, x := range s.Slots {
		slots.Add(x)
	}
	return slots
}
