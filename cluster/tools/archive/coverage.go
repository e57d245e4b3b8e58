package archive

import (
	"fmt"
	"math"
	"slices"

	"github.com/sextantdb/sextant/store/slot"
)

func shardFile(i int) string { return fmt.Sprintf("shard-%03d.rdb", i) }

// Missing returns the slots that the backup should cover and does not. Slots that had no owner in the cluster are not missing.
func (a *Archive) Missing() slot.Set {
	uncovered := a.Uncovered()
	switch {
	case a.Unassigned != nil:
		uncovered.Subtract(new(a.Unassigned.set()))
	case a.Format != 0 && a.listsAllFiles(): // release 0.2.0 wrote a manifest only if it had saved every assigned slot
		return slot.Set{}
	}
	return uncovered
}

// listsAllFiles reports whether the manifest names consecutive files, and the directory has no further one.
func (a *Archive) listsAllFiles() bool {
	for i, s := range a.Shards {
		if s.File != shardFile(i) {
			return false
		}
	}
	return !slices.Contains(a.names, shardFile(len(a.Shards)))
}

// Unsaved returns the slots for which a restore would bring nothing back because the backup does not cover them. A single RDB file
// names no slots, so its keys have to show whether it comes from one shard of a cluster.
func (c *Contents) Unsaved() slot.Set {
	if !c.archive.single {
		return c.archive.Uncovered()
	}
	return unlikelyGaps(&c.occupied)
}

// unlikelyGaps returns the long runs of empty slots that would not occur by chance if keys could hash to any slot. It counts
// occupied slots instead of keys, so hash tags do not mislead it.
func unlikelyGaps(occupied *slot.Set) (gaps slot.Set) {
	const shortest, chance = slot.Count / 64, 1e-12
	empty, n := allSlots.set(), float64(occupied.Len())
	empty.Subtract(occupied)
	for _, r := range empty.Ranges() {
		length := float64(r.Last-r.First) + 1
		if length >= shortest && (n+1)*math.Pow(1-length/slot.Count, n) < chance {
			gaps.AddRange(r)
		}
	}
	// Similar names have related checksums, which can leave short gaps. A cluster's other shards own about half the slots or more.
	if gaps.Len() < slot.Count/4 {
		return slot.Set{}
	}
	return gaps
}
