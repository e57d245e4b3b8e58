package series

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// Sample is a value at a time in milliseconds. Times are not negative.
type Sample struct {
	Time  int64
	Value float64
}

const (
	// maxChunkSamples bounds the time and the memory that decoding one chunk takes, whatever the chunk size is.
	maxChunkSamples = 16 << 10
	// padding follows the bits of a chunk, so that a whole word can be accessed at any of their positions.
	padding = 8

	initialWindow = 32
	maxLeading    = 31
	// windowBits is the size of a window's description: its leading zeros, and its length minus one.
	leadingBits, lengthBits = 5, 6
	windowBits              = leadingBits + lengthBits
)

// timeWidths are the sizes of a time's second difference, by the number of ones that precede it.
var timeWidths = [...]uint8{0, 5, 8, 11, 15, 32, 64}

// State is what the Gorilla encoding needs of the samples so far. The formats page describes the encoding.
type State struct {
	Time, Delta       int64  // of the last sample, and its distance from the one before
	Value             uint64 // the bits of the last value
	Bits, Count       uint32
	Leading, Trailing uint8 // the zeros around the current window
}

// Chunk is a run of samples. Data encodes those after the first, and its content beyond Bits is arbitrary.
type Chunk struct {
	First Sample
	State
	Data []byte
}

func newChunk(first Sample) Chunk {
	state := State{Time: first.Time, Value: math.Float64bits(first.Value), Count: 1, Leading: initialWindow, Trailing: initialWindow}
	return Chunk{First: first, State: state}
}

func (c *Chunk) last() Sample { return Sample{c.Time, math.Float64frombits(c.Value)} }

// bytesFor is the length of Data that holds so many bits.
func bytesFor(bitCount uint32) int { return int(bitCount+7)/8 + padding }

// code is the encoding of one sample, and the state after it.
type code struct {
	after  State
	fields [4]uint64
	widths [4]uint8
}

func (s *State) encode(next Sample, c *code) {
	c.after = *s
	c.after.Time, c.after.Delta = next.Time, next.Time-s.Time
	c.after.Value = math.Float64bits(next.Value)
	c.after.Count++

	change, ones := c.after.Delta-s.Delta, 0
	if change != 0 {
		needed := uint8(bits.Len64(uint64(change^change>>63))) + 1
		for timeWidths[ones] < needed {
			ones++
		}
	}
	c.fields[0], c.widths[0] = 1<<ones-1, uint8(min(ones+1, len(timeWidths)-1))
	c.fields[1], c.widths[1] = uint64(change), timeWidths[ones]

	flipped := c.after.Value ^ s.Value
	leading, trailing := uint8(min(bits.LeadingZeros64(flipped), maxLeading)), uint8(bits.TrailingZeros64(flipped))
	length, window := 64-leading-trailing, 64-s.Leading-s.Trailing
	fitsWindow := leading >= s.Leading && trailing >= s.Trailing
	switch {
	case flipped == 0:
		c.fields[2], c.widths[2], c.widths[3] = 0, 1, 0
	case fitsWindow && window < windowBits+length:
		c.fields[2], c.widths[2] = 0b01, 2
		c.fields[3], c.widths[3] = flipped>>s.Trailing, window
	default:
		c.fields[2], c.widths[2] = 0b11|uint64(leading)<<2|uint64(length-1)<<(2+leadingBits), 2+windowBits
		c.fields[3], c.widths[3] = flipped>>trailing, length
		c.after.Leading, c.after.Trailing = leading, trailing
	}
	c.after.Bits += uint32(c.widths[0] + c.widths[1] + c.widths[2] + c.widths[3])
}

// write appends a sample. REQUIRES: Data has bytesFor the code's state.
func (c *Chunk) write(sample *code) {
	at := c.Bits
	for i, width := range sample.widths {
		field := sample.fields[i]
		if width > 32 {
			putBits(c.Data, at, field)
			at, field, width = at+32, field>>32, width-32
		}
		if width > 0 {
			putBits(c.Data, at, field)
			at += uint32(width)
		}
	}
	c.State = sample.after
}

