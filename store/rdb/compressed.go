package rdb

import (
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Valkey 9.2 can compress a whole RDB. It then writes an envelope and one LZ4 or Zstandard frame. The envelope is compressedMagic
// and one byte each for its version, the codec, a reserved zero and the kind of content.
const (
	envelopeBytes   = len(compressedMagic) + 4
	envelopeVersion = 1
	envelopeLZ4     = 1
	envelopeZstd    = 2
	envelopeRDB     = 1

	// maxZstdWindow bounds the memory that a frame can demand. It is the default limit of the reference decoder.
	maxZstdWindow = 128 << 20
)

// decompressor is the source of the RDB inside an envelope. It belongs to its Reader.
type decompressor struct {
	frame frameReader
	codec io.Reader
}

// newDecompressor reads the envelope from in.
func newDecompressor(in *Decoder) (*decompressor, error) {
	p, err := in.take(envelopeBytes)
	if err != nil {
		return nil, err
	}
	version, codec, reserved, kind := p[3], p[4], p[5], p[6]
	c := &decompressor{frame: frameReader{in: in}}
	switch {
	case version != envelopeVersion || reserved != 0 || kind != envelopeRDB:
		return nil, &UnsupportedError{Reason: fmt.Sprintf("unknown Valkey compression envelope: version %d, flags %d, content %d", version, reserved, kind)}
	case codec == envelopeLZ4:
		c.frame.measure, c.codec = c.frame.lz4Header, lz4.NewReader(&c.frame)
	case codec == envelopeZstd:
		c.frame.measure = c.frame.zstdHeader
		// A concurrency of 1 starts no goroutine, so the decoder needs no Close.
		c.codec, err = zstd.NewReader(&c.frame, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow))
	default:
		return nil, &UnsupportedError{Reason: fmt.Sprintf("unknown Valkey compression codec %d: set rdbcompression no, then save again", codec)}
	}
	return c, err
}

func (c *decompressor) Read(p []byte) (int, error) {
	n, err := c.codec.Read(p)
	switch {
	case err == nil:
	case c.frame.err != nil:
		err = c.frame.err
	case !errors.Is(err, io.EOF):
		err = c.frame.in.Corrupt(c.frame.in.Offset(), "the compressed data is damaged: %v", err)
	}
	return n, err
}

// finish reads the end of the frame, with its checksum. d has read the end of the RDB from c.
func (c *decompressor) finish(d *Decoder) error {
	_, err := d.Byte()
	switch {
	case err == nil:
		return d.Corrupt(d.Offset()-1, "the compressed data continues after the end of the RDB")
	case d.srcErr == io.EOF: // not a wrapped one, which would be the error of a truncated frame
		return nil
	}
	return err
}
