package vm

import (
	"strings"
	"unsafe"
)

// Bounds of the scratch memory. Whatever does not fit is allocated on the Go heap.
const (
	scratchStrings   = 512
	scratchStringLen = 128
	scratchTextBytes = 4 << 10
	scratchFuncs     = 128
	scratchCells     = 192
	scratchUpvalues  = 512
)

// scratch holds objects of one run, and is reused by the next, which keeps them in the CPU cache and spares the garbage collector.
//
// An object here stays in memory until the run ends. It is therefore limited to short strings, which refer to nothing else, and to
// the top-level variables and functions of a script, which the meter counts for the whole run.
type scratch struct {
	on       bool
	strings  []Str
	text     []byte // append-only and never reused, so a Go string may outlive the run
	funcs    []Func
	cells    []cell
	upvalues []*cell

	formatted [scratchStringLen]byte // string.format builds a short result here
}

// UseScratch lets the next run allocate from memory that Clean reuses. No Value of that run may be used after Clean, so the run
// must be unable to modify the globals and the tables in them.
func (vm *VM) UseScratch() {
	s := &vm.scratch
	if s.strings == nil {
		s.strings, s.funcs = make([]Str, 0, scratchStrings), make([]Func, 0, scratchFuncs)
		s.cells, s.upvalues = make([]cell, 0, scratchCells), make([]*cell, 0, scratchUpvalues)
	}
	s.on = true
}

func (s *scratch) release() {
	clear(s.strings)
	clear(s.funcs)
	clear(s.cells)
	clear(s.upvalues)
	s.on, s.strings, s.funcs, s.cells, s.upvalues = false, s.strings[:0], s.funcs[:0], s.cells[:0], s.upvalues[:0]
}

// take extends a slab by n elements and returns them. REQUIRES: it has room.
func take[T Str | Func | cell | *cell | byte](slab *[]T, n int) []T {
	from := len(*slab)
	*slab = (*slab)[:from+n]
	return (*slab)[from : from+n : from+n]
}

// fits reports whether there is room for count strings of at most length bytes.
func (s *scratch) fits(count, length int) bool {
	return s.on && length <= scratchStringLen && count <= cap(s.strings)-len(s.strings)
}

// newString returns a string of n bytes that the caller must write to text. It returns nil if the string belongs on the heap.
func (s *scratch) newString(n int) (str *Str, text []byte) {
	if !s.fits(1, n) {
		return nil, nil
	}
	if n > cap(s.text)-len(s.text) {
		s.text = make([]byte, 0, scratchTextBytes)
	}
	str, text = &take(&s.strings, 1)[0], take(&s.text, n)
	str.kind, str.s = KindString, unsafe.String(unsafe.SliceData(text), n)
	return str, text
}

// CloneString makes a string with a copy of s, and charges it.
func (vm *VM) CloneString(s string) Value {
	vm.meter.charge(strBytes + int64(len(s)))
	if str, text := vm.scratch.newString(len(s)); str != nil {
		copy(text, s)
		return strValue(str)
	}
	return String(strings.Clone(s))
}

// CloneBytes is CloneString for bytes.
func (vm *VM) CloneBytes(b []byte) Value {
	return vm.CloneString(unsafe.String(unsafe.SliceData(b), len(b)))
}

// newTopCell is newCell for a top-level variable of a script.
func newTopCell(f *frame, v Value) Value {
	vm := f.th.vm
	if !vm.scratch.on || len(vm.scratch.cells) == cap(vm.scratch.cells) {
		return newCell(f, v)
	}
	vm.meter.charge(cellBytes)
	c := &take(&vm.scratch.cells, 1)[0]
	c.kind, c.v = kindCell, v
	return Value{p: cellPointer(c)}
}

// newFunc returns a zero Func with room for its upvalues. top says that a top-level statement of a script declares it.
func (s *scratch) newFunc(upvalues int, top bool) *Func {
	if top && s.on && len(s.funcs) < cap(s.funcs) && upvalues <= cap(s.upvalues)-len(s.upvalues) {
		f := &take(&s.funcs, 1)[0]
		f.upvals = take(&s.upvalues, upvalues)
		return f
	}
	return &Func{upvals: make([]*cell, upvalues)}
}
