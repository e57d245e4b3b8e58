package budget

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	mb        = 1 << 20
	maxMemory = 640 * mb
	share     = maxMemory / 4
	margin    = 10 * mb
)

type node struct {
	*Budget
	data, retained int64
	noEviction     bool
}

func fullNode() *node {
	n := &node{data: maxMemory}
	n.Budget = New(Inputs{
		MaxMemory: func() int64 { return maxMemory }, Used: n.used,
		Retained: func() int64 { return n.retained }, Queries: func() int64 { return 0 },
	})
	return n
}

func (n *node) used() int64 {
	if n.noEviction {
		return n.data + n.Counted(maxMemory)
	}
	return min(n.data+n.Counted(maxMemory), maxMemory)
}

func (n *node) reply(a *Account, bytes int64) {
	n.Charge(a, Usage{Working: bytes})
	n.SetActive(a, bytes > 0)
}

// exhaust gives priority to one client, and the whole budget to another.
func (n *node) exhaust() (holder, other *Account) {
	holder, other = new(Account), new(Account)
	n.reply(holder, 2*share)
	n.reply(other, 2*share)
	return holder, other
}

func TestWorkingMemoryCountsUpToAQuarter(t *testing.T) {
	n, a := fullNode(), new(Account)
	n.Charge(a, Usage{State: mb, Working: 100 * mb})
	require.EqualValues(t, 101*mb, n.Counted(maxMemory))
	require.False(t, n.Exceeded())
	n.Charge(a, Usage{State: mb, Working: 500 * mb})
	require.EqualValues(t, mb+share, n.Counted(maxMemory))
	require.EqualValues(t, 500*mb-share, n.Uncounted(maxMemory))
	require.EqualValues(t, share, n.Limit())
	require.True(t, n.Exceeded())
	n.data = 100 * mb
	require.False(t, n.Exceeded(), "free memory is part of the budget")
}

func TestNodeThatCannotEvictKeepsItsBound(t *testing.T) {
	n := fullNode()
	n.noEviction = true
	n.Charge(new(Account), Usage{Working: 200 * mb, Pushed: 200 * mb})
	require.EqualValues(t, 48*mb, n.Limit())
	require.EqualValues(t, share, n.PushLimit(0), "a listener cannot ask for its messages again")
	n.data -= 120 * mb
	require.EqualValues(t, share, n.Limit())
}

func TestNoticesAndChangeLogsEvictNothing(t *testing.T) {
	n := fullNode()
	n.Charge(new(Account), Usage{Working: 30 * mb, Pushed: 30 * mb, Notices: 30 * mb})
	n.Share(Topic{ID: 1, Kind: Notice}, make([]byte, mb))
	n.Charge(new(Account), Usage{Working: margin})
	n.AddJobBytes(margin)
	require.Zero(t, n.Counted(maxMemory))
	require.True(t, n.JobsMayYield(0))
	require.False(t, n.JobsMayYield(1))
}

func TestLentValuesCountOnceTheyAreReplaced(t *testing.T) {
	n, reader := fullNode(), new(Account)
	n.Charge(reader, Usage{Lent: 2 * share})
	require.Zero(t, n.Used()+n.Holding(reader))
	n.retained = 2 * share
	require.EqualValues(t, share, n.Counted(maxMemory))
	require.EqualValues(t, 2*share, n.Holding(reader))
	n.SetActive(reader, true)
	require.False(t, n.MustWait(new(Account), Large), "one reader delays no other client")
	n.Charge(reader, Usage{})
	require.False(t, n.Exceeded(), "a snapshot has its own limit")
}

func TestClientsGetPriorityInTurn(t *testing.T) {
	n := fullNode()
	first, second := n.exhaust()
	var gone, third, fourth Account
	var woken []*Account
	for _, a := range []*Account{&gone, &third, &fourth} {
		require.True(t, n.MustWait(a, Large))
		n.Wait(a, Large, 0, func() { woken = append(woken, a) })
	}
	n.Forget(&gone)
	n.Admit()
	require.Empty(t, woken)

	n.reply(first, 0)
	require.True(t, n.MustWait(first, Large), "it must not overtake the queue")
	n.Admit()
	n.reply(&third, 0) // the end of a round before it resumes
	n.Admit()
	require.Len(t, woken, 1)
	require.False(t, n.MustWait(&third, Large))
	n.reply(&third, 2*share)
	n.Resumed()

	n.reply(second, 0)
	n.Admit()
	require.Same(t, &fourth, woken[1])
	require.False(t, n.MustWait(&fourth, Large))
}

