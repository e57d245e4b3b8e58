package channel

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/glob"
)

func TestPatternIndexFindsEachMatchOnce(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	text := func(alphabet string) []byte {
		b := make([]byte, r.IntN(12))
		for i := range b {
			b[i] = alphabet[r.IntN(len(alphabet))]
		}
		return b
	}
	var root patternNode
	var all []*pattern
	for range 2000 {
		e := &pattern{members: members{name: string(text(`aaabbb*****?[]^-\`))}}
		root.insert(e)
		all = append(all, e)
	}
	for ; len(all) > 0; all = all[1:] {
		channel, visits := text(`aaaabbbb*]\`), map[*pattern]int{}
		root.candidates(channel, func(e *pattern) { visits[e]++ })
		for _, e := range all {
			if visits[e] != 1 && glob.Match(e.name, channel) {
				t.Fatalf("%q visits %q %d times", channel, e.name, visits[e])
			}
		}
		root.remove(all[0])
	}
	require.Nil(t, root.children)
}

func TestPatternIndexSkipsUnrelatedPatterns(t *testing.T) {
	for _, format := range []string{"*:%d:x", "user:*:%d:*", "*:%d:*", "user:[a-z]*:room:?:%d:x"} {
		var root patternNode
		for i := range 2000 {
			root.insert(&pattern{members: members{name: fmt.Sprintf(format, i)}})
		}
		visits := 0
		root.candidates([]byte("user:ann:room:a:1234:x"), func(*pattern) { visits++ })
		require.Less(t, visits, 3*nodePatterns, format)
	}
}
