package sorted

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// model is the specification: a map and a sort.
type model map[string]float64

// pair has the bits of a score, so that a comparison tells -0 from 0.
type pair struct {
	member string
	bits   uint64
}

func (p pair) score() float64 { return math.Float64frombits(p.bits) }

func (m model) put(member string, score float64) {
	if old, ok := m[member]; !ok || old != score {
		m[member] = score
	}
}

func (m model) sorted() (all []pair) {
	for member, score := range m {
		all = append(all, pair{member, math.Float64bits(score)})
	}
	slices.SortFunc(all, func(a, b pair) int {
		return cmp.Or(cmp.Compare(a.score(), b.score()), strings.Compare(a.member, b.member))
	})
	return all
}

func contents(s *Set, back bool) (all []pair) {
	if s.Len() == 0 {
		return nil
	}
	var it Iter
	it.Seek(s, (s.Len()-1)&mask(back))
	for ok := true; ok; ok = it.Step(back) {
		all = append(all, pair{string(it.Member()), math.Float64bits(it.Score())})
	}
	if back {
		slices.Reverse(all)
	}
	return all
}

func remove(s *Set, member []byte) bool {
	p, _ := s.Find(member)
	if p.Found {
		s.RemoveAt(p)
	}
	return p.Found
}

// check compares every way of reading s with the model, and verifies the structure.
func check(t *testing.T, s *Set, m model) {
	t.Helper()
	want := m.sorted()
	require.Equal(t, len(want), s.Len())
	require.True(t, slices.Equal(want, contents(s, false)), "forwards")
	require.True(t, slices.Equal(want, contents(s, true)), "backwards")
	below := 0
	for rank, w := range want {
		if want[below].score() != w.score() {
			below = rank
		}
		p, score := s.Find([]byte(w.member))
		var it Iter
		it.Seek(s, rank)
		if !p.Found || s.Rank(p) != rank || math.Float64bits(score) != w.bits || s.CountBelow(score) != below || string(it.Member()) != w.member {
			t.Fatalf("rank %d, member %q: %+v, score %v", rank, w.member, p, score)
		}
	}
	scanned, visits := model{}, 0
	for cursor := uint64(0); ; {
		cursor = s.Scan(cursor, 7, func(member []byte, score float64) {
			scanned[string(member)] = score
			visits++
		})
		if cursor == 0 {
			break
		}
	}
	require.Equal(t, len(want), visits)
	require.True(t, slices.Equal(want, scanned.sorted()), "scan")
	checkStructure(t, s)
}

func checkStructure(t *testing.T, s *Set) {
	t.Helper()
	var (
		want   []entry
		nodes  int
		blocks int64
		visit  func(id uint32, level uint8)
	)
	visit = func(id uint32, level uint8) {
		nodes++
		blocks += s.nodes.get(id).block.Size()
		if level > 0 {
			in := s.inner(id)
			for slot, c := range in.children[:in.n] {
				if n := s.nodes.get(c.id); n.parent != id || int(n.slot) != slot || c.count == 0 || c != s.describe(c.id, level-1) {
					t.Fatalf("child %d of node %d is %+v, %+v", slot, id, c, n)
				}
				visit(c.id, level-1)
			}
			return
		}
		l := s.leaf(id)
		require.LessOrEqual(t, l.usedBytes(), l.block.Len())
		for row, h := range s.hashRows(nil, l, 0, int(l.n)) {
			want = append(want, newEntry(h, id))
			if l.isLong(row) {
				nodes++
				blocks += s.nodes.get(longID(l.record(row))).block.Size()
			}
		}
	}
	visit(s.root, s.height)

	var got []entry
	for h := uint64(0); h < 1<<32; h = s.segmentOf(uint32(h)).end() {
		g := s.segmentOf(uint32(h))
		got = g.appendEntries(got)
		blocks += g.block.Size()
	}
	require.True(t, slices.IsSortedFunc(got, func(a, b entry) int { return cmp.Compare(a.hash(), b.hash()) }))
	slices.Sort(got)
	slices.Sort(want)
	require.True(t, slices.Equal(want, got), "the index has one entry for each member")

	capacity := 0
	for _, p := range s.nodes.pages {
		nodes -= int(p.live)
		capacity += cap(p.nodes)
	}
	require.Zero(t, nodes, "every node is reachable")
	require.Equal(t, capacity, s.nodes.capacity)
	require.Equal(t, blocks, s.owner.Bytes())
}
