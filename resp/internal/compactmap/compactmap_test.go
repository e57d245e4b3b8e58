package compactmap_test

import (
	"maps"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/internal/compactmap"
)

func TestAgainstBuiltInMap(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var m compactmap.Map[int, int]
	model := map[int]int{}
	for phase := range 20 {
		for i := range 2000 {
			if key := r.IntN(1000); (r.IntN(10) == 0) == (phase%2 == 0) {
				m.Delete(key)
				delete(model, key)
			} else {
				m.Put(key, i)
				model[key] = i
			}
		}
		require.Equal(t, model, maps.Collect(m.All()))
	}
}

func TestDeletingReturnsMemory(t *testing.T) {
	heap := func() int {
		var s runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&s)
		return int(s.HeapAlloc)
	}
	var m compactmap.Map[int, int]
	empty := heap()
	for i := range 100_000 {
		m.Put(i, i)
	}
	full := heap()
	for key := range m.All() {
		if key >= 1000 {
			m.Delete(key)
		}
	}
	require.Less(t, heap()-empty, (full-empty)/10)
	require.Equal(t, 1000, m.Len())
}
