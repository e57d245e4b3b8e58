package tracking_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/tracking"
)

func TestReadersAgainstModel(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	table := tracking.New(nil)
	var cachers [20]*cacher
	var clients [20]*tracking.Client
	var read [20]map[int]bool
	connect := func(i int) { cachers[i], read[i] = on(), map[int]bool{}; clients[i] = tracking.NewClient(cachers[i]) }
	change := func(key int) {
		invalidate(table, fmt.Append(nil, key), nil)
		for i, c := range cachers {
			require.Equal(t, read[i][key], c.take() != "")
			delete(read[i], key)
		}
	}
	for i := range clients {
		connect(i)
	}
	for range 20_000 {
		switch i, key, op := r.IntN(len(clients)), r.IntN(50), r.IntN(20); op {
		case 0:
			clients[i].Close()
			connect(i)
		case 1:
			change(key)
		default:
			table.Remember(nil, clients[i], fmt.Append(nil, key))
			read[i][key] = true
		}
	}
	for key := range 50 {
		change(key)
	}
	require.Equal(t, [3]int64{}, [3]int64{table.Keys(), table.Items(), table.Bytes()})
}

func TestBytesFollowsTheHeap(t *testing.T) {
	heap := func() float64 {
		var s runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&s)
		return float64(s.HeapAlloc)
	}
	table, empty := tracking.New(nil), heap()
	for range 3 {
		client := tracking.NewClient(on())
		for i := range 80_000 {
			table.Remember(nil, client, fmt.Append(nil, "user:", i))
		}
		require.InEpsilon(t, heap()-empty, table.Bytes(), 0.3)
	}
	require.Less(t, table.Bytes()/table.Items(), int64(48))
}

func TestMemoryBoundInvalidatesKeys(t *testing.T) {
	const keys, limit = 20_000, 2 << 20
	table, c := tracking.New(nil), on()
	table.SetMaxBytes(limit)
	client := tracking.NewClient(c)
	for i := range keys {
		table.Remember(nil, client, fmt.Append(nil, strings.Repeat("k", i%200), i))
		require.LessOrEqual(t, table.Bytes(), int64(limit))
	}
	for table.Shed(nil) {
		continue
	}
	require.InEpsilon(t, 1<<20, table.Bytes(), 0.01, "a small table stays")
	require.Len(t, c.got, keys-int(table.Keys()))
}
