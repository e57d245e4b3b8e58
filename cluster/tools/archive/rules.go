package archive

import (
	"maps"
	"slices"

	"github.com/sextantdb/sextant/cluster/tools/follow/replay"
	"github.com/sextantdb/sextant/cluster/tools/seriesrules"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

// ruleHistory has the compaction rules of a backup, and of the log that follows it.
type ruleHistory struct {
	graph seriesrules.Graph
	ended map[seriesrules.Rule]bool // by the log; a replay still needs them
}

// TrackRules makes Locate add the compaction rules in the log to the contents of the base.
func (b *Base) TrackRules(c *Contents) { b.contents = c }

// follow takes a record of the log, which a cluster with these key groups wrote.
func (h *ruleHistory) follow(r *Record, groups *slot.Groups) {
	change := h.graph.ChangeOf(r.DB, r.Argv)
	// That cluster would have refused such a rule, so a flush or an overwrite has ended it.
	change.Added = slices.DeleteFunc(change.Added, func(rule seriesrules.Rule) bool { return rule.SplitBy(groups) })
	for _, rule := range change.Removed {
		if h.ended == nil {
			h.ended = map[seriesrules.Rule]bool{}
		}
		h.ended[rule] = true
	}
	h.graph.Apply(change)
}

// Rules returns the compaction rules of the keys to restore.
func (c *Contents) Rules() []seriesrules.Rule {
	if c.rules == nil {
		return nil
	}
	rules := slices.AppendSeq(c.rules.graph.All(), maps.Keys(c.rules.ended))
	slices.SortFunc(rules, seriesrules.Rule.Compare)
	return slices.DeleteFunc(slices.Compact(rules), func(r seriesrules.Rule) bool { return !c.selects(r.Source) && !c.selects(r.Destination) })
}

func (c *Contents) selects(key string) bool { return c.selected == nil || c.selected([]byte(key)) }

// SkipsModuleKeys returns Archive.SkipModuleKeys.
func (c *Contents) SkipsModuleKeys() bool { return c.archive != nil && c.archive.SkipModuleKeys }

// SkipSplitSeries leaves out the series whose rules do not fit these key groups, in place of those of an earlier call.
func (c *Contents) SkipSplitSeries(groups *slot.Groups) {
	skipped := map[replay.Key]bool{}
	for _, key := range c.rules.graph.SplitKeys(groups) {
		if c.selects(key.Name) {
			skipped[key] = true
		}
	}
	c.resize = c.resize || !maps.Equal(skipped, c.skipped)
	c.Keys += c.SkippedSeries()
	c.skipped = skipped
	c.Keys -= c.SkippedSeries()
}

// SkippedSeries returns how many time series are left out.
func (c *Contents) SkippedSeries() int64 {
	return int64(len(c.skipped))
}

// DescribeSkippedSeries returns the warning for SkippedSeries.
func (c *Contents) DescribeSkippedSeries() string {
	return seriesrules.DescribeSkipped(len(c.skipped))
}

func (c *Contents) skips(rec *rdb.Record) bool {
	return len(c.skipped) > 0 && c.skipped[replay.Key{DB: rec.DB, Name: string(rec.Key)}]
}
