package health

import (
	"cmp"
	"time"
)

// The fields of INFO archive.
const (
	FieldArchiveID      = "archive_id"
	FieldArchiveLag     = "archive_lag_ms"
	FieldArchiveWaiting = "archive_waiting_for"
	FieldArchiveProblem = "archive_problem"
	FieldClockSkew      = "archive_clock_skew_ms"
)

// The thresholds of the findings.
const (
	archiveLagLimit = time.Minute
	clockSkewLimit  = 500 * time.Millisecond
)

// Archive is the state of a cluster's continuous backup.
type Archive struct {
	ID          string `json:"id"`
	LagMs       int64  `json:"lag_ms"`
	ClockSkewMs int64  `json:"clock_skew_ms"`
	WaitingFor  string `json:"waiting_for,omitempty"`
}

// archiveOf returns the worst values that the members report, or nil if there is no archive.
func archiveOf(members []Member) (worst *Archive) {
	for i := range members {
		if a := members[i].report().Archive; a.ID != "" {
			w := cmp.Or(worst, &a)
			worst = &Archive{a.ID, max(w.LagMs, a.LagMs), max(w.ClockSkewMs, a.ClockSkewMs), cmp.Or(w.WaitingFor, a.WaitingFor)}
		}
	}
	return worst
}

// findings accepts nil. They are warnings, because the cluster serves, and a rolling restart must not wait for a bucket.
func (a *Archive) findings() (found []Finding) {
	if a == nil {
		return nil
	}
	if lag := time.Duration(a.LagMs) * time.Millisecond; lag >= archiveLagLimit {
		f := ArchiveLag.Findingf("", "the archive is %v behind", lag.Round(time.Second)).
			advise("Check sextant cluster backup --follow and its bucket. To end the archive, run sextant cluster stop-archive.")
		if a.WaitingFor != "" {
			f.Summary, f.Advice = f.Summary+", and waits for "+a.WaitingFor, "Repair that shard. The archive then catches up."
		}
		found = append(found, f)
	}
	if skew := time.Duration(a.ClockSkewMs) * time.Millisecond; skew >= clockSkewLimit {
		found = append(found, ClockSkew.Findingf("", "the primaries' clocks differ by %v, so restored times are off by as much", skew).
			advise("Compare TIME on the primaries, and synchronize their clocks."))
	}
	return found
}

// archiverFailure returns the finding of an archiver that keeps failing, which may not have registered an archive yet.
func archiverFailure(members []Member) []Finding {
	for i := range members {
		if problem := members[i].report().ArchiveProblem; problem != "" {
			return []Finding{ArchiverFailing.Findingf("", "the archiver keeps failing: %s", problem).
				advise("Read the output of sextant cluster backup --follow, or run journalctl -u sextant-archive.")}
		}
	}
	return nil
}
