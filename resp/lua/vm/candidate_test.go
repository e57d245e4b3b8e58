package vm

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCandidateSkipsNoMatch(t *testing.T) {
	r, c := rand.New(rand.NewPCG(1, 2)), &Call{th: New(0).main}
	items := []string{"a", "b", ".", "%d", "%A", "[a1]", "[^b]", "*", "+", "-", "?", "$", "(a)", "()", "%bab", "%f[%d]", "%%", "^"}
	skipped := 0
	for range 5000 {
		m := matcher{c: c}
		for range r.IntN(4) {
			m.pat += items[r.IntN(len(items))]
		}
		for range r.IntN(8) {
			m.src += string("ab1%*"[r.IntN(5)])
		}
		for s := range m.candidate(0) {
			m.level = 0
			require.Negative(t, m.match(s, 0), "%q in %q at %d", m.pat, m.src, s)
			skipped++
		}
	}
	require.Greater(t, skipped, 1000)
}
