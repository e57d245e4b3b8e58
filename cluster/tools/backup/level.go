package backup

import (
	"context"
	"fmt"

	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/feature"
)

// CheckLevel fails if the cluster would refuse keys that need a feature level. holder names what has those keys.
func CheckLevel(ctx context.Context, c *session.Cluster, needed feature.Level, holder string) error {
	if needed <= feature.Floor {
		return nil
	}
	_, primaries := c.Primaries()
	for _, r := range primaries {
		info, err := r.Info(ctx, "CLUSTER", "INFO")
		if err != nil {
			return fmt.Errorf("%s: CLUSTER INFO: %w", r.Addr, err)
		}
		level := session.Vitals(info).Number("cluster_feature_level")
		if level != 0 && level < int64(needed) { // only Sextant reports one
			return session.Errorf("Nothing was changed. Upgrade or forget the other nodes.",
				"%s has blessed keys or expiring set members, or suggestions, which need a release after %s on every node of the cluster", holder, feature.OldestPeer)
		}
	}
	return nil
}
