package suggest

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

// model is a dictionary by text.
type model map[string]Entry

type match struct {
	text, payload string
	score         float32
}

func keyOf(text []byte) []byte {
	key, _ := appendFolded(nil, text)
	return key
}

func (m model) sorted() []Entry {
	keys := map[string]string{}
	for text, e := range m {
		keys[text] = string(keyOf(e.Text))
	}
	return slices.SortedFunc(maps.Values(m), func(a, b Entry) int {
		return cmp.Or(cmp.Compare(keys[string(a.Text)], keys[string(b.Text)]), bytes.Compare(a.Text, b.Text))
	})
}

// editsToPrefix returns the least edit distance between prefix and any start of key.
func editsToPrefix(prefix, key []rune) int {
	row := make([]int, len(prefix)+1)
	for i := range row {
		row[i] = i
	}
	least := len(prefix)
	for _, r := range key {
		diagonal := row[0]
		row[0]++
		for i, p := range prefix {
			replace := diagonal
			if p != r {
				replace++
			}
			diagonal, row[i+1] = row[i+1], min(replace, row[i+1]+1, row[i]+1)
		}
		least = min(least, row[len(prefix)])
	}
	return least
}

func scan(sorted []Entry, q Query) (matches []match) {
	prefix := keyOf(q.Prefix)
	for _, e := range sorted {
		edits := editsToPrefix(bytes.Runes(prefix), bytes.Runes(keyOf(e.Text)))
		if edits > 1 || edits == 1 && !q.Fuzzy {
			continue
		}
		score := e.Weight
		if bytes.Equal(e.Text, prefix) {
			score = 1 << 31
		}
		score = float32(float64(score) * math.Exp(float64(-2*edits)))
		score = float32(float64(score) / math.Sqrt(1+math.Abs(float64(utf8.RuneCount(e.Text)-len(q.Prefix)))))
		matches = append(matches, match{string(e.Text), string(e.Payload), score})
	}
	slices.SortStableFunc(matches, func(a, b match) int { return cmp.Compare(b.score, a.score) })
	return matches[:min(len(matches), q.Max)]
}

func finish(s *Search) (matches []match) {
	defer s.Close()
	for !s.Step() {
	}
	for i := range s.Len() {
		e, score := s.Match(i)
		matches = append(matches, match{string(e.Text), string(e.Payload), score})
	}
	return matches
}

// checkTree returns the height of n, and adds up the nodes and the blocks below it.
func checkTree(t *testing.T, n *node, nodes *int, blockBytes *int64) (height int) {
	require.False(t, n.oversized())
	if n.isLeaf() {
		if n.count > 0 {
			*blockBytes += n.block.Size()
		}
		return 0
	}
	for i := range n.children {
		require.Positive(t, n.children[i].count)
		below := checkTree(t, &n.children[i], nodes, blockBytes)
		require.True(t, i == 0 || below == height-1, "leaves at different depths")
		height = below + 1
		*nodes++
	}
	return height
}

func check(t *testing.T, d *Dictionary, m model) (sorted []Entry) {
	sorted = m.sorted()
	require.Equal(t, len(sorted), d.Len())
	require.True(t, slices.EqualFunc(sorted, slices.Collect(d.From(0)), func(a, b Entry) bool {
		return bytes.Equal(a.Text, b.Text) && bytes.Equal(a.Payload, b.Payload) && a.Weight == b.Weight
	}))
	var nodes int
	var blockBytes int64
	checkTree(t, &d.root, &nodes, &blockBytes)
	require.Equal(t, nodes, d.nodes)
	require.Equal(t, blockBytes, d.owner.Bytes())
	return sorted
}

var letters = []string{"a", "a", "a", "b", "b", "A", "c", "d", "é", "É", "è", "語", "😀", "\xff", "aaaaaaaa"}

func randomText(r *rand.Rand, least, most int) (text []byte) {
	for range least + r.IntN(most-least+1) {
		text = append(text, letters[r.IntN(len(letters))]...)
	}
	return text
}

var weightKinds = map[string]func(*rand.Rand) float32{
	"equal":    func(*rand.Rand) float32 { return 1 },
	"few":      func(r *rand.Rand) float32 { return float32(r.IntN(5) - 1) },
	"uniform":  func(r *rand.Rand) float32 { return r.Float32() },
	"negative": func(r *rand.Rand) float32 { return -r.Float32() },
	"tiny":     func(r *rand.Rand) float32 { return float32(r.IntN(20)-10) * math.SmallestNonzeroFloat32 },
	"any": func(r *rand.Rand) float32 {
		return float32(math.Ldexp(r.Float64()-0.5, r.IntN(290)-150)) // includes infinities
	},
}

func (m model) put(t *testing.T, d *Dictionary, e Entry, increment bool) {
	err := d.Put(e, increment)
	old := m[string(e.Text)]
	if increment {
		e.Weight += old.Weight
	}
	if len(e.Payload) == 0 {
		e.Payload = old.Payload
	}
	require.Equal(t, math.IsNaN(float64(e.Weight)), err != nil)
	if err == nil {
		m[string(e.Text)] = e
	}
}

