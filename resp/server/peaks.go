package server

import "sync/atomic"

// recentPeak is the largest value seen in the current and the previous pass of checkTimeouts over a loop's connections. Each pass
// observes every connection, so a buffer that stays large stays in the peak. Written by the loop, read by any goroutine.
type recentPeak struct{ current, previous atomic.Int64 }

func (p *recentPeak) observe(n int64) {
	if n > p.current.Load() {
		p.current.Store(n)
	}
}

func (p *recentPeak) nextPass() {
	p.previous.Store(p.current.Load())
	p.current.Store(0)
}

func (p *recentPeak) load() int64 { return max(p.current.Load(), p.previous.Load()) }

func (l *Loop) observeBuffers(c *Conn) {
	l.inputPeak.observe(c.inBytes.Load())
	l.outputPeak.observe(c.outBytes.Load())
}

// RecentPeaks returns the most unexecuted input and the most unsent output that any one connection has had recently: within
// the last two seconds at most. Its cost does not depend on the number of connections. Any goroutine.
func (s *Server) RecentPeaks() (input, output int64) {
	for _, l := range s.loops {
		input, output = max(input, l.inputPeak.load()), max(output, l.outputPeak.load())
	}
	return input, output
}
