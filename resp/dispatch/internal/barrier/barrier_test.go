package barrier

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

func TestWaitRules(t *testing.T) {
	read, write := AccessOf(command.ReadOnly), AccessOf(command.Write)
	commands := []Access{
		read, write, AccessOf(command.MayReplicate), AccessOf(command.NoAsyncLoading),
		read | AccessDrain, read | AccessScan, write | AccessFlush, write | AccessSnapshot, write | AccessBacklog,
	}
	rows := []struct {
		reason Reasons
		waits  string // x for each of commands that waits
		until  event
	}{
		{LoadBeginning, "xxxxxxxxx", loadChanged},
		{AnyLoadBeginning, "...x.....", loadChanged},
		{allPaused, "xxxxxxxxx", pauseEnded},
		{writesPaused, ".xx...xxx", pauseEnded},
		{PrimaryChanging, "xxxxxxxxx", pauseEnded},
		{SlotFrozen, "xxxxxxxxx", throttlesChanged},
		{slotThrottled, ".xx...xxx", throttlesChanged},
		{slotExclusive, "xxxxxxxxx", slotUnlocked},
		{slotShared, ".xx...xxx", slotUnlocked},
		{slotHeld, "....x....", slotUnlocked},
		{anySlotLocked, "......x..", allUnlocked},
		{anySlotExclusive, ".....x...", olderHoldsEnded},
		{KeyMoving, ".xx...xxx", keysMoved},
		{SnapshotFull, ".......x.", throttlesChanged},
		{BacklogFull, "........x", throttlesChanged},
		{WindowFull, ".xx...xxx", throttlesChanged},
	}
	require.Len(t, waitRules, len(rows))
	for bits := range 1 << len(rows) {
		active := Reasons(bits)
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
	var all []entry
	for i, on := range []wakeup{paused, held, paused, held, held} {
		all = append(all, entry{new(Waiter), on, uint64(i), uint64(i + 1)})
		q.push(all[i].c, on, all[i].lastHold)
	}
	require.Equal(t, []entry{all[0], all[2]}, q.take(paused))
	require.False(t, q.has(paused))
	q.remove(all[0].c)
	q.remove(all[3].c)
	require.Equal(t, all[1:2], q.takeBefore(held, 4))
	require.Equal(t, all[4:], q.take(held))
	require.Empty(t, q.lists)
}

func TestUnfreezingDoesNotAdmitACommandWithAnOldRoute(t *testing.T) {
	var b Barrier
	var frozen slot.Set
	frozen.Add(7)
	b.FreezeSlots(&frozen)
	p := Probe{Reasons: migrationReasons, Access: AccessAny, Slots: []slot.Slot{7}, Throttles: b.throttles.Load()}
	b.FreezeSlots(new(slot.Set))
	require.True(t, b.Blocks(&p))
	p.Throttles = b.throttles.Load()
	require.False(t, b.Blocks(&p))
}
