package backup

import (
	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/cluster/internal/tools/compaction"
	"github.com/sextantdb/sextant/cluster/internal/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// checkRules refuses or skips the time series whose compaction rules a cluster with these key groups cannot hold. A log has later
// writes to them, so its series cannot be skipped.
func (o RestoreOptions) checkRules(contents *archive.Contents, groups *slot.Groups) error {
	hasLog := o.point != nil || o.standby
	if contents.SkipsModuleKeys() && !hasLog {
		contents.SkipSplitSeries(groups)
		return nil
	}
	refusal := compaction.Check(contents.Rules(), groups)
	if refusal == nil {
		return nil
	}
	advice := "Nothing was changed. " + refusal.Advice
	if !hasLog {
		advice += " " + compaction.SkipAdvice
	}
	return session.Errorf(advice, "%s", refusal.Reason)
}
