package server

import (
	"os"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/resp"
)

const (
	pooledOut    = 64 << 10                    // largest buffer in outputPool
	pooledOuts   = 256                         // buffers in outputPool
	keptOuts     = 4                           // of them, how many an idle loop keeps
	pooledLarge  = 512 << 10                   // largest buffer in largePool: a turn's output plus one reply
	pooledLarges = 64                          // buffers in largePool
	pooledHuge   = 32 << 20                    // bytes in hugePool
	chunkCap     = resp.ChunkBytes + pooledOut // capacity of a new buffer for a long reply
	trimInterval = int64(time.Second)          // a buffer is freed after one to two intervals without use
	maxDoubled   = 2 << 20                     // input from this size grows by an eighth at a time
	keptInput    = 4 << 10                     // largest input buffer that an idle connection keeps
)

// bufferPools holds a loop's free buffers by size. Owned by the loop.
type bufferPools struct {
	trimmedAt   int64 // Loop.Mono at the last trim
	outputPool  [][]byte
	outputBytes int // total capacity of outputPool
	outputIdle  int // minimum length of outputPool since the last trim
	largePool   [][]byte
	largeIdle   int      // minimum length of largePool since the last trim
	hugePool    [][]byte // input buffers above pooledLarge
	hugeBytes   int      // total capacity of hugePool
	hugeIdle    int      // minimum length of hugePool since the last trim
}

// acquireOutput gives c an output buffer: a large one if its last output was large.
func (l *Loop) acquireOutput(c *Conn) {
	c.share.served, c.share.uncounted = true, true
	if c.Out.Cap() > 0 {
		return
	}
	if c.muchOut && len(l.largePool) > 0 {
		c.Out.Swap(l.takeLarge())
		return
	}
	if n := len(l.outputPool); n > 0 {
		c.Out.Swap(l.outputPool[n-1])
		l.outputBytes -= cap(l.outputPool[n-1])
		l.outputIdle = min(l.outputIdle, n-1)
		l.outputPool[n-1] = nil
		l.outputPool = l.outputPool[:n-1]
		return
	}
	c.Out.Swap(make([]byte, 0, 1024))
}

// releaseOutput returns c's output buffer to the pool once everything is sent.
func (l *Loop) releaseOutput(c *Conn) {
	buf := c.Out.Swap(nil)
	c.muchOut = len(buf) > pooledOut/2
	switch {
	case cap(buf) > pooledOut:
		l.recycle(buf)
	case cap(buf) > 0 && len(l.outputPool) < pooledOuts && l.hasRoomForSmall(buf):
		l.outputPool = append(l.outputPool, buf[:0])
		l.outputBytes += cap(buf)
	}
	c.outSent = 0
}

// newChunk returns the next buffer for a long reply.
func (l *Loop) newChunk() []byte {
	if len(l.largePool) > 0 {
		return l.takeLarge()
	}
	return make([]byte, 0, chunkCap)
}

// takeLarge removes a buffer from largePool, which must not be empty.
func (l *Loop) takeLarge() []byte {
	last := len(l.largePool) - 1
	buf := l.largePool[last]
	l.largePool[last] = nil
	l.largePool = l.largePool[:last]
	l.largeIdle = min(l.largeIdle, last)
	l.unpool(buf)
	return buf
}

// recycle pools buf if it is large or huge and its pool has room.
func (l *Loop) recycle(buf []byte) {
	if cap(buf) > pooledOut && cap(buf) <= pooledLarge && len(l.largePool) < pooledLarges && l.reservePool(buf) {
		l.largePool = append(l.largePool, buf[:0])
	}
	if cap(buf) > pooledLarge && l.hugeBytes+cap(buf) <= pooledHuge && l.reservePool(buf) {
		l.hugePool = append(l.hugePool, buf[:0])
		l.hugeBytes += cap(buf)
	} else if cap(buf) >= maxDoubled && l.srv.budget.Contended() {
		releasePages(buf[:cap(buf)])
	}
}

