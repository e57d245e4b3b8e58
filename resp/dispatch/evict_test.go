package dispatch_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

func storeStrings(s *store.Store, prefix string, n, size int, expireAt int64) {
	var x store.Txn
	x.BeginAll(s, 0)
	defer x.End()
	val := make([]byte, size)
	for i := range n {
		x.SetString(fmt.Append(nil, prefix, i), val, expireAt)
	}
}

func TestEvictionWaitsForTheStripeOfTheOnlyVolatileKey(t *testing.T) {
	r := newRig(t, nil, nil)
	c := r.dial()
	storeStrings(r.s, "k", 2000, 10, store.NoExpire)
	storeStrings(r.s, "v", 1, 1<<20, time.Now().Add(time.Hour).UnixMilli())
	var busy store.Txn
	busy.Begin(r.s, 0, slot.OfString("v0"))
	r.d.SetMemory(dispatch.Memory{MaxBytes: r.s.UsedBytes() - 1, Policy: store.VolatileLRU, Samples: 5})
	c.send("SET a 1").want("+OK") // a small excess is tolerated, instead of an OOM error
	busy.End()
	c.send("SET a 2", "EXISTS v0").want("+OK", ":0")
}

func TestExpiredKeysCountAsEvictionProgress(t *testing.T) {
	r := newRig(t, nil, nil)
	r.d.SetActiveExpire(false)
	c := r.dial()
	storeStrings(r.s, "v", 3000, 100, 1)
	r.d.SetMemory(dispatch.Memory{MaxBytes: r.s.UsedBytes() / 4, Policy: store.VolatileTTL, Samples: 5, EvictFor: time.Minute})
	c.send("SET a 1").want("+OK")
}

func TestFlushedDataIsFreedBeforeKeysAreEvicted(t *testing.T) {
	r := newRig(t, nil, nil)
	c := r.dial()
	storeStrings(r.s, "k", 3000, 100, store.NoExpire)
	var x store.Txn
	x.BeginAll(r.s, 0)
	x.FlushAll()
	x.SetString([]byte("live"), []byte("v"), store.NoExpire)
	x.End()
	r.d.SetMemory(dispatch.Memory{MaxBytes: 100 << 10, Policy: store.AllKeysLRU, Samples: 5, EvictFor: time.Minute})
	c.send("SET a 1", "EXISTS live").want("+OK", ":1")
}

func TestLargeValueIsEvictedInStepsAndSparesOtherKeys(t *testing.T) {
	const large, small, limit = "{b}large", "{b}small", 1 << 20
	require.Zero(t, slot.OfString(large)%2, "the first loop must both evict and reclaim, because two loops may evict one key more")
	for _, evictFor := range []time.Duration{0, time.Minute} {
		r := newRig(t, nil, nil)
		o, element := value.NewLargeList(), make([]byte, 8200) // one block each
		list := value.ListOf(nil, o)
		for range 5000 {
			list.Push(element, false, value.UsualLimits())
		}
		var x store.Txn
		x.BeginAll(r.s, 0)
		expireAt := time.Now().Add(time.Hour).UnixMilli()
		x.SetObject([]byte(large), o, expireAt)
		x.SetString([]byte(small), []byte("v"), expireAt+1)
		x.End()
		r.d.SetMemory(dispatch.Memory{MaxBytes: limit, Policy: store.VolatileTTL, Samples: 5, EvictFor: evictFor})
		require.Eventually(t, func() bool { return r.s.Stats().LazyFreed == 1 && r.s.UsedBytes() <= limit }, time.Minute, time.Millisecond)
		r.dial().send("EXISTS "+large, "EXISTS "+small).want(":0", ":1")
	}
}

