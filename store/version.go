package store

import "github.com/sextantdb/sextant/store/slot"

// slotVersions counts the changes to each slot of a stripe. With fewer than MaxStripes stripes, some slots share a counter.
type slotVersions [slot.Count / MaxStripes]uint32

func (s *Store) versionOf(sl slot.Slot) *uint32 {
	v := &s.stripes[sl&s.stripeMask].versions
	return &v[int(sl>>s.stripeBits)%len(v)]
}

// Version returns a number that grows, modulo 2^32, when a key of sl is changed or removed in any database.
// REQUIRES: the stripe is held.
func (t *Txn) Version(sl slot.Slot) uint32 { return *t.s.versionOf(sl) + uint32(t.s.Generation()) }
