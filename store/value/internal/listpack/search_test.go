package listpack

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The elements cover every encoding, and many share the length, last byte or low byte that the filter compares.
func TestSearchAndSeekAgreeWithASliceInEveryEncoding(t *testing.T) {
	words := []string{"", "\x80", "a1", "b1", "ab"}
	for _, n := range []int{63, 64, 125, 126, 4095, 4096, 16378} {
		words = append(words, strings.Repeat("x", n), "y"+strings.Repeat("x", n-1))
	}
	for shift := 0; shift < 63; shift += 4 {
		words = append(words, strconv.FormatInt(1<<shift+7, 10), strconv.FormatInt(-1<<shift+7, 10))
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		p := New(nil)
		var elements []string
		var positions []int
		for range random.IntN(30) {
			word := words[random.IntN(len(words))]
			elements, positions = append(elements, word), append(positions, p.End())
			p = p.Append([]byte(word))
		}
		for i, at := range positions {
			require.Equal(t, at, p.Seek(i))
			require.Equal(t, at, p.Seek(i-len(positions)))
			require.Equal(t, at, p.Skip(p.First(), i))
		}
		require.Equal(t, p.End(), p.Skip(p.First(), len(positions)+1))
		skip := random.IntN(3)
		for _, word := range words {
			want, compared := -1, 0
			for i := 0; i < len(elements) && want < 0; i += skip + 1 {
				if elements[i] == word {
					want = positions[i]
				} else {
					compared++
				}
			}
			found, before := p.Search(p.First(), []byte(word), skip)
			require.Equal(t, [2]int{want, compared}, [2]int{found, before})
		}
	}
}
