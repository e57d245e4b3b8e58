// Package jsondoc implements JSON documents: their memory layout, parsing and printing, paths, and edits. It knows nothing
// about keys or commands.
//
// A value is a tag byte followed by its content. A string or container of up to maxInline bytes holds its content inline, and
// an edit copies it. A larger one is a handle to a directory of chunks in the blocks of its Doc, and an edit copies one chunk.
// A document without large values is therefore one byte string, and so is a result of Doc.Flatten. This layout is never persisted.
package jsondoc

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
)

// MaxDepth is the deepest nesting of containers, which is also the most that Redis loads.
const MaxDepth = 127

const (
	maxShortString = 0x7f // a tag up to this is the length of the string that follows
	tagSmallInt    = 0x80 // plus an integer up to maxSmallInt
	maxSmallInt    = 0x3f
	tagInt         = 0xc0 // plus n-1 for a signed integer of n bytes
)

const (
	tagUint    = 0xc8 + iota // an integer above math.MaxInt64
	tagFloat                 // a float64
	tagFloat32               // stands for the shortest decimal that identifies the float32
	tagNull
	tagFalse
	tagTrue
	tagString // a 32-bit length, then the text
	tagArray  // a 16-bit length and a 16-bit count, then the entries
	tagObject // like tagArray; an entry is an inline string followed by a value

	tagLargeString // a handle
	tagLargeArray
	tagLargeObject
)

const (
	headerBytes = 5 // of tagString and all later tags
	maxInline   = 2048
)

// Kind is the type of a value. Kinds are bits, so that they can form sets.
type Kind uint8

// The kinds. The zero Node has kind 0.
const (
	Null Kind = 1 << iota
	Bool
	Integer
	Float
	String
	Array
	Object
)

// String returns the name that JSON.TYPE reports.
func (k Kind) String() string {
	return [...]string{"null", "boolean", "integer", "number", "string", "array", "object"}[bits.TrailingZeros8(uint8(k))]
}

// tagInfo has the kind of each tag and the size of its values, or 0 if the header states the size.
var tagInfo = func() (info [256]struct {
	kind Kind
	size uint8
}) {
	set := func(tag int, kind Kind, size int) { info[tag].kind, info[tag].size = kind, uint8(size) }
	for n := range maxShortString + 1 {
		set(n, String, 1+n)
	}
	for n := range maxSmallInt + 1 {
		set(tagSmallInt+n, Integer, 1)
	}
	for n := range 8 {
		set(tagInt+n, Integer, 2+n)
	}
	set(tagUint, Integer, 9)
	set(tagFloat, Float, 9)
	set(tagFloat32, Float, 5)
	set(tagNull, Null, 1)
	set(tagFalse, Bool, 1)
	set(tagTrue, Bool, 1)
	set(tagString, String, 0)
	set(tagArray, Array, 0)
	set(tagObject, Object, 0)
	set(tagLargeString, String, headerBytes)
	set(tagLargeArray, Array, headerBytes)
	set(tagLargeObject, Object, headerBytes)
	return info
}()

// valueSize returns the size of the value at the start of b.
func valueSize(b []byte) int {
	if n := tagInfo[b[0]].size; n != 0 {
		return int(n)
	}
	if b[0] == tagString {
		return headerBytes + int(binary.LittleEndian.Uint32(b[1:]))
	}
	return headerBytes + int(binary.LittleEndian.Uint16(b[1:]))
}

// entrySize returns the size of the array element or object member at the start of b.
func entrySize(b []byte, kind Kind) int {
	n := valueSize(b)
	if kind == Object {
		n += valueSize(b[n:])
	}
	return n
}

// inlineText returns the text and the size of the inline string at the start of b.
func inlineText(b []byte) (text []byte, size int) {
	if b[0] <= maxShortString {
		size = 1 + int(b[0])
		return b[1:size], size
	}
	size = headerBytes + int(binary.LittleEndian.Uint32(b[1:]))
	return b[headerBytes:size], size
}

