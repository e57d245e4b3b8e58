package aof

import (
	"bytes"
	"fmt"
	"testing"
)

// BenchmarkSummer measures what checksums add to one write: the CRC, the copy and the line.
func BenchmarkSummer(b *testing.B) {
	for _, size := range []int{64, 4 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			var s Summer
			out, p := s.Begin(nil, NewKey(), 0), bytes.Repeat([]byte{'x'}, size)
			b.ReportAllocs()
			for b.Loop() {
				s.Add(p)
				out = s.Seal(append(out[:0], p...))
			}
		})
	}
}
