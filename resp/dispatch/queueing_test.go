package dispatch_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

func TestQueuedCommandGetsTheRedirection(t *testing.T) {
	const exec, aborted = "*1\r\n$4\r\nexec", "-" + string(resp.ErrExecAbort)
	sb := &switchboard{}
	r := newRig(t, sb, nil)
	c := r.dial()
	c.send("SET {t}a 1", "SELECT 1", "SET {t}b 2", "SELECT 0").want("+OK", "+OK", "+OK", "+OK")

	var txn store.Txn
	txn.Begin(r.s, 0, slot.OfString("t"))
	c.send("MULTI", "GET {t}a").want("+OK", "+QUEUED") // without the lock
	c.send("GET {t}a", exec)
	require.Eventually(t, func() bool { return r.d.Stats.LockWaits.Load() > 0 }, time.Minute, time.Millisecond)
	txn.End()
	c.want("+QUEUED", "*2", "$1", "1", "$1", "1")

	sb.set(command.Verdict{Kind: command.Migrating, Err: resp.ErrAsk(7, "h", 1)})
	c.send("MULTI", "GET {t}a", "SET {t}b 1", "MGET {t}a {t}b", "DISCARD").want("+OK", "+QUEUED", "-ASK 7 h:1", "-"+string(resp.ErrTryAgain), "+OK")
	c.send("MULTI", "SELECT 1", "GET {t}b", "DISCARD").want("+OK", "+QUEUED", "+QUEUED", "+OK")
	c.send("MULTI", "GET {t}b", exec).want("+OK", "-ASK 7 h:1", aborted)

	moved := command.Verdict{Kind: command.Refuse, Err: resp.ErrMoved(7, "h", 1)}
	for _, freezeAt := range []int{1, 2} { // when GET or EXEC is routed
		for _, after := range []command.Verdict{moved, {}} {
			routed := 0
			sb.mu.Lock()
			sb.onRoute = func() {
				routed++
				if routed == freezeAt {
					r.d.FreezeSlots(slotSet("t"))
				}
			}
			sb.mu.Unlock()
			sb.set(command.Verdict{})
			c.send("MULTI", "GET {t}a", exec).want("+OK")
			require.Eventually(t, func() bool { return r.d.Stats.Blocked.Load() == 1 }, time.Minute, time.Millisecond)
			sb.set(after)
			r.d.FreezeSlots(slotSet())
			if after == moved {
				c.want("-MOVED 7 h:1", aborted)
			} else {
				c.want("+QUEUED", "*1", "$1", "1")
			}
		}
	}
}