// releasePages returns the memory of an unused buffer to the system without waiting for the garbage collector.
func releasePages(buf []byte) {
	page := os.Getpagesize()
	buf = buf[-uintptr(unsafe.Pointer(&buf[0]))&uintptr(page-1):]
	_ = unix.Madvise(buf[:len(buf)/page*page], unix.MADV_DONTNEED) // on failure it only stays resident
}

// Half of Settings.PoolMemory is divided among the loops' small buffers, which every request uses. The loops share the other
// half for larger ones.

func (l *Loop) hasRoomForSmall(buf []byte) bool {
	limit := l.srv.settings.Load().PoolMemory
	return limit == 0 || int64(l.outputBytes+cap(buf))*2*int64(len(l.srv.loops)) <= limit
}

// reservePool counts a large or huge buffer as pooled, or reports that there is no room.
func (l *Loop) reservePool(buf []byte) bool {
	limit := l.srv.settings.Load().PoolMemory
	if total := l.srv.largePooled.Add(int64(cap(buf))); limit > 0 && total > limit/2 {
		l.unpool(buf)
		return false
	}
	return true
}

func (l *Loop) unpool(buf []byte) { l.srv.largePooled.Add(-int64(cap(buf))) }

// PoolBytes is the memory of the free buffers that the loops keep for reuse. Any goroutine.
func (s *Server) PoolBytes() int64 {
	n := s.largePooled.Load()
	for _, l := range s.loops {
		n += l.smallPooled.Load()
	}
	return n
}

// trimPools frees the buffers that were not used since the last trim, apart from a few small ones.
func (l *Loop) trimPools() {
	if l.Mono-l.trimmedAt < trimInterval {
		l.smallPooled.Store(int64(l.outputBytes))
		return
	}
	l.trimmedAt = l.Mono
	unused := max(l.outputIdle-keptOuts, 0)
	for _, buf := range l.outputPool[:unused] {
		l.outputBytes -= cap(buf)
	}
	l.outputPool = slices.Delete(l.outputPool, 0, unused)
	l.outputIdle = len(l.outputPool)
	l.smallPooled.Store(int64(l.outputBytes))
	for _, buf := range l.largePool[:l.largeIdle] {
		l.unpool(buf)
	}
	l.largePool = slices.Delete(l.largePool, 0, l.largeIdle)
	l.largeIdle = len(l.largePool)
	for _, buf := range l.hugePool[:l.hugeIdle] {
		l.hugeBytes -= cap(buf)
		l.unpool(buf)
	}
	l.hugePool = slices.Delete(l.hugePool, 0, l.hugeIdle)
	l.hugeIdle = len(l.hugePool)
}

// growInput makes room after in for another read. It reaches the announced size need in a few steps, so that each byte is
// copied about once, but allocates at most a small multiple of what the client has sent.
func (l *Loop) growInput(in []byte, need int) []byte {
	if hasRoom(in, need) {
		return in
	}
	grown := l.copyInput(in, need)
	l.recycle(in)
	return grown
}

func hasRoom(in []byte, need int) bool {
	return cap(in)-len(in) >= maxCarry || cap(in) >= need && cap(in) > len(in)
}

// copyInput copies in to a buffer of the next size.
func (l *Loop) copyInput(in []byte, need int) []byte {
	want := max(len(in)+readSize, 2*len(in))
	// A request of short arguments keeps doubling while that is cheap, because its size is unknown and each step leaves garbage.
	if short := need <= len(in)+maxCarry && len(in) < maxDoubled; need > len(in) && !short {
		want = min(max(need, len(in)+len(in)/8), 4*want) // capacity counts toward maxmemory-clients
	}
	for i, buf := range slices.Backward(l.largePool) {
		if cap(buf) >= want && cap(buf) <= 2*want {
			l.largePool = append(slices.Delete(l.largePool, i, i+1), buf)
			return append(l.takeLarge(), in...)
		}
	}
	for i, buf := range l.hugePool {
		if have := cap(buf); have >= want && have <= 2*want || have >= need && have <= 2*need {
			l.hugePool = slices.Delete(l.hugePool, i, i+1)
			l.hugeBytes -= have
			l.unpool(buf)
			l.hugeIdle = min(l.hugeIdle, len(l.hugePool))
			return append(buf, in...)
		}
	}
	return append(make([]byte, 0, want), in...)
}
