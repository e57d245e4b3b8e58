package archive

import (
	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/rdb"
)

// Footprint estimates how much a key adds to the used_memory of a Sextant node.
func Footprint(rec *rdb.Record) int64 {
	const header, expiry, handle, index = 8, 8, 4, 12
	entry := header + len(rec.Key)
	if rec.ExpireAt != 0 {
		entry += expiry
	}
	if rec.Value.Object != nil {
		return int64(arena.ClassSize(entry+handle)) + index + rec.Value.MemBytes()
	}
	return int64(arena.ClassSize(entry+len(rec.Value.Payload))) + index
}
