package rdb

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"unsafe"

	"github.com/RoaringBitmap/roaring/v2"
)

// maxBitmapBytes is the default limit of a string. It has 2^32 bits, so one 32-bit Roaring bitmap holds them all.
const maxBitmapBytes = 512 << 20

// bitmap reads a compressed bitmap of Redis 8.12 as a string. Its length in bytes precedes the positions of its set bits, which
// are in Roaring's portable 64-bit format.
func (d *Decoder) bitmap() ([]byte, error) {
	from := d.Offset()
	size, err := d.Len()
	if err != nil {
		return nil, err
	}
	if size > maxBitmapBytes {
		return nil, &UnsupportedError{Offset: from, Reason: fmt.Sprintf("a %s of %d bytes exceeds the 512 MB of a string", typeName(typeBitmap), size)}
	}
	portable, err := d.String()
	if err == nil {
		err = d.reserve(int(size))
	}
	if err != nil {
		return nil, err
	}
	text, ok := expandBitmap(portable, size)
	if !ok {
		return nil, d.Corrupt(from, "invalid %s", typeName(typeBitmap))
	}
	return text, nil
}

// expandBitmap returns the string of size bytes in which the bits of portable are set. That is a number of 32-bit bitmaps, each
// after the upper half of its positions.
func expandBitmap(portable []byte, size uint64) (text []byte, ok bool) {
	const countBytes, upperBytes = 8, 4
	if len(portable) < countBytes {
		return nil, false
	}
	var low *roaring.Bitmap
	rest := portable[countBytes:]
	for range binary.LittleEndian.Uint64(portable) {
		if len(rest) < upperBytes {
			return nil, false
		}
		part := roaring.New()
		n, err := part.FromBuffer(rest[upperBytes:])
		switch {
		case err != nil, part.Validate() != nil:
			return nil, false
		case part.IsEmpty():
		case low != nil, binary.LittleEndian.Uint32(rest) != 0, uint64(part.Maximum()) >= 8*size:
			return nil, false
		default:
			low = part
		}
		rest = rest[upperBytes+n:]
	}
	if len(rest) > 0 {
		return nil, false
	}
	words := make([]uint64, size/8+1)
	text = unsafe.Slice((*byte)(unsafe.Pointer(&words[0])), 8*len(words))
	if low != nil {
		low.WriteDenseTo(words)
	}
	for i, word := range words {
		if word != 0 { // a string counts from the highest bit of its first byte
			binary.BigEndian.PutUint64(text[8*i:], bits.Reverse64(word))
		}
	}
	return text[:size], true
}
