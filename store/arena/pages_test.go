package arena

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
)

func TestReleaseDiscardsOnlyWholeFreeSystemPages(t *testing.T) {
	for _, size := range []int{4 << 10, 16 << 10, 64 << 10} {
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			memory := func(addr uintptr, n int) []byte { return unsafe.Slice((*byte)(pointer(addr)), n) }
			a := NewArena()
			defer a.Close()
			a.systemPage = size
			a.discard = func(addr uintptr, n int) {
				require.Zero(t, addr%uintptr(size), "the kernel rejects an unaligned address")
				clear(memory(addr, (n+size-1)/size*size)) // and it rounds the length up
			}
			type run struct {
				addr  uintptr
				pages int
			}
			var live []run
			free := func(i int) {
				r := live[i]
				require.Equal(t, r.pages*pageSize, bytes.Count(memory(r.addr, r.pages*pageSize), []byte{1}))
				a.release(r.addr, r.pages)
				live = append(live[:i], live[i+1:]...)
			}
			rnd := rand.New(rand.NewPCG(uint64(size), 0))
			ones := bytes.Repeat([]byte{1}, 40*pageSize)
			for range 2000 {
				if len(live) > rnd.IntN(300) {
					free(rnd.IntN(len(live)))
					a.Release(rnd.Int64N(256 << 10))
					continue
				}
				r := run{pages: 1 + rnd.IntN(40)}
				r.addr, _ = a.allocSpan(r.pages)
				copy(memory(r.addr, r.pages*pageSize), ones)
				live = append(live, r)
			}
			for len(live) > 0 {
				free(0)
				a.Release(math.MaxInt64)
			}
			for _, c := range a.chunks {
				require.Zero(t, bytes.Count(memory(c.addr, chunkSize), []byte{1}), "free pages stayed resident")
			}
		})
	}
}
