package dispatch_test

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

// waitingCommands returns PROBE, a write that can first wait in a given way, CACHING and ISCACHING, which set and read the flag of
// CLIENT CACHING, and LINK, which opens a link.
func waitingCommands(r *rig) []command.Command {
	doc := command.Doc{Summary: "test", Complexity: "O(1)"}
	probe := func(c *command.Ctx) {
		switch how := string(c.Argv[2]); {
		case how == "job" && c.Prepared() == nil && c.Prepare(&longJob{all: &r.long}):
		case how == "key" && !r.long.released.Load():
			c.Park(command.Park{Keys: c.Argv[1:2], Type: value.List, RetryMs: 5, TimedOut: func(w *resp.Writer) { w.Simple("TIMEOUT") }})
		default:
			r.probed <- c.Sess.Any(session.TrackCaching)
			c.Out.Simple("PROBED")
		}
	}
	return []command.Command{
		{Name: "PROBE", Since: "1", Group: command.Generic, Arity: 3, Args: "key how", Reply: "simple", Doc: doc, Run: probe,
			Flags: command.Write | command.DenyOOM, Keys: []command.KeySpec{command.At(1, command.RW)}},
		{Name: "CACHING", Since: "1", Group: command.Connection, Arity: 1, Reply: "OK", Flags: command.KeepsCaching, Doc: doc, Run: func(c *command.Ctx) {
			c.Sess.Set(session.TrackCaching)
			c.Out.OK()
		}},
		{Name: "LINK", Since: "1", Group: command.Connection, Arity: 1, Reply: "OK", Doc: doc, Run: func(c *command.Ctx) {
			c.Out.OK()
			r.d.AcceptLink(c, (*acl.User).MayAll)
		}},
		{Name: "ISCACHING", Since: "1", Group: command.Connection, Arity: 1, Reply: "simple", Doc: doc, Run: func(c *command.Ctx) {
			c.Out.Simple(fmt.Sprint(c.Sess.Any(session.TrackCaching)))
		}},
	}
}

// askingRouter serves every slot, but with needsAsking it serves the key k only to a client that has sent ASKING.
type askingRouter struct{ needsAsking bool }

func (askingRouter) Version() uint64 { return 0 }

func (a askingRouter) Route(q command.RouteQuery) command.Verdict {
	if a.needsAsking && q.Write && q.Slot == slot.OfString("k") && !q.Asking {
		return command.Verdict{Kind: command.Refuse, Err: "MOVED"}
	}
	return command.Verdict{}
}

// dialOtherLoop returns a client that is not on loop 0.
func (r *rig) dialOtherLoop() *dialed {
	r.dialFirstLoop()
	return r.dial()
}

// lockKey holds the stripe of a key, like a slow command on another loop.
func (r *rig) lockKey(key string) (release func()) {
	var x store.Txn
	x.Begin(r.s, 0, slot.OfString(key))
	return sync.OnceFunc(x.End)
}

func (r *rig) awaitLockWaits(n int64) {
	r.t.Helper()
	require.Eventually(r.t, func() bool { return r.d.Stats.LockWaits.Load() >= n }, time.Minute, time.Millisecond)
}

// firstWaits are the ways in which PROBE k waits first. begin precedes the request, and end lets it run again.
var firstWaits = map[string]struct {
	begin, end func(*rig)
	waits      func(*rig) bool
}{
	"pause": {
		func(r *rig) { r.d.Pause(dispatch.PauseWrites, 1e6) }, func(r *rig) { r.d.Unpause() },
		func(r *rig) bool { return r.d.Stats.Blocked.Load() == 1 },
	},
	"frozen": {
		func(r *rig) { r.d.FreezeSlots(slotSet("k")) }, func(r *rig) { r.d.FreezeSlots(slotSet()) },
		func(r *rig) bool { return r.d.Stats.Blocked.Load() == 1 },
	},
	"job": {
		func(*rig) {}, func(r *rig) { r.long.released.Store(true) },
		func(r *rig) bool { return r.d.Stats.Jobs.Load() == 1 },
	},
	"key": {
		func(*rig) {}, func(r *rig) { r.long.released.Store(true) },
		func(r *rig) bool { return r.d.Stats.Blocked.Load() == 1 },
	},
}

// obstacles keep a request on k from running until release. runner is on another loop.
var obstacles = map[string]func(r *rig, runner *dialed) (release func()){
	"none":    nil,
	"command": func(r *rig, _ *dialed) func() { return r.lockKey("k") },
	"script": func(r *rig, runner *dialed) func() {
		runner.send("RUNSTALL {k}x")
		end := <-r.stall
		return sync.OnceFunc(func() { end <- func() {} })
	},
	"eviction": func(r *rig, _ *dialed) func() {
		storeStrings(r.s, "v", 1, 8<<20, time.Now().Add(time.Hour).UnixMilli())
		r.d.SetMemory(dispatch.Memory{MaxBytes: r.s.UsedBytes() + 1000, Policy: store.VolatileLRU, Samples: 5})
		r.awaitTicks(2)
		h := r.d.Hold([]slot.Slot{slot.OfString("v0")}, dispatch.HoldShared)
		storeKey(r.s, "c", 2<<20)
		return sync.OnceFunc(func() { r.d.Release(h) })
	},
}

