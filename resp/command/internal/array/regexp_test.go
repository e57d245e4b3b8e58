package array

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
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
		if budget = maxRegexpSize; !strings.Contains(string(pattern), `\E`) {
			re, err = compileRegexp([]byte(`^\Q`+string(pattern)+`\E$`), false, &budget)
			require.Empty(t, err)
			require.True(t, re.Match(appendWidened(nil, pattern...)))
		}
	})
}
