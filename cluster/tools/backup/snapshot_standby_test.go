package backup

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/cluster/tools/standbyclient"
)

func TestStandbyTimeNeedsOneCut(t *testing.T) {
	type positions = [2]standby.Position
	role := standby.Role{Epoch: 1, State: standby.Standby, Start: standby.Position{Seq: 3, TimeMs: 5000}}
	cut, midObject := standby.Position{Seq: 9, TimeMs: 9000}, standby.Position{Seq: 9, Step: 4, TimeMs: 9000}
	for name, c := range map[string]struct {
		at     positions
		second standby.Role
		timeMs int64
		err    error
	}{
		"at a cut":                     {at: positions{cut, cut}, second: role, timeMs: 9000},
		"at a cut before the base's":   {at: positions{{Seq: 4, TimeMs: 4000}, {Seq: 4, TimeMs: 4000}}, second: role, timeMs: 5000},
		"one shard loads the base":     {at: positions{cut, {Step: 1024}}, second: role, err: standbyclient.ErrLoading},
		"one shard has lost its data":  {at: positions{cut, {}}, second: role, err: standbyclient.ErrLoading},
		"at different cuts":            {at: positions{cut, {Seq: 10, TimeMs: 10000}}, second: role, err: standbyclient.ErrNoCut},
		"in the middle of an object":   {at: positions{midObject, midObject}, second: role, err: standbyclient.ErrNoCut},
		"one shard has a changed role": {at: positions{cut, {}}, second: role.Detach(), err: standby.ErrRoleChanged},
	} {
		t.Run(name, func(t *testing.T) {
			lanes := []*standbyclient.Lane{{Span: standby.Span{At: c.at[0]}}, {Span: standby.Span{At: c.at[1]}}}
			got, err := standbyTime(lanes, []standby.Role{role, c.second})
			require.ErrorIs(t, err, c.err)
			if err == nil {
				require.Equal(t, c.timeMs, got.UnixMilli())
			}
		})
	}
}

func TestReportedPositionsMustCoverAllSlots(t *testing.T) {
	half, empty := session.Vitals{"standby_position": "epoch=1,seq=9,step=0,time_ms=9000,slots=8192"}, session.Vitals{"standby_position": ""}
	lanes, roles, err := parsePositions([]session.Vitals{half, empty, half})
	require.NoError(t, err)
	at, err := standbyTime(lanes, roles)
	require.NoError(t, err)
	require.EqualValues(t, 9000, at.UnixMilli())

	_, _, err = parsePositions([]session.Vitals{half, empty})
	require.ErrorIs(t, err, standbyclient.ErrNoCut)
}

func TestASlowAttemptDoesNotStallTheBackupOfAStandby(t *testing.T) {
	require.Equal(t, 3*time.Second, retryDelay(3*time.Second, standbyclient.ErrNoCut))
	require.Equal(t, time.Minute, retryDelay(3*time.Second, errors.New("its replication offset advanced")))
}
