// Package decode turns compressed and serialized values into text for reading. It only parses: it creates no objects that the data
// names, and its time and memory are bounded by the size of its input and by MaxBytes.
package decode

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

const (
	// MaxBytes bounds the result of each step.
	MaxBytes = 1 << 20
	// maxLayers bounds the compressions of one value.
	maxLayers     = 2
	maxZstdWindow = 8 << 20
	maxDepth      = 64
	maxAsCBOR     = 2 << 10
)

// Result is a decoded value.
type Result struct {
	Formats   []string `json:"formats"` // the outermost first; empty if the value has no known format
	Data      []byte   `json:"data"`
	Truncated bool     `json:"truncated"`
	// AsCBOR is the start of the other reading of a MessagePack value that is also valid CBOR.
	AsCBOR string `json:"as_cbor,omitempty"`
}

// compressions are the formats that begin with a magic number.
var compressions = []struct {
	name, magic string
	read        func(in io.Reader) ([]byte, error)
}{
	{"gzip", "\x1f\x8b", func(in io.Reader) ([]byte, error) {
		r, err := gzip.NewReader(in)
		if err != nil {
			return nil, err
		}
		return readBounded(r)
	}},
	{"zstd", "\x28\xb5\x2f\xfd", func(in io.Reader) ([]byte, error) {
		r, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(maxZstdWindow))
		if err != nil {
			return nil, err
		}
		defer r.Close()
		return readBounded(r)
	}},
	{"LZ4", "\x04\x22\x4d\x18", func(in io.Reader) ([]byte, error) { return readBounded(lz4.NewReader(in)) }},
	{"Snappy", "\xff\x06\x00\x00sNaPpY", func(in io.Reader) ([]byte, error) { return readBounded(snappy.NewReader(in)) }},
}

func readBounded(r io.Reader) ([]byte, error) { return io.ReadAll(io.LimitReader(r, MaxBytes+1)) }

// Value decodes all layers of data that it recognizes. It fails if the data has the magic number of a compression, but is not valid.
func Value(data []byte) (r Result, err error) {
	r = Result{Formats: []string{}, Data: data}
	for range maxLayers {
		if !r.serialized() {
			name, plain, err := decompress(r.Data)
			if err != nil || name == "" {
				return r, err
			}
			r.step(name, plain)
			if !r.Truncated {
				continue
			}
		}
		return r, nil
	}
	r.serialized()
	return r, nil
}

func (r *Result) step(format string, data []byte) {
	r.Formats, r.Data, r.Truncated = append(r.Formats, format), data[:min(len(data), MaxBytes)], len(data) > MaxBytes
}

func decompress(data []byte) (name string, plain []byte, err error) {
	for _, c := range compressions {
		if bytes.HasPrefix(data, []byte(c.magic)) {
			if plain, err = c.read(bytes.NewReader(data)); err != nil {
				err = fmt.Errorf("the value begins like %s, but cannot be decompressed: %w", c.name, err)
			}
			return c.name, plain, err
		}
	}
	for _, f := range framings {
		if plain, ok := f.read(data); ok {
			return f.name, plain, nil
		}
	}
	return "", nil, nil
}

// serialized reports whether r.Data is exactly one array or map of MessagePack or CBOR, and replaces it by its text. Other items of
// those formats would match too many values by chance.
func (r *Result) serialized() bool {
	if utf8.Valid(r.Data) {
		return false
	}
	asCBOR, isCBOR := cborText(r.Data)
	if text, ok := messagePackText(r.Data); ok {
		r.AsCBOR = asCBOR
		if len(asCBOR) > maxAsCBOR {
			r.AsCBOR = asCBOR[:maxAsCBOR] + "…"
		}
		r.step("MessagePack", text)
		return true
	}
	if isCBOR {
		r.step("CBOR", []byte(asCBOR[:min(len(asCBOR), MaxBytes+1)]))
	}
	return isCBOR
}

func cborText(data []byte) (text string, ok bool) {
	const array, tag = 4, 6 // major types, with a map between them
	if major := data[0] >> 5; major < array || major > tag {
		return "", false
	}
	mode, err := cbor.DiagOptions{MaxNestedLevels: maxDepth}.DiagMode()
	if err != nil {
		return "", false
	}
	if text, err = mode.Diagnose(data); err != nil {
		return "", false
	}
	return text, true
}
