package glob

import (
	"math/rand/v2"
	"testing"
)

func TestMatcherAgreesWithMatch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	text := func(alphabet string) (b []byte) {
		for range r.IntN(6) {
			b = append(b, alphabet[r.IntN(len(alphabet))])
		}
		return b
	}
	for range 100_000 {
		pattern, name := text(`aaabbb****?[]\`), text(`aaabbb*]\`)
		if m := NewMatcher(pattern); m.Match(name) != Match(pattern, name) {
			t.Fatalf("pattern %q, name %q", pattern, name)
		}
	}
}
