package rdb

import (
	"encoding/binary"
	"errors"
	"math/bits"
	"slices"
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
	// table maps the hash of three bytes to base + position + 1 of where they were last seen.
	// Invariant: values <= base belong to earlier inputs and count as empty.
	table [1 << lzfHashBits]uint32
	base  uint32
}

// compress appends the compressed form of src to dst and reports true when it takes at most
// len(src)-4 bytes; otherwise it returns dst unchanged and false.
func (c *lzfCompressor) compress(dst, src []byte) ([]byte, bool) {
	if len(src) <= 4 || uint64(len(src)) >= 1<<31 {
		return dst, false
	}
	if c.base > 1<<32-1-uint32(len(src))-1 {
		clear(c.table[:])
		c.base = 0
	}
	base := c.base
	c.base += uint32(len(src)) + 1

	out, o := dst[:cap(dst)], len(dst) // out[:o] is written
	limit := o + len(src) - 4
	literal := 0 // src[literal:i] is not yet written
	// misses lets the step grow in data that does not compress, so that such data costs
	// little; any match sets it back.
	for i, misses := 0, 0; i+4 <= len(src); {
		three := binary.LittleEndian.Uint32(src[i:i+4]) << 8
		slot := &c.table[three*2654435761>>(32-lzfHashBits)]
		at := int(*slot) - int(base) - 1
		*slot = base + uint32(i) + 1
		if at < 0 || i-at > lzfMaxOffset || binary.LittleEndian.Uint32(src[at:at+4])<<8 != three {
			misses++
			i += 1 + misses>>5
			continue
		}
		misses = 0
		if run := i - literal; run <= 8 && literal+8 <= len(src) && o+12 <= len(out) { // an empty run is overwritten
			out[o] = byte(run - 1)
			binary.LittleEndian.PutUint64(out[o+1:o+9], binary.LittleEndian.Uint64(src[literal:literal+8]))
			o += run + min(run, 1)
		} else {
			out = slices.Grow(lzfLiterals(out[:o], src[literal:i]), 3)
			out, o = out[:cap(out)], len(out)
		}
		n := 3
		if i+11 <= len(src) {
			n += bits.TrailingZeros64(binary.LittleEndian.Uint64(src[at+3:at+11])^binary.LittleEndian.Uint64(src[i+3:i+11])) / 8
		}
		if n == 11 || i+11 > len(src) {
			n += lzfAlike(src[at+n:], src[i+n:min(len(src), i+lzfMaxMatch)])
		}
		if offset, item := i-at-1, out[o:o+3]; n < 9 {
			item[0], item[1] = byte(n-2)<<5|byte(offset>>8), byte(offset)
			o += 2
		} else {
			item[0], item[1], item[2] = 7<<5|byte(offset>>8), byte(n-9), byte(offset)
			o += 3
		}
		if o > limit {
			return out[:len(dst)], false
		}
		i += n
		literal = i
		// The last place of the match is worth remembering; the places between cost more
		// than they find.
		if i+2 <= len(src) {
			last := binary.LittleEndian.Uint32(src[i-2:i+2]) &^ 0xff
			c.table[last*2654435761>>(32-lzfHashBits)] = base + uint32(i-1) + 1
		}
	}
	if out = lzfLiterals(out[:o], src[literal:]); len(out) > limit {
		return out[:len(dst)], false
	}
	return out, true
}

// lzfAlike is with how many bytes a and b begin alike. REQUIRES: a is not shorter than b.
func lzfAlike(a, b []byte) (n int) {
	for ; n+8 <= len(b); n += 8 {
		if differ := binary.LittleEndian.Uint64(a[n:]) ^ binary.LittleEndian.Uint64(b[n:]); differ != 0 {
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
	for i := 0; i < len(src); {
		ctrl := int(src[i])
		i++
		if ctrl < lzfMaxLiteral {
			n := ctrl + 1
			if n > len(src)-i || n > len(dst)-o {
				return errLZF
			}
			// Moves of a fixed size need no call. Later items overwrite the excess.
			if n <= 8 && len(src)-i >= 8 && len(dst)-o >= 8 {
				binary.LittleEndian.PutUint64(dst[o:o+8], binary.LittleEndian.Uint64(src[i:i+8]))
			} else if len(src)-i >= lzfMaxLiteral && len(dst)-o >= lzfMaxLiteral {
				to, from := (*[lzfMaxLiteral]byte)(dst[o:]), (*[lzfMaxLiteral]byte)(src[i:])
				*(*[16]byte)(to[:]), *(*[16]byte)(to[16:]) = [16]byte(from[:]), [16]byte(from[16:])
			} else {
				copy(dst[o:], src[i:i+n])
			}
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
		if n <= 8 && o-from < 32 { // a wide load would wait for the recent stores that it spans
			for end := o + n; o < end; o, from = o+1, from+1 { // the ranges may overlap, which repeats the source
				dst[o] = dst[from]
			}
			continue
		}
		if n <= 8 && len(dst)-o >= 8 {
			binary.LittleEndian.PutUint64(dst[o:o+8], binary.LittleEndian.Uint64(dst[from:from+8]))
			o += n
			continue
		}
		if o-from >= 8 && n <= 32 && len(dst)-o >= n+8 {
			for k := 0; k < n; k += 8 {
				binary.LittleEndian.PutUint64(dst[o+k:], binary.LittleEndian.Uint64(dst[from+k:]))
			}
			o += n
			continue
		}
		if from+n <= o {
			copy(dst[o:o+n], dst[from:])
			o += n
			continue
		}
		// The source runs into what is being written, which repeats it. Each copy doubles the part that can be copied.
		for end := o + n; o < end; {
			o += copy(dst[o:end], dst[from:o])
		}
	}
	if o != len(dst) {
		return errLZF
	}
	return nil
}
