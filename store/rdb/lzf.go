package rdb

import (
	"encoding/binary"
	"errors"
	"math/bits"
	"unsafe"
)

// LZF, the compression of strings inside RDB. A compressed block is a row of items:
//
//	000LLLLL <L+1 bytes>           the bytes as they are (a literal run of 1–32)
//	LLLooooo oooooooo              L is 1–6: repeat L+2 bytes that began o+1 bytes ago
//	111ooooo LLLLLLLL oooooooo     repeat L+9 bytes (9–264) that began o+1 bytes ago
const (
	lzfMaxLiteral = 1 << 5
	lzfMaxOffset  = 1 << 13
	lzfMaxMatch   = 7 + 255 + 2

	// lzfMaxRatio bounds what one compressed byte can become (a three-byte item gives at most
	// 264 bytes). A claimed length above it is a lie and must not reach an allocation.
	lzfMaxRatio = lzfMaxMatch / 3

	lzfHashBits = 12
)

// lzfCompressor is the match finder's memory, kept between calls so that short strings do not
// pay for clearing it. One goroutine uses it at a time.
type lzfCompressor struct {
	// table maps the hash of three bytes to base + position + 1 of where they were last seen. Each input's base is
	// lzfMaxOffset above all earlier entries, which are therefore out of reach.
	table [1 << lzfHashBits]uint32
	base  uint32
}

// compress appends the compressed form of src to dst and reports true when it takes at most
// len(src)-4 bytes; otherwise it returns dst unchanged and false.
func (c *lzfCompressor) compress(dst, src []byte) ([]byte, bool) {
	if len(src) <= 4 || uint64(len(src)) >= 1<<31 {
		return dst, false
	}
	if uint64(c.base)+lzfMaxOffset+uint64(len(src)) >= 1<<32 {
		clear(c.table[:])
		c.base = 0
	}
	c.base += lzfMaxOffset
	out, limit := dst, len(dst)+len(src)-4
	for done := 0; done < len(src) && len(out) <= limit; {
		var o, i, distance int
		o, done, i, distance = c.compressShort(out[:cap(out)], len(out), src, done)
		out, done = lzfLiterals(out[:o], src[done:i]), i
		if distance == 0 {
			break
		}
		n := lzfAlike(src[i-distance:], src[i:min(len(src), i+lzfMaxMatch)])
		if offset := distance - 1; n < 9 {
			out = append(out, byte(n-2)<<5|byte(offset>>8), byte(offset))
		} else {
			out = append(out, 7<<5|byte(offset>>8), byte(n-9), byte(offset))
		}
		if done += n; done+2 <= len(src) {
			c.noteEnd(unsafe.SliceData(src), done)
		}
	}
	c.base += uint32(len(src))
	if len(out) > limit {
		return out[:len(dst)], false
	}
	return out, true
}

// compressShort encodes src[from:] at out[o:] while literal runs and matches are short and far from the end of both slices.
// It makes no calls, so its state stays in registers. It leaves the literals src[done:i] and the match at i to the caller.
// At the end of src, the distance of that match is 0.
func (c *lzfCompressor) compressShort(out []byte, o int, src []byte, from int) (written, done, i, distance int) {
	in, to := unsafe.SliceData(src), unsafe.SliceData(out)
	for i = from; ; from = i {
		// The step grows in data that does not compress, so that such data costs little.
		for step := 32; ; i += step >> 5 {
			if i+4 > len(src) {
				return o, from, len(src), 0
			}
			three, here := load32(in, i)<<8, c.base+uint32(i)+1
			slot := &c.table[lzfHash(three)]
			d := here - *slot
			*slot = here
			// One branch tests both the bytes and the distance, because neither is predictable.
			if (load32(in, i-int(min(d, uint32(i))))<<8^three)|(d-1)/lzfMaxOffset == 0 {
				distance = int(d)
				break
			}
			step++
		}
		run := i - from
		if run > 16 || i+16 > len(src) || o+20 > len(out) {
			return o, from, i, distance
		}
		differ := load64(in, i+3-distance) ^ load64(in, i+3)
		if differ == 0 {
			return o, from, i, distance
		}
		*byteAt(to, o) = byte(run - 1) // an empty run is overwritten
		*wordsAt(to, o+1) = *wordsAt(in, from)
		o += run + (run+31)>>5
		n, offset := 3+bits.TrailingZeros64(differ)>>3, distance-1
		if n < 9 {
			*byteAt(to, o), *byteAt(to, o+1) = byte((n-2)<<5|offset>>8), byte(offset)
			o += 2
		} else {
			*byteAt(to, o), *byteAt(to, o+1), *byteAt(to, o+2) = byte(7<<5|offset>>8), byte(n-9), byte(offset)
			o += 3
		}
		i += n
		c.noteEnd(in, i)
	}
}

// noteEnd enters the last position of a match in the table. The other positions cost more than they find.
// REQUIRES: the input has two bytes after end.
func (c *lzfCompressor) noteEnd(in *byte, end int) {
	c.table[lzfHash(load32(in, end-2)&^0xff)] = c.base + uint32(end)
}