// stallOnDeletedData starts a script that holds the stripe of a large deleted value, and lowers maxmemory to excess bytes below the
// memory in use. release ends the script.
func stallOnDeletedData(r *rig, runner *dialed, excess int64) (release func()) {
	const large = "{a}large"
	require.NotZero(r.t, slot.OfString(large)%2, "the stripe must belong to the stalled loop, so that housekeeping does not free it")
	o, element := value.NewLargeList(), make([]byte, 8200)
	list := value.ListOf(nil, o)
	for range 5000 {
		list.Push(element, false, value.UsualLimits())
	}
	var held store.Txn // stands for the locks of the script
	held.Begin(r.s, 0, slot.OfString(large))
	held.SetObject([]byte(large), o, store.NoExpire)
	held.End()
	runner.send("RUNSTALL other")
	end := <-r.stall
	held.Begin(r.s, 0, slot.OfString(large))
	held.Delete([]byte(large))
	held.End()
	held.Begin(r.s, 0, slot.OfString(large))
	require.Greater(r.t, r.s.UsedBytes(), excess, "maxmemory must be positive")
	r.d.SetMemory(dispatch.Memory{MaxBytes: r.s.UsedBytes() - excess, Policy: store.AllKeysLRU, Samples: 5})
	return sync.OnceFunc(func() { held.End(); end <- func() {} })
}

func TestDeletedDataInAScriptsStripeIsFreedBeforeKeysAreEvicted(t *testing.T) {
	for name, excess := range map[string]int64{"a small excess is tolerated": 100 << 10, "a large excess waits": 4 << 20} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, nil, nil)
			writer, runner := r.dial(), r.dial() // on two loops
			writer.send("SET live 1").want("+OK")
			release := stallOnDeletedData(r, runner, excess)
			defer release()
			if excess < 1<<20 {
				writer.send("SET b 1").want("+OK")
				release()
			} else {
				time.AfterFunc(50*time.Millisecond, release) // the delay only helps to catch an eviction
				writer.send("SET b 1").want("+OK")
			}
			runner.want("+OK")
			writer.send("EXISTS live").want(":1")
		})
	}
}

func TestWriteWaitsForEvictableKeysThatOthersHold(t *testing.T) {
	held := slot.OfString("v0")
	for name, hold := range map[string]func(*rig, *dialed) (release func()){
		"script": func(r *rig, runner *dialed) func() {
			runner.send("RUNSTALL v0")
			end := <-r.stall
			return func() { end <- func() {} }
		},
		"transaction": func(r *rig, _ *dialed) func() {
			h := r.d.Hold([]slot.Slot{held}, dispatch.HoldShared)
			return func() { r.d.Release(h) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, nil, nil)
			writer, runner, reader := r.dial(), r.dial(), r.dial() // the runner has its own loop
			storeStrings(r.s, "v", 1, 8<<20, time.Now().Add(time.Hour).UnixMilli())
			r.d.SetMemory(dispatch.Memory{MaxBytes: r.s.UsedBytes() + 1000, Policy: store.VolatileLRU, Samples: 5})
			r.awaitTicks(2)
			release := sync.OnceFunc(hold(r, runner))
			defer release()
			writer.send("SETRANGE a 60000 x").want(":60001")
			writer.send("SET b 1").want("+OK") // a small excess is tolerated

			storeKey(r.s, "c", 2<<20)
			writer.send("SET d 1")
			for range 3 { // each takes a round of the writer's loop
				reader.send("EXISTS d").want(":0")
			}
			release()
			writer.want("+OK")
			reader.send("EXISTS v0").want(":0")
		})
	}
}

// The store counts the memory of flushed keys until the command has ended.
func TestWriteWaitsForTheFlushOfAFullCache(t *testing.T) {
	for name, flush := range map[string]func(*store.Txn){
		"asynchronous": func(x *store.Txn) { x.FlushAll() },
		"synchronous": func(x *store.Txn) {
			x.FlushAll()
			x.ReclaimNow()
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, nil, nil)
			writer := r.dial()
			storeStrings(r.s, "v", 1, 8<<20, store.NoExpire)
			r.d.SetMemory(dispatch.Memory{MaxBytes: r.s.UsedBytes() + 1000, Policy: store.AllKeysLRU, Samples: 5})
			r.awaitTicks(2)
			var flusher store.Txn
			flusher.BeginAll(r.s, 0)
			end := sync.OnceFunc(flusher.End)
			defer end()
			flush(&flusher)
			r.d.SetMemory(dispatch.Memory{MaxBytes: r.s.UsedBytes() - 1, Policy: store.AllKeysLRU, Samples: 5})
			writer.send("SET a 1")
			r.awaitTicks(2)
			end()
			writer.want("+OK")
		})
	}
}

