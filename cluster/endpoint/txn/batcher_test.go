package txn

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/slot"
)

func writer(id, bytes int, slots ...slot.Slot) Member[int] {
	u := new(Unit)
	for _, s := range slots {
		u.Ops = append(u.Ops, Op{Call: Call{Argv: [][]byte{[]byte("MSET"), make([]byte, bytes)}}, Slot: s, Write: true, Joins: true})
	}
	u.Checks = u.Ops
	return Member[int]{Request: id, Unit: u}
}

func TestBatcherStartsEachRequestOnceWithItsClass(t *testing.T) {
	var b Batcher[int]
	var running []*Batch[int]
	const requests = 5000
	r, started, largest := rand.New(rand.NewPCG(1, 2)), make([]int, requests), 0
	for id := 0; id < requests || len(running) > 0; {
		if id < requests && (len(running) == 0 || r.IntN(5) > 0) {
			m := writer(id, 1, slot.Slot(r.IntN(4)), slot.Slot(r.IntN(9)))
			m.Class.DB = id % 2
			if batch := b.Add(m); batch != nil {
				running = append(running, batch)
			}
			id++
			continue
		}
		i := r.IntN(len(running))
		batch := running[i]
		running = append(slices.Delete(running, i, i+1), b.Release(batch, OK)...)
		require.Empty(t, b.Release(batch, OK))
		var ids []int
		for _, m := range batch.Members {
			require.Equal(t, batch.Members[0].Class, m.Class)
			started[m.Request]++
			ids = append(ids, m.Request)
		}
		require.IsIncreasing(t, ids)
		largest = max(largest, len(ids))
	}
	require.Equal(t, slices.Repeat([]int{1}, requests), started)
	require.Greater(t, largest, 5)
	require.Zero(t, b.Waiting())
	require.Empty(t, b.queues)
}

func TestBatchesAreBounded(t *testing.T) {
	for size, m := range map[int]Member[int]{
		maxBatchMembers:      writer(0, 1, 0),
		maxBatchOps / 100:    writer(0, 1, make([]slot.Slot, 100)...),
		maxBatchBytes / 8192: writer(0, 8192-len("MSET"), 0),
	} {
		var b Batcher[int]
		first := b.Add(m)
		require.NotNil(t, b.Add(m))
		for range 200 {
			require.Nil(t, b.Add(m))
		}
		require.NotNil(t, b.Add(writer(0, 1, 7)), "another slot")
		require.Len(t, b.Release(first, 0)[0].Members, size)
	}
}

func TestRefusalSuspendsBatching(t *testing.T) {
	var b Batcher[int]
	m := writer(0, 1, 5)
	first := b.Add(m)
	for range 3 {
		b.Add(m)
	}
	b.Release(b.Release(first, 0)[0], Failed)
	for range 1 + refusalBackoff {
		require.NotNil(t, b.Add(m))
	}
	require.Nil(t, b.Add(m))
}

func TestChecksOfDifferentMembersDoNotJoin(t *testing.T) {
	var p part
	for _, check := range Merge([]Member[int]{writer(0, 1, 1, 2), writer(1, 1, 1, 3)}).Checks {
		p.addCheck(check)
	}
	require.Len(t, p.lock.Checks, 2)
}

func TestASplitMemberReturnsToItsPlace(t *testing.T) {
	var q Queue
	enter := func(arrival uint64, slots ...slot.Slot) *Ticket {
		ticket := &Ticket{Lock: Lock{Slots: slots, Exclusive: true}, First: slots, Arrival: arrival, Admit: func(bool) {}}
		q.Enter(ticket)
		return ticket
	}
	enter(0, 1, 2)
	other, place := enter(0, 2), q.Arrive()
	later := enter(0, 1, 2)
	member := enter(place, 1)
	require.True(t, member.admitted)
	q.Leave(other)
	require.False(t, later.admitted)
	q.Leave(member)
	require.True(t, later.admitted)
}
