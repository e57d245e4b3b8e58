package value

import "github.com/sextantdb/sextant/store/value/internal/listpack"

// flatEntries bounds the members or fields of a table that Flatten converts, because a lookup in the result is linear.
const flatEntries = 64

// Compressible reports whether a store may compress a payload as a whole. The other types hold numbers that do not compress, and
// every lookup of a hash with field times reads those times.
func Compressible(t Type, enc Encoding) bool {
	return t.descriptor().compressible && enc != Int && enc != Intset && !enc.HasFieldTimes()
}

// Flattens reports whether o is a hash, set or JSON document that is small enough to try Flatten.
func Flattens(o Object) bool {
	if j, ok := o.(*LargeJSON); ok {
		return j.Doc.Flattens()
	}
	t, ok := o.(*table)
	return ok && t.n <= flatEntries && t.MemBytes() <= 4*packedTableBytes && t.firstTime() == 0
}

// Flatten returns the content of o as a payload, in dst if that has the capacity. A hash or set gets the encoding PackedTable, and a
// JSON document keeps its encoding. It reports false if the payload is too large. REQUIRES: Flattens(o).
func Flatten(dst []byte, o Object) (payload []byte, ok bool) {
	if j, ok := o.(*LargeJSON); ok {
		return j.Doc.Flatten(dst)
	}
	t, p := o.(*table), listpack.New(dst[:0])
	t.each(func(key, val []byte) bool {
		if p = p.Append(key); t.hasValues() {
			p = p.Append(val)
		}
		return true
	})
	return p, len(p) <= packedTableBytes
}
