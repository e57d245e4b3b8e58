package dispatch_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
)

func TestWriteToAProtectedDatabaseEvictsTheCacheBeforeItFails(t *testing.T) {
	r := newRig(t, nil, nil)
	c := r.dial()
	storeStrings(r.s, "k", 1000, 1000, store.NoExpire)
	var x store.Txn
	x.BeginAll(r.s, 0)
	x.SwapDB(0, 1)
	x.End()
	storeStrings(r.s, "k", 1000, 1000, time.Now().Add(time.Hour).UnixMilli())
	memory := dispatch.Memory{
		MaxBytes: r.s.UsedBytes() * 3 / 4, Policy: store.AllKeysLRU, Caches: store.DatabaseSet{}.With(1), Samples: 5, EvictFor: time.Minute,
	}
	r.d.SetMemory(memory)
	c.send("SET a 1").want("+OK")
	require.Less(t, r.s.DBSize(1), int64(600))

	memory.MaxBytes /= 2
	r.d.SetMemory(memory)
	c.send("SET b 1").want("-" + string(resp.ErrOOM))
	require.Equal(t, []int64{1001, 0}, []int64{r.s.DBSize(0), r.s.DBSize(1)})
}
