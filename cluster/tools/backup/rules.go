package backup

import (
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/seriesrules"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// checkSeries refuses or skips the time series whose rules do not fit these key groups. A log has later writes to them, so its
// series cannot be skipped.
func (o RestoreOptions) checkSeries(contents *archive.Contents, groups *slot.Groups) error {
	hasLog := o.point != nil || o.standby
	if contents.SkipsModuleKeys() && !hasLog {
		contents.SkipSplitSeries(groups)
		return nil
	}
	refusal := seriesrules.Check(contents.Rules(), groups)
	if refusal == nil {
		return nil
	}
	advice := "Nothing was changed. " + refusal.Advice
	if !hasLog {
		advice += " " + seriesrules.SkipAdvice
	}
	return session.Errorf(advice, "%s", refusal.Reason)
}
