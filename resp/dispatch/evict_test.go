package dispatch_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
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
	time.AfterFunc(50*time.Millisecond, busy.End)
	c.send("SET a 1", "EXISTS v0").want("+OK", ":0")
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
