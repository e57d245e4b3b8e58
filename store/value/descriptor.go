package value

import (
	"fmt"

	"github.com/sextantdb/sextant/store/internal/pool"
)

// descriptors has one entry for each data type.
var descriptors = [TypeLimit]*descriptor{
	String: &stringDescriptor,
	List:   &listDescriptor,
	Set:    &setDescriptor,
	ZSet:   &zsetDescriptor,
	Hash:   &hashDescriptor,
	Stream: &streamDescriptor,
	JSON:   &jsonDescriptor,

	Bloom:     &bloomDescriptor,
	Cuckoo:    &cuckooDescriptor,
	CountMin:  &countMinDescriptor,
	TopK:      &topKDescriptor,
	TDigest:   &tDigestDescriptor,
	VectorSet: &vectorSetDescriptor,
	Array:     &arrayDescriptor,

	TimeSeries: &seriesDescriptor,

	Suggestions: &suggestionsDescriptor,
}

// redisModuleType is the redisType of every type that Redis implements as a module.
const redisModuleType = 5

// descriptor is what code outside a type's own commands knows about the type, apart from its codec in package rdb.
// It is immutable.
type descriptor struct {
	TypeInfo
	operations
	// redisType is the object type that Redis mixes into DEBUG DIGEST.
	redisType uint32
	// compressible says that value-compression applies to the payloads of the type.
	compressible bool
}

// operations is an interface so that a type that omits one does not compile.
type operations interface {
	// compactLen returns the number of elements in a payload.
	compactLen(enc Encoding, payload []byte) int
	// blocks returns the part of o that the store moves to its pool and compacts, or nil if o comes from another package.
	blocks(o Object) pool.Collection
	// repack reallocates the parts of o that are on the Go heap, and returns the object that replaces it.
	repack(o Object) Object
	// digest passes the contents of v to d. The result must not depend on the encoding.
	digest(v *Value, d digester)
	// rebuild emits commands of bounded size that create v.
	rebuild(v *Value, e *CommandEncoder)
}

// TypeInfo describes how a type is presented. Callers must not modify its slices.
type TypeInfo struct {
	// Name is the reply to TYPE.
	Name string
	// SizesField ends the name of the type's row in INFO keysizes. It is empty if Redis reports no such row.
	SizesField string
	View       View
}

// View tells a client, such as the web console, how to read a value a page at a time.
type View struct {
	// Length is the command that returns the size of the value, and Unit is what it counts, in the singular.
	// Length and Read may name a subcommand after a space.
	Length, Unit string
	// Read is the command that returns a page. Its arguments are the key, the position as Paging defines it, and Options.
	Read    string
	Options []string
	Paging  Paging
	Columns []string
	// Details are commands that take the key and an element of a page ByName. Each fills one more column.
	Details []string
}

// Paging is the way in which a command selects a page.
type Paging uint8

const (
	// ByOffset takes the first and the last byte, like GETRANGE. A page is one piece of text.
	ByOffset Paging = iota + 1
	// ByRank takes the first and the last element, like LRANGE. The first column is the rank.
	ByRank
	// ByCursor takes a cursor and COUNT, like HSCAN.
	ByCursor
	// ByID takes a range of IDs and COUNT, like XRANGE.
	ByID
	// Whole takes no position and returns all rows, like BF.INFO. The view has no Length command.
	Whole
	// ByName takes a lexicographical range and a count, like VRANGE.
	ByName
	// ByIndex takes a range of indexes and LIMIT, and returns pairs of an index and an element, like ARSCAN.
	ByIndex
)

// Types returns all data types in ascending order.
func Types() (all []Type) {
	for t, d := range descriptors {
		if d != nil {
			all = append(all, Type(t))
		}
	}
	return all
}

// Info describes t. It panics if t is not one of Types.
func (t Type) Info() TypeInfo { return t.descriptor().TypeInfo }

func (t Type) known() bool { return int(t) < len(descriptors) && descriptors[t] != nil }

func (t Type) descriptor() *descriptor {
	if !t.known() {
		panic(missingDescriptor(t))
	}
	return descriptors[t]
}

// missingDescriptor is a panic value that formats itself late, which lets Type.descriptor be inlined.
type missingDescriptor Type

func (t missingDescriptor) Error() string {
	return fmt.Sprintf("value: type %d has no descriptor", uint8(t))
}

// Value is a value of any type: a payload or an Object.
type Value struct {
	Type     Type
	Encoding Encoding
	Payload  []byte
	Object   Object
}

// MemBytes returns roughly how much memory the value takes.
func (v *Value) MemBytes() int64 {
	if v.Object != nil {
		return v.Object.MemBytes()
	}
	return int64(len(v.Payload))
}

// UncompressedBytes is MemBytes for a value that is not compressed in memory. Use it to estimate the cost of encoding a value:
// a compressed list can be many thousand times larger than its memory.
func (v *Value) UncompressedBytes() int64 {
	if l, ok := v.Object.(*LargeList); ok {
		return l.l.UncompressedBytes()
	}
	if s, ok := v.Object.(*StreamLog); ok {
		return s.MemBytes() + s.SavedBytes()
	}
	return v.MemBytes()
}
