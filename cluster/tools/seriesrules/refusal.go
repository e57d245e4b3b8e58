package seriesrules

import (
	"fmt"
	"slices"

	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/tools/plural"
	"github.com/sextantdb/sextant/store/slot"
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
		line := usageOf(grouped, groups).Proposal(groups, nil)
		with, err := groups.WithLines([]string{line})
		if err == nil && !slices.ContainsFunc(rules, func(r Rule) bool { return r.SplitBy(with) }) {
			refusal.Advice = fmt.Sprintf("First run KEYGROUP ADD %s on the target, or give both series of each rule a common hash tag on the source. %s",
				keygroup.Typed(line), keygroup.Irreversible)
			break
		}
	}
	return refusal
}

func usageOf(rules []Rule, groups *slot.Groups) *keygroup.Usage {
	usage := new(keygroup.Usage)
	for _, r := range rules {
		if keys := [][]byte{[]byte(r.Source), []byte(r.Destination)}; !usage.Covers(keys) {
			usage = usage.With(groups, keys)
		}
	}
	return usage
}

// DescribeSkipped returns the warning for series that are left out because of their rules.
func DescribeSkipped(keys int) string {
	return fmt.Sprintf("%d time series are skipped, because their compaction rules join keys in different slots of the target", keys)
}
