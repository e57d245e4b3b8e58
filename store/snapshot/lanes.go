package snapshot

import (
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	laneCount = 16
	laneSlots = slot.Count / laneCount
)

// lanes is the position of a walk that alternates between several slots. Any part of its output has keys of several stripes, which a
// load can store in parallel. Lane i walks the slots i, i+laneCount and so on. The zero value is the beginning.
type lanes struct {
	all [laneCount]struct {
		done int           // slots
		pos  store.WalkPos // in the next one
	}
	current, done int
}

func (l *lanes) finished() bool { return l.done == slot.Count }

// next returns where the next step continues. REQUIRES: not finished.
func (l *lanes) next() (slot.Slot, *store.WalkPos) {
	for {
		l.current = (l.current + 1) % laneCount
		if lane := &l.all[l.current]; lane.done < laneSlots {
			return slot.Slot(l.current + lane.done*laneCount), &lane.pos
		}
	}
}

// slotDone records that the last step has completed its slot.
func (l *lanes) slotDone() {
	lane := &l.all[l.current]
	lane.done, lane.pos = lane.done+1, store.WalkPos{}
	l.done++
}
