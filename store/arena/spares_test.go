package arena

import (
	"math"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
)

func TestFreedMappingsAreReusedWithinABound(t *testing.T) {
	a := NewArena()
	defer a.Close()
	a.SetReserve(maxSpareBytes)
	r := rand.New(rand.NewPCG(1, 0))
	var live []mapping
	used, reused := 0, 0
	for i := range 500 {
		if len(live) > r.IntN(6) {
			m := live[0]
			require.Equal(t, m.size, *(*int)(unsafe.Add(pointer(m.addr), m.size-8)), "step %d", i)
			a.release(m.addr, m.size/pageSize)
			live, used = live[1:], used-m.size
		} else {
			pages := spanMax/pageSize + 1 + r.IntN(1<<r.IntN(14))
			addr, warm := a.allocSpan(pages)
			if warm {
				reused++
			}
			m := mapping{addr, pages * pageSize}
			*(*int)(unsafe.Add(pointer(addr), m.size-8)) = m.size
			live, used = append(live, m), used+m.size
		}
		require.EqualValues(t, used, a.Mapped()-a.Free())
		require.LessOrEqual(t, a.Dirty(), int64(maxSpareBytes))
	}
	require.Greater(t, reused, 50)
	dirty := a.Dirty()
	require.Equal(t, dirty, a.Release(math.MaxInt64))
	require.EqualValues(t, used, a.Mapped())
}
