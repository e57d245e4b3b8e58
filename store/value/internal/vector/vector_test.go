package vector

import (
	"bytes"
	"math/bits"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// eachLength calls test with many lengths, and a source of random slices at random alignments. Afterwards it checks that the
// bytes around those slices are unchanged.
func eachLength(t *testing.T, test func(n int, random func(n int) []byte)) {
	t.Helper()
	source := rand.NewChaCha8([32]byte{1})
	r := rand.New(source)
	for i := range 600 {
		var guards, copies [][]byte
		random := func(n int) []byte {
			b, at := make([]byte, n+128), r.IntN(64)
			_, err := source.Read(b)
			require.NoError(t, err)
			guards, copies = append(guards, b[:at], b[at+n:]), append(copies, bytes.Clone(b[:at]), bytes.Clone(b[at+n:]))
			return b[at : at+n]
		}
		switch {
		case i < 300:
			test(i, random)
		case i%100 == 0:
			test(600_000+r.IntN(1000), random)
		default:
			test(r.IntN(5000), random)
		}
		require.Equal(t, copies, guards)
	}
}

func TestCombine(t *testing.T) {
	for op, each := range map[Op]func(a, b byte) byte{
		And: func(a, b byte) byte { return a & b }, Or: func(a, b byte) byte { return a | b },
		Xor: func(a, b byte) byte { return a ^ b }, AndNot: func(a, b byte) byte { return a &^ b },
		Not: func(a, _ byte) byte { return ^a },
	} {
		eachLength(t, func(n int, random func(int) []byte) {
			a, b, want, fast, portable := random(n), random(n), random(n), random(n), random(n)
			for i := range want {
				want[i] = each(a[i], b[i])
			}
			Combine(op, fast, a, b)
			combinePortable(op, portable, a, b)
			Combine(op, a, a, b)
			require.True(t, bytes.Equal(want, fast) && bytes.Equal(want, portable) && bytes.Equal(want, a), "operation %d on %d bytes", op, n)
		})
	}
}

func TestCount(t *testing.T) {
	eachLength(t, func(n int, random func(int) []byte) {
		b, want := random(n), 0
		for _, c := range b {
			want += bits.OnesCount8(c)
		}
		require.Equal(t, want, Count(b))
		require.Equal(t, want, countPortable(b))
		require.Equal(t, 8*n, Count(bytes.Repeat([]byte{0xff}, n)))
	})
}

func TestPackAndUnpack(t *testing.T) {
	eachLength(t, func(n int, random func(int) []byte) {
		packed, fast := random(3*n), random(4*n)
		for i := range fast {
			fast[i] &= 63
		}
		portable := bytes.Clone(fast)
		UnpackMax(fast, packed)
		unpackMaxPortable(portable, packed)
		require.True(t, bytes.Equal(portable, fast), "%d groups", n)

		clear(fast)
		UnpackMax(fast, packed)
		for _, pack := range []func(packed, src []byte){Pack, packPortable} {
			again := random(3 * n)
			pack(again, fast)
			require.True(t, bytes.Equal(packed, again), "%d groups", n)
		}
	})
}

func TestHistogram(t *testing.T) {
	eachLength(t, func(n int, random func(int) []byte) {
		b := random(n)
		var want, got, portable [64]int
		for i := range b {
			b[i] &= 63 >> (n % 7) // with few distinct values, the kernel's counters reach their limit
			want[b[i]]++
		}
		Histogram(&got, b)
		histogramPortable(&portable, b)
		require.Equal(t, want, got)
		require.Equal(t, want, portable)
	})
}

func TestFold(t *testing.T) {
	eachLength(t, func(n int, random func(int) []byte) {
		operands := make([][]byte, 2+n%4)
		for i := range operands {
			operands[i] = random(n + i)
		}
		for _, op := range []Op{And, Or, Xor, Once} {
			got, portable := random(n), random(n)
			Fold(op, got, operands)
			foldPortable(op, portable, operands, 0)
			require.True(t, bytes.Equal(portable, got), "operation %d, %d bytes", op, n)
			for bit := range 8 * min(n, 40) {
				set := 0
				for _, operand := range operands {
					set += int(operand[bit/8] >> (bit % 8) & 1)
				}
				if want := [...]bool{And: set == len(operands), Or: set > 0, Xor: set%2 == 1, Once: set == 1}[op]; want != (got[bit/8]>>(bit%8)&1 == 1) {
					t.Fatalf("operation %d, %d bytes: bit %d", op, n, bit)
				}
			}
		}
	})
}
