//go:build integration

package suites

import (
	"encoding/xml"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type outcome int

const (
	skipped outcome = iota // or not run
	passed
	failed
)

type result struct {
	outcome outcome
	message string
}

// readReport returns the results in a JUnit file of pytest, by the name of the test.
func readReport(t *testing.T, path string) map[string]result {
	type note struct {
		Message string `xml:"message,attr"`
	}
	var report struct {
		Cases []struct {
			Class    string `xml:"classname,attr"`
			Name     string `xml:"name,attr"`
			Failures []note `xml:"failure"`
			Errors   []note `xml:"error"`
			Skips    []note `xml:"skipped"`
		} `xml:"testsuite>testcase"`
	}
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NoError(t, xml.Unmarshal(text, &report), path)
	results := map[string]result{}
	for _, c := range report.Cases {
		name := c.Class + "." + c.Name
		switch problems := slices.Concat(c.Failures, c.Errors); {
		case len(problems) > 0:
			results[name] = result{failed, problems[0].Message}
		case len(c.Skips) > 0:
			results[name] = result{outcome: skipped}
		default:
			results[name] = result{outcome: passed}
		}
	}
	return results
}

// results merges the two passes of a run.
func (s suite) results(t *testing.T, server string) map[string]result {
	results := readReport(t, s.report(server))
	for name, again := range readReport(t, s.report(server)+".again") {
		if again.outcome == passed {
			results[name] = again
		}
	}
	return results
}

// baseline returns the results on Redis. Without a run there, it assumes that each test passes.
func (s suite) baseline(t *testing.T, server target) map[string]result {
	if !s.needsSearch {
		return s.results(t, server.baseline)
	}
	assumed := map[string]result{}
	for name := range s.results(t, server.name) {
		assumed[name] = result{outcome: passed}
	}
	return assumed
}

// expectation is a line of a file in testdata: the tests that match a pattern fail for a reason.
type expectation struct {
	pattern string
	reason  string
	names   *regexp.Regexp
}

// newExpectation treats a star as any text. The pattern must match the end of the name, without the parameters unless it has some.
func newExpectation(pattern, reason string) expectation {
	expression := strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")
	return expectation{pattern, reason, regexp.MustCompile(`(^|\.)` + expression + `(\[.*\])?$`)}
}

// parseExpectations returns those for a target. A line "targets: reason" begins a group, and each indented line below it is a pattern.
// Targets are separated by spaces, and one without a version also stands for that with a version.
func parseExpectations(text, server string) (expected []expectation, _ error) {
	var reason string
	var applies bool
	plain, _, _ := strings.Cut(server, "-")
	for line := range strings.Lines(text) {
		switch trimmed := strings.TrimSpace(line); {
		case trimmed == "" || trimmed[0] == '#':
		case line[0] != ' ':
			names, why, _ := strings.Cut(trimmed, ": ")
			reason = why
			applies = slices.ContainsFunc(strings.Fields(names), func(name string) bool { return name == server || name == plain })
		case reason == "":
			return nil, fmt.Errorf("%s has no reason", trimmed)
		case applies:
			expected = append(expected, newExpectation(trimmed, reason))
		}
	}
	return expected, nil
}

// compare returns the problems of a run. It considers only the tests that pass on Redis.
func compare(redis, own map[string]result, expected []expectation) (problems []string, counts [failed + 1]int) {
	used := map[expectation]bool{}
	for _, name := range slices.Sorted(maps.Keys(redis)) {
		if redis[name].outcome != passed {
			continue
		}
		got, reported := own[name]
		counts[got.outcome]++
		i := slices.IndexFunc(expected, func(e expectation) bool { return e.names.MatchString(name) })
		switch {
		case !reported:
			problems = append(problems, name+" did not run")
		case i >= 0 && got.outcome == passed:
			problems = append(problems, fmt.Sprintf("%s passes, but is listed: %s", name, expected[i].reason))
		case i < 0 && got.outcome == failed:
			problems = append(problems, fmt.Sprintf("%s fails: %.300q", name, got.message))
		}
		if i >= 0 {
			used[expected[i]] = true
		}
	}
	for _, e := range expected {
		if !used[e] {
			problems = append(problems, e.pattern+" matches no test that passes on Redis")
		}
	}
	return problems, counts
}

func (s suite) judge(t *testing.T, server target) {
	text, err := os.ReadFile(filepath.Join("testdata", s.name+".txt"))
	if !os.IsNotExist(err) {
		require.NoError(t, err)
	}
	expected, err := parseExpectations(string(text), server.name)
	require.NoError(t, err)
	problems, counts := compare(s.baseline(t, server), s.results(t, server.name), expected)
	t.Logf("of %d tests that should pass, %d pass, %d fail and %d are skipped",
		counts[passed]+counts[failed]+counts[skipped], counts[passed], counts[failed], counts[skipped])
	require.NotZero(t, counts[passed])
	for _, problem := range problems {
		t.Error(problem)
	}
}

func TestComparison(t *testing.T) {
	expected, err := parseExpectations("endpoint: why\n  known\n  fixed\n  gone\ncluster: other\n  new\n", "endpoint-8.8")
	require.NoError(t, err)
	pass, fail := result{outcome: passed}, result{outcome: failed}
	redis := map[string]result{"a.known[1]": pass, "a.fixed": pass, "a.new": pass, "a.broken": fail, "a.good": pass, "a.absent": pass}
	own := map[string]result{"a.known[1]": fail, "a.fixed": pass, "a.new": fail, "a.broken": fail, "a.good": pass}
	problems, _ := compare(redis, own, expected)
	require.Equal(t, []string{
		"a.absent did not run", "a.fixed passes, but is listed: why", `a.new fails: ""`, "gone matches no test that passes on Redis",
	}, problems)

	_, err = parseExpectations("endpoint\n  known\n", "endpoint")
	require.ErrorContains(t, err, "no reason")
}
