package store_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

// BenchmarkBytesPerKey reports the memory of keys of 16 bytes with values of 64: after loading, after three rounds of
// overwrites with 32 to 96 bytes, and after defragmentation. Use -benchtime 2000000x to set the number of keys.
func BenchmarkBytesPerKey(b *testing.B) {
	n := b.N
	debug.FreeOSMemory()
	idle := rss()
	s, err := store.New(store.Options{HashSeed: [2]uint64{1, 2}})
	require.NoError(b, err)
	defer s.Close()
	var x store.Txn
	val := make([]byte, 96)
	set := func(i, size int) {
		key := fmt.Appendf(nil, "key:%012d", i)
		x.Begin(s, 1000, slot.Of(key))
		x.SetPayload(key, 0, 2, val[:size], store.NoExpire)
		x.End()
	}
	report := func(phase string) {
		debug.FreeOSMemory()
		b.ReportMetric(float64(rss()-idle)/float64(n), phase+"-rss-B/key")
		b.ReportMetric(float64(s.UsedBytes())/float64(n), phase+"-used-B/key")
	}
	for i := range n {
		set(i, 64)
	}
	report("loaded")
	rng := rand.New(rand.NewPCG(1, 2))
	for j := range 3 * n {
		set(rng.IntN(n), 32+rng.IntN(65))
		if j%100 == 0 {
			x.BeginStripe(s, 1000, j/100%s.Stripes())
			x.Defrag(64)
			x.End()
		}
	}
	report("overwritten")
	for more := true; more; {
		x.BeginAll(s, 1000)
		_, more = x.Defrag(1000)
		x.End()
	}
	s.ReleaseFree(1 << 40)
	report("defragmented")
}

// rss is the process' resident memory in bytes.
func rss() int64 {
	b, _ := os.ReadFile("/proc/self/status")
	var kb int64
	_, after, _ := strings.Cut(string(b), "VmRSS:")
	_, _ = fmt.Sscan(after, &kb)
	return kb << 10
}
