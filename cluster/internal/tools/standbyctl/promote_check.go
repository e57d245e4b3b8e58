package standbyctl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/tools/session"
)

// switchoverSkew is how far the standby's clocks may be behind in a switchover. Writes stop for that much longer.
const switchoverSkew = time.Second

// checkTarget fails if the target could not continue the log promptly. After the seal, a promotion cannot be cancelled.
func (p *promoter) checkTarget(ctx context.Context) error {
	_, rs := p.target.cluster.Primaries()
	err := session.OnAll(rs, func(_ int, r *session.Remote) error {
		if info, err := r.Info(ctx, "CLUSTER", "INFO"); err != nil {
			return err
		} else if session.Vitals(info).Number("cluster_feature_level") < 2 {
			return session.Permanent(errors.New("a promotion needs release 0.4.0 on every node; upgrade or remove the older nodes"))
		}
		return r.Do(ctx, "CLUSTER", "ARCHIVE", "STATUS")
	})
	if err != nil || p.Force {
		return err
	}
	source, err := latestClock(ctx, p.source.cluster) // first, so that a delay does not count as skew
	if err != nil {
		return err
	}
	target, err := latestClock(ctx, p.target.cluster)
	if err != nil {
		return err
	}
	return checkSkew(target, source, p.log.Last.Tick.End())
}

// latestClock returns the time of the primary that is furthest ahead, which determines the tick of a cut.
func latestClock(ctx context.Context, c *session.Cluster) (time.Time, error) {
	_, rs := c.Primaries()
	micros := make([]int64, max(len(rs), 1))
	err := session.OnAll(rs, func(i int, r *session.Remote) error {
		info, err := r.Info(ctx, "INFO", "server")
		micros[i] = session.Vitals(info).Number("server_time_usec")
		return err
	})
	return time.UnixMicro(slices.Max(micros)), err
}

func checkSkew(target, source, logEnd time.Time) error {
	if behind := max(source.Sub(target), logEnd.Sub(target)); behind > switchoverSkew {
		return session.Permanent(fmt.Errorf("the standby's clocks are %v behind, and writes would stop for that long", behind.Round(time.Millisecond)))
	}
	return nil
}
