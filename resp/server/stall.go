package server

// A round can take long under load, so ticks alone do not distinguish a busy loop from a stalled one. A loop that has been
// probed also records the time when it completes its next command or posted function. The probe keeps the clock and the store
// off the request path.

// Probe asks every loop to record its next progress. It does not wake idle loops. Any goroutine.
func (s *Server) Probe() {
	for _, l := range s.loops {
		l.probed.Store(true)
	}
}

// noteProgress answers a pending probe. On the loop only.
func (l *Loop) noteProgress() {
	if l.probed.Load() {
		l.answerProbe()
	}
}

func (l *Loop) answerProbe() {
	l.probed.Store(false)
	l.watch.askedAt.Store(0)
	_, now := l.srv.opts.Clock()
	l.lastAnswer.Store(now)
}

// Progressed returns the time, in Mono, since which every loop has completed a tick or answered a probe. It is 0 until each has
// done so once. Any goroutine.
func (s *Server) Progressed() int64 {
	return s.oldest(func(l *Loop) int64 { return max(l.Ticked(), l.lastAnswer.Load()) })
}

func (s *Server) oldest(timeOf func(*Loop) int64) int64 {
	oldest := timeOf(s.loops[0])
	for _, l := range s.loops[1:] {
		oldest = min(oldest, timeOf(l))
	}
	return oldest
}
