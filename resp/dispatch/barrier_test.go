package dispatch_test

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
)

func slotSet(keys ...string) *slot.Set {
	var s slot.Set
	for _, key := range keys {
		s.Add(slot.OfString(key))
	}
	return &s
}

func (r *rig) awaitBlocked(n int64) {
	r.t.Helper()
	require.Eventually(r.t, func() bool { return r.d.Stats.Blocked.Load() == n }, time.Minute, time.Millisecond)
}

// dialFirstLoop returns a client of loop 0. Commands on different loops have no order.
func (r *rig) dialFirstLoop() *dialed {
	r.needFixedLoops()
	for {
		c, loop := r.dial(), -1
		c.send("WELL").want("+YES")
		for _, conn := range r.d.Each {
			loop = conn.Loop().Index() // the newest client comes last
		}
		if loop == 0 {
			return c
		}
	}
}

// needFixedLoops is for tests of the order among the clients of one loop.
func (r *rig) needFixedLoops() {
	if os.Getenv("SEXTANT_TEST_MOVE_CONNECTIONS") != "" {
		r.t.Skip("the clients do not stay on one loop")
	}
}

func TestPostponedCommandsKeepTheirOrder(t *testing.T) {
	type D = *dispatch.Dispatcher
	keys, slots := [][]byte{[]byte("k")}, []slot.Slot{slot.OfString("k")}
	admit := func(a dispatch.Admission) func(D) { return func(d D) { d.SetAdmission(a) } }
	for _, tc := range []struct {
		name       string
		readsPass  bool
		begin, end func(D)
	}{
		{"load", false, admit(dispatch.Admission{Loading: true, LoadTimeout: time.Hour}), admit(dispatch.Admission{})},
		{"pause all", false, func(d D) { d.Pause(dispatch.PauseAll, 1e6) }, D.Unpause},
		{"pause writes", true, func(d D) { d.Pause(dispatch.PauseWrites, 1e6) }, D.Unpause},
		{"handover", true, admit(dispatch.Admission{Holds: dispatch.HoldHandover}), admit(dispatch.Admission{})},
		{"frozen slot", false, func(d D) { d.FreezeSlots(slotSet("k")) }, func(d D) { d.FreezeSlots(slotSet()) }},
		{"throttled slot", true, func(d D) { d.ThrottleSlots(slotSet("k")) }, func(d D) { d.ThrottleSlots(slotSet()) }},
		{"exclusive hold", false, func(d D) { d.Hold(slots, dispatch.HoldExclusive) }, D.ReleaseAll},
		{"shared hold", true, func(d D) { d.Hold(slots, dispatch.HoldShared) }, D.ReleaseAll},
		{"moving key", true, func(d D) { d.HoldKeys(0, keys) }, func(d D) { d.LetKeysGo(0, keys) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t, allLocal{}, nil)
			writers, reader := []*dialed{r.dialFirstLoop(), r.dialFirstLoop(), r.dialFirstLoop(), r.dialFirstLoop()}, r.dialFirstLoop()
			tc.begin(r.d)
			for i, c := range writers {
				c.send("RPUSH k x")
				r.awaitBlocked(int64(i + 1))
			}
			require.NoError(t, writers[0].Close())
			r.awaitBlocked(3)
			reader.send("LLEN k")
			if tc.readsPass {
				reader.want(":0")
				tc.end(r.d)
			} else {
				r.awaitBlocked(4)
				tc.end(r.d)
				reader.want(":3")
			}
			for i, c := range writers[1:] {
				c.want(fmt.Sprint(":", i+1))
			}
			r.awaitBlocked(0)
		})
	}
}

func TestHoldsDoNotStarveCommands(t *testing.T) {
	r := newRig(t, allLocal{}, nil)
	a, b, c := []slot.Slot{slot.OfString("a")}, []slot.Slot{slot.OfString("b")}, r.dial()
	awaitMayHold := func() { require.Eventually(t, func() bool { return r.d.MayHold(a) }, time.Minute, time.Millisecond) }

	first := r.d.Hold(a, dispatch.HoldShared)
	c.send("DEL a")
	r.awaitBlocked(1)
	require.False(t, r.d.MayHold(a))
	require.True(t, r.d.MayHold(b))
	r.d.Release(first)
	c.want(":0")
	awaitMayHold()

	first = r.d.Hold(a, dispatch.HoldShared)
	c.send("FLUSH")
	r.awaitBlocked(1)
	require.False(t, r.d.MayHold(b), "a flush needs all slots")
	r.d.Release(first)
	c.want("+OK")
	awaitMayHold()

	first = r.d.Hold(a, dispatch.HoldExclusive)
	c.send("KEYS *")
	r.awaitBlocked(1)
	require.True(t, r.d.MayHold(b))
	r.d.Hold(b, dispatch.HoldExclusive)
	r.d.Release(first)
	c.want("*0") // a scan does not wait for later holds
}

// unleased is a router that has no lease at version 0.
type unleased struct{ version atomic.Uint64 }

func (u *unleased) Version() uint64 { return u.version.Load() }

func (u *unleased) Route(command.RouteQuery) command.Verdict {
	if u.Version() == 0 {
		return command.Verdict{Kind: command.Refuse, Err: resp.ErrLeaseExpired}
	}
	return command.Verdict{Kind: command.Local}
}

func TestReadWithoutALeaseWaitsForAHandover(t *testing.T) {
	router := new(unleased)
	r := newRig(t, router, nil)
	r.d.SetAdmission(dispatch.Admission{Holds: dispatch.HoldShutdown})
	c := r.dial()
	c.send("LLEN k").want("-" + string(resp.ErrLeaseExpired))
	r.d.SetAdmission(dispatch.Admission{Holds: dispatch.HoldHandover})
	c.send("LLEN k")
	r.awaitBlocked(1)
	router.version.Add(1)
	r.d.SetAdmission(dispatch.Admission{})
	c.want(":0")
}
