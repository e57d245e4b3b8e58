//go:build !portable

package hnsw

import (
	"unsafe"

	"golang.org/x/sys/cpu"

	"github.com/sextantdb/sextant/store/internal/pool"
)

//go:generate go -C ../../../scripts/vectorgen run ./dot -out ../../store/internal/hnsw/kernels_amd64.s -stubs ../../store/internal/hnsw/kernels_amd64.go -pkg hnsw

var hasAVX2 = cpu.X86.HasAVX2

func dotFloat(a, b []byte) float32 {
	if hasAVX2 {
		return dotFloatAVX2(&a[0], &b[:len(a)][0], len(a))
	}
	return dotFloatPortable(a, b)
}

func dotInt8(a, b []byte) int32 {
	if hasAVX2 {
		return dotInt8AVX2(&a[0], &b[:len(a)][0], len(a))
	}
	return dotInt8Portable(a, b)
}

func prefetch(b []byte) { prefetchLines(&b[0], len(b)) }

// prefetchBlock requests the start of b without reading its length.
func prefetchBlock(b *pool.Block) { prefetchLines((*byte)(unsafe.Pointer(b)), 128) }
