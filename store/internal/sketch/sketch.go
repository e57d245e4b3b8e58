// Package sketch implements Bloom and cuckoo filters, count-min sketches, top-k lists and t-digests with the hashes and layouts
// of Redis 8. It knows nothing about keys, commands or RDB framing.
//
// Every update is a deterministic function of the sketch and its arguments, on every architecture, and reads change nothing.
// A replica that runs the same updates therefore holds the same bytes.
//
// A step is the work of reading one bit or counter. Callers count steps to bound the time of a command.
package sketch

import (
	"errors"
	"iter"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// The limits of a sketch.
const (
	MaxBytes       = 8 << 30 // of the bits, buckets or counters
	MaxDepth       = 4096    // rows of a count-min sketch or a top-k list
	MaxK           = 100_000
	MaxCompression = 100_000
)

// An operation that returns one of these errors has changed nothing.
var (
	ErrInvalid   = errors.New("invalid sketch parameters")
	ErrTooLarge  = errors.New("a sketch may not exceed 8 GB")
	ErrNoMemory  = errors.New("the sketch does not fit in maxmemory")
	ErrFull      = errors.New("the filter is full")
	ErrOverflow  = errors.New("a counter would overflow")
	ErrOffset    = errors.New("the chunk starts outside the sketch")
	ErrChunkSize = errors.New("the chunk is too long")
)

// Budget decides whether a sketch may grow. A nil Budget has no limit.
type Budget interface {
	MayAllocate(bytes int64) bool
}

// Sketch is what all five types have in common. A sketch can be copied as a header followed by chunks. As in BF.SCANDUMP, the
// position of the header is 1, and that of a chunk is one more than the offset of its end.
type Sketch interface {
	pool.Collection
	// Len is the size of the data in bytes.
	Len() int
	MemBytes() int64

	Header() []byte
	// Chunks yields positions and data, and may omit zeros. The data is valid until the next iteration.
	Chunks() iter.Seq2[int64, []byte]
	// LoadHeader initializes a zero value.
	LoadHeader(header []byte, budget Budget) error
	LoadChunk(position int64, data []byte) error

	// Digest passes on everything that affects answers, in pieces that depend only on the contents.
	Digest(add func([]byte))
}