func TestSmallerTransfersWaitOnlyForEachOther(t *testing.T) {
	n := fullNode()
	n.exhaust()
	n.Wait(new(Account), Large, 0, func() { t.Error("the large transfer is admitted") })
	crowd := make([]Account, 2*margin/mb)
	for i := range crowd {
		require.False(t, n.MustWait(&crowd[i], mb/2))
		n.reply(&crowd[i], mb/2)
	}
	page, woken := new(Account), false
	require.False(t, n.MustWait(page, Small-1))
	require.True(t, n.MustWait(page, Small), "the crowd has used up the margin")
	n.Wait(page, Small, 0, func() { woken = true })
	n.Admit()
	require.False(t, woken)
	n.reply(&crowd[0], 0)
	n.Admit()
	require.True(t, woken)
	n.Resuming(page)
	n.reply(page, mb/2)
	require.True(t, n.MustWait(new(Account), Small), "the admitted client has joined the crowd")
}

func TestDisconnectionIsDueOnlyAfterOthersHaveWaited(t *testing.T) {
	n, waiter := fullNode(), new(Account)
	_, other := n.exhaust()
	require.False(t, n.Overdue(60_000), "no client needs the memory")
	n.Wait(waiter, Large, 60_000, func() {})
	require.False(t, n.Overdue(60_999))
	require.True(t, n.Overdue(61_000))
	n.Forget(waiter)

	for nowMs := int64(70_000); nowMs <= 71_000; nowMs += 100 {
		require.Negative(t, n.Room())
		require.Equal(t, nowMs == 71_000, n.Overdue(nowMs), "a query at %d", nowMs)
	}
	require.False(t, n.Overdue(72_000), "the query has ended")

	n.Wait(waiter, Large, 0, func() {})
	n.reply(other, share)
	require.False(t, n.Overdue(80_000), "the budget has room")
}

func TestPushLimit(t *testing.T) {
	const allowance = 32 * mb
	for name, test := range map[string]struct{ replies, pushed, notices, want int64 }{
		"pushes may take the budget":      {pushed: 200 * mb, want: share},
		"or what replies leave of it":     {replies: 100 * mb, pushed: 200 * mb, want: share - 100*mb},
		"but always the allowance":        {replies: 2 * share, pushed: 200 * mb, want: allowance},
		"a few notices do not lower that": {pushed: 150 * mb, notices: 30 * mb, want: 152 * mb},
		"notices get only the allowance":  {pushed: 100 * mb, notices: 100 * mb, want: allowance},
	} {
		n := fullNode()
		n.Charge(new(Account), Usage{Working: test.replies + test.pushed, Pushed: test.pushed, Notices: test.notices})
		require.Equal(t, test.want, n.PushLimit(allowance), name)
	}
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
		require.Equal(t, step.paused, n.ReviewNotices(step.unsentKB<<10, func() int64 { return step.nowMs * 1e6 }), "%+v", step)
	}
}

func TestListenersShareMessagesOfAnySize(t *testing.T) {
	type run struct {
		bytes []byte
		block *Block
	}
	for _, size := range []int{1, 100, maxBlock / 8, maxBlock/8 + 1, mb} {
		n, listeners := fullNode(), make([][]run, 3)
		var sent []byte
		for i := 0; len(sent) < max(4*maxBlock, 3*size); i++ {
			message := bytes.Repeat([]byte{byte(i)}, size)
			sent = append(sent, message...)
			for l, runs := range listeners {
				next, block := n.Share(Topic{ID: 1}, message)
				if last := len(runs) - 1; last < 0 || runs[last].block != block {
					listeners[l] = append(runs, run{next, block})
				} else if joined, ok := block.Join(runs[last].bytes, next); ok {
					runs[last].bytes = joined
				}
			}
		}
		require.InDelta(t, len(sent), n.Pushed(), maxBlock, size)
		for _, runs := range listeners {
			var received []byte
			for _, r := range runs {
				received = append(received, r.bytes...)
				r.block.Return()
			}
			require.True(t, bytes.Equal(sent, received), size)
		}
		require.Zero(t, n.Used()+int64(len(n.messages.open)), size)
	}
}

func TestExemptMemoryTakesFromTheBudgetButNotFromMaxmemory(t *testing.T) {
	n := fullNode()
	n.in.Queries = func() int64 { return 10 * mb }
	n.SetExempt(func() int64 { return 8 * mb })
	require.EqualValues(t, 2*mb, n.Counted(maxMemory))
	require.EqualValues(t, 8*mb, n.Uncounted(maxMemory))
	require.Equal(t, n.Limit()-10*mb, n.Room())
}

func TestRepliesBorrowUntilOldValuesTakeTheMargin(t *testing.T) {
	n := fullNode()
	holder, _ := n.exhaust()
	n.Charge(holder, Usage{Working: 2 * share, Lent: share})
	n.retained = share
	require.True(t, n.MayBorrow(), "only the client with priority refers to old values")
	n.Charge(new(Account), Usage{Lent: share})
	require.False(t, n.MayBorrow())
	n.retained = 0
	require.True(t, n.MayBorrow())
}