func appendInlineText(dst, text []byte) []byte {
	if len(text) <= maxShortString {
		return append(append(dst, byte(len(text))), text...)
	}
	return append(binary.LittleEndian.AppendUint32(append(dst, tagString), uint32(len(text))), text...)
}

// findMember returns the offsets of a member and of its value in entries, or -1.
func findMember(entries, name []byte) (entry, value int) {
	for entry < len(entries) {
		text, n := inlineText(entries[entry:])
		value = entry + n
		if bytes.Equal(text, name) {
			return entry, value
		}
		entry = value + valueSize(entries[value:])
	}
	return -1, -1
}

// skipEntries returns the size of the first n entries.
func skipEntries(entries []byte, kind Kind, n int) (size int) {
	for range n {
		size += entrySize(entries[size:], kind)
	}
	return size
}

// Node is a read-only view of a value. An edit of its document invalidates it. The zero Node means that there is no value.
type Node struct {
	doc *Doc // may be nil if the value contains no handle
	b   []byte
}

// Packed returns the root of a document that is one byte string.
func Packed(payload []byte) Node { return Node{b: payload} }

// Kind returns the type of the value.
func (n Node) Kind() Kind {
	if len(n.b) == 0 {
		return 0
	}
	return tagInfo[n.b[0]].kind
}

func (n Node) isLarge() bool { return n.b[0] >= tagLargeString }

func (n Node) large() large {
	return large{n.doc, handle(binary.LittleEndian.Uint32(n.b[1:])), n.Kind()}
}

// selfContained reports whether n is known to contain no handle.
func (n Node) selfContained() bool { return n.doc == nil || n.doc.Packed() || n.b[0] < tagArray }

// Bool reports whether the value is true.
func (n Node) Bool() bool { return n.b[0] == tagTrue }

// Len returns the number of entries of a container, or the number of bytes of a string.
func (n Node) Len() int {
	switch {
	case n.isLarge():
		return int(n.large().directory().count)
	case n.Kind() == String:
		text, _ := inlineText(n.b)
		return len(text)
	}
	return int(binary.LittleEndian.Uint16(n.b[3:]))
}

// Segments yields the text of a string in pieces that end at character boundaries.
func (n Node) Segments(yield func([]byte) bool) {
	if !n.isLarge() {
		text, _ := inlineText(n.b)
		yield(text)
		return
	}
	for _, ref := range n.large().directory().refs() {
		if !yield(n.doc.chunk(ref.chunk).data()) {
			return
		}
	}
}

// Text returns the text of a string. It copies a large string.
func (n Node) Text() []byte {
	if !n.isLarge() {
		text, _ := inlineText(n.b)
		return text
	}
	text := make([]byte, 0, n.Len())
	for segment := range n.Segments {
		text = append(text, segment...)
	}
	return text
}

// Member returns a member of an object. The result is zero if there is none, or if n is not an object.
func (n Node) Member(name []byte) Node { return n.child(key{name: name, named: true}) }

// Element is Member for arrays.
func (n Node) Element(index int) Node { return n.child(key{index: index}) }

func (n Node) child(k key) Node {
	p, ok := n.locate(k)
	if !ok {
		return Node{}
	}
	return Node{n.doc, p.entries[p.value:p.end]}
}

// place is the position of an entry in the content of an inline container, or in a chunk.
type place struct {
	entries           []byte
	entry, value, end int // offsets in entries
	chunk             handle
	rank              int // of the chunk in the directory of an array
}

func (n Node) locate(k key) (p place, ok bool) {
	switch kind := n.Kind(); {
	case k.named && kind == Object:
		if n.isLarge() {
			return n.large().findMember(k.name)
		}
		p.entries = n.b[headerBytes:]
		p.entry, p.value = findMember(p.entries, k.name)
		if p.entry < 0 {
			return p, false
		}
	case !k.named && kind == Array && k.index >= 0 && k.index < n.Len():
		if n.isLarge() {
			return n.large().findElement(k.index), true
		}
		p.entries = n.b[headerBytes:]
		p.entry = skipEntries(p.entries, Array, k.index)
		p.value = p.entry
	default:
		return p, false
	}
	p.end = p.value + valueSize(p.entries[p.value:])
	return p, true
}

