package admin

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/health"
	"github.com/sextantdb/sextant/cluster/internal/standby"
)

// dataTime returns the time of the cluster's data. That is now, except on a standby, which has the data of an earlier cut of its
// archive. It fails if a standby is not at one cut, because keys or parts of transactions may then be missing.
func (s *snapshot) dataTime(ctx context.Context) (time.Time, error) {
	now := time.Now().UTC()
	var isStandby atomic.Bool
	err := onAll(s.control, func(_ int, r *remote) error {
		info, err := r.info(ctx, "INFO", "standby")
		if info[health.FieldStandbyRole] == string(standby.Standby) {
			isStandby.Store(true)
		}
		return err
	})
	if err != nil || !isStandby.Load() {
		return now, err
	}
	lanes, roles, err := surveyStandby(ctx, s.cluster)
	if err != nil {
		return time.Time{}, fmt.Errorf("reading the position of the standby: %w", err)
	}
	return standbyTime(lanes, roles)
}

// standbyTime returns the time of the cut at which a survey has found all slots.
func standbyTime(lanes []*standbyLane, roles []standby.Role) (time.Time, error) {
	role := roles[0]
	if role.State != standby.Standby || slices.ContainsFunc(roles, func(r standby.Role) bool { return r != role }) {
		return time.Time{}, standby.ErrRoleChanged
	}
	at, err := commonCut(lanes)
	if err != nil {
		return time.Time{}, err
	}
	return time.UnixMilli(max(at.TimeMs, role.Start.TimeMs)).UTC(), nil // the log begins before the cut of the base
}
