package value

import "github.com/sextantdb/sextant/store/internal/pool"

// Blocks gives the store access to the memory of o. It returns nil for an Object that is implemented outside this package.
func Blocks(o Object) pool.Collection {
	if o == nil {
		return nil
	}
	return o.Type().descriptor().blocks(o)
}

// Release ends the life of a clone, so that memory which only it still uses is freed at once. Without Release, the memory is
// freed after the collector finds the clone unreachable. Either way, bytes read from a clone must not outlive it.
func Release(clone Object) {
	if c := Blocks(clone); c != nil {
		c.Owner().Release()
	}
}

// repackMaxBytes is the size above which an object's parts on the Go heap are too small a share to be worth moving.
const repackMaxBytes = 128 << 10

// Repack lets the store defragment the Go heap: it reallocates the parts of a small object that live there. The result
// replaces o, which must not be used again.
func Repack(o Object) Object {
	if c := Blocks(o); c == nil || o.MemBytes() > repackMaxBytes || !c.Owner().Movable() {
		return o
	}
	return o.Type().descriptor().repack(o)
}
