package feedserver

import (
	"strings"
	"time"
)

const (
	// failureTTL is how long an archiver's report of a failure counts as current.
	failureTTL = time.Minute
	// failureGrace is how long the reports must continue before they are shown. A failover causes a shorter series.
	failureGrace = 10 * time.Second
)

// failureSeries is an archiver's latest failure. The series continues through restarts of the archiver, and needs no registration.
type failureSeries struct {
	text        string
	first, last time.Time
}

// add ends the series if text is empty.
func (f *failureSeries) add(text string, now time.Time) {
	if f.text == "" || now.Sub(f.last) > failureTTL {
		f.first = now
	}
	f.text, f.last = strings.Join(strings.Fields(text[:min(len(text), maxTextBytes)]), " "), now
}

// lasting returns the failure if the archiver keeps reporting one, or "".
func (f *failureSeries) lasting(now time.Time) string {
	if now.Sub(f.last) > failureTTL || f.last.Sub(f.first) < failureGrace {
		return ""
	}
	return f.text
}

func (s *Service) reportFailure(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.failure.add(text, time.Now())
}

func (s *Service) lastingFailure() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.failure.lasting(time.Now())
}
