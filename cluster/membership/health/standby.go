package health

import (
	"cmp"
	"time"
)

// The fields of INFO standby.
const (
	FieldStandbyRole     = "standby_role"
	FieldStandbyReadOnly = "standby_read_only"
	FieldStandbyLag      = "standby_lag_ms"
	FieldStandbyLoading  = "standby_loading"
	FieldStandbyProblem  = "standby_problem"
	FieldStandbyPosition = "standby_position"
	FieldStandbySettings = "standby_settings_differ"
)

// StandbyPositionFormat is the format of FieldStandbyPosition.
const StandbyPositionFormat = "epoch=%d,seq=%d,step=%d,time_ms=%d,slots=%d"

// Standby is the state of a cluster whose role refuses writes.
type Standby struct {
	Role    string `json:"role"` // "standby", "demoted" or "fenced"
	LagMs   int64  `json:"lag_ms"`
	Loading bool   `json:"loading"`
	Problem string `json:"problem,omitempty"`
}

// standbyOf returns the worst values that the members report, or nil if all are writable.
func standbyOf(members []Member) (worst *Standby) {
	for i := range members {
		if s := members[i].report().Standby; s != nil {
			w := cmp.Or(worst, s)
			worst = &Standby{w.Role, max(w.LagMs, s.LagMs), w.Loading || s.Loading, cmp.Or(w.Problem, s.Problem)}
		}
	}
	return worst
}

// findings accepts nil. They are warnings, because the remedy can be a reshard or a restart, which need a healthy cluster.
func (s *Standby) findings() []Finding {
	if s == nil {
		return nil
	}
	lag := time.Duration(s.LagMs) * time.Millisecond
	f := StandbyLag.Findingf("", "the standby is %v behind", lag.Round(time.Second)).
		advise("Check sextant cluster restore --follow, and the archiver of the active cluster.")
	switch {
	case s.Role != "standby":
		f = ClusterDemoted.Findingf("", "the cluster is %s: it refuses writes, and does not follow the archive yet", s.Role).
			advise("Run sextant cluster restore --follow on it. If a switchover was interrupted, repeat sextant cluster promote.")
	case s.Loading:
		f.Summary = "the standby has not loaded its base yet, and cannot be promoted"
	case lag < archiveLagLimit && s.Problem == "":
		return nil
	}
	if s.Problem != "" {
		f.Summary += ": " + s.Problem
	}
	return []Finding{f}
}

// StandbySettingsAdvice is the next step if a standby's settings differ from the shared ones of the active cluster.
const StandbySettingsAdvice = "Unless the difference is intended, change the settings with CONFIG SET on the standby's endpoint. " +
	"Start the follower with --settings to apply later changes."

// standbySettings returns the finding of a standby whose follower has reported differing settings.
func standbySettings(members []Member) []Finding {
	for i := range members {
		if names := members[i].report().StandbySettings; names != "" {
			f := StandbySettings.Findingf("", "the standby and the active cluster differ in these shared settings: %s", names)
			return []Finding{f.advise("%s", StandbySettingsAdvice)}
		}
	}
	return nil
}
