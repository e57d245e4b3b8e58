package dispatch

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

func TestWaitRules(t *testing.T) {
	read, write := accessOf(command.ReadOnly), accessOf(command.Write)
	commands := []access{
		read, write, accessOf(command.MayReplicate), accessOf(command.NoAsyncLoading),
		read | accessDrain, read | accessScan, write | accessFlush, write | accessSnapshot,
	}
	rows := []struct {
		reason reasons
		waits  string // x for each of commands that waits
		until  event
	}{
		{loadBeginning, "xxxxxxxx", loadChanged},
		{anyLoadBeginning, "...x....", loadChanged},
		{allPaused, "xxxxxxxx", pauseEnded},
		{writesPaused, ".xx...xx", pauseEnded},
		{primaryChanging, "xxxxxxxx", pauseEnded},
		{slotFrozen, "xxxxxxxx", throttlesChanged},
		{slotThrottled, ".xx...xx", throttlesChanged},
		{slotExclusive, "xxxxxxxx", slotUnlocked},
		{slotShared, ".xx...xx", slotUnlocked},
		{slotHeld, "....x...", slotUnlocked},
		{anySlotLocked, "......x.", allUnlocked},
		{anySlotExclusive, ".....x..", olderHoldsEnded},
		{keyMoving, ".xx...xx", keysMoved},
		{snapshotFull, ".......x", throttlesChanged},
	}
	require.Len(t, waitRules, len(rows))
	for active := range reasons(1) << len(rows) {
		for i, a := range commands {
			var want waitRule
			for _, row := range rows {
				if active&row.reason != 0 && row.waits[i] == 'x' {
					want = waitRule{reason: row.reason, until: row.until}
					break
				}
			}
			if got := decide(active, a); got.reason != want.reason || got.until != want.until {
				t.Fatalf("reasons %b, command %d: got %+v, want %+v", active, i, got, want)
			}
		}
	}
}

func TestWaitQueueKeepsArrivalOrder(t *testing.T) {
	var q waitQueue
	paused, held := wakeup{event: pauseEnded}, wakeup{slotUnlocked, 7}
	all := []waiter{{nil, paused, 0}, {nil, held, 1}, {nil, paused, 2}, {nil, held, 3}}
	for _, w := range all {
		q.push(w)
	}
	require.Equal(t, []waiter{all[0], all[2]}, q.take(func(w waiter) bool { return w.wakeup == paused }))
	require.False(t, q.has(paused))
	require.True(t, q.has(held))
	require.Equal(t, []waiter{all[1], all[3]}, q.take(func(waiter) bool { return true }))
	require.Empty(t, q.counts)
}

func TestUnfreezingDoesNotAdmitACommandWithAnOldRoute(t *testing.T) {
	var b barrier
	var frozen slot.Set
	frozen.Add(7)
	b.FreezeSlots(&frozen)
	p := probe{reasons: migrationReasons, access: accessAny, slots: []slot.Slot{7}, throttles: b.throttles.Load()}
	b.FreezeSlots(new(slot.Set))
	require.True(t, b.blocks(&p))
	p.throttles = b.throttles.Load()
	require.False(t, b.blocks(&p))
}
