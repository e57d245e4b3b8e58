package jsondoc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/fxamacker/cbor/v2"
	"github.com/x448/float16"
)

// The major types of CBOR, RFC 8949.
const (
	cborUnsigned = 0
	cborNegative = 1
	cborText     = 3
	cborArray    = 4
	cborMap      = 5
	cborTag      = 6
	cborSimple   = 7
)

// typedArray describes a little-endian typed array of RFC 8746.
type typedArray struct {
	width     int
	signed    bool
	float     bool
	precision Precision
}

var typedArrays = map[uint64]typedArray{
	64: {width: 1}, 69: {width: 2}, 70: {width: 4}, 71: {width: 8},
	72: {width: 1, signed: true}, 77: {width: 2, signed: true}, 78: {width: 4, signed: true}, 79: {width: 8, signed: true},
	84:      {width: 2, float: true, precision: Float16},
	85:      {width: 4, float: true, precision: Float32},
	86:      {width: 8, float: true, precision: Float64},
	0x10000: {width: 2, float: true, precision: BFloat16}, // private to Redis
}

// cborMode cannot fail, because its options are constant and within the library's ranges.
var cborMode, _ = cbor.DecOptions{
	MaxNestedLevels: MaxDepth + 1, MaxArrayElements: math.MaxInt32, MaxMapPairs: math.MaxInt32, IndefLength: cbor.IndefLengthForbidden,
}.DecMode()

// ParseCBOR reads the encoding that Redis 8.8 stores. The library validates the input and decodes the scalars. Containers are
// traversed here, because its maps lose the order of members.
func (b *Builder) ParseCBOR(data []byte) error {
	if err := cborMode.Wellformed(data); err != nil {
		return err
	}
	r := cborReader{&b.doc, data}
	buf, err := r.value(b.buf, 0)
	if err == nil {
		b.finish(buf)
	}
	return err
}

type cborReader struct {
	doc  *Doc
	rest []byte // well-formed
}

func decodeCBOR[T uint64 | int64 | float64 | string | cbor.RawTag](r *cborReader) (v T, err error) {
	r.rest, err = cborMode.UnmarshalFirst(r.rest, &v)
	return v, err
}

// count consumes the head of an array or map.
func (r *cborReader) count() (n uint64) {
	const oneByte = 24
	n, r.rest = uint64(r.rest[0]&0x1f), r.rest[1:]
	if n >= oneByte {
		width := 1 << (n - oneByte)
		var word [8]byte
		copy(word[8-width:], r.rest[:width])
		n, r.rest = binary.BigEndian.Uint64(word[:]), r.rest[width:]
	}
	return n
}

func (r *cborReader) value(buf []byte, depth int) ([]byte, error) {
	switch major := r.rest[0] >> 5; major {
	case cborUnsigned:
		n, err := decodeCBOR[uint64](r)
		return appendUint(buf, n), err
	case cborNegative:
		n, err := decodeCBOR[int64](r)
		return appendInt(buf, n), err
	case cborText:
		text, err := decodeCBOR[string](r)
		return r.doc.appendString(buf, []byte(text)), err
	case cborSimple:
		return r.simple(buf)
	case cborArray, cborMap, cborTag:
		switch {
		case depth >= MaxDepth:
			return buf, ErrTooDeep
		case major == cborTag:
			return r.typedArray(buf)
		case major == cborMap:
			return r.object(buf, depth+1)
		}
		return r.array(buf, depth+1)
	}
	return buf, errors.New("a byte string is not a JSON value")
}

func (r *cborReader) simple(buf []byte) ([]byte, error) {
	const cborFalse, cborNull, cborFloat16, cborFloat64 = 0xf4, 0xf6, 0xf9, 0xfb
	switch head := r.rest[0]; {
	case head >= cborFalse && head <= cborNull:
		r.rest = r.rest[1:]
		return append(buf, [...]byte{tagFalse, tagTrue, tagNull}[head-cborFalse]), nil
	case head >= cborFloat16 && head <= cborFloat64:
		f, err := decodeCBOR[float64](r)
		if err != nil {
			return buf, err
		}
		return Float64.appendFloat(buf, f)
	}
	return buf, errors.New("a simple value is not a JSON value")
}

func (r *cborReader) array(buf []byte, depth int) (_ []byte, err error) {
	var c container
	buf = c.open(buf, Array)
	for range r.count() {
		if buf, err = r.value(buf, depth); err != nil {
			return buf, err
		}
		buf = c.added(r.doc, buf)
	}
	return c.close(r.doc, buf), nil
}

func (r *cborReader) object(buf []byte, depth int) ([]byte, error) {
	var c container
	var seen nameFilter
	buf = c.open(buf, Object)
	for range r.count() {
		if r.rest[0]>>5 != cborText {
			return buf, errors.New("a member name is not a string")
		}
		name, err := decodeCBOR[string](r)
		if err != nil {
			return buf, err
		}
		entry := len(buf)
		if buf, err = r.value(appendInlineText(buf, []byte(name)), depth); err != nil {
			return buf, err
		}
		buf = c.addedMember(r.doc, buf, entry, &seen)
	}
	return c.close(r.doc, buf), nil
}

func (r *cborReader) typedArray(buf []byte) ([]byte, error) {
	tag, err := decodeCBOR[cbor.RawTag](r)
	if err != nil {
		return buf, err
	}
	var data []byte
	t, known := typedArrays[tag.Number]
	if !known || cborMode.Unmarshal(tag.Content, &data) != nil || len(data)%t.width != 0 {
		return buf, fmt.Errorf("tag %d does not introduce a typed array", tag.Number)
	}
	var c container
	for buf = c.open(buf, Array); len(data) > 0; data = data[t.width:] {
		var word [8]byte
		copy(word[:], data[:t.width])
		if buf, err = t.appendElement(buf, binary.LittleEndian.Uint64(word[:])); err != nil {
			return buf, err
		}
		buf = c.added(r.doc, buf)
	}
	return c.close(r.doc, buf), nil
}

func (t typedArray) appendElement(buf []byte, word uint64) ([]byte, error) {
	if unused := 64 - 8*t.width; t.signed {
		return appendInt(buf, int64(word)<<unused>>unused), nil
	} else if !t.float {
		return appendUint(buf, word), nil
	}
	var f float64
	switch t.precision {
	case Float64:
		f = math.Float64frombits(word)
	case Float32:
		f = float64(math.Float32frombits(uint32(word)))
	case Float16:
		f = float64(float16.Frombits(uint16(word)).Float32())
	case BFloat16:
		f = float64(math.Float32frombits(uint32(word) << 16))
	}
	// Redis narrows an array whose floats fit exactly, so the exact value is what the client wrote.
	return Float64.appendFloat(buf, f)
}
