package rdb

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// plainCompress is the algorithm of lzfCompressor without its fast paths and its limit on the output.
func plainCompress(src []byte) (out []byte) {
	hash := func(i int) uint32 { return lzfHash(uint32(src[i])<<8 | uint32(src[i+1])<<16 | uint32(src[i+2])<<24) }
	seen, literal := map[uint32]int{}, 0
	for i, misses := 0, 0; i+4 <= len(src); {
		at, ok := seen[hash(i)]
		seen[hash(i)] = i
		if !ok || i-at > lzfMaxOffset || !bytes.Equal(src[at:at+3], src[i:i+3]) {
			misses++
			i += 1 + misses>>5
			continue
		}
		n, offset := 3, i-at-1
		for i+n < len(src) && n < lzfMaxMatch && src[at+n] == src[i+n] {
			n++
		}
		out = lzfLiterals(out, src[literal:i])
		if n < 9 {
			out = append(out, byte(n-2)<<5|byte(offset>>8), byte(offset))
		} else {
			out = append(out, 7<<5|byte(offset>>8), byte(n-9), byte(offset))
		}
		i += n
		literal, misses = i, 0
		if i+2 <= len(src) {
			seen[hash(i-1)] = i - 1
		}
	}
	return lzfLiterals(out, src[literal:])
}

// plainDecompress decodes one byte at a time.
func plainDecompress(src []byte) (out []byte, ok bool) {
	for len(src) > 0 {
		ctrl, n, size := int(src[0]), int(src[0])>>5+2, 2
		switch {
		case ctrl < lzfMaxLiteral:
			size = ctrl + 2
		case n == 9:
			size = 3
		}
		if len(src) < size {
			return nil, false
		}
		item := src[:size]
		src = src[size:]
		if ctrl < lzfMaxLiteral {
			out = append(out, item[1:]...)
			continue
		}
		if size == 3 {
			n += int(item[1])
		}
		distance := ctrl&0x1f<<8 + int(item[size-1]) + 1
		if distance > len(out) {
			return nil, false
		}
		for range n {
			out = append(out, out[len(out)-distance])
		}
	}
	return out, true
}

func TestLZFMatchesThePlainVersion(t *testing.T) {
	r, c := rand.New(rand.NewPCG(1, 2)), new(lzfCompressor)
	guard := bytes.Repeat([]byte{0xa5}, 64)
	guarded := func(n int) (buf, after []byte) {
		all := append(make([]byte, n), guard...)
		return all[:n:n], all[n:]
	}
	for range 1000 {
		var src []byte
		for size, alphabet, longest := r.IntN(1<<r.IntN(16)), 1+r.IntN(1<<r.IntN(9)), 1<<r.IntN(10); len(src) < size; {
			distance := r.IntN(2) * r.IntN(min(len(src), 1<<r.IntN(15))+1)
			for range 1 + r.IntN(longest) {
				if distance == 0 {
					src = append(src, byte(r.IntN(alphabet)))
				} else {
					src = append(src, src[len(src)-distance])
				}
			}
		}
		want := plainCompress(src)
		room, after := guarded(r.IntN(len(src) + 1))
		got, ok := c.compress(room[:0], src)
		require.Equal(t, guard, after)
		require.Equal(t, len(want) <= len(src)-4, ok)
		if ok {
			require.Equal(t, want, got)
		}
		for damaged := 0; damaged < 4 && len(want) > 0; damaged++ {
			plain, valid := plainDecompress(want)
			out, after := guarded(max(len(src)-r.IntN(2)*damaged*r.IntN(20), 0))
			valid = valid && len(plain) == len(out)
			if valid {
				require.NoError(t, lzfDecompress(out, want))
				require.True(t, bytes.Equal(plain, out))
			} else {
				require.ErrorIs(t, lzfDecompress(out, want), errLZF)
			}
			require.Equal(t, guard, after)
			want[r.IntN(len(want))] = byte(r.Uint32())
		}
	}
}