func (m model) remove(t *testing.T, d *Dictionary, text []byte) {
	_, want := m[string(text)]
	rank, found := d.Find(text)
	require.Equal(t, want, found)
	if found {
		d.Remove(rank)
		delete(m, string(text))
	}
}

func TestRandomOperationsMatchAModel(t *testing.T) {
	for seed, kind := range slices.Sorted(maps.Keys(weightKinds)) {
		t.Run(kind, func(t *testing.T) {
			r, blocks := rand.New(rand.NewPCG(uint64(seed), 1)), pool.New(arena.NewArena())
			blocks.Poison = true
			defer blocks.Close()
			d, m := new(Dictionary), model{}
			randomQuery := func() Query {
				return Query{Prefix: randomText(r, 0, 4), Fuzzy: r.IntN(2) == 0, Max: []int{1, 5, 40, math.MaxInt}[r.IntN(4)]}
			}
			var sorted []Entry
			for round := range 12 {
				clone, cloned := d.Clone(), maps.Clone(m)
				q := randomQuery()
				detached, want := d.Search(q), scan(sorted, q)
				require.True(t, detached.Detach())

				for range 500 {
					if growing := round < 6; !growing || r.IntN(8) == 0 {
						m.remove(t, d, randomText(r, 1, 3))
						if len(sorted) > 0 {
							m.remove(t, d, sorted[r.IntN(len(sorted))].Text)
						}
						continue
					}
					payload := bytes.Repeat([]byte{byte(r.Uint32())}, []int{0, 0, 3, r.IntN(1 << r.IntN(15))}[r.IntN(4)])
					m.put(t, d, Entry{randomText(r, 1, 7), payload, weightKinds[kind](r)}, kind != "equal" && r.IntN(2) == 0)
				}
				if round == 1 {
					(&pool.Visitor{Budget: 10}).Attach(d, blocks)
				}
				for cursor, more := uint64(0), round > 1; more; more = cursor != 0 {
					cursor = (&pool.Visitor{Budget: 10}).Compact(d, cursor)
				}

				require.Equal(t, want, finish(detached), "a detached search for %+v", q)
				cloned.put(t, clone, Entry{Text: randomText(r, 1, 3)}, false)
				check(t, clone, cloned)
				clone.owner.Release()
				sorted = check(t, d, m)
				for range 20 {
					q := randomQuery()
					require.Equal(t, scan(sorted, q), finish(d.Search(q)), "%q %+v", q.Prefix, q)
				}
			}
			for _, i := range r.Perm(len(sorted)) {
				m.remove(t, d, sorted[i].Text)
			}
			check(t, d, m)
			require.Empty(t, finish(d.Search(Query{Prefix: []byte("a"), Fuzzy: true, Max: 1})))
			require.Zero(t, blocks.Stats().Block)
		})
	}
}

func TestTextsAreFoldedAndLimited(t *testing.T) {
	require.Equal(t, "éσσisk\ufffd語", string(keyOf([]byte("ÉΣςİẞK\xff語"))))
	for text, want := range map[string]string{
		"": "", "\x00a": "", "a\x00b": "a",
		strings.Repeat("é", 255): strings.Repeat("é", 255), strings.Repeat("a", 256): "", strings.Repeat("語", 171): "",
	} {
		got, ok := Storable([]byte(text))
		require.Equal(t, want != "", ok, "%q", text)
		require.True(t, !ok || want == string(got), "%q", text)
	}
}

// phrase returns one to three random words.
func phrase(r *rand.Rand) (text []byte) {
	for words := 1 + r.IntN(3); words > 0; words-- {
		for range 4 + r.IntN(6) {
			text = append(text, 'a'+byte(r.IntN(26)))
		}
		text = append(text, ' ')
	}
	return text[:len(text)-1]
}

func TestAShortPrefixReadsFewEntries(t *testing.T) {
	for name, entry := range map[string]func(r *rand.Rand, i int) Entry{
		"equal scores": func(_ *rand.Rand, i int) Entry { return Entry{Text: fmt.Appendf(nil, "p%06d", i), Weight: 1} },
		"random weights": func(r *rand.Rand, _ int) Entry {
			return Entry{Text: append([]byte("p"), phrase(r)...), Weight: r.Float32()}
		},
		"heavy entries are long": func(_ *rand.Rand, i int) Entry {
			return Entry{Text: fmt.Appendf(nil, "p%06d%s", i, strings.Repeat("x", i%2*40)), Weight: float32(1 + i%2)}
		},
	} {
		r, d := rand.New(rand.NewPCG(1, 2)), new(Dictionary)
		for i := range 50_000 {
			require.NoError(t, d.Put(entry(r, i), false))
		}
		s := d.Search(Query{Prefix: []byte("p"), Max: 5})
		require.True(t, s.Step(), name)
		require.Equal(t, 5, s.Len(), name)
		require.Less(t, s.work, 700, name)
		s.Close()
	}
}
