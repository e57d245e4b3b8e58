package array

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp/command/internal/work"
)

func TestGlobCost(t *testing.T) {
	const line = "2026-01-02T03:04:05 WARN replica 10.0.0.7:6379 closed the connection after a timeout; retrying in 500 ms"
	steps := func(pattern, element string, noCase bool) int {
		s := search{noCase: noCase}
		return int(newGlobCost([]byte(pattern), s.matchGlob, &s.budget).steps([]byte(element)))
	}
	// Ordinary searches stay within the allowance, so that they are accepted on an array of any size.
	for pattern, predicates := range map[string]int{
		"WARN*": maxPredicates, "*connection refused by the remote host*": 10,
		"*" + strings.ReplaceAll("dddd-dd-ddTdd:dd:dd", "d", "[0-9]") + "*": 1,
	} {
		require.LessOrEqual(t, predicates*steps(pattern, line, false), stepsPerByte*len(line), pattern)
	}

	// Each pattern is read almost whole at every byte of the element.
	long := strings.Repeat("a", 400)
	for _, pattern := range []string{
		"*" + long + "b", "*?" + long + "b", `*\a` + long + "b", "*[^b]" + long + "b", "x*y**A" + long + "b*c",
		"*[" + strings.Repeat("c*", 200) + "]", `*[\]*` + long + "]b", "*[+-]*" + long + "]b", "*[" + strings.Repeat("c", 400),
	} {
		require.GreaterOrEqual(t, steps(pattern, long, true), len(long)*len(long)/patternBytesPerStep, pattern)
	}

	s := search{}
	s.budget.Spend(work.Base)
	newGlobCost([]byte("*a"), s.matchGlob, &s.budget)
	require.True(t, s.budget.Exhausted(), "the analysis is charged")
}
