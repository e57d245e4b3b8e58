package value

import (
	"strings"
)

// Type is what TYPE names: the kind of value a key holds. Each has an entry in descriptors.
// Up to Stream, the numbers are Redis's object types. Later numbers are never persisted, and must stay below TypeLimit.
type Type uint8

const (
	String Type = 0
	List   Type = 1
	Set    Type = 2
	ZSet   Type = 3
	Hash   Type = 4
	Stream Type = 6
	JSON   Type = 7

	Bloom     Type = 8
	Cuckoo    Type = 9
	CountMin  Type = 10
	TopK      Type = 11
	TDigest   Type = 12
	VectorSet Type = 13
	Array     Type = 14

	TimeSeries Type = 15

	Suggestions Type = 16
)

// A key has four bits for its type and four for the encoding of its payload. An Object knows its own encoding, so the types from
// FirstExtended on, whose values must be Objects, share the number ExtendedMark and use the second four bits to tell them apart.
const (
	ExtendedMark  Type = 5
	FirstExtended Type = 16
	TypeLimit          = FirstExtended + 16
)

// String is the name TYPE answers.
func (t Type) String() string {
	if !t.known() {
		return "unknown"
	}
	return descriptors[t].Name
}

// HasExpiringElements reports whether the elements of a value can have their own expiry times.
func (t Type) HasExpiringElements() bool { return t == Hash || t == Set }

// ParseType reads a TYPE name in any letter case (SCAN … TYPE name).
func ParseType(s []byte) (Type, bool) {
	for t, d := range descriptors {
		if d != nil && len(s) == len(d.Name) && EqualFold(s, strings.ToLower(d.Name)) {
			return Type(t), true
		}
	}
	return 0, false
}

// Encoding is how a value is laid out, as OBJECT ENCODING names it.
type Encoding uint8

const (
	Int            Encoding = iota // a string that is a 64-bit integer: payload is its 8 bytes, little endian
	Embstr                         // a string of at most EmbstrMax bytes
	Raw                            // any other string, and every string once edited in place
	Listpack                       // a small list, set, zset or hash: one compact byte string
	Intset                         // a small set of integers: one compact byte string
	Quicklist                      // a large list
	Hashtable                      // a large set or hash
	Skiplist                       // a large zset
	StreamEncoding                 // every stream
	ListpackEx                     // a small hash or set with elements that expire: one compact byte string

	// PackedTable is a set or hash with a few members, some of which exceed the length limit of Listpack. Redis converts
	// such a value to a hash table, so clients and RDB files see Hashtable. In memory it remains a listpack, because the
	// fixed cost of a table would exceed the size of the data. See Limits.PackedEntries.
	PackedTable
	// PackedTableEx is PackedTable with the layout of ListpackEx.
	PackedTableEx

	// SlicedArray is every array, whether it is a payload or an Object.
	SlicedArray
)

// Reported is the encoding that Redis has for the same value.
func (e Encoding) Reported() Encoding {
	if e == PackedTable || e == PackedTableEx {
		return Hashtable
	}
	return e
}

// HasFieldTimes reports whether a payload stores an expiry time with each field.
func (e Encoding) HasFieldTimes() bool { return e == ListpackEx || e == PackedTableEx }

// String is the name OBJECT ENCODING answers.
func (e Encoding) String() string {
	switch e.Reported() {
	case Int:
		return "int"
	case Embstr:
		return "embstr"
	case Raw:
		return "raw"
	case Listpack:
		return "listpack"
	case Intset:
		return "intset"
	case Quicklist:
		return "quicklist"
	case Hashtable:
		return "hashtable"
	case Skiplist:
		return "skiplist"
	case ListpackEx:
		return "listpackex"
	case StreamEncoding:
		return "stream"
	case SlicedArray:
		return "sliced-array"
	}
	return "unknown"
}

// Object is a value too large or too linked to be one compact byte string: a Go value behind a
// handle, whose elements a store may move to its arena. All calls happen
// under the lock of the stripe that owns the key, except those on a Clone.
type Object interface {
	Type() Type
	Encoding() Encoding
	// Len is the number of elements (LLEN, SCARD, ZCARD, HLEN, XLEN).
	Len() int
	// MemBytes is the memory held, for MEMORY USAGE and maxmemory. It must be O(1):
	// the store asks before and after every edit.
	MemBytes() int64
	// Clone returns an independent copy. Snapshots call it under the stripe's lock at
	// the first edit after a cut and read the copy on another goroutine, so large
	// objects should share chunks copy-on-write instead of copying them all. See Release.
	Clone() Object
}

// Foreseen are the two words behind the key of a call that will come, nil where it has fewer: a field, a member, a score
// and a member, or something else.
type Foreseen [2][]byte

// Warmer is an Object that can have the memory fetched which some calls will need, for all of them at a time, so that
// they need not wait for main memory one after the other. It changes nothing.
type Warmer interface {
	Warm(calls []Foreseen)
}

// WarmMost is how many calls Warm takes; it leaves the others alone.
const WarmMost = 64

// CompactLen is the number of elements of a compact collection.
func CompactLen(t Type, enc Encoding, payload []byte) int {
	return t.descriptor().compactLen(enc, payload)
}

// lowerASCII maps each byte to its lower case. Two lookups are faster than two range tests. Immutable.
var lowerASCII = func() (table [256]byte) {
	for c := range table {
		table[c] = byte(c)
	}
	copy(table['A':], table['a':'z'+1])
	return table
}()

// EqualFold reports whether a and b are equal if the case of ASCII letters is ignored.
func EqualFold(a []byte, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for i, c := range a {
		if lowerASCII[c] != lowerASCII[b[i]] {
			return false
		}
	}
	return true
}
