package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/standbyclient"
	"github.com/sextantdb/sextant/store/slot"
)

// dataTime returns the time of the cluster's data. That is now, except on a standby, which has the data of an earlier cut of its
// archive. It fails if a standby is not at one cut, because keys or parts of transactions may then be missing.
func (s *snapshot) dataTime(ctx context.Context) (time.Time, error) {
	now := time.Now().UTC()
	infos := make([]session.Vitals, len(s.control))
	err := session.OnAll(s.control, func(i int, r *session.Remote) (err error) {
		infos[i], err = r.Info(ctx, "INFO", "standby")
		return err
	})
	if err != nil || !slices.ContainsFunc(infos, func(v session.Vitals) bool { return v[health.FieldStandbyRole] == string(standby.Standby) }) {
		return now, err
	}
	if slices.ContainsFunc(infos, func(v session.Vitals) bool { return v.Number(health.FieldStandbyLoading) == 1 }) {
		return time.Time{}, standbyclient.ErrLoading
	}
	lanes, roles, err := parsePositions(infos)
	if err != nil {
		return time.Time{}, fmt.Errorf("reading the position of the standby: %w", err)
	}
	return standbyTime(lanes, roles)
}

// parsePositions is Survey for the INFO of all primaries. It fails unless the reported positions cover all slots.
func parsePositions(infos []session.Vitals) (lanes []*standbyclient.Lane, roles []standby.Role, _ error) {
	covered := 0
	for _, info := range infos {
		text := info[health.FieldStandbyPosition]
		if text == "" {
			continue
		}
		var at standby.Position
		role, slots := standby.Role{State: standby.Standby}, 0
		if _, err := fmt.Sscanf(text, health.StandbyPositionFormat, &role.Epoch, &at.Seq, &at.Step, &at.TimeMs, &slots); err != nil {
			return nil, nil, fmt.Errorf("invalid %s %q: %w", health.FieldStandbyPosition, text, err)
		}
		lanes, roles = append(lanes, &standbyclient.Lane{Span: standby.Span{At: at}}), append(roles, role)
		covered += slots
	}
	if covered != slot.Count {
		return nil, nil, fmt.Errorf("%w, or slots are moving", standbyclient.ErrNoCut)
	}
	return lanes, roles, nil
}

// standbyTime returns the time of the cut at which a survey has found all slots.
func standbyTime(lanes []*standbyclient.Lane, roles []standby.Role) (time.Time, error) {
	role := roles[0]
	if role.State != standby.Standby || slices.ContainsFunc(roles, func(r standby.Role) bool { return r != role }) {
		return time.Time{}, standby.ErrRoleChanged
	}
	at, err := standbyclient.CommonCut(lanes)
	if err != nil {
		return time.Time{}, err
	}
	return time.UnixMilli(max(at.TimeMs, role.Start.TimeMs)).UTC(), nil // the log begins before the cut of the base
}