// lzfHash hashes the upper three bytes of a word whose lowest byte is zero.
func lzfHash(three uint32) uint32 { return three * 2654435761 >> (32 - lzfHashBits) }

// These accessors do not check bounds. The LZF loops check them once for each item.

func byteAt(p *byte, i int) *byte      { return (*byte)(unsafe.Add(unsafe.Pointer(p), i)) }
func wordAt(p *byte, i int) *[8]byte   { return (*[8]byte)(unsafe.Add(unsafe.Pointer(p), i)) }
func wordsAt(p *byte, i int) *[16]byte { return (*[16]byte)(unsafe.Add(unsafe.Pointer(p), i)) }
func load64(p *byte, i int) uint64     { return binary.LittleEndian.Uint64(wordAt(p, i)[:]) }

func load32(p *byte, i int) uint32 {
	return binary.LittleEndian.Uint32((*[4]byte)(unsafe.Add(unsafe.Pointer(p), i))[:])
}

// lzfAlike is with how many bytes a and b begin alike. REQUIRES: a is not shorter than b.
func lzfAlike(a, b []byte) (n int) {
	p, q := unsafe.SliceData(a[:len(b)]), unsafe.SliceData(b)
	for ; n+8 <= len(b); n += 8 {
		if differ := load64(p, n) ^ load64(q, n); differ != 0 {
			return n + bits.TrailingZeros64(differ)/8
		}
	}
	for n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

func lzfLiterals(dst, run []byte) []byte {
	for len(run) > 0 {
		n := min(len(run), lzfMaxLiteral)
		dst = append(append(dst, byte(n-1)), run[:n]...)
		run = run[n:]
	}
	return dst
}

var errLZF = errors.New("invalid LZF compressed string")

// lzfDecompress fills dst from src. It fails unless src is well formed and gives exactly
// len(dst) bytes.
func lzfDecompress(dst, src []byte) error {
	o := 0
	for i := 0; ; {
		if o, i = lzfDecompressShort(dst, o, src, i); i == len(src) {
			break
		}
		ctrl := int(src[i])
		i++
		if ctrl < lzfMaxLiteral {
			n := ctrl + 1
			if n > len(src)-i || n > len(dst)-o {
				return errLZF
			}
			copy(dst[o:], src[i:i+n])
			i += n
			o += n
			continue
		}
		n := ctrl >> 5
		if n == 7 {
			if i >= len(src) {
				return errLZF
			}
			n += int(src[i])
			i++
		}
		if i >= len(src) {
			return errLZF
		}
		n += 2
		from := o - (ctrl&0x1f)<<8 - int(src[i]) - 1
		i++
		if from < 0 || n > len(dst)-o {
			return errLZF
		}
		// A source that runs into the output repeats. Each copy doubles the part that can be copied.
		for end := o + n; o < end; {
			o += copy(dst[o:end], dst[from:o])
		}
	}
	if o != len(dst) {
		return errLZF
	}
	return nil
}

// lzfDecompressShort decodes src[i:] at dst[o:] up to the first item that is long, invalid, or near the end of either slice.
// It moves a fixed number of bytes, and later items overwrite the excess. It makes no calls, so its state stays in registers.
func lzfDecompressShort(dst []byte, o int, src []byte, i int) (written, read int) {
	in, to := unsafe.SliceData(src), unsafe.SliceData(dst)
	for i < len(src)-16 && o <= len(dst)-16 {
		ctrl := int(*byteAt(in, i))
		if ctrl < lzfMaxLiteral {
			*wordsAt(to, o) = *wordsAt(in, i+1)
			if ctrl >= 16 {
				if i >= len(src)-32 || o > len(dst)-32 {
					break
				}
				*wordsAt(to, o+16) = *wordsAt(in, i+17)
			}
			i, o = i+ctrl+2, o+ctrl+1
			continue
		}
		if ctrl < 7<<5 {
			from := o - (ctrl&0x1f)<<8 - int(*byteAt(in, i+1)) - 1
			if from < 0 {
				break
			}
			// Single bytes allow the ranges to overlap, and a wide load would wait for the recent stores that it spans.
			d, s := wordAt(to, o), wordAt(to, from)
			d[0] = s[0]
			d[1] = s[1]
			d[2] = s[2]
			d[3] = s[3]
			d[4] = s[4]
			if ctrl >= 4<<5 {
				d[5] = s[5]
				d[6] = s[6]
				d[7] = s[7]
			}
			i, o = i+2, o+ctrl>>5+2
			continue
		}
		n, distance := int(*byteAt(in, i+1))+9, (ctrl&0x1f)<<8+int(*byteAt(in, i+2))+1
		if distance > o || distance < 8 || n > 64 || o+n+8 > len(dst) {
			break
		}
		for k := o; k < o+n; k += 8 {
			*wordAt(to, k) = *wordAt(to, k-distance)
		}
		i, o = i+3, o+n
	}
	return o, i
}
