package archive

import (
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// slotFootprint is about the size of the index of a slot that has few keys.
const slotFootprint = 128

// Footprint estimates how much a key adds to the used_memory of a Sextant node.
func Footprint(rec *rdb.Record) int64 {
	const handle = 4
	const heapReserve = 160 // for the garbage collector, beside the header of a collection
	if rec.Value.Object != nil {
		return entryFootprint(rec, handle) + heapReserve + rec.Value.MemBytes()
	}
	return entryFootprint(rec, len(rec.Value.Payload))
}

// Saving estimates the part of Footprint that value-compression saves.
func Saving(compression *store.CompressionEstimator, rec *rdb.Record) int64 {
	v := (*value.Value)(&rec.Value)
	saved := compression.Saving(v)
	if saved == 0 || v.Object != nil && !value.Flattens(v.Object) {
		return saved
	}
	return Footprint(rec) - entryFootprint(rec, int(v.MemBytes()-saved)) // the whole value becomes a payload
}

func entryFootprint(rec *rdb.Record, payloadBytes int) int64 {
	const header, expiry, index = 8, 8, 14
	entry := header + len(rec.Key) + payloadBytes
	if rec.ExpireAt != 0 {
		entry += expiry
	}
	return int64(arena.ClassSize(entry)) + index
}
