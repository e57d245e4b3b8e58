package backup

import (
	"context"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/seriesrules"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/slot"
)

// RefusesSeries reports whether c is a Sextant cluster whose feature level is too low for time series.
func RefusesSeries(ctx context.Context, c *session.Cluster) (bool, error) {
	if c.Status().Protocol == 0 {
		return false, nil
	}
	info, err := c.Entry.Info(ctx, "CLUSTER", "INFO")
	if err != nil {
		return false, err
	}
	return bus.FeatureLevel(session.Vitals(info).Number("cluster_feature_level")) < bus.FeatureLevel4, nil
}

// checkSeries refuses or skips the time series that c cannot hold with these key groups. A log has later writes to them, so its
// series cannot be skipped.
func (o RestoreOptions) checkSeries(ctx context.Context, c *session.Cluster, contents *archive.Contents, groups *slot.Groups) (err error) {
	var unsupported bool
	if contents.HasSeries() {
		if unsupported, err = RefusesSeries(ctx, c); err != nil {
			return err
		}
	}
	hasLog := o.point != nil || o.standby
	var refusal *seriesrules.Refusal
	switch maySkip := contents.SkipsModuleKeys() && !hasLog; {
	case maySkip && unsupported:
		contents.SkipAllSeries()
	case maySkip:
		contents.SkipSplitSeries(groups)
	case unsupported:
		refusal = &seriesrules.Unsupported
	default:
		refusal = seriesrules.Check(contents.Rules(), groups)
	}
	if refusal == nil {
		return nil
	}
	advice := "Nothing was changed. " + refusal.Advice
	if !hasLog {
		advice += " " + seriesrules.SkipAdvice
	}
	return session.Errorf(advice, "%s", refusal.Reason)
}
