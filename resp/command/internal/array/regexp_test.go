package array

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command/internal/work"
)

func TestRegexpSizeIsBoundedPerCommand(t *testing.T) {
	budget, pattern := maxRegexpSize, []byte(strings.Repeat("a{255}", 50))
	_, err := compileRegexp(pattern, false, &budget)
	require.Empty(t, err)
	_, err = compileRegexp(pattern, false, &budget)
	require.Equal(t, errRegexpSize, err)
}

// Any pattern compiles or is refused, and any quoted text matches itself.
func FuzzRegexp(f *testing.F) {
	for _, seed := range []string{`^(a|b{,2})+\<\x{ff}\xc3)`, `[^]\[:alpha:]é]`, `\Qa.\E\`, "[[:"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, pattern []byte) {
		pattern, budget := pattern[:min(len(pattern), maxRegexpBytes)], maxRegexpSize
		re, err := compileRegexp(pattern, true, &budget)
		require.NotEqual(t, re == nil, err == "")
		budget = maxRegexpSize
		if !strings.Contains(string(pattern), `\E`) {
			re, err = compileRegexp([]byte(`^\Q`+string(pattern)+`\E$`), false, &budget)
			require.Empty(t, err)
			require.True(t, newAutomaton(re, automataBytes).match(pattern, new(work.Budget)))
		}
	})
}

// The automaton agrees with package regexp, also if it has to discard its states.
func FuzzAutomaton(f *testing.F) {
	patterns := []string{`^a`, `b$`, `^$`, `\<ab\>`, `\Bb`, `(a|b)*a(a|b){2}$`, `^(ab)+$|c`, `[^a]\xff.`, `(?m)^b`, `a*`, `(^a)?b`, `[[:upper:]]{2,}`}
	for _, pattern := range patterns {
		for _, text := range []string{"", "a", "ab", "abab", "c ab d", "a\nb", "bb\xff\n", "babba", "\x00a"} {
			f.Add([]byte(pattern), []byte(text), len(text)%2 == 0)
		}
	}
	f.Fuzz(func(t *testing.T, pattern, text []byte, noCase bool) {
		size := maxRegexpSize / 16
		program, refusal := compileRegexp(pattern, noCase, &size)
		if refusal != "" || len(text) > 256 {
			return
		}
		expr, _ := translate(pattern)
		if noCase {
			expr = "(?i)" + expr
		}
		want := regexp.MustCompile("(?s)" + expr).Match(appendWidened(nil, text...))
		for _, limit := range []int{0, automataBytes} {
			a := newAutomaton(program, limit)
			require.Equal(t, want, a.match(text, new(work.Budget)))
			require.Equal(t, want, a.match(text, new(work.Budget)), "with the states of the first match")
		}
	})
}
