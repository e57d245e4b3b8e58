package rdb

import (
	"errors"
	"fmt"

	"github.com/sextantdb/sextant/store/value"
)

// Value is a value on its way between RDB and the keyspace: a payload or an Object, as the
// keyspace holds them (package value). A string read from RDB is always text: encoding Raw,
// whether or not it looks like a number; the keyspace chooses its own encoding.
type Value value.Value

// codec is how the values of one data type look in RDB. To add a type: one file with its
// codec, one line in codecs.
type codec struct {
	typ value.Type
	// reads are the RDB types read understands.
	reads []byte
	// read reads a value that began with the type byte rdbType. It leaves payloads in memory
	// of d's (valid until d's next call), Objects are the caller's. A value with no element,
	// which no key may hold, is errEmpty.
	read func(d *Decoder, rdbType byte, v *Value) error
	// write returns the RDB type for v and how its bytes are written.
	write func(v *Value) (rdbType byte, body func(e *Encoder, v *Value))
	// header appends the DUMP payload of v without its elements. Only a type whose descriptor asks for that has it.
	header func(dst []byte, v *Value) []byte
	// module replaces reads, read and write for a type that Redis implements as a module.
	module *moduleCodec
}

// errEmpty is a value without an element.
var errEmpty = errors.New("empty key")

// codecs has one line for each data type.
var codecs = []codec{
	stringCodec,
	hashCodec,
	setCodec,
	listCodec,
	zsetCodec,
	streamCodec,
	arrayCodec,
	jsonCodec,
	bloomCodec,
	cuckooCodec,
	countMinCodec,
	topKCodec,
	tDigestCodec,
	vectorSetCodec,
	seriesCodec,
	suggestionsCodec,
}

// codecFor maps RDB types to codecs: codecFor[t] is 0 or one more than an index of codecs.
var codecFor = func() (t [256]uint8) {
	for i, c := range codecs {
		for _, rdbType := range c.reads {
			t[rdbType] = uint8(i + 1)
		}
	}
	return t
}()

// read reads one value. at is the offset of its type byte.
func (d *Decoder) read(typeByte byte, at int64, v *Value) error {
	switch rdbType, known := d.version.typeOf(typeByte); {
	case d.version.isDragonflyType(typeByte):
		return refuseDragonfly(typeByte, at)
	case !known:
		return d.version.refuseUnknown(typeByte, at)
	case rdbType == TypeModule2:
		return d.readModule(at, v)
	case rdbType == TypeModulePreGA:
		return &UnsupportedError{Offset: at, Reason: "Pre-release module format not supported"}
	case codecFor[rdbType] == 0:
		return &UnsupportedError{Offset: at, Reason: "values of the type " + typeName(rdbType) + " are not supported"}
	default:
		return codecs[codecFor[rdbType]-1].read(d, rdbType, v)
	}
}

// writerOf returns the codec of a type. A type without one cannot be in the keyspace.
func writerOf(t value.Type) *codec {
	for i := range codecs {
		if codecs[i].typ == t {
			return &codecs[i]
		}
	}
	panic(fmt.Sprintf("rdb: no codec for values of type %v", t))
}
