package value

import (
	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/sextantdb/sextant/store/value/internal/stream"
)

// Blocks gives the store access to the memory of o. It returns nil for an Object that is implemented outside this package.
func Blocks(o Object) pool.Collection {
	switch o := o.(type) {
	case *table:
		return o
	case *LargeList:
		return o.l
	case *LargeZSet:
		return o.s
	case *StreamLog:
		return o.Stream
	}
	return nil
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
	switch o := o.(type) {
	case *table:
		t := *o
		t.setDir(t.bits)
		return &t
	case *LargeZSet:
		return &LargeZSet{o.s.Repack()}
	case *StreamLog:
		return &StreamLog{stream.Repack(o.Stream)}
	}
	return o // a large list has kilobytes of elements per header
}
