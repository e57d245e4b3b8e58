package sorted

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

func BenchmarkSet(b *testing.B) {
	const n, memberBytes = 200_000, 12
	var names []byte
	for i := range n {
		names = fmt.Appendf(names, "%0*d", memberBytes, i)
	}
	member := func(i int) []byte { return names[i*memberBytes:][:memberBytes] }
	r, s, p := rand.New(rand.NewPCG(7, 8)), New(), pool.New(arena.NewArena())
	defer p.Close()
	(&pool.Visitor{Budget: math.MaxInt}).Attach(s, p)
	for i := range n {
		s.Put(member(i), float64(i*7919%100003)/7)
	}
	small := [2]*Set{New(), New()}
	for i := range 2000 {
		small[0].Put(member(i), float64(i))
		small[1].Put(member(2*i), float64(i))
	}
	var it Iter
	for _, c := range []struct {
		name string
		run  func(i int)
	}{
		{"find", func(i int) { s.Find(member(i)) }},
		{"rank", func(i int) {
			place, _ := s.Find(member(i))
			s.Rank(place)
		}},
		{"range of 100", func(i int) {
			it.Seek(s, i/2)
			for range 100 {
				it.Member()
				it.Score()
				it.Step(false)
			}
		}},
		{"scan 100", func(i int) { s.Scan(uint64(i)<<14, 100, func([]byte, float64) {}) }},
		{"find in 2000", func(i int) { small[0].Find(member(i % 4000)) }},
		{"common of 2000", func(int) { small[0].EachCommon(small[1], func([]byte) bool { return true }) }},
		{"increment", func(i int) {
			place, score := s.Find(member(i))
			s.PutAt(place, member(i), score+1.5)
		}},
		{"new score", func(i int) { s.Put(member(i), r.Float64()*14000) }},
		{"remove and add", func(i int) {
			remove(s, member(i))
			s.Put(member(i), r.Float64()*14000)
		}},
		{"build 1000", func(int) {
			builder := NewBuilder(1000)
			for i := range 1000 {
				builder.Append(member(i), float64(i))
			}
			builder.Finish()
		}},
	} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				c.run(r.IntN(n))
			}
		})
	}
}
