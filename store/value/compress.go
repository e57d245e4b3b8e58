package value

import "github.com/sextantdb/sextant/store/value/internal/listpack"

// flatEntries bounds the members or fields of a table that Flatten converts, because a lookup in the result is linear.
const flatEntries = 64

// Compressible reports whether a store may compress a payload as a whole. The other types hold numbers that do not compress.
func Compressible(t Type, enc Encoding) bool {
	return t.descriptor().compressible && enc != Int && enc != Intset
}

// Flattens reports whether o is a hash, set or JSON document that is small enough to try Flatten.
func Flattens(o Object) bool {
	if j, ok := o.(*LargeJSON); ok {
		return j.Doc.Flattens()
	}
	t, ok := o.(*table)
	return ok && t.n <= flatEntries && t.MemBytes() <= 4*packedTableBytes
}

// Flatten returns the content of o as a payload, in dst if that has the capacity. It reports false if the payload is too large.
// REQUIRES: Flattens(o).
func Flatten(dst []byte, o Object) (enc Encoding, payload []byte, ok bool) {
	if j, isJSON := o.(*LargeJSON); isJSON {
		payload, ok = j.Doc.Flatten(dst)
		return j.Encoding(), payload, ok
	}
	t := o.(*table)
	e := HashEdit{HashView: HashView{p: listpack.New(dst[:0]), timed: true, bare: !t.hasValues()}}
	if t.firstTime() != 0 {
		size := len(e.p) // without the times, so that gaining or losing them does not change the result
		t.eachTimed(func(field, val []byte, at int64) bool {
			e.insert(field, val, at)
			size += listpack.EntryBytes(field)
			if t.hasValues() {
				size += listpack.EntryBytes(val)
			}
			return true
		})
		return PackedTableEx, e.p, size <= packedTableBytes
	}
	t.each(func(key, val []byte) bool {
		e.p = e.p.Append(key)
		if t.hasValues() {
			e.p = e.p.Append(val)
		}
		return true
	})
	return PackedTable, e.p, len(e.p) <= packedTableBytes
}
