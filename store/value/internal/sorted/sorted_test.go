package sorted

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// twins returns members of which each has the same hash as its neighbor.
var twins = sync.OnceValue(func() (members []string) {
	seen := map[uint32]int{}
	for i := 0; len(members) < 12; i++ {
		h := hash(strconv.AppendInt(nil, int64(i), 36))
		if other, ok := seen[h]; ok {
			members = append(members, strconv.FormatInt(int64(other), 36), strconv.FormatInt(int64(i), 36))
		}
		seen[h] = i
	}
	return members
})

var memberKinds = []func(i int) string{
	func(i int) string { return "player:" + strconv.Itoa(i) },
	func(i int) string { return strconv.FormatUint(uint64(i)*0x9e3779b97f4a7c15, 16) },
	func(i int) string { return strings.Repeat("p", i%7*40) + strconv.Itoa(i) },
	func(i int) string { return strings.Repeat("q", inlineMax-4) + strconv.Itoa(i*i) }, // around inlineMax
	func(i int) string { return strings.Repeat("\xff", i%300) + strings.Repeat("\x00", i/300) },
	func(i int) string {
		if i%3 == 0 {
			return twins()[i/3%len(twins())]
		}
		return "m" + strconv.Itoa(i)
	},
}

var extremeScores = []float64{0, math.Copysign(0, -1), math.Inf(1), math.Inf(-1), 5e-324, -5e-324, math.MaxFloat64, -math.MaxFloat64, 1, -1}

// A scoreKind returns a score from the step of the test and the member's present score.
var scoreKinds = []func(r *rand.Rand, step int, old float64) float64{
	func(*rand.Rand, int, float64) float64 { return 0 },
	func(r *rand.Rand, _ int, _ float64) float64 { return float64(r.IntN(2000) - 1000) },
	func(r *rand.Rand, _ int, _ float64) float64 { return r.NormFloat64() },
	func(_ *rand.Rand, step int, _ float64) float64 { return float64(1767000000000 + step/3) },
	func(_ *rand.Rand, step int, _ float64) float64 { return -float64(step) / 4 },
	func(r *rand.Rand, _ int, old float64) float64 { return old + float64(r.IntN(9)-3)/2 },
	func(r *rand.Rand, _ int, _ float64) float64 { return extremeScores[r.IntN(len(extremeScores))] },
}

// workload makes the same random edits to a set and its model.
type workload struct {
	r       *rand.Rand
	members int
	member  func(i int) string
	score   func(r *rand.Rand, step int, old float64) float64
	step    int
}

func newWorkload(seed, members int) *workload {
	return &workload{
		r: rand.New(rand.NewPCG(uint64(seed), 1)), members: members,
		member: memberKinds[seed%len(memberKinds)], score: scoreKinds[seed%len(scoreKinds)],
	}
}

func (w *workload) edit(t *testing.T, s *Set, m model, steps, putPercent int) {
	for range steps {
		w.step++
		member := w.member(w.r.IntN(w.members))
		old, want := m[member]
		var got bool
		if w.r.IntN(100) < putPercent {
			score := w.score(w.r, w.step, old)
			got = s.Put([]byte(member), score)
			m.put(member, score)
		} else {
			got = remove(s, []byte(member))
			delete(m, member)
		}
		if got != want {
			t.Fatalf("step %d: found %q: %v", w.step, member, got)
		}
	}
}

func (w *workload) removeRange(s *Set, m model) {
	from := w.r.IntN(s.Len() + 1)
	to := from + w.r.IntN(s.Len()-from+1)
	for _, p := range m.sorted()[from:to] {
		delete(m, p.member)
	}
	s.RemoveRange(from, to)
}

// attach moves s to a pool that overwrites freed blocks. At the end, it frees s and checks that no block is left.
func attach(t *testing.T, s *Set) {
	p := pool.New(arena.NewArena())
	p.Poison = true
	v := pool.Visitor{Budget: math.MaxInt}
	v.Attach(s, p)
	t.Cleanup(func() {
		for cursor := uint64(0); ; {
			v.Budget = 5
			cursor = v.Free(s, cursor)
			if cursor == 0 {
				break
			}
		}
		assert.Zero(t, p.Stats().Blocks)
		p.Close()
	})
}

