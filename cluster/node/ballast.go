package node

import (
	"os"
	"runtime/metrics"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ballastBytes is the size of a block in Go's heap that nobody ever touches, so that it takes no memory. The collector runs when
// the heap has doubled, and ours is small, because keys and values lie outside of it: without the ballast a few megabytes of
// buffers set it off, and each run takes a core from event loops for some milliseconds. With it, garbage may reach that size.
const ballastBytes = 12 << 20

// ballast makes the block when first called: one serves all nodes of a process.
var ballast = sync.OnceValue(func() []byte {
	b := make([]byte, ballastBytes)
	// The runtime clears a block that overlaps memory it has used before, which makes all of it resident.
	page := os.Getpagesize()
	skip := int(-uintptr(unsafe.Pointer(&b[0])) & uintptr(page-1))
	_ = unix.Madvise(b[skip:][:ballastBytes-page], unix.MADV_DONTNEED) // on failure it only stays resident
	return b
})

// goHeap is what Go's heap and stacks take, in bytes.
func goHeap() int64 {
	unused := int64(len(ballast())) // before the look at the heap: the first call makes it
	// Unlike runtime.ReadMemStats, this does not stop the world.
	samples := [...]metrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/unused:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"},
	}
	metrics.Read(samples[:])
	return int64(samples[0].Value.Uint64()+samples[1].Value.Uint64()+samples[2].Value.Uint64()) - unused
}
