package rdb

import (
	"fmt"
)

// moduleReader reads the tagged items of a module value. After an error its methods return zero values, so a codec can read
// several items and check err once. It must do so before it allocates or loops by a value that it has read.
type moduleReader struct {
	d   *Decoder
	err error
}

func (r *moduleReader) expect(tag uint64) bool {
	if r.err != nil {
		return false
	}
	at := r.d.Offset()
	var got uint64
	got, r.err = r.d.Len()
	if r.err == nil && got != tag {
		r.err = r.d.Corrupt(at, "a module value has an item of type %d instead of %d", got, tag)
	}
	return r.err == nil
}

// uint also reads signed integers, which Redis writes with the same tag.
func (r *moduleReader) uint() (n uint64) {
	if r.expect(moduleUnsigned) {
		n, r.err = r.d.Len()
	}
	return n
}

func (r *moduleReader) double() (f float64) {
	if r.expect(moduleDouble) {
		f, r.err = r.d.Double()
	}
	return f
}

// string returns bytes that are valid until the next item is read.
func (r *moduleReader) string() (s []byte) {
	if r.expect(moduleString) {
		s, r.err = r.d.String()
	}
	return s
}

func unsupportedModuleVersion(at int64, name string, version int) error {
	return &UnsupportedError{Offset: at, Reason: fmt.Sprintf("version %d of module type '%s' is not supported", version, name)}
}

func (e *Encoder) moduleUint(n uint64) {
	e.Len(moduleUnsigned)
	e.Len(n)
}

func (e *Encoder) moduleDouble(f float64) {
	e.Len(moduleDouble)
	e.Double(f)
}

func (e *Encoder) moduleString(s []byte) {
	e.Len(moduleString)
	e.String(s)
}

// beginModuleString starts an uncompressed string of n bytes, which the caller writes with Raw.
func (e *Encoder) beginModuleString(n int) {
	e.Len(moduleString)
	e.Len(uint64(n))
}
