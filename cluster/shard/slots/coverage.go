package slots

import (
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// coverage is how many of the writes to a slot a node sees.
type coverage uint8

const (
	seesNone     coverage = iota
	seesImported          // those to keys that have arrived
	seesExisting          // those to keys that have not left; new keys are created on the target
	seesAll
)

func coverageOf(v *topology.View) (all [slot.Count]coverage) {
	for s := range slot.Slot(slot.Count) {
		if v.MyShardOwns(s) {
			all[s] = seesAll
		}
	}
	for _, marks := range [][]topology.Open{v.OpenSlots, v.PrimaryOpen} {
		for _, o := range marks {
			if owned := v.MyShardOwns(o.Slot); owned && !o.Importing {
				all[o.Slot] = seesExisting
			} else if !owned && o.Importing {
				all[o.Slot] = seesImported
			}
		}
	}
	return all
}

// LessCovered returns the slots of which a node sees fewer writes under now than under old.
func LessCovered(old, now *topology.View) (slots slot.Set) {
	before, after := coverageOf(old), coverageOf(now)
	for s := range slot.Slot(slot.Count) {
		if after[s] < before[s] {
			slots.Add(s)
		}
	}
	return slots
}
