package backup

import (
	"context"
	"fmt"
	"strconv"

	"github.com/sextantdb/sextant/cluster/internal/tools/session"
)

// minHeadroom covers a node's buffers for the load.
const minHeadroom = 16 << 20

// raiseMaxmemory lets the primaries that have an eviction policy exceed maxmemory by a sixteenth, as a standby may. A node cannot
// evict during a replay, because later writes would rebuild a part of an evicted value, and the log of a full cache keeps it at
// its limit. It skips a node that refuses the change. The caller must call lower.
func raiseMaxmemory(ctx context.Context, rs []*session.Remote) (lower func() error) {
	limits := make([]int64, len(rs))
	set := func(ctx context.Context, r *session.Remote, limit int64) error {
		r = r.Clone() // the connection of the load may have failed
		defer r.Disconnect()
		return r.Do(ctx, "CONFIG", "SET", "maxmemory", strconv.FormatInt(limit, 10))
	}
	_ = session.OnAll(rs, func(i int, r *session.Remote) error { // the load reports a node that fails
		info, err := r.ReadInfo(ctx)
		if limit := info.Number("maxmemory"); limit > 0 && info["maxmemory_policy"] != "noeviction" {
			if err = set(ctx, r, limit+max(limit/16, minHeadroom)); session.ErrorCode(err) == "" { // also if the reply was lost
				limits[i] = limit
			}
		}
		return err
	})
	return func() error {
		return session.OnAll(rs, func(i int, r *session.Remote) error {
			if limits[i] == 0 {
				return nil
			}
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), session.BusyTimeout)
			defer cancel()
			for {
				if err := set(ctx, r, limits[i]); err == nil {
					return nil
				} else if !session.Pause(ctx) {
					return fmt.Errorf("setting maxmemory back to %d: %w", limits[i], err)
				}
			}
		})
	}
}
