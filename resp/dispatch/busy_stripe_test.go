package dispatch_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

func (r *rig) eventually(done func() bool) {
	r.t.Helper()
	require.Eventually(r.t, done, time.Minute, time.Millisecond)
}

// storeSkewed stores 4 MB of old entries with the hash tag k, and 20 sessions that every policy but the random ones prefers.
func storeSkewed(r *rig, c *dialed, policy store.Policy) {
	r.d.SetMemory(dispatch.Memory{MaxBytes: 1 << 30, Policy: policy, Samples: 5})
	var x store.Txn
	x.Begin(r.s, time.Now().Add(-time.Hour).UnixMilli(), slot.OfString("k"))
	for i := range 4000 {
		x.SetString(fmt.Append(nil, "{k}", i), make([]byte, 1000), time.Now().Add(time.Hour).UnixMilli())
	}
	x.End()
	for i := range 20 {
		c.send(fmt.Sprintf("SET {s}%d v EX 9000", i), fmt.Sprintf("GET {s}%d", i)).want("+OK", "$1", "v")
	}
}

// setExcess lowers maxmemory to that many bytes below the memory in use, and returns the limit.
func (r *rig) setExcess(bytes int64, policy store.Policy) int64 {
	limit := r.s.UsedBytes() - bytes
	r.d.SetMemory(dispatch.Memory{MaxBytes: limit, Policy: policy, Samples: 5, Compression: r.s.Compresses()})
	return limit
}

// busyCase is work that needs the stripe of the key k. It calls lock before the work becomes due, and returns a test for its end.
type busyCase func(r *rig, c *dialed, lock func() *store.Txn) (done func() bool)

func evictionCase(policy store.Policy) busyCase {
	return func(r *rig, c *dialed, lock func() *store.Txn) func() bool {
		storeSkewed(r, c, policy)
		lock()
		limit := r.setExcess(100<<10, policy)
		for range 100 { // each tries to make room
			c.send("SET a 1").want("+OK")
		}
		require.LessOrEqual(r.t, r.d.Stats.Evicted.Load(), int64(2), "each loop may take the sessions' turn once")
		return func() bool { return r.s.UsedBytes() <= limit }
	}
}

func compressionCase(policy store.Policy) busyCase {
	return func(r *rig, c *dialed, lock func() *store.Txn) func() bool {
		r.s.SetCompression(true)
		c.send("SET {s}0 v EX 9000").want("+OK")
		o := eventList(800) // too short for the write to compress it
		resume := r.stallLoops()
		var x store.Txn
		x.Begin(r.s, time.Now().UnixMilli(), slot.OfString("k"))
		x.SetObject([]byte("k"), o, store.NoExpire)
		x.End()
		lock()
		resume()
		require.EqualValues(r.t, 1, r.s.CompressionStats().Backlog)
		limit := r.setExcess(100<<10, policy)
		c.send("SET a 1").want("+OK")
		return func() bool { return r.s.UsedBytes() <= limit && r.s.TotalKeys() == 3 }
	}
}

// stallLoops stops both event loops, and thus housekeeping, until resume.
func (r *rig) stallLoops() (resume func()) {
	a, b := r.dialFirstLoop(), r.dialOtherLoop()
	a.send("STALL")
	b.send("STALL")
	first, second := <-r.stall, <-r.stall
	return func() {
		first <- func() {}
		second <- func() {}
	}
}

func busyCases() map[string]busyCase {
	cases := map[string]busyCase{
		"compression before eviction": compressionCase(store.VolatileLRU),
		"compression before OOM":      compressionCase(store.NoEviction),
		"expiry": func(r *rig, _ *dialed, lock func() *store.Txn) func() bool {
			r.d.SetActiveExpire(false)
			storeStrings(r.s, "{k}", 10, 10, 1)
			lock()
			r.d.SetActiveExpire(true)
			return func() bool { return r.s.TotalKeys() == 0 }
		},
		"freeing": func(r *rig, _ *dialed, lock func() *store.Txn) func() bool {
			storeStrings(r.s, "{k}", 3000, 100, store.NoExpire)
			defer r.stallLoops()()
			var x store.Txn
			x.BeginAll(r.s, 0)
			x.FlushAll()
			x.End()
			lock()
			return func() bool { return !r.s.AnyReclaimable() }
		},
		"timeout": func(r *rig, c *dialed, lock func() *store.Txn) func() bool {
			c.send("BLPOP k 0")
			r.awaitBlocked(1)
			lock()
			for s := range r.d.Each {
				r.d.Unblock(s.ID, "")
			}
			return func() bool { return r.d.Stats.Blocked.Load() == 0 }
		},
		"cleanup of a blocked client": func(r *rig, c *dialed, lock func() *store.Txn) func() bool {
			c.send("BLPOP k 0")
			r.awaitBlocked(1)
			lock()
			require.NoError(r.t, c.Close())
			return func() bool { return r.d.Stats.Blocked.Load() == 0 }
		},
		"cleanup of a watch": func(r *rig, c *dialed, lock func() *store.Txn) func() bool {
			c.send("WATCH k").want("+OK")
			x := lock()
			require.NoError(r.t, c.Close())
			return func() bool { return !x.Open() && r.watched() == 0 }
		},
		"wakeup": func(r *rig, c *dialed, lock func() *store.Txn) func() bool {
			c.send("BLMOVE other k LEFT LEFT 0")
			r.awaitBlocked(1)
			lock()
			r.dial().send("RPUSH other job").want(":1")
			return func() bool { return r.d.Stats.Blocked.Load() == 0 }
		},
		"statistics": func(r *rig, c *dialed, lock func() *store.Txn) func() bool {
			for i := range 20 {
				c.send(fmt.Sprint("SET {k}", i, " ", strings.Repeat("order-paid", 50))).want("+OK")
			}
			lock()
			require.EqualValues(r.t, 20, r.s.TotalKeys())
			return func() bool { return r.s.EstimateCompression() > 0 }
		},
	}
	for policy := store.AllKeysLRU; policy <= store.AllKeysAdaptive; policy++ {
		cases["eviction by "+policy.String()] = evictionCase(policy)
	}
	return cases
}

