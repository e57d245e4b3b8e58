package txn

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func enter(q *Queue, exclusive bool, slots ...slot.Slot) *Ticket {
	t := &Ticket{Lock: Lock{Slots: slots, Exclusive: exclusive}, First: slots, Admit: func(bool) {}}
	q.Enter(t)
	return t
}

func TestQueueAdmitsInOrderOfArrival(t *testing.T) {
	var q Queue
	var all []*Ticket
	r := rand.New(rand.NewPCG(1, 2))
	for step := 0; step < 2000 || len(all) > 0; step++ {
		if step < 2000 && (len(all) == 0 || r.IntN(5) < 3) {
			all = append(all, enter(&q, r.IntN(2) == 0, slot.Slot(r.IntN(4)), slot.Slot(4+r.IntN(4))))
		} else {
			i := r.IntN(len(all))
			q.Leave(all[i])
			all = slices.Delete(all, i, i+1)
		}
		var ahead [8]int
		for _, ticket := range all {
			a, b := ticket.First[0], ticket.First[1]
			if due := max(ahead[a], ahead[b]) < ticket.depth(); due != ticket.admitted {
				t.Fatalf("step %d: admitted is %v with %d and %d ahead", step, ticket.admitted, ahead[a], ahead[b])
			}
			ahead[a]++
			ahead[b]++
		}
	}
	require.Zero(t, q.Waiting())
	require.Equal(t, make([][]*Ticket, 8), q.bySlot[:8])
	require.True(t, q.admitted == lockTable{})
}

func TestBlockedTicketsDoNotDelayOtherSlots(t *testing.T) {
	var q Queue
	first, _, third := enter(&q, true, 1, 2), enter(&q, true, 1, 2), enter(&q, true, 1, 2)
	other := enter(&q, true, 2, 3)
	require.False(t, other.admitted)
	q.Blocked(first, 1)
	require.True(t, other.admitted)
	require.False(t, third.admitted)
	q.Leave(first)
	require.True(t, third.admitted)
}
