package dictionary

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func letters(r *rand.Rand, n int) []byte {
	text := make([]byte, n)
	for i := range text {
		text[i] = "etaoinshrdlucmfwyp "[r.IntN(19)]
	}
	return text
}

// shape describes the values of one kind: fields with a fixed name and a variable content.
type shape struct {
	values, fields, nameBytes int
	sharedFields              int // have the same names in all kinds
	phrases                   int // contents are drawn from this many; 0 for numbers
}

func (s shape) generate(r *rand.Rand) (values [][]byte) {
	var names, phrases [][]byte
	for shared := rand.New(rand.NewPCG(0, 0)); len(names) < s.sharedFields; {
		names = append(names, letters(shared, s.nameBytes))
	}
	for len(names) < s.fields {
		names = append(names, letters(r, s.nameBytes))
	}
	for range s.phrases {
		phrases = append(phrases, letters(r, 8+r.IntN(30)))
	}
	for range s.values {
		var text []byte
		for _, name := range names {
			text = fmt.Appendf(text, `<field name="%s">`, name)
			if phrases == nil {
				text = fmt.Append(text, r.IntN(100_000))
			} else {
				text = append(text, phrases[r.IntN(1+r.IntN(len(phrases)))]...)
			}
		}
		values = append(values, text)
	}
	return values
}

type mixture struct {
	name  string
	kinds int
	shape func(*rand.Rand) shape
}

var mixtures = []mixture{
	{"pages", 20, func(*rand.Rand) shape { return shape{values: 500, fields: 30, nameBytes: 80} }},
	{"many kinds", 400, func(*rand.Rand) shape { return shape{values: 150, fields: 8, nameBytes: 30} }},
	{"short values", 100, func(*rand.Rand) shape { return shape{values: 500, fields: 2, nameBytes: 20} }},
	{"common envelope", 40, func(*rand.Rand) shape { return shape{values: 500, fields: 20, nameBytes: 40, sharedFields: 16} }},
	{"phrases", 15, func(*rand.Rand) shape { return shape{values: 2000, fields: 12, nameBytes: 10, phrases: 200} }},
	{"random shapes", 60, func(r *rand.Rand) shape {
		fields := 3 + r.IntN(1<<r.IntN(8))
		return shape{30 << r.IntN(7), fields, 8 + r.IntN(60), r.IntN(2) * r.IntN(fields), r.IntN(2) * r.IntN(300)}
	}},
}

// generate returns the values of one kind after those of another, and the same values in random order.
func (m mixture) generate(seed uint64) (grouped, shuffled [][]byte) {
	r := rand.New(rand.NewPCG(seed, 1))
	for range m.kinds {
		grouped = append(grouped, m.shape(r).generate(r)...)
	}
	shuffled = slices.Clone(grouped)
	r.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
	return grouped, shuffled
}

// keyspace holds the compressed values of numbered keys.
type keyspace struct {
	*Codec
	buf  Buffer
	data map[int][]byte
}

func newKeyspace() *keyspace {
	k := &keyspace{Codec: New(), data: map[int][]byte{}}
	k.SetEnabled(true)
	return k
}

// set returns the stored length.
func (k *keyspace) set(key int, text []byte) int {
	old := k.data[key]
	k.data[key] = slices.Clone(k.Compress(&k.buf, fmt.Append(nil, key), text))
	if old != nil {
		k.Release(old)
	}
	if k.data[key] == nil {
		return len(text)
	}
	return len(k.data[key])
}

// fill writes the keys from 0, and returns about the memory that a store would use.
func (k *keyspace) fill(values [][]byte) (total float64) {
	const keyBytes = 40
	for key, text := range values {
		total += float64(keyBytes + k.set(key, text))
		if key%1000 == 0 {
			k.Drain(0)
		}
	}
	return total + float64(k.Bytes())
}

func TestMemoryDoesNotDependOnTheOrderOfWrites(t *testing.T) {
	for seed, m := range mixtures {
		t.Run(m.name, func(t *testing.T) {
			grouped, shuffled := m.generate(uint64(seed))
			original := newKeyspace()
			fresh, loaded := original.fill(grouped), newKeyspace().fill(shuffled)
			require.Less(t, max(loaded/fresh, fresh/loaded), 1.1)
			_, saved, _ := original.Usage()
			require.Greater(t, saved, int64(len(slices.Concat(grouped...))/2))
			require.Less(t, loaded/original.fill(grouped), 1.1, "against values that were rewritten with trained dictionaries")
		})
	}
}