func TestWorkReturnsToABusyStripe(t *testing.T) {
	for name, begin := range busyCases() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, nil, nil)
			var busy store.Txn
			done := begin(r, r.dial(), func() *store.Txn {
				busy.Begin(r.s, 0, slot.OfString("k"))
				return &busy
			})
			r.awaitTicks(2) // no loop is blocked
			early := done()
			busy.End()
			require.False(t, early, "the work does not need the stripe")
			r.eventually(done)
		})
	}
}

// outpaceEviction fills the node, calls hold, and then adds more data than writes may be ahead of eviction.
func outpaceEviction(r *rig, hold func() (release func())) (release func()) {
	r.setExcess(-1000, store.AllKeysLRU)
	r.awaitTicks(2)
	release = hold()
	storeKey(r.s, "large", 2<<20)
	return release
}

func TestWriteWaitsForTheStripeOfMostKeys(t *testing.T) {
	r := newRig(t, allLocal{}, nil)
	writer, reader, runner := r.dialFirstLoop(), r.dialFirstLoop(), r.dialOtherLoop()
	storeSkewed(r, writer, store.AllKeysLRU)
	runner.send("RUN k").want("+OK")
	release := outpaceEviction(r, func() func() {
		runner.send("RUNSTALL other") // a script elsewhere is no reason to skip the stripe
		end := <-r.stall
		t.Cleanup(func() { end <- func() {} })
		return r.lockKey("k")
	})
	defer release()
	writer.send("SET a 1")
	for range 3 {
		reader.send("EXISTS a").want(":0")
	}
	require.LessOrEqual(t, r.d.Stats.Evicted.Load(), int64(1))
	release()
	writer.want("+OK")
}

func TestWriteDoesNotWaitForAScriptOnMostKeys(t *testing.T) {
	r := newRig(t, allLocal{}, nil)
	writer, runner := r.dialFirstLoop(), r.dialOtherLoop()
	storeSkewed(r, writer, store.AllKeysLRU)
	storeStrings(r.s, "spread", 3000, 1000, store.NoExpire)
	defer outpaceEviction(r, func() func() { return obstacles["script"](r, runner) })()
	writer.send("SET a 1").want("+OK")
}

func TestWriteDoesNotWaitForAStripeOfFewKeys(t *testing.T) {
	r := newRig(t, nil, nil)
	writer := r.dial()
	storeStrings(r.s, "spread", 5000, 1000, store.NoExpire)
	defer outpaceEviction(r, func() func() { return r.lockKey("k") })()
	writer.send("SET a 1").want("+OK")
}

func TestDataSkipsAWorkerThatHasLeft(t *testing.T) {
	const group = "XREADGROUP GROUP g c BLOCK 0 STREAMS k >"
	for request, push := range map[string]string{
		"BLPOP k 0": "RPUSH k job", "BRPOP k 0": "RPUSH k job", "BLMPOP 0 1 k LEFT": "RPUSH k job",
		"BLMOVE k to LEFT LEFT 0": "RPUSH k job", "BRPOPLPUSH k to 0": "RPUSH k job",
		"BZPOPMIN k 0": "ZADD k 1 job", "BZPOPMAX k 0": "ZADD k 1 job", "BZMPOP 0 1 k MIN": "ZADD k 1 job",
		group: "XADD k * f job",
	} {
		t.Run(request, func(t *testing.T) {
			r := newRig(t, nil, nil)
			gone, slow := r.dialFirstLoop(), r.dialFirstLoop()
			next, producer := r.dialOtherLoop(), r.dialOtherLoop()
			if request == group {
				producer.send("XGROUP CREATE k g $ MKSTREAM").want("+OK")
			}
			gone.send(request)
			r.awaitBlocked(1)
			next.send(request)
			r.awaitBlocked(2)
			slow.send("STALL")
			end := <-r.stall
			defer func() { end <- func() {} }()
			require.NoError(t, gone.Conn.(*net.TCPConn).CloseWrite())
			r.eventually(func() (closed bool) {
				r.eachConn(func(c *server.Conn) { closed = closed || server.PeerClosed(c) })
				return closed
			})

			producer.send(push)
			reply := make([]byte, 256)
			require.NoError(t, next.SetReadDeadline(time.Now().Add(20*time.Second)))
			n, err := next.Read(reply)
			require.NoError(t, err)
			require.Contains(t, string(reply[:n]), "job")
		})
	}
}
