//go:build unix

package suggest

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/pool"
)

// cpuTime returns the nanoseconds of CPU that the process has used.
func cpuTime(b *testing.B) int64 {
	var usage syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return usage.Utime.Nano() + usage.Stime.Nano()
}

func reportCPU(b *testing.B, start int64) {
	b.ReportMetric(float64(cpuTime(b)-start)/float64(b.N), "cpu-ns/op")
}

// BenchmarkMillionEntries uses phrases of random letters, so nearly every short prefix exists. That is the worst case for a fuzzy search.
func BenchmarkMillionEntries(b *testing.B) {
	r, d, blocks := rand.New(rand.NewPCG(1, 2)), new(Dictionary), pool.New(arena.NewArena())
	defer blocks.Close()
	new(pool.Visitor).Attach(d, blocks)
	var texts [][]byte
	for d.Len() < 1_000_000 {
		texts = append(texts, phrase(r))
		if err := d.Put(Entry{Text: texts[len(texts)-1], Weight: float32(1 + r.IntN(1000))}, false); err != nil {
			b.Fatal(err)
		}
	}
	for _, q := range []struct {
		letters int
		fuzzy   bool
	}{{1, false}, {2, false}, {4, false}, {2, true}, {4, true}} {
		b.Run(fmt.Sprintf("Search/letters=%d/fuzzy=%t", q.letters, q.fuzzy), func(b *testing.B) {
			defer reportCPU(b, cpuTime(b))
			for b.Loop() {
				s := d.Search(Query{Prefix: texts[r.IntN(len(texts))][:q.letters], Fuzzy: q.fuzzy, Max: 5})
				for !s.Step() {
				}
				for i := range s.Len() {
					s.Match(i)
				}
				s.Close()
			}
		})
	}
	b.Run("Increment", func(b *testing.B) {
		defer reportCPU(b, cpuTime(b))
		for b.Loop() {
			if err := d.Put(Entry{Text: texts[r.IntN(len(texts))], Weight: 1}, true); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(d.MemBytes())/float64(d.Len()), "bytes/entry")
	})
}