func TestAgainstModel(t *testing.T) {
	for seed := range len(memberKinds) * len(scoreKinds) {
		members := []int{10, 150, 1200, 400, 5000}[seed%5]
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			w, s, m := newWorkload(seed, members), New(), model{}
			attach(t, s)
			for _, putPercent := range []int{95, 10, 70} {
				w.edit(t, s, m, 2*members+200, putPercent)
				check(t, s, m)
			}
			for range 3 {
				w.removeRange(s, m)
				check(t, s, m)
			}
			s.RemoveRange(0, s.Len())
			clear(m)
			check(t, s, m)
			w.edit(t, s, m, 20, 100)
			check(t, s, m)
		})
	}
}

// Members of this length make small leaves, so the tree gets three levels of inner nodes.
func TestTallTreeGrowsAndShrinks(t *testing.T) {
	w, s, m := newWorkload(2, 20_000), New(), model{}
	w.member = func(i int) string { return strconv.Itoa(i) + strings.Repeat("x", 240) }
	w.edit(t, s, m, 30_000, 100)
	require.EqualValues(t, 3, s.height)
	check(t, s, m)
	for i := range 500 { // Warm changes nothing, so this only checks its bounds
		s.Warm([][]byte{[]byte(w.member(i)), []byte("missing")}, i%2 == 0)
	}
	full := s.Bytes()
	w.edit(t, s, m, 90_000, 0)
	check(t, s, m)
	assert.Less(t, s.height, uint8(3))
	assert.Less(t, s.Bytes(), full/40)
}

func TestClonesAreIndependent(t *testing.T) {
	for seed := range len(memberKinds) {
		w, s, m := newWorkload(seed, 1500), New(), model{}
		attach(t, s)
		clones := map[*Set]model{}
		for round := range 6 {
			w.edit(t, s, m, 700, 80)
			c := s.Clone()
			clones[c] = maps.Clone(m)
			w.removeRange(s, m)
			if round%2 == 0 { // COPY edits a clone, and a snapshot may clone that
				d, dm := c.Clone(), maps.Clone(clones[c])
				w.edit(t, d, dm, 500, 60)
				clones[d] = dm
			}
		}
		check(t, s, m)
		for c, cm := range clones {
			check(t, c, cm)
			c.Owner().Release()
		}
	}
}

// Another goroutine reads a clone while its origin changes. The race detector checks that they share no write.
func TestCloneIsReadBesideEdits(t *testing.T) {
	w, s, m := newWorkload(2, 5000), New(), model{}
	w.edit(t, s, m, 5000, 100)
	want, c := m.sorted(), s.Clone()
	got := make(chan []pair)
	go func() { got <- contents(c, false) }()
	w.edit(t, s, m, 10_000, 50)
	assert.Equal(t, want, <-got)
}

func TestBuilderAndLoader(t *testing.T) {
	for seed := range len(memberKinds) * len(scoreKinds) {
		w, m := newWorkload(seed, []int{1, leafMax, 700, 2500, 30}[seed%5]), model{}
		for i := range w.members {
			m.put(w.member(i), w.score(w.r, i, 0))
		}
		pairs := m.sorted()
		b := NewBuilder(seed % 2 * len(pairs))
		for _, p := range pairs {
			b.Append([]byte(p.member), p.score())
		}
		slices.Reverse(pairs)
		if tail := pairs[len(pairs)/2:]; seed%4 == 0 {
			w.r.Shuffle(len(tail), func(i, j int) { tail[i], tail[j] = tail[j], tail[i] })
		}
		loaded := New()
		l := NewLoader(loaded)
		for _, p := range pairs {
			require.True(t, l.Add([]byte(p.member), p.score()))
		}
		require.True(t, l.Finish())
		for _, s := range []*Set{b.Finish(), loaded} {
			edited := maps.Clone(m)
			check(t, s, edited)
			w.edit(t, s, edited, 300, 50)
			check(t, s, edited)
		}
	}
	check(t, NewBuilder(0).Finish(), model{})
}

