package resp

import (
	"encoding/binary"
	"math/bits"
)

// The functions of this file format eight digits at a time, so they may overwrite up to seven bytes of spare capacity.

const asciiZeros = 0x3030303030303030

// eightDigits returns the decimal digits of n, one per byte, with the most significant in the lowest byte. REQUIRES: n < 1e8.
func eightDigits(n uint64) uint64 {
	v := n/1e4 | n%1e4<<32
	hundreds := v * 10486 >> 20 & 0x0000007f0000007f
	v = hundreds | (v-100*hundreds)<<16
	tens := v * 103 >> 10 & 0x000f000f000f000f
	return tens | (v-10*tens)<<8
}

// appendUint appends n in decimal.
func appendUint(dst []byte, n uint64) []byte {
	switch {
	case n < 10:
		return append(dst, '0'+byte(n))
	case n < 100:
		return append(dst, '0'+byte(n)/10, '0'+byte(n)%10)
	case n < 1000:
		return append(dst, '0'+byte(uint32(n)/100), '0'+byte(uint32(n)/10%10), '0'+byte(uint32(n)%10))
	case n >= 1e8:
		return binary.LittleEndian.AppendUint64(appendUint(dst, n/1e8), eightDigits(n%1e8)|asciiZeros)
	}
	digits := eightDigits(n)
	zeros := bits.TrailingZeros64(digits) / 8
	dst = binary.LittleEndian.AppendUint64(dst, (digits|asciiZeros)>>(8*zeros))
	return dst[:len(dst)-zeros]
}

// appendInt appends n in decimal.
func appendInt(dst []byte, n int64) []byte {
	if n < 0 {
		return appendUint(append(dst, '-'), -uint64(n))
	}
	return appendUint(dst, uint64(n))
}

// appendHeader appends a line of a type byte and a number.
func appendHeader(dst []byte, kind byte, n int64) []byte {
	if uint64(n) < 10 {
		return binary.LittleEndian.AppendUint32(dst, uint32(kind)|('0'+uint32(n))<<8|crlf<<16)
	}
	if uint64(n) < 100 {
		return append(dst, kind, '0'+byte(n)/10, '0'+byte(n)%10, '\r', '\n')
	}
	return append(appendInt(append(dst, kind), n), '\r', '\n')
}
