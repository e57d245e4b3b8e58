package archive

import (
	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/rdb"
)

// slotFootprint is about the size of the index of a slot that has few keys.
const slotFootprint = 128

// Footprint estimates how much a key adds to the used_memory of a Sextant node.
func Footprint(rec *rdb.Record) int64 {
	const header, expiry, handle, index = 8, 8, 4, 14
	const heapReserve = 160 // for the garbage collector, beside the header of a collection
	entry := header + len(rec.Key)
	if rec.ExpireAt != 0 {
		entry += expiry
	}
	if rec.Value.Object != nil {
		return int64(arena.ClassSize(entry+handle)) + index + heapReserve + rec.Value.MemBytes()
	}
	return int64(arena.ClassSize(entry+len(rec.Value.Payload))) + index
}
