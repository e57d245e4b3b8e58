package keyset

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

type entry struct {
	db   int
	name string
}

func (e *entry) Key() (int, string) { return e.db, e.name }

func TestSetAgainstMap(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, names := range []int{1, 3, 200} {
		var s Set[*entry]
		model := map[entry]*entry{}
		for range 20_000 {
			key := entry{r.IntN(3), strconv.Itoa(r.IntN(names))}
			e := model[key]
			require.True(t, e == s.Get(key.db, key.name) && e == s.GetBytes(key.db, []byte(key.name)) && len(model) == s.Len())
			if e == nil {
				model[key] = &key
				s.Add(&key)
			} else {
				delete(model, key)
				s.Delete(e)
			}
		}
		require.ElementsMatch(t, slices.Collect(maps.Values(model)), slices.Collect(s.All()))
		for _, e := range model {
			s.Delete(e)
		}
		require.Len(t, s.slots, minSlots)
	}
}

func TestLookupDoesNotAllocate(t *testing.T) {
	var s Set[*entry]
	name := make([]byte, 100)
	s.Add(&entry{0, string(name)})
	require.Zero(t, testing.AllocsPerRun(10, func() { s.GetBytes(0, name) }))
}
