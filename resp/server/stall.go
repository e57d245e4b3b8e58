package server

import "time"

// SinceTick returns how long ago the slowest event loop completed a tick. It reports false until every loop has completed one.
// Any goroutine.
func (s *Server) SinceTick() (time.Duration, bool) {
	_, now := s.opts.Clock()
	oldest := now
	for _, l := range s.Loops() {
		oldest = min(oldest, l.Ticked())
	}
	return time.Duration(now - oldest), oldest != 0
}
