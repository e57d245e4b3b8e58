package ft

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSortedSetAgreesWithAMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	set, model := pairSet{}, map[pair]bool{}
	for range 300 {
		add, first := random.IntN(2) == 0, random.IntN(3000)
		items, changes := make([]pair, 1<<random.IntN(12)), 0
		for i := range items {
			items[i] = pair{key: strconv.Itoa(1000 + first + random.IntN(1+len(items)/2))}
			if model[items[i]] != add {
				model[items[i]], changes = add, changes+1
			}
		}
		maps.DeleteFunc(model, func(_ pair, has bool) bool { return !has })
		before, want := slices.Collect(set.all()), slices.SortedFunc(maps.Keys(model), pair.compare)

		next, changed := set.edit(items, add)
		require.Len(t, changed, changes)
		require.True(t, slices.Equal(want, slices.Collect(next.all())))
		require.True(t, slices.Equal(before, slices.Collect(set.all())), "the old set is unchanged")
		require.Equal(t, changes == 0, set.equal(next))
		rebuilt, _ := pairSet{}.edit(want, true)
		require.True(t, rebuilt.equal(next))
		set = next
	}
}
