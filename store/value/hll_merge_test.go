package value

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSparseMergeAgreesWithEachRun(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		h := NewHLL(nil)
		for range r.IntN(300) {
			h.Raise(r.IntN(2<<r.IntN(hllIndexBits)), uint8(1+r.IntN(hllValueMax)), 1<<20)
		}
		switch at := hllHeader + r.IntN(len(h.b)-hllHeader); r.IntN(4) {
		case 0:
			h.b[at] = byte(r.Uint32())
		case 1:
			h.b = h.b[:at]
		}
		var want, got HLLRegisters
		whole := h.eachRun(func(first int, run hllRun) {
			for i := range run.n {
				want[first+i] = run.value
			}
		})
		require.Equal(t, whole, h.MergeInto(&got))
		require.True(t, !whole || want == got)
	}
}
