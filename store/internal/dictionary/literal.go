package dictionary

import (
	"encoding/binary"
	"math/bits"
)

// A literal of at least lengthEscape bytes is packed with the first of the alphabets that has all its bytes. The byte after the token
// then has the index of the alphabet, or noAlphabet, above restBits for the rest of the length. restEscape there is followed by a
// uvarint with the remainder.
const (
	restBits   = 5
	restEscape = 1<<restBits - 1

	hexAlphabet = 0
	noAlphabet  = len(alphabets)

	// minHexDigits is the length from which a run of hexadecimal digits is worth a sequence of its own.
	minHexDigits = 10
)

// alphabets have 16, 32 or 64 symbols, the shorter ones first.
var alphabets = [...]string{
	hexAlphabet: "0123456789abcdef",
	"0123456789-:.,T ",
	"abcdefghijklmnopqrstuvwxyz .,-_/",
	"0123456789abcdefABCDEF-:.,\"/ _xZ",
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_",
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+/",
	"abcdefghijklmnopqrstuvwxyz0123456789 .,-_/:@\"'()+=~&?%ACDEGIMPST",
}

// alphabetTable converts between the symbols of an alphabet and their codes. symbols repeats, so that a code needs no mask.
type alphabetTable struct{ codes, symbols [256]byte }

// alphabetsOf has a bit for each alphabet that contains a byte. Both are immutable.
var alphabetsOf, tables = indexAlphabets()

func indexAlphabets() (of [256]uint8, tables [len(alphabets)]alphabetTable) {
	for a, symbols := range alphabets {
		for i := range tables[a].symbols {
			code := i % len(symbols)
			c := symbols[code]
			of[c] |= 1 << a
			tables[a].codes[c], tables[a].symbols[i] = uint8(code), c
		}
	}
	return of, tables
}

func symbolBits(alphabet int) int { return bits.Len(uint(len(alphabets[alphabet]) - 1)) }

// appendLiteral appends a token, which still lacks the bits for its copy, and the literal.
func appendLiteral(dst, literal []byte) []byte {
	if len(literal) < lengthEscape {
		return append(append(dst, byte(len(literal)<<5)), literal...)
	}
	common, rest := uint8(0xff), len(literal)-lengthEscape
	for i := 0; i < len(literal) && common != 0; i++ {
		common &= alphabetsOf[literal[i]]
	}
	alphabet := bits.TrailingZeros8(common | 1<<noAlphabet)
	dst = append(dst, lengthEscape<<5, byte(alphabet<<restBits|min(rest, restEscape)))
	if rest >= restEscape {
		dst = binary.AppendUvarint(dst, uint64(rest-restEscape))
	}
	if alphabet == noAlphabet {
		return append(dst, literal...)
	}
	width, code := symbolBits(alphabet), &tables[alphabet].codes
	for ; len(literal) > 0; literal = literal[min(len(literal), 8):] {
		group, word := literal[:min(len(literal), 8)], uint64(0)
		for i, c := range group {
			word |= uint64(code[c]) << (i * width & 63)
		}
		dst = binary.LittleEndian.AppendUint64(dst, word)[:len(dst)+(len(group)*width+7)/8]
	}
	return dst
}

// decodeLongLiteral writes the literal whose token precedes block[i] to dst. It returns its length and the position after it.
func decodeLongLiteral(dst, block []byte, i int) (n, next int) {
	alphabet, n := int(block[i]>>restBits), int(block[i]&restEscape)
	i++
	if n == restEscape {
		n, i = uvarint(block, i)
		n += restEscape
	}
	n += lengthEscape
	if alphabet == noAlphabet {
		copyAhead(dst, block[i:], n)
		return n, i + n
	}
	width := symbolBits(alphabet)
	next = i + (n*width+7)/8
	for done := 0; done < n; done, i = done+8, i+width {
		var group [8]byte
		if i+8 <= len(block) {
			group = [8]byte(block[i:])
		} else {
			copy(group[:], block[i:])
		}
		word := unpack(&tables[alphabet].symbols, load64(group[:], 0), width)
		if done+8 <= len(dst) {
			binary.LittleEndian.PutUint64(dst[done:], word)
		} else {
			binary.LittleEndian.PutUint64(group[:], word)
			copy(dst[done:], group[:])
		}
	}
	return n, next
}

// unpack returns the eight symbols for the codes at the low end of a word.
func unpack(symbols *[256]byte, codes uint64, width int) uint64 {
	w := width & 7
	return uint64(symbols[uint8(codes)]) | uint64(symbols[uint8(codes>>w)])<<8 |
		uint64(symbols[uint8(codes>>(2*w))])<<16 | uint64(symbols[uint8(codes>>(3*w))])<<24 |
		uint64(symbols[uint8(codes>>(4*w))])<<32 | uint64(symbols[uint8(codes>>(5*w))])<<40 |
		uint64(symbols[uint8(codes>>(6*w))])<<48 | uint64(symbols[uint8(codes>>(7*w))])<<56
}

func isHex(c byte) bool { return alphabetsOf[c]&(1<<hexAlphabet) != 0 }

// nextHex returns the first run of at least minHexDigits within a span. It is empty if there is none.
func nextHex(text []byte, within span) span {
	for from := within.from; from+minHexDigits <= within.to; {
		// Checking from the end of the shortest run skips most other text.
		i := from + minHexDigits
		for i > from && isHex(text[i-1]) {
			i--
		}
		if i > from {
			from = i
			continue
		}
		to := from + minHexDigits
		for to < within.to && isHex(text[to]) {
			to++
		}
		return span{from, to}
	}
	return span{}
}

// appendHexRuns splits a span that has no match before and after each run of digits. It appends all parts but the last as sequences
// without a copy, and returns the start of the last.
func appendHexRuns(dst, text []byte, within span) (block []byte, rest int) {
	for run := nextHex(text, within); run.to != 0; run = nextHex(text, within) {
		if run.from > within.from {
			dst = appendLiteral(dst, text[within.from:run.from])
		}
		if run.to == within.to {
			return dst, run.from
		}
		dst, within.from = appendLiteral(dst, text[run.from:run.to]), run.to
	}
	return dst, within.from
}
