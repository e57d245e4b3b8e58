package vm

// Fast paths for tables that are used as arrays.

// element returns the place of key in the array part, or nil.
func (t *Table) element(key Value) *Value {
	if i := int(key.num()); key.isNumber() && uint(i-1) < uint(len(t.arr)) && float64(i) == key.num() {
		return &t.arr[i-1]
	}
	return nil
}

// spareUpTo is the array size up to which doubleArray allocates for the next doubling too.
const spareUpTo = 64

// doubleArray is rehash for the key that follows a full array whose size is zero or a power of two. It reports whether that
// is the case. REQUIRES: t has no nodes.
func (t *Table) doubleArray(key Value) bool {
	n := len(t.arr)
	if key != Int(n+1) || n&(n-1) != 0 || n >= 1<<maxArray {
		return false
	}
	for _, v := range t.arr {
		if v.IsNil() {
			return false
		}
	}
	size := max(2*n, 1)
	if size > cap(t.arr) {
		room := size
		if size <= spareUpTo {
			room *= 2
		}
		t.setArray(room)
	}
	t.arr = t.arr[:size]
	return true
}

// eachIndex is "for … in ipairs(t)" without a call per element.
func (f *frame) eachIndex(t *Table, vars *loopVariables, body []stmtFn, line int32) signal {
	vm := f.th.vm
	for i := 1; ; i++ {
		v := t.GetInt(i)
		if v.IsNil() {
			return sigNext
		}
		vm.ticks--
		if vm.ticks < 0 {
			f.line = line
			vm.tick()
		}
		vars.set(f, Int(i), v)
		if sig := runBlock(f, body); sig == sigBreak {
			return sigNext
		} else if sig != sigNext {
			return sig
		}
	}
}
