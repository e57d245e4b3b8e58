package quicklist

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMatches(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	words := []string{"", "a", "7", "07", strings.Repeat("plain", 2000)}
	l, all := New(), []string(nil)
	for range 500 {
		all = append(all, words[r.IntN(len(words))])
		l.Push([]byte(all[len(all)-1]), false, 5)
		word, count, back, most := words[r.IntN(len(words))], r.IntN(len(all)+1), r.IntN(2) == 0, 1+r.IntN(60)
		var got, want []int
		for i := range count {
			if back {
				i = len(all) - 1 - i
			}
			if all[i] == word && len(want) < most {
				want = append(want, i)
			}
		}
		l.Matches([]byte(word), count, back, func(i int) bool { got = append(got, i); return len(got) < most })
		require.Equal(t, want, got)
	}
}
