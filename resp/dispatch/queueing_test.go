package dispatch_test

import (
	"io"
	"runtime"
	"strconv"
	"strings"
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

	sb.set(command.Verdict{})
	c.send("WATCH {t}a", "SET {t}a 1", "MULTI", "GET {t}a", exec).want("+OK", "+OK", "+OK", "+QUEUED", "*-1")

	moved := command.Verdict{Kind: command.Refuse, Err: resp.ErrMoved(7, "h", 1)}
	down := command.Verdict{Kind: command.Refuse, Err: resp.ErrClusterDownUnbound}
	for _, freezeAt := range []int{1, 2} { // when GET or EXEC is routed
		for _, after := range []command.Verdict{moved, down, {}} {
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
			switch {
			case after == moved:
				c.want("-MOVED 7 h:1", aborted)
			case after == down && freezeAt == 1:
				c.want("-"+string(down.Err), aborted)
			case after == down:
				c.want("+QUEUED", "-"+string(down.Err))
			default:
				c.want("+QUEUED", "*1", "$1", "1")
			}
		}
	}
}

func TestCachedReadsAllocateNoCopyOfTheValue(t *testing.T) {
	const size, reads = 4 << 20, 20
	c := newRig(t, &switchboard{}, nil).dial()
	header := "$" + strconv.Itoa(size)
	c.send("*3", "$3", "SET", "$1", "a", header, strings.Repeat("x", size)).want("+OK")
	replyBytes := len("+OK\r\n+QUEUED\r\n*1\r\n"+header+"\r\n\r\n") + size

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range reads {
		c.send("MULTI", "GET a", "*1", "$4", "EXEC")
		_, err := io.CopyN(io.Discard, c.Conn, int64(replyBytes))
		require.NoError(t, err)
	}
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(reads*size/4))
}
