package decode

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"

	"github.com/klauspost/compress/snappy"
	"github.com/pierrec/lz4/v4"
)

// maxLZ4Block bounds the result of an LZ4 block, which cannot be decompressed in part.
const maxLZ4Block = 4 << 20

// framings are the compressions without a reliable magic number. A value matches only if it decompresses to the checksum or the
// length that it states.
var framings = []struct {
	name string
	read func(data []byte) (plain []byte, ok bool)
}{
	{"zlib", readZlib},
	{"zlib (Rails)", readRailsEntry},
	{"LZ4 (phpredis)", func(data []byte) ([]byte, bool) { return readLZ4Block(data, 1, binary.LittleEndian) }}, // after a CRC-8 of the length
	{"LZ4 (Redisson)", func(data []byte) ([]byte, bool) { return readLZ4Block(data, 0, binary.BigEndian) }},
	{"Snappy", readSnappyBlock},
}

func readZlib(data []byte) ([]byte, bool) {
	r, err := zlib.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, false
	}
	plain, err := readBounded(r)
	return plain, err == nil
}

// readRailsEntry skips a signature, a type, an expiry time, the length of a version (-1 for none), and that version.
func readRailsEntry(data []byte) ([]byte, bool) {
	const headerBytes = 2 + 1 + 8 + 4
	if len(data) < headerBytes || !bytes.HasPrefix(data, []byte("\x00\x11")) {
		return nil, false
	}
	versionBytes := int(int32(binary.LittleEndian.Uint32(data[headerBytes-4:])))
	rest := data[headerBytes:]
	return readZlib(rest[min(max(versionBytes, 0), len(rest)):])
}

// readLZ4Block reads a block that follows its decompressed length, which has four bytes and starts at offset.
func readLZ4Block(data []byte, offset int, order binary.ByteOrder) ([]byte, bool) {
	const maxRatio = 255 // of the format
	if len(data) <= offset+4 {
		return nil, false
	}
	size, block := order.Uint32(data[offset:]), data[offset+4:]
	if size == 0 || size > maxLZ4Block || int(size) > maxRatio*len(block) {
		return nil, false
	}
	plain := make([]byte, size)
	n, err := lz4.UncompressBlock(block, plain)
	return plain, err == nil && n == len(plain)
}

func readSnappyBlock(data []byte) ([]byte, bool) {
	if size, err := snappy.DecodedLen(data); err != nil || size == 0 || size > MaxBytes {
		return nil, false
	}
	plain, err := snappy.DecodeStrict(nil, data)
	return plain, err == nil
}
