package rdb

import (
	"encoding/binary"
	"io"

	"github.com/klauspost/compress/zstd"
)

// frameReader passes one LZ4 or Zstandard frame to its decoder, and then reports io.EOF. The decoders would otherwise look for
// another frame in the bytes that follow, such as the end mark of a full sync. It reads only the lengths of the frame's parts.
type frameReader struct {
	in *Decoder
	// measure returns the length of the next part without consuming it. It is nil after the last part.
	measure func() (int, error)
	left    int   // of the current part
	err     error // the first failure of measure or in

	blockSum, contentSum int // the lengths of the checksums; 0 if absent
}

func (f *frameReader) Read(p []byte) (int, error) {
	if f.left == 0 && f.err == nil {
		if f.measure == nil {
			return 0, io.EOF
		}
		f.left, f.err = f.measure()
	}
	if f.err != nil {
		return 0, f.err
	}
	var part []byte
	part, f.err = f.in.take(min(len(p), f.left, windowBytes))
	f.left -= len(part)
	return copy(p, part), f.err
}

// hasChecksum reports whether the decoder verifies the frame.
func (f *frameReader) hasChecksum() bool { return f.blockSum+f.contentSum > 0 }

func (f *frameReader) lz4Header() (int, error) {
	const (
		frameMagic                                    = "\x04\x22\x4d\x18"
		hasDictionary, hasContentSum, hasSize, hasSum = 1 << 0, 1 << 2, 1 << 3, 1 << 4
		fixedBytes                                    = len(frameMagic) + 3
	)
	p, err := f.in.peek(fixedBytes)
	if err != nil {
		return 0, err
	}
	if string(p[:len(frameMagic)]) != frameMagic {
		return 0, f.in.Corrupt(f.in.Offset(), "an LZ4 frame was expected")
	}
	optional := func(flag byte, bytes int) int {
		if p[len(frameMagic)]&flag == 0 {
			return 0
		}
		return bytes
	}
	f.measure, f.blockSum, f.contentSum = f.lz4Block, optional(hasSum, 4), optional(hasContentSum, 4)
	return fixedBytes + optional(hasSize, 8) + optional(hasDictionary, 4), nil
}

func (f *frameReader) lz4Block() (int, error) {
	const headerBytes, uncompressed = 4, 1 << 31
	p, err := f.in.peek(headerBytes)
	if err != nil {
		return 0, err
	}
	header := binary.LittleEndian.Uint32(p)
	if header == 0 {
		f.measure = nil
		return headerBytes + f.contentSum, nil
	}
	return headerBytes + int(header&^uncompressed) + f.blockSum, nil
}

func (f *frameReader) zstdHeader() (int, error) {
	p, err := f.in.peek(zstd.HeaderMaxSize) // no frame with a whole RDB is shorter
	if err != nil {
		return 0, err
	}
	var h zstd.Header
	if h.Decode(p) != nil || h.Skippable {
		return 0, f.in.Corrupt(f.in.Offset(), "a Zstandard frame was expected")
	}
	f.measure = f.zstdBlock
	if h.HasCheckSum {
		f.contentSum = 4
	}
	return h.HeaderSize, nil
}

func (f *frameReader) zstdBlock() (int, error) {
	const headerBytes, repeatedByte = 3, 1
	p, err := f.in.peek(headerBytes)
	if err != nil {
		return 0, err
	}
	header := int(p[0]) | int(p[1])<<8 | int(p[2])<<16
	last, kind, size := header&1 != 0, header>>1&3, header>>3
	if kind == repeatedByte {
		size = 1
	}
	if last {
		f.measure, size = nil, size+f.contentSum
	}
	return headerBytes + size, nil
}