// Iterator visits the entries of a container in order.
type Iterator struct {
	// Name is the name of the current member. It is nil for arrays.
	Name  []byte
	Value Node

	entries []byte
	chunks  []chunkRef // those after entries
	object  bool
}

// Entries returns an iterator that starts at an index. It is empty for values other than containers.
func (n Node) Entries(from int) Iterator {
	kind := n.Kind()
	it := Iterator{Value: Node{doc: n.doc}, object: kind == Object}
	switch {
	case kind&(Array|Object) == 0 || from >= n.Len():
		return it
	case !n.isLarge():
		it.entries = n.b[headerBytes:]
	case kind == Array:
		p := n.large().findElement(from)
		it.entries, it.chunks, from = p.entries[p.entry:], n.large().directory().refs()[p.rank+1:], 0
	default:
		for it.chunks = n.large().directory().refs(); it.entries == nil; it.chunks = it.chunks[1:] {
			if c := n.doc.chunk(it.chunks[0].chunk); from < int(c.count) {
				it.entries = c.data()
			} else {
				from -= int(c.count)
			}
		}
	}
	it.entries = it.entries[skipEntries(it.entries, kind, from):]
	return it
}

// Next advances to the next entry and reports whether there is one.
func (it *Iterator) Next() bool {
	if len(it.entries) == 0 {
		if len(it.chunks) == 0 {
			return false
		}
		it.entries, it.chunks = it.Value.doc.chunk(it.chunks[0].chunk).data(), it.chunks[1:]
	}
	b := it.entries
	if it.object {
		var n int
		it.Name, n = inlineText(b)
		b = b[n:]
	}
	n := valueSize(b)
	it.Value.b, it.entries = b[:n], b[n:]
	return true
}

// DocumentBytes returns the memory of the document whose root is n, in constant time.
func (n Node) DocumentBytes() int64 {
	if n.doc == nil {
		return int64(len(n.b))
	}
	return int64(len(n.b)) + n.doc.owner.Bytes()
}

// MemBytes returns the memory of the value. It visits all large values in it.
func (n Node) MemBytes() int64 {
	total := int64(len(n.b))
	n.eachBlock(func(h handle) { total += n.doc.blocks[h].Size() })
	return total
}

// eachBlock visits the blocks of the value. visit may free the block.
func (n Node) eachBlock(visit func(handle)) {
	if n.selfContained() {
		return
	}
	for it := n.Entries(0); it.Next(); {
		it.Value.eachBlock(visit)
	}
	if n.isLarge() {
		n.large().eachBlock(visit)
	}
}

// Equal reports whether two values are the same, regardless of the order of members. An integer never equals a float.
func (n Node) Equal(other Node) bool {
	unlimited := int64(math.MaxInt64)
	return equal(n, other, &unlimited)
}

// equal subtracts its work from budget.
func equal(a, b Node, budget *int64) bool {
	*budget--
	switch kind := a.Kind(); {
	case kind != b.Kind():
		return false
	case kind == Float:
		return a.Float() == b.Float()
	case kind&(String|Array|Object) == 0:
		return bytes.Equal(a.b, b.b)
	case a.Len() != b.Len():
		return false
	case kind == String:
		*budget -= int64(a.Len() / bytesPerStep)
		return bytes.Equal(a.Text(), b.Text())
	}
	for x, y := a.Entries(0), b.Entries(0); x.Next() && y.Next(); {
		other := y.Value
		if !bytes.Equal(x.Name, y.Name) {
			other = b.Member(x.Name)
		}
		if !equal(x.Value, other, budget) {
			return false
		}
	}
	return true
}
