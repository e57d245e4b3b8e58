package jsondoc

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// key selects an entry of a container.
type key struct {
	name  []byte
	index int
	named bool
}

// Location identifies a value by the keys that lead to it from the root, so it survives edits elsewhere. In byte order,
// a container precedes its contents, and array elements are in order.
type Location []byte

const (
	namedKeyFlag = 1 << 31
	keyBytes     = 4 // an index, or namedKeyFlag plus the length of the name that follows
)

func (l Location) with(k key) Location {
	if k.named {
		return append(binary.BigEndian.AppendUint32(l, namedKeyFlag|uint32(len(k.name))), k.name...)
	}
	return binary.BigEndian.AppendUint32(l, uint32(k.index))
}

func (l Location) cut() (first key, rest Location) {
	n := int(binary.BigEndian.Uint32(l) &^ namedKeyFlag)
	if l[0]&0x80 == 0 {
		return key{index: n}, l[keyBytes:]
	}
	return key{name: l[keyBytes : keyBytes+n], named: true}, l[keyBytes+n:]
}

// cutLast splits off the last key. The root has the zero key.
func (l Location) cutLast() (parent Location, last key) {
	for rest := l; len(rest) > 0; {
		parent = l[:len(l)-len(rest)]
		last, rest = rest.cut()
	}
	return parent, last
}

// Depth returns the number of containers around the value.
func (l Location) Depth() (depth int) {
	for ; len(l) > 0; depth++ {
		_, l = l.cut()
	}
	return depth
}

// InArray reports whether the value is an element of an array.
func (l Location) InArray() bool {
	_, last := l.cutLast()
	return len(l) > 0 && !last.named
}

// Path returns a JSONPath that selects only this value, or nil if it would be too long.
func (l Location) Path() []byte {
	path := []byte("$")
	for len(l) > 0 {
		var k key
		k, l = l.cut()
		if k.named {
			path = AppendName(path, k.name)
		} else {
			path = fmt.Appendf(path, "[%d]", k.index)
		}
	}
	if len(path) > MaxPathBytes {
		return nil
	}
	return path
}

// Contains reports whether other is l or lies within it.
func (l Location) Contains(other Location) bool { return bytes.HasPrefix(other, l) }

// At returns the value at a location below n, or the zero Node.
func (n Node) At(l Location) Node {
	for len(l) > 0 {
		var k key
		k, l = l.cut()
		n = n.child(k)
	}
	return n
}
