package sorted

import (
	"encoding/binary"
	"math"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

const (
	// wordPadding is the room that must follow a column, because its last number is also accessed as a whole word.
	wordPadding = 8
	cacheLine   = 64
)

// column is an array of unsigned numbers of 0 to 8 bytes each. It does not check bounds.
type column struct {
	start unsafe.Pointer
	width int
	max   uint64
}

func newColumn(start unsafe.Pointer, width uint8) column {
	return column{start, int(width), 1<<(8*width) - 1}
}

func (c column) word(i int) []byte { return (*[8]byte)(unsafe.Add(c.start, i*c.width))[:] }

func (c column) get(i int) uint64 { return binary.LittleEndian.Uint64(c.word(i)) & c.max }

func (c column) set(i int, v uint64) {
	c.setLast(i, binary.LittleEndian.Uint64(c.word(i))&^c.max|v)
}

// setLast is a faster set that overwrites the numbers after i.
func (c column) setLast(i int, v uint64) { binary.LittleEndian.PutUint64(c.word(i), v) }

// scoreKey maps scores to integers in the same order. The key of -0 is one less than the key of 0.
func scoreKey(score float64) uint64 {
	b := math.Float64bits(score)
	return b ^ (uint64(int64(b)>>63) | 1<<63)
}

func keyScore(key uint64) float64 {
	return math.Float64frombits(key ^ (uint64(int64(^key)>>63) | 1<<63))
}

// sumBytes adds up the first n bytes at p. REQUIRES: n <= 256, and wordPadding bytes follow them.
func sumBytes(p unsafe.Pointer, n int) int {
	const evenBytes = 0x00ff00ff00ff00ff
	words := newColumn(p, 8)
	last := words.get(n/8) & (1<<(n&7*8) - 1)
	sums := last&evenBytes + last>>8&evenBytes
	for i := range n / 8 {
		w := words.get(i)
		sums += w&evenBytes + w>>8&evenBytes
	}
	return int(sums * 0x0001000100010001 >> 48)
}

// mask returns all one bits for true and 0 for false. Binary searches use it, because a branch would be mispredicted every
// other time.
func mask(b bool) (m int) {
	if b {
		m = 1
	}
	return -m
}

func prefetch(p unsafe.Pointer, size int) {
	for at := uintptr(p) &^ (cacheLine - 1); at < uintptr(p)+uintptr(size); at += cacheLine {
		arena.Prefetch(at)
	}
}

// withSpare is the size to allocate for used bytes that are likely to grow.
func withSpare(used int) int { return used + used/16 }

// oversized reports whether b should be reallocated for its used bytes. The margin is wider than that of withSpare, so
// alternating insertions and removals do not reallocate.
func oversized(b *pool.Block, used int) bool {
	most := used + used/8 + cacheLine
	return most < b.Len() && pool.Room(most) < b.Len()
}