// putBits writes at least 57 bits of field, and keeps the bits before them.
func putBits(data []byte, at uint32, field uint64) {
	word, used := data[at/8:], at%8
	binary.LittleEndian.PutUint64(word, uint64(word[0])&(1<<used-1)|field<<used)
}

// peekBits returns at least 57 bits.
func peekBits(data []byte, at uint32) uint64 {
	return binary.LittleEndian.Uint64(data[at/8:]) >> (at % 8)
}

func readBits(data []byte, at uint32, width uint8) uint64 {
	field := peekBits(data, at)
	if width > 56 {
		field = field&math.MaxUint32 | peekBits(data, at+32)<<32
	}
	return field & (1<<width - 1)
}

// decoder reads a chunk. Its State is that of the samples read so far.
type decoder struct {
	State
	chunk *Chunk
}

// read appends up to n samples, and stops after the first one that is later than until. It reports false if the data is damaged.
func (d *decoder) read(dst []Sample, n uint32, until int64) (_ []Sample, ok bool) {
	c, s := d.chunk, d.State
	end := min(c.Count, s.Count+n)
	if s.Count == 0 && end > 0 {
		s = newChunk(c.First).State
		dst = append(dst, c.First)
	}
	// The state is in separate variables, which the compiler keeps in registers.
	data, limit, at := c.Data, c.Bits, s.Bits
	time, delta, value, trailing, length := s.Time, s.Delta, s.Value, s.Trailing, 64-s.Leading-s.Trailing
	left := end - min(s.Count, end)
	for ; left > 0 && time <= until; left-- {
		if at >= limit {
			return dst, false
		}
		word := peekBits(data, at)
		if word&1 == 0 {
			at++
			word >>= 1
		} else {
			ones := min(bits.TrailingZeros64(^word), len(timeWidths)-1)
			width, field := timeWidths[ones], at+uint32(min(ones+1, len(timeWidths)-1))
			at = field + uint32(width)
			if at >= limit {
				return dst, false
			}
			delta += int64(readBits(data, field, width)<<(64-width)) >> (64 - width)
			word = peekBits(data, at)
		}
		time += delta
		at++
		if word&1 != 0 {
			at++
			if word&2 != 0 {
				length = uint8(word>>(2+leadingBits)&(1<<lengthBits-1) + 1)
				trailing = 64 - uint8(word>>2&maxLeading) - length
				at += windowBits
			}
			if trailing > 64 || at+uint32(length) > limit {
				return dst, false
			}
			value ^= readBits(data, at, length) << trailing
			at += uint32(length)
		}
		dst = append(dst, Sample{time, math.Float64frombits(value)})
	}
	count := max(end, s.Count) - left
	d.State = State{Time: time, Delta: delta, Value: value, Bits: at, Count: count, Leading: 64 - length - trailing, Trailing: trailing}
	return dst, at <= limit
}

// AppendSamples appends all samples of a stored chunk.
func (c *Chunk) AppendSamples(dst []Sample) []Sample { return c.appendUntil(dst, math.MaxInt64) }

// appendUntil appends the samples up to a time, and perhaps one more.
func (c *Chunk) appendUntil(dst []Sample, until int64) []Sample {
	c.warm()
	d := decoder{chunk: c}
	dst, _ = d.read(dst, c.Count, until)
	return dst
}

// warm reads the first cache lines of the data at once. The decoder would wait for each in turn.
//
//go:noinline
func (c *Chunk) warm() (sum byte) {
	const line, lines = 64, 16
	for at := 0; at < min(int(c.Bits/8), len(c.Data), line*lines); at += line {
		sum += c.Data[at]
	}
	return sum
}

// AppendData appends the encoded samples as whole words, at least one, whose unused bits are zero.
func (c *Chunk) AppendData(dst []byte) []byte {
	start, whole := len(dst), c.Bits/8
	dst = append(dst, c.Data[:whole]...)
	if used := c.Bits % 8; used > 0 {
		dst = append(dst, c.Data[whole]&(1<<used-1))
	}
	for len(dst) == start || (len(dst)-start)%8 != 0 {
		dst = append(dst, 0)
	}
	return dst
}
