package rdb

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCRC64MatchesThePortableCode(t *testing.T) {
	source := rand.NewChaCha8([32]byte{1})
	r, data := rand.New(source), make([]byte, 1<<20+64)
	_, _ = source.Read(data)
	for range 500 {
		crc, p := r.Uint64(), data[r.IntN(64):][:r.IntN(1<<r.IntN(21))]
		require.Equal(t, crcPortable(crc, p), CRC64(crc, p), "%d bytes", len(p))
	}
}

func TestLZFDecompressMatchesBytewiseCopies(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var packed, want []byte
		for range 1 + r.IntN(20) {
			if len(want) == 0 || r.IntN(2) == 0 {
				from := len(want)
				for range 1 + r.IntN(lzfMaxLiteral) {
					want = append(want, byte(r.Uint32()))
				}
				packed = lzfLiterals(packed, want[from:])
				continue
			}
			n, offset := 3+r.IntN(1<<r.IntN(9)), r.IntN(min(len(want), 1<<r.IntN(10)))
			if n < 9 {
				packed = append(packed, byte(n-2)<<5|byte(offset>>8), byte(offset))
			} else {
				packed = append(packed, 7<<5|byte(offset>>8), byte(n-9), byte(offset))
			}
			for range n {
				want = append(want, want[len(want)-offset-1])
			}
		}
		got := make([]byte, len(want))
		require.NoError(t, lzfDecompress(got, packed))
		require.Equal(t, want, got)
	}
}
