package value

// Limits are the sizes up to which collections are kept compact, as one byte string: Redis'
// *-max-listpack-*, set-max-intset-entries and stream-node-max-*. A collection that grows beyond becomes an
// Object, and stays one however small it becomes again.
type Limits struct {
	HashEntries, HashValue          int
	SetIntset, SetEntries, SetValue int
	ZSetEntries, ZSetValue          int
	// PackedEntries is the largest number of members or fields of a PackedTable. 0 disables that encoding.
	PackedEntries int
	// ListSize is list-max-listpack-size: a number of entries, or -1 to -5 for 4, 8, 16, 32
	// and 64 KiB.
	ListSize int
	// ListDepth is list-compress-depth: how many nodes at each end stay uncompressed; 0 is all.
	ListDepth int
	// StreamBytes and StreamEntries are stream-node-max-bytes and -entries: when a node of a stream
	// is full; 0 is no limit.
	StreamBytes, StreamEntries int
	// StreamDedup is stream-idmp-duration and stream-idmp-maxsize.
	StreamDedup StreamDedupWindow
}

// DefaultLimits are Redis' defaults.
func DefaultLimits() Limits {
	return Limits{
		HashEntries: 512, HashValue: 64,
		SetIntset: 512, SetEntries: 128, SetValue: 64,
		ZSetEntries: 128, ZSetValue: 64,
		PackedEntries: 8,
		ListSize:      -2,
		StreamBytes:   4096, StreamEntries: 100,
		StreamDedup: StreamDedupWindow{Seconds: 100, Messages: 100},
	}
}

var usual = DefaultLimits()

// UsualLimits are DefaultLimits, one copy for all, which nobody changes.
func UsualLimits() *Limits { return &usual }

// packMax is the size no listpack in memory may reach, whatever the limits say.
const packMax = 1 << 30

// packedTableBytes is the largest payload of a PackedTable. Above it, the fixed cost of a table is at most about a tenth
// of the value.
const packedTableBytes = 4 << 10

// fitsPackedTable reports whether a listpack of n members or fields and size bytes may be a PackedTable.
func (l *Limits) fitsPackedTable(n, size int) bool {
	return n <= l.PackedEntries && size <= packedTableBytes
}
