package feedserver

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/store/stat"
)

// reportTTL is how long the archiver's last report counts as current.
const reportTTL = 10 * time.Second

// progress is what the archiver has reported in this term.
type progress struct {
	through  time.Time // up to which the archive is complete; before the first report, the start of the term
	reported time.Time
	skewMs   int64
	waiting  string
}

func (p *progress) report(through time.Time, skewMs int64, waiting string) {
	// Of two archivers, the one that is ahead counts. A time in the future is from a clock that has been corrected.
	if now := time.Now(); p.reported.IsZero() || !through.Before(p.through) || p.through.After(now) {
		*p = progress{through, now, skewMs, strings.Join(strings.Fields(waiting), " ")}
	}
}

// Lag returns the age of the newest archived cut, and whether an archive is registered. It is 0 on a replica. A new primary counts
// from its promotion until the archiver reports.
func (s *Service) Lag() (lag time.Duration, registered bool) {
	if s.stamped.Load() != nil {
		lag = time.Since(s.progress().through).Abs() // after a clock was set back, the cut is in the future
	}
	return lag, s.archive.Load() != nil
}

// AwaitArchived polls until the archive has the writes so far, because a successor that has just restarted lacks their journal. It
// returns at once without replicas, or if no archiver has reported for drainTimeout.
func (s *Service) AwaitArchived(ctx context.Context) {
	for v, began := s.view.Load(), time.Now(); ctx.Err() == nil && len(v.Replicas(v.Me)) > 0; sleep.For(ctx, drainPoll) {
		if p := s.progress(); time.Since(p.reported) > drainTimeout || !p.through.Before(began) {
			return
		}
	}
}

func (s *Service) progress() progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.mu.progress
	if time.Since(p.reported) > reportTTL {
		p.skewMs, p.waiting = 0, ""
	}
	return p
}

func (s *Service) retainedBytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.hold == nil {
		return 0
	}
	return s.mu.hold.Bytes()
}

// Register adds the INFO fields.
func (s *Service) Register(section *stat.Section) {
	section.Text(health.FieldArchiveID, "the registered archive, or empty", func() string { return cmp.Or(s.archive.Load(), new(registration)).id })
	section.Int(health.FieldArchiveLag, "on a primary, the age of the newest archived cut", stat.Gauge, func() int64 {
		lag, _ := s.Lag()
		return lag.Milliseconds()
	})
	section.Text(health.FieldArchiveWaiting, "the shard for which the archiver waits", func() string { return s.progress().waiting })
	section.Text(health.FieldArchiveProblem, "why an archiver keeps failing", s.lastingFailure)
	section.Int(health.FieldClockSkew, "least difference between the primaries' clocks, as the archiver measures it", stat.Gauge, func() int64 { return s.progress().skewMs })
	section.Int("archive_retained_bytes", "journal that this node keeps for the archive", stat.Gauge, s.retainedBytes)
	section.Counted("archive_sent_bytes", "journal sent to archivers", &s.sentBytes)
	section.Counted("archive_overflows", "times that this node has dropped journal that the archive lacked", &s.overflows)
}