func TestAnyWaitCanFollowAnother(t *testing.T) {
	for first, wait := range firstWaits {
		for second, obstruct := range obstacles {
			for _, prefix := range []string{"ASKING", "REPLY skip", "CACHING"} {
				// The script would wait for the frozen slot too, and an excess that arises during a pause delays no write.
				if first == "frozen" && second == "script" || first == "pause" && second == "eviction" {
					continue
				}
				t.Run(first+"/"+second+"/"+prefix, func(t *testing.T) {
					t.Parallel()
					r := newRig(t, askingRouter{prefix == "ASKING"}, nil)
					c, neighbor, runner := r.dialFirstLoop(), r.dialFirstLoop(), r.dialOtherLoop()
					wait.begin(r)
					c.send(prefix, "PROBE k "+first, "ISCACHING")
					if prefix != "REPLY skip" {
						c.want("+OK")
					}
					require.Eventually(t, func() bool { return wait.waits(r) }, time.Minute, time.Millisecond)

					release := func() {}
					if obstruct != nil {
						release = obstruct(r, runner)
						defer release()
						neighbor.send("WELL").want("+YES") // a retry that was admitted before the obstacle has ended
					}
					wait.end(r)
					if obstruct != nil {
						if first != "key" { // a blocked command needs its stripes to leave the queue of its key
							require.Eventually(t, func() bool { return !wait.waits(r) }, time.Minute, time.Millisecond)
						}
						for range 3 {
							neighbor.send("WELL").want("+YES")
						}
						require.Empty(t, r.probed, "it runs too early")
					}
					release()

					caching := <-r.probed
					require.Equal(t, prefix == "CACHING" && first != "key", caching, "a blocked command has read its keys in its first run")
					if prefix != "REPLY skip" {
						c.want("+PROBED")
					}
					c.want("+false")
					if prefix == "ASKING" {
						c.send("PROBE k now").want("-MOVED")
					}
					require.Zero(t, r.d.Stats.Blocked.Load())
					require.Empty(t, r.probed, "it runs twice")
				})
			}
		}
	}
}

// A declined request would turn a read across shards into a transaction.
func TestVersionRequestWaitsForItsStripes(t *testing.T) {
	r := newRig(t, allLocal{}, nil)
	link := r.dial()
	link.send("LINK").want("+OK")
	release := r.lockKey("k")
	defer release()
	context := forwarding.LinkContext{Flags: forwarding.LinkAsNode}
	_, err := link.Write(forwarding.AppendVersionRequest(context.Append(nil), []slot.Slot{slot.OfString("k")}))
	require.NoError(t, err)
	r.awaitLockWaits(1)
	release()
	link.want(":1")
}

func TestVersionRequestDoesNotWaitForAScript(t *testing.T) {
	r := newRig(t, allLocal{}, nil)
	link := r.dialFirstLoop()
	link.send("LINK").want("+OK")
	defer obstacles["script"](r, r.dialOtherLoop())()
	context := forwarding.LinkContext{Flags: forwarding.LinkAsNode}
	_, err := link.Write(forwarding.AppendVersionRequest(context.Append(nil), []slot.Slot{slot.OfString("k")}))
	require.NoError(t, err)
	link.want("^" + string(forwarding.LinkMustWait))
}

func TestResumedRequestsKeepTheirOrderBehindALock(t *testing.T) {
	r := newRig(t, allLocal{}, nil)
	var writers []*dialed
	for range 20 {
		writers = append(writers, r.dialFirstLoop())
	}
	for round := range 20 {
		r.d.Pause(dispatch.PauseWrites, 1e6)
		for i, c := range writers {
			c.send(fmt.Sprintf("RPUSH {k}%d x", round))
			r.awaitBlocked(int64(i + 1))
		}
		release, before := r.lockKey("k"), r.d.Stats.LockWaits.Load()
		r.d.Unpause()
		for r.d.Stats.LockWaits.Load() == before { // the lock is released while the loop is resuming the others
			time.Sleep(0)
		}
		release()
		for i, c := range writers {
			c.want(fmt.Sprint(":", i+1))
		}
	}
}

func TestResumedRequestOutlivesItsClientUnlessItBlocks(t *testing.T) {
	for request, length := range map[string]string{"RPUSH k b": ":2", "BLPOP k 0": ":1"} {
		t.Run(request, func(t *testing.T) {
			r := newRig(t, allLocal{}, nil)
			c, other := r.dialFirstLoop(), r.dialFirstLoop()
			other.send("RPUSH k a").want(":1")
			r.d.Pause(dispatch.PauseWrites, 1e6)
			c.send(request)
			r.awaitBlocked(1)
			release := r.lockKey("k")
			defer release()
			r.d.Unpause()
			r.awaitLockWaits(1)
			require.NoError(t, c.Conn.(*net.TCPConn).CloseWrite())
			for range 3 {
				other.send("WELL").want("+YES")
			}
			release()
			for _, err := c.Read(make([]byte, 64)); err == nil; {
				_, err = c.Read(make([]byte, 64))
			}
			other.send("LLEN k").want(length)
		})
	}
}

