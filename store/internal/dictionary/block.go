package dictionary

import (
	"encoding/binary"
	"math/bits"
	"sync/atomic"
)

// A block is the length of the value as a uvarint, followed by LZ77 sequences. A sequence has these parts:
//
//  1. A token: three bits each for the length of the literal and of the copy, and two bits for the source of the copy.
//  2. The literal, packed as described in literal.go if its bits are lengthEscape. The block ends here if the value is complete.
//  3. The rest of the copy's length as a uvarint, if its bits are lengthEscape. It counts from valueCopyBase or gramBytes.
//  4. The address of the copy.
//
// A token without bits for a copy ends its sequence after the literal.
const (
	fromValue = iota // a uvarint: the distance back in the value
	fromNear         // one byte: the distance from the end of the previous copy from the dictionary
	fromLow          // two bytes: a position in the dictionary
	fromHigh         // three bytes: a position in the dictionary

	lengthEscape  = 7
	valueCopyBase = 3 // a copy within the value is longer; one from the dictionary has at least gramBytes
	recentBits    = 12
)

// recentTable has positions in the value that is being encoded, below a tag of 16 bits. It is never cleared, because every
// candidate is compared.
type recentTable [1 << recentBits]uint32

// span is a range of a value.
type span struct{ from, to int }

// match is a span that also occurs in the dictionary or earlier in the value, at from+shift.
type match struct {
	span
	shift        int
	inDictionary bool
}

// encode appends the block for text to dst, and the literals that hold a gram to buf.literals. REQUIRES: len(text) <= MaxLen.
func (c *content) encode(dst, text []byte, buf *Buffer) []byte {
	if buf.recent == nil {
		buf.recent = new(recentTable)
	}
	dst = binary.AppendUvarint(dst, uint64(len(text)))
	m := c.nextMatch(text, span{}, buf.recent)
	for written, near := 0, 0; ; {
		next := c.nextMatch(text, m.span, buf.recent)
		if next.from == m.from && next.to > m.to { // a frequent gram has led to a worse place
			m = next
			continue
		}
		if m.from-written >= gramBytes {
			buf.literals = append(buf.literals, span{written, m.from})
		}
		dst, written = appendHexRuns(dst, text, span{written, m.from})
		token := len(dst)
		dst = appendLiteral(dst, text[written:m.from])
		if m.from == len(text) {
			return dst
		}
		source, n := fromValue, m.to-m.from-gramBytes
		switch at := m.from + m.shift; {
		case !m.inDictionary:
			n = m.to - m.from - valueCopyBase
			dst = binary.AppendUvarint(appendRest(dst, n), uint64(-m.shift))
		case uint(at-near) < 1<<8:
			source, dst = fromNear, append(appendRest(dst, n), byte(at-near))
		case at < 1<<16:
			source, dst = fromLow, append(appendRest(dst, n), byte(at), byte(at>>8))
		default:
			source, dst = fromHigh, append(appendRest(dst, n), byte(at), byte(at>>8), byte(at>>16))
		}
		dst[token] |= byte(min(n, lengthEscape)<<2 | source)
		if m.inDictionary {
			near = m.to + m.shift
		}
		next.from = max(next.from, m.to)
		written, m = m.to, next
	}
}

func appendRest(dst []byte, length int) []byte {
	if length < lengthEscape {
		return dst
	}
	return binary.AppendUvarint(dst, uint64(length-lengthEscape))
}

// nextMatch returns a match that may overlap last but is long enough without that part, or an empty one at the end of text.
func (c *content) nextMatch(text []byte, last span, recent *recentTable) match {
	table, end := c.table, uint32(len(c.text)-gramBytes)
	for i := last.to; i <= len(text)-gramBytes; i += 1 + (i-last.to)>>4 { // accelerates in incompressible parts
		gram := load64(text, i)
		h := uint32(hash(gram<<16) >> 32)
		slot := &recent[h>>(32-recentBits)]
		earlier := *slot ^ h<<16
		*slot = h<<16 | uint32(i)
		if earlier < uint32(i) && uint32(load64(text, int(earlier))) == uint32(gram) {
			return match{extend(text, i, text, int(earlier), last.from), int(earlier) - i, false}
		}
		entry, tag := locate(table, gram)
		if at := atomic.LoadUint32(entry) ^ tag; at <= end && load64(c.text, int(at)) == gram {
			return match{extend(text, i, c.text, int(at), last.from), int(at) - i, true}
		}
	}
	return match{span: span{len(text), len(text)}}
}

// extend returns the span around text[i] that equals the one around source[at]. It begins at floor or later.
func extend(text []byte, i int, source []byte, at, floor int) span {
	from, to, shift := i, i, at-i
	for floor = max(floor, -shift); from > floor && text[from-1] == source[from-1+shift]; {
		from--
	}
	end := min(len(text), len(source)-shift)
	for ; to+8 <= end; to += 8 {
		if diff := load64(text, to) ^ load64(source, to+shift); diff != 0 {
			return span{from, to + bits.TrailingZeros64(diff)/8}
		}
	}
	for to < end && text[to] == source[to+shift] {
		to++
	}
	return span{from, to}
}

// decode fills dst, which has the length of the value. REQUIRES: c or an earlier version has encoded the block.
func (c *content) decode(dst, block []byte) {
	_, i := uvarint(block, 0)
	for done, near := 0, 0; ; {
		token := int(block[i])
		n := token >> 5
		i++
		if n == lengthEscape {
			n, i = decodeLongLiteral(dst[done:], block, i)
		} else {
			copyAhead(dst[done:], block[i:], n)
			i += n
		}
		done += n
		if done == len(dst) {
			return
		}
		if token&31 == 0 {
			continue
		}
		n = token >> 2 & 7
		if n == lengthEscape {
			n, i = uvarint(block, i)
			n += lengthEscape
		}
		at := int(block[i])
		switch token & 3 {
		case fromValue:
			at, i = uvarint(block, i)
			for from, end := done-at, done+n+valueCopyBase; done < end; { // a copy can overlap its source
				n = min(end-done, done-from)
				copyAhead(dst[done:], dst[from:], n)
				done += n
			}
			continue
		case fromNear:
			at, i = near+at, i+1
		case fromLow:
			at, i = at|int(block[i+1])<<8, i+2
		case fromHigh:
			at, i = at|int(block[i+1])<<8|int(block[i+2])<<16, i+3
		}
		n += gramBytes
		copyAhead(dst[done:], c.text[at:], n)
		done, near = done+n, at+n
	}
}

// copyAhead copies at least n bytes. A short copy of a fixed length needs no call.
func copyAhead(dst, src []byte, n int) {
	if n <= 16 && len(dst) >= 16 && len(src) >= 16 {
		chunk := [16]byte(src)
		*(*[16]byte)(dst) = chunk
	} else {
		copy(dst, src[:n])
	}
}

// uvarint returns the number at block[i] and the position after it.
func uvarint(block []byte, i int) (n, next int) {
	for shift := 0; ; i, shift = i+1, shift+7 {
		n |= int(block[i]&0x7f) << (shift & 31)
		if block[i] < 0x80 {
			return n, i + 1
		}
	}
}