func TestFullNodeRefusesAWriteWithoutWaitingForOtherStripes(t *testing.T) {
	r := newRig(t, nil, nil)
	c := r.dial()
	storeKey(r.s, "flushed", 1)
	var busy store.Txn
	busy.BeginAll(r.s, 0)
	busy.FlushAll()
	busy.ReclaimNow()
	busy.End()
	storeStrings(r.s, "k", 1, 1<<20, store.NoExpire)
	storeStrings(r.s, "v", 1, 100, time.Now().Add(time.Hour).UnixMilli())
	busy.Begin(r.s, 0, slot.OfString("k0"))
	defer busy.End()
	r.d.SetMemory(dispatch.Memory{MaxBytes: 1 << 19, Policy: store.VolatileLRU, Samples: 5, EvictFor: time.Minute})
	c.send("DEL v0", "SET a 1").want(":0", "-"+string(resp.ErrOOM))
}

func TestFlushOfAnEmptyDatabaseMakesNoRoom(t *testing.T) {
	r := newRig(t, nil, nil)
	c := r.dial()
	storeStrings(r.s, "k", 1, 1<<20, store.NoExpire)
	r.d.SetMemory(dispatch.Memory{MaxBytes: 1 << 19, Policy: store.NoEviction})
	var flusher store.Txn
	flusher.BeginAll(r.s, 0)
	defer flusher.End()
	flusher.FlushDB(1)
	c.send("SET a 1").want("-" + string(resp.ErrOOM))
}

func TestWriteDuringADemotionIsRefusedAsOnAStandby(t *testing.T) {
	r := newRig(t, nil, nil)
	c := r.dial()
	storeStrings(r.s, "k", 1, 1<<20, store.NoExpire)
	r.d.SetMemory(dispatch.Memory{MaxBytes: 1 << 19, Policy: store.VolatileLRU, Samples: 5})
	for range 20 { // housekeeping may weigh the memory before the request does
		demote := sync.OnceFunc(func() { r.d.SetAdmission(dispatch.Admission{Standby: true}) })
		r.onWeigh.Store(&demote)
		c.send("SET a 1").want("-" + string(resp.ErrStandby))
		r.d.SetAdmission(dispatch.Admission{})
	}
}

func storeKey(s *store.Store, key string, size int) {
	var x store.Txn
	x.Begin(s, 0, slot.OfString(key))
	defer x.End()
	x.SetString([]byte(key), make([]byte, size), store.NoExpire)
}

// The rest of an AOF would rebuild a part of an evicted key, and a reload would restore a key that the replicas have deleted.
func TestCommandsEvictNothingDuringALoad(t *testing.T) {
	r := newRig(t, nil, nil)
	c := r.dial()
	storeStrings(r.s, "k", 1000, 1000, store.NoExpire)
	r.d.SetAdmission(dispatch.Admission{Loading: true})
	r.d.SetMemory(dispatch.Memory{MaxBytes: r.s.UsedBytes() / 2, Policy: store.AllKeysRandom, Samples: 5, EvictFor: time.Minute})
	c.send("MULTI", "DISCARD").want("+OK", "+OK")
	require.EqualValues(t, 1000, r.s.TotalKeys())
	r.d.SetAdmission(dispatch.Admission{})
	c.send("SET a 1").want("+OK")
	require.Less(t, int(r.s.TotalKeys()), 1000)
}