func TestALoopServesOthersWhileACommandHoldsAStripe(t *testing.T) {
	for request, reply := range map[string]string{"GET k": "$-1", "RUN k": "+OK", "FLUSH": "+OK", "DEL" + strings.Repeat(" k", 20_000): ":0"} {
		t.Run(request, func(t *testing.T) {
			r := newRig(t, nil, nil)
			c, neighbor := r.dialFirstLoop(), r.dialFirstLoop()
			release := r.lockKey("k")
			defer release()
			c.send(request)
			r.awaitLockWaits(1)
			neighbor.send("GET other", "RUN other").want("$-1", "+OK")
			release()
			c.want(reply)
		})
	}
}

// A copy would take three times the memory, and count toward maxmemory-clients.
func TestALargeRequestWaitsInTheInputBuffer(t *testing.T) {
	r := newRig(t, nil, nil)
	c, neighbor, release := r.dialFirstLoop(), r.dialFirstLoop(), r.lockKey("k")
	defer release()
	c.send("REPLY skip", "RPUSH k"+strings.Repeat(" x", 20_000), "LLEN k")
	r.awaitLockWaits(1)
	neighbor.send("WELL").want("+YES")
	require.Zero(t, r.d.Stats.BlockedBytes.Load())
	release()
	c.want(":20000")
}

// countingRouter counts the attempts to run a request.
type countingRouter struct{ writes, reads atomic.Int64 }

func (*countingRouter) Version() uint64 { return 0 }

func (c *countingRouter) Route(q command.RouteQuery) command.Verdict {
	if q.Write {
		c.writes.Add(1)
	} else {
		c.reads.Add(1)
	}
	return command.Verdict{}
}

func TestOnlyTheFirstRequestForAStripeRetries(t *testing.T) {
	var routes countingRouter
	r := newRig(t, &routes, nil)
	first, second, third := r.dialFirstLoop(), r.dialFirstLoop(), r.dialFirstLoop()
	release, releaseOther := r.lockKey("k"), r.lockKey("other")
	defer release()
	defer releaseOther()
	first.send("DEL k")
	r.awaitLockWaits(1)
	third.send("DEL other")
	r.awaitLockWaits(2)
	releaseOther()
	third.want(":0")

	second.send("GET k")
	r.awaitLockWaits(3)
	writes, reads := routes.writes.Load(), routes.reads.Load()
	require.Eventually(t, func() bool { return routes.writes.Load() > writes+2 }, time.Minute, time.Millisecond)
	require.LessOrEqual(t, routes.reads.Load(), reads+1, "in its first round, it can precede the other")
	release()
	first.want(":0")
	second.want("$-1")
}

func TestOtherClientsCauseNoRetries(t *testing.T) {
	var routes countingRouter
	r := newRig(t, &routes, nil)
	c, neighbor, release := r.dialFirstLoop(), r.dialFirstLoop(), r.lockKey("k")
	defer release()
	began := time.Now()
	c.send("DEL k")
	r.awaitLockWaits(1)
	for range 1000 {
		neighbor.send("WELL").want("+YES")
	}
	require.Less(t, routes.writes.Load(), 10+time.Since(began).Milliseconds()/50)
	release()
	c.want(":0")
}

func TestARequestForAllStripesStopsNewScriptsButNoCommand(t *testing.T) {
	r := newRig(t, allLocal{}, nil)
	c, neighbor, runner := r.dialFirstLoop(), r.dialFirstLoop(), r.dialOtherLoop()
	release := obstacles["script"](r, runner)
	defer release()
	c.send("FLUSH")
	r.awaitLockWaits(1)
	time.Sleep(50 * time.Millisecond) // longer than scripts may overtake it
	neighbor.send("GET other").want("$-1")
	neighbor.send("GET other").want("$-1")
	neighbor.send("RUN other")
	r.awaitLockWaits(2)
	release()
	c.want("+OK")
	neighbor.want("+OK")
}

// Two keys are always locked, each by several slow readers in turn.
func TestNoRequestStarvesBesideHotKeys(t *testing.T) {
	r := newRig(t, nil, nil)
	var (
		stop    atomic.Bool
		readers sync.WaitGroup
	)
	defer readers.Wait()
	defer stop.Store(true)
	for _, key := range []string{"x", "x", "x", "y", "y", "y"} {
		readers.Go(func() {
			for !stop.Load() {
				release := r.lockKey(key)
				time.Sleep(3 * time.Millisecond)
				release()
			}
		})
	}
	a, b := r.dial(), r.dial()
	for range 3 {
		a.send("RUN other", "RUN x", "GET y", "FLUSH", "MGET x y", "KEYS *", "BLPOP x 0.001")
		b.send("FLUSH", "RUN y", "GET x")
		a.want("+OK", "+OK", "$-1", "+OK", "*2", "$-1", "$-1", "*0", "*-1")
		b.want("+OK", "+OK", "$-1")
	}
}
