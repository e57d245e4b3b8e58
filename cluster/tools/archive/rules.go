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
	c.skipSeries(skipped, false)
}

// SkipAllSeries leaves out every time series, until the next call of SkipSplitSeries.
func (c *Contents) SkipAllSeries() { c.skipSeries(nil, true) }

func (c *Contents) skipSeries(keys map[replay.Key]bool, all bool) {
	c.resize = c.resize || all != c.skipsAllSeries || !maps.Equal(keys, c.skipped)
	c.Keys += c.SkippedSeries()
	c.skipped, c.skipsAllSeries = keys, all
	c.Keys -= c.SkippedSeries()
}

// SkippedSeries returns how many time series are left out.
func (c *Contents) SkippedSeries() int64 {
	if c.skipsAllSeries {
		return c.series
	}
	return int64(len(c.skipped))
}

// DescribeSkippedSeries returns the warning for SkippedSeries.
func (c *Contents) DescribeSkippedSeries() string {
	if c.skipsAllSeries {
		return seriesrules.DescribeUnsupported(c.series)
	}
	return seriesrules.DescribeSkipped(len(c.skipped))
}

// HasSeries reports whether any key is a time series, even a skipped one.
func (c *Contents) HasSeries() bool { return c.series > 0 }

func (c *Contents) countSeries(rec *rdb.Record) {
	if seriesrules.SeriesOf(rec) != nil {
		c.series++
	}
}

func (c *Contents) skips(rec *rdb.Record) bool {
	if c.skipsAllSeries {
		return seriesrules.SeriesOf(rec) != nil
	}
	return len(c.skipped) > 0 && c.skipped[replay.Key{DB: rec.DB, Name: string(rec.Key)}]
}
