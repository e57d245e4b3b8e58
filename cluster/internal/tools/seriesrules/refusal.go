package seriesrules

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/sextantdb/sextant/cluster/internal/tools/plural"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// groupName is the name of a suggested key group.
	groupName = "series"
	// A suggestion has at most maxPrefixes of maxPrefixBytes each.
	maxPrefixes, maxPrefixBytes = 16, 64
)

// SkipAdvice names the flag that gets past a Refusal.
const SkipAdvice = "Or add --skip-module-keys to leave those series out."

// Refusal describes the rules that a cluster cannot hold.
type Refusal struct {
	Reason, Advice string
}

// Check returns nil if each rule has one slot in a cluster with these key groups.
func Check(rules []Rule, groups *slot.Groups) *Refusal {
	split := slices.DeleteFunc(slices.Clone(rules), func(r Rule) bool { return !r.SplitBy(groups) })
	if len(split) == 0 {
		return nil
	}
	first := split[0]
	refusal := &Refusal{
		Reason: fmt.Sprintf("the time series of %s would be in different slots of the target, such as %.100q and %.100q in database %d",
			plural.Count(int64(len(split)), "compaction rule"), first.Source, first.Destination, first.DB),
		Advice: "Give both series of each rule a common hash tag on the source, or a common key group on the target.",
	}
	for _, grouped := range [][]Rule{split, rules} { // a group for some rules may split others
		prefixes := prefixesOf(grouped)
		with, err := groups.With(groupName, prefixes...)
		if err == nil && len(prefixes) <= maxPrefixes && !slices.ContainsFunc(rules, func(r Rule) bool { return r.SplitBy(with) }) {
			refusal.Advice = fmt.Sprintf("First run KEYGROUP ADD %s %s on the target, which puts all such keys on one shard, or give both series "+
				"of each rule a common hash tag on the source.", groupName, strings.Join(prefixes, " "))
			break
		}
	}
	return refusal
}

// prefixesOf returns the longest common prefix of the keys that start with the same word, for each word.
func prefixesOf(rules []Rule) []string {
	byWord := map[string]string{}
	for _, r := range rules {
		for _, key := range []string{r.Source, r.Destination} {
			key = before(key[:min(len(key), maxPrefixBytes)], func(c rune) bool { return c <= ' ' || c > '~' || c == '"' || c == '\'' })
			word := before(key, func(c rune) bool { return !unicode.IsLetter(c) })
			if word == "" {
				word = key[:min(len(key), 1)]
			}
			prefix, seen := byWord[word]
			if !seen {
				prefix = key
			}
			for !strings.HasPrefix(key, prefix) {
				prefix = prefix[:len(prefix)-1]
			}
			byWord[word] = prefix
		}
	}
	return slices.Sorted(maps.Values(byWord))
}

// before returns text up to the first character for which stop holds.
func before(text string, stop func(rune) bool) string {
	if i := strings.IndexFunc(text, stop); i >= 0 {
		return text[:i]
	}
	return text
}

// DescribeSkipped returns the warning for series that are left out because of their rules.
func DescribeSkipped(keys int) string {
	return fmt.Sprintf("%d time series are skipped, because their compaction rules join keys in different slots of the target", keys)
}

// Unsupported is the Refusal for a cluster whose feature level is too low for time series.
var Unsupported = Refusal{Reason: "time series need release 0.9.0 or later on every node of the target", Advice: "Upgrade the target first."}

// DescribeUnsupported returns the warning for series that are left out because of Unsupported.
func DescribeUnsupported(keys int64) string {
	return fmt.Sprintf("%d time series are skipped, because %s", keys, Unsupported.Reason)
}
