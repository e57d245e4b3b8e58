package stream

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPendingWalkMatchesANewWalkAfterChanges(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		g := New().CreateGroup([]byte("g"), ID{}, 0)
		a, _ := g.CreateConsumer([]byte("a"), 0)
		b, _ := g.CreateConsumer([]byte("b"), 0)
		owners := []Owner{a, b, NoOwner}
		change := func() {
			if id := (ID{1, r.Uint64N(600)}); r.IntN(4) == 0 {
				g.Ack(id)
			} else {
				g.Put(Pending{ID: id, Time: r.Int64N(100), Owner: owners[r.IntN(5)/4]})
			}
		}
		for range 800 {
			change()
		}
		owner, from := owners[r.IntN(3)], ID{1, r.Uint64N(300)}
		for it := g.Walk(from, owner); ; from, _ = it.ID.Next() {
			fresh := g.Walk(from, owner)
			more := fresh.Next()
			require.Equal(t, more, it.Next())
			if !more {
				break
			}
			require.Equal(t, fresh.Pending, it.Pending)
			for range r.IntN(4) / 3 * 5 {
				change()
			}
		}
	}
}
