package budget

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	mb        = 1 << 20
	maxMemory = 640 * mb
	fullLimit = 20 * mb
)

type node struct {
	*Budget
	data, retained int64
}

func fullNode() *node {
	n := &node{data: maxMemory}
	n.Budget = New(Inputs{
		MaxMemory: func() int64 { return maxMemory }, Used: func() int64 { return n.data + n.Counted(maxMemory) },
		Retained: func() int64 { return n.retained }, Queries: func() int64 { return 0 },
	})
	return n
}

func (n *node) reply(a *Account, bytes int64) {
	n.Charge(a, Usage{Working: bytes})
	n.SetLarge(a, bytes > 0)
}

func TestWorkingMemoryEvictsAFixedShare(t *testing.T) {
	n := fullNode()
	n.Charge(new(Account), Usage{State: mb, Working: 500 * mb})
	require.EqualValues(t, 11*mb, n.Counted(maxMemory))
	require.EqualValues(t, 490*mb, n.Uncounted(maxMemory))
	require.EqualValues(t, fullLimit, n.Limit())
	require.True(t, n.Exceeded())
	n.data = 100 * mb
	require.False(t, n.Exceeded(), "free memory is part of the budget")
}

func TestLentValuesCountOnceTheyAreReplaced(t *testing.T) {
	n, reader := fullNode(), new(Account)
	n.Charge(reader, Usage{Lent: 100 * mb})
	require.False(t, n.Exceeded() || n.Frees(reader))
	n.retained = 100 * mb
	require.True(t, n.Exceeded() && n.Frees(reader))
	n.SetLarge(reader, true)
	require.False(t, n.MustWait(new(Account)), "one reader delays no other client")
	n.Charge(reader, Usage{})
	require.False(t, n.Exceeded(), "a snapshot has its own limit")
}

func TestClientsTakeTheOverdraftInTurn(t *testing.T) {
	n := fullNode()
	var first, second, gone, third, fourth Account
	n.reply(&first, 100*mb)
	require.False(t, n.MustWait(&second), "one client delays no other")
	n.reply(&second, 100*mb)

	var woken []*Account
	for _, a := range []*Account{&gone, &third, &fourth} {
		require.True(t, n.MustWait(a))
		n.Wait(a, func() { woken = append(woken, a) })
	}
	n.Forget(&gone)
	n.Admit()
	require.Empty(t, woken)

	n.reply(&first, 0)
	require.True(t, n.MustWait(&first), "it must not overtake the queue")
	n.Admit()
	n.reply(&third, 0) // the end of a round before it resumes
	n.Admit()
	require.Len(t, woken, 1)
	require.False(t, n.MustWait(&third))
	n.reply(&third, 100*mb)
	n.Resumed()

	n.reply(&second, 0)
	n.Admit()
	require.Same(t, &fourth, woken[1])
	require.False(t, n.MustWait(&fourth))
}

func TestEvictionWaitsOnlyForListenersThatRead(t *testing.T) {
	n := fullNode()
	for _, step := range []struct {
		unsentKB, nowMs int64
		paused          bool
	}{
		{10_000, 0, false}, {11_000, 0, true}, {10_500, 100, true}, {9_000, 110, false}, // they catch up
		{11_000, 1000, true}, {11_000, 1050, false}, {13_000, 1060, false}, // they stall
		{14_000, 2000, true}, {13_900, 2200, true}, {13_800, 2250, false}, // they are slow
		{0, 3000, false}, {11_000, 3000, true},
	} {
		require.Equal(t, step.paused, n.ReviewNotices(step.unsentKB<<10, step.nowMs*1e6), "%+v", step)
	}
}

func TestSharedMessageCountsOnce(t *testing.T) {
	n, message := fullNode(), make([]byte, mb)
	for _, m := range []Message{n.Share(message), n.Share(message)} {
		require.EqualValues(t, mb, n.Used())
		m.Return()
	}
	require.Zero(t, n.Used())
}
