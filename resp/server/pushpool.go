package server

import (
	"math/bits"
	"sync"
	"unsafe"
)

// pushPool recycles the buffers in which publishers collect a connection's pushes. It holds the powers of two above
// keptInput, up to chunkBytes. The garbage collector frees unused buffers. Any goroutine.
type pushPool struct {
	bySize [4]sync.Pool // of *byte; the capacity is 2*keptInput << index
}

// pool returns the pool for buffers of the given capacity, or nil.
func (p *pushPool) pool(size int) *sync.Pool {
	if size <= keptInput || size > chunkBytes || size&(size-1) != 0 {
		return nil
	}
	return &p.bySize[bits.Len(uint(size/keptInput))-2]
}

// grow returns the contents of buf in a buffer with room for need bytes. If that size is not pooled, it returns buf.
func (p *pushPool) grow(buf []byte, need int) []byte {
	size := 1 << bits.Len(uint(need-1))
	pool := p.pool(size)
	if pool == nil {
		return buf
	}
	var grown []byte
	if first, ok := pool.Get().(*byte); ok {
		grown = append(unsafe.Slice(first, size)[:0], buf...)
	} else {
		grown = append(make([]byte, 0, size), buf...)
	}
	p.put(buf)
	return grown
}

// put takes a buffer that is no longer used.
func (p *pushPool) put(buf []byte) {
	if pool := p.pool(cap(buf)); pool != nil {
		pool.Put(unsafe.SliceData(buf)) // a slice would be allocated to fit the interface
	}
}