func TestLoaderFindsDuplicates(t *testing.T) {
	const n = 3 * leafMax
	for _, member := range memberKinds[:4] {
		for _, at := range [][2]int{{0, 1}, {0, n - 1}, {5, leafMax + 5}, {n - 2, n - 1}} {
			for _, direction := range []int{-1, 1} {
				l, distinct := NewLoader(New()), true
				for i := range n {
					name := member(i)
					if i == at[1] {
						name = member(at[0])
					}
					distinct = l.Add([]byte(name), float64(direction*i))
				}
				assert.False(t, distinct && l.Finish(), "positions %v, direction %d", at, direction)
			}
		}
	}
}

func TestCountBefore(t *testing.T) {
	for _, member := range memberKinds {
		s, m := New(), model{}
		for i := 0; i < 4000; i += 2 {
			s.Put([]byte(member(i)), 1)
			m[member(i)] = 1
		}
		members := slices.Sorted(maps.Keys(m))
		for i := 0; i < 4000; i += 7 {
			for _, bound := range []string{member(i), member(i)[:len(member(i))/2]} {
				before, found := slices.BinarySearch(members, bound)
				require.Equal(t, before, s.CountBefore([]byte(bound), false))
				require.Equal(t, before-mask(found), s.CountBefore([]byte(bound), true))
			}
		}
	}
}

func TestEachCommon(t *testing.T) {
	for seed := range 2 * len(memberKinds) {
		w, a, b, am, bm := newWorkload(seed, 3000), New(), New(), model{}, model{}
		w.edit(t, a, am, 3000, 70)
		w.edit(t, b, bm, []int{30, 3000}[seed/len(memberKinds)], 70)
		var want []string
		for member := range am {
			if _, ok := bm[member]; ok {
				want = append(want, member)
			}
		}
		slices.Sort(want)
		for _, sets := range [][2]*Set{{a, b}, {b, a}} {
			var got []string
			sets[0].EachCommon(sets[1], func(member []byte) bool {
				got = append(got, string(member))
				return true
			})
			slices.Sort(got)
			require.Equal(t, want, got)
		}
	}
}

// A member that stays in the set during a whole scan is visited exactly once, while the index grows and shrinks.
func TestScanBesideEdits(t *testing.T) {
	s, stay := New(), slices.Clone(twins())
	for i := range 400 {
		stay = append(stay, "stays:"+strconv.Itoa(i))
	}
	for _, member := range stay {
		s.Put([]byte(member), 1)
	}
	seen := map[string]int{}
	for cursor, calls := uint64(0), 0; calls == 0 || cursor != 0; calls++ {
		visits := 0
		cursor = s.Scan(cursor, 10, func(member []byte, _ float64) {
			seen[string(member)]++
			visits++
		})
		require.LessOrEqual(t, visits, 12)
		for i := range 500 {
			if member := fmt.Appendf(nil, "passes:%d:%d", calls%20, i); calls%40 < 20 {
				s.Put(member, float64(i%3))
			} else {
				remove(s, member)
			}
		}
	}
	for _, member := range stay {
		require.Equal(t, 1, seen[member], member)
	}
}

func TestBytesPerMember(t *testing.T) {
	const n = 30_000
	for _, c := range []struct {
		name   string
		format string
		score  func(r *rand.Rand) float64
		most   float64
	}{
		{"16 bytes with a prefix, integer scores", "player:%09[1]d", func(r *rand.Rand) float64 { return float64(r.IntN(1e6)) }, 23},
		{"32 random bytes, fractional scores", "%016[2]x%016[2]x", (*rand.Rand).Float64, 52},
	} {
		r, s := rand.New(rand.NewPCG(7, 8)), New()
		member := func(i uint64) []byte { return fmt.Appendf(nil, c.format, i*7919%1e9, i*0x9e3779b97f4a7c15) }
		for i := range uint64(n) {
			s.Put(member(i), c.score(r))
		}
		assert.Less(t, float64(s.Bytes())/n, c.most, c.name)
		for i := range uint64(n) {
			require.True(t, remove(s, member(i)))
			s.Put(member(n+i), c.score(r))
		}
		assert.Less(t, float64(s.Bytes())/n, c.most*1.1, "%s, replaced", c.name)
	}
}

func TestMemoryFollowsRemovals(t *testing.T) {
	s := New()
	for i := range 100_000 {
		s.Put(strconv.AppendInt(nil, int64(i), 10), float64(i))
	}
	s.RemoveRange(0, s.Len()-100)
	assert.Less(t, s.Bytes(), int64(12<<10))
}
