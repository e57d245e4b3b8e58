package prefixmap

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

type entry string

func (e *entry) Key() (int, string) { return 0, string(*e) }

func TestAgainstAModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	word := func() string { return strconv.FormatInt(1+rng.Int64N(40), 2)[1:] }
	var m Map[*entry]
	model := map[string]bool{}
	for range 5000 {
		if w := word(); !model[w] {
			m.Add(new(entry(w)))
			model[w] = true
		} else {
			m.Delete(m.Get(w))
			delete(model, w)
		}
		name := word()
		var want, got []string
		for n := range len(name) + 1 {
			if model[name[:n]] {
				want = append(want, name[:n])
			}
		}
		for v := range m.Matching([]byte(name)) {
			got = append(got, string(*v))
		}
		require.Equal(t, want, got)
		require.Len(t, model, m.Len())
	}
}
