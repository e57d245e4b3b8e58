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
		read | accessDrain, read | accessScan, write | accessFlush, write | accessSnapshot, write | accessBacklog,
	}
	rows := []struct {
		reason reasons
		waits  string // x for each of commands that waits
		until  event
	}{
		{loadBeginning, "xxxxxxxxx", loadChanged},
		{anyLoadBeginning, "...x.....", loadChanged},
		{allPaused, "xxxxxxxxx", pauseEnded},
		{writesPaused, ".xx...xxx", pauseEnded},
		{primaryChanging, "xxxxxxxxx", pauseEnded},
		{slotFrozen, "xxxxxxxxx", throttlesChanged},
		{slotThrottled, ".xx...xxx", throttlesChanged},
		{slotExclusive, "xxxxxxxxx", slotUnlocked},
		{slotShared, ".xx...xxx", slotUnlocked},
		{slotHeld, "....x....", slotUnlocked},
		{anySlotLocked, "......x..", allUnlocked},
		{anySlotExclusive, ".....x...", olderHoldsEnded},
		{keyMoving, ".xx...xxx", keysMoved},
		{snapshotFull, ".......x.", throttlesChanged},
		{backlogFull, "........x", throttlesChanged},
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
	var all []waiter
	for i, on := range []wakeup{paused, held, paused, held, held} {
		all = append(all, waiter{new(client), on, uint64(i), uint64(i + 1)})
		q.push(all[i].c, on, all[i].lastHold)
	}
	require.Equal(t, []waiter{all[0], all[2]}, q.take(paused))
	require.False(t, q.has(paused))
	q.remove(all[0].c)
	q.remove(all[3].c)
	require.Equal(t, all[1:2], q.takeBefore(held, 4))
	require.Equal(t, all[4:], q.take(held))
	require.Empty(t, q.lists)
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
