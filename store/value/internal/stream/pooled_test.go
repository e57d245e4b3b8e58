package stream

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

// Streams are edited, compacted in small steps, cloned, copied, repacked and freed on a pool that overwrites freed blocks.
func TestModelInAPool(t *testing.T) {
	type pair struct {
		s *Stream
		m *model
	}
	for seed := range uint64(6) {
		r, limits := rand.New(rand.NewPCG(seed, 7)), &Limits{NodeEntries: 20}
		p := pool.New(arena.NewArena())
		p.Poison = true
		var v pool.Visitor
		free := func(s *Stream) {
			for cursor, more := uint64(0), true; more; more = cursor != 0 {
				v.Budget = 1 + r.IntN(3)
				cursor = v.Free(s, cursor)
			}
			require.Zero(t, s.owner.Bytes(), "each block is visited once")
		}
		cur := pair{New(), &model{groups: map[string]*modelGroup{}}}
		var clones []pair
		var cursor uint64
		for step := range 3000 {
			change(r, cur.s, cur.m, limits)
			if step%500 == 400 {
				deliverMany(r, cur.s, cur.m)
			}
			v.Budget = 1 + r.IntN(3)
			switch op := r.IntN(100); {
			case op < 2:
				clones = append(clones, pair{cur.s.Clone(), cur.m.clone()})
			case op < 5 && len(clones) > 0:
				clones[0].m.compare(t, clones[0].s, r)
				clones[0].s.owner.Release()
				clones = slices.Delete(clones, 0, 1)
			case step < 450: // it starts detached, as when it is loaded
			case step == 450:
				v.Attach(cur.s, p)
			case op == 5:
				copied := cur.s.Clone()
				v.Attach(copied, p)
				cur.m.compare(t, cur.s, r)
				free(cur.s)
				cur.s, cursor = copied, 0
			case op == 6 && cur.s.owner.Movable():
				cur.s = Repack(cur.s)
			default:
				cursor = v.Compact(cur.s, cursor)
			}
			cur.s.CheckMem()
		}
		cur.m.compare(t, cur.s, r)
		free(cur.s)
		for _, c := range clones {
			c.m.compare(t, c.s, r)
			c.s.owner.Release()
		}
		require.Zero(t, p.Stats().Blocks)
		require.Zero(t, p.TaggedBytes())
		p.Close()
	}
}

// deliverMany makes enough pending entries, in random order, for pages to split and join.
func deliverMany(r *rand.Rand, s *Stream, m *model) {
	for _, name := range slices.Sorted(maps.Keys(m.groups)) {
		g, want := s.EditGroup([]byte(name)), m.groups[name]
		o, _ := g.CreateConsumer([]byte("bulk"), 1)
		want.consumers["bulk"] = 1
		acks := r.IntN(10)
		for range 1500 {
			if id := (ID{Ms: 1 << 40, Seq: r.Uint64N(600)}); r.IntN(10) <= acks {
				g.Ack(id)
				delete(want.pending, id)
			} else {
				g.Put(Pending{id, 1, 2, o})
				want.pending[id] = modelPending{"bulk", 1, 2}
			}
		}
	}
}
