package dispatch_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
)

func TestBlockedClientKeepsItsDeadlineThroughAHold(t *testing.T) {
	const hourMs = 3_600_000
	r := newRig(t, nil, nil)
	waiter, other := r.dial().waits(r, "BLMOVE from to LEFT LEFT 3600"), r.dial()
	parkedAt := time.Now()
	awaitParked := func(n int) (timeouts []int64) {
		require.Eventually(t, func() bool {
			timeouts = r.d.ParkedTimeouts()
			return len(timeouts) == n && r.d.Stats.Blocked.Load() == 1 && time.Since(parkedAt) > 2*time.Millisecond
		}, time.Minute, time.Millisecond)
		return timeouts
	}

	// The push wakes the client, which finds its destination held. After the hold, the list is empty again.
	hold := r.d.Hold([]slot.Slot{slot.OfString("to")}, dispatch.HoldExclusive)
	other.send("RPUSH from a", "LPOP from").want(":1", "$1", "a")
	awaitParked(0)
	r.d.Release(hold)
	require.Less(t, awaitParked(1)[0], int64(hourMs))

	other.send("RPUSH from b").want(":1")
	waiter.want("$1", "b")
	waiter.waits(r, "BLPOP from 3600")
	require.Equal(t, []int64{hourMs}, r.d.ParkedTimeouts(), "the next command has its own timeout")
}
