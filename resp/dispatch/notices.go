package dispatch

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/resp/server"
)

// Eviction sends notices to listeners: invalidations to tracking clients, and events to subscribers. They are working memory.
const (
	// Eviction that can wait pauses when it is noticeWindow bytes ahead of the listeners, for at most noticePatienceNs.
	noticeWindow     = 2 << 20
	noticePatienceNs = 200e6
	noticePollNs     = 1e6 // the listeners' loops do not signal their progress
)

// noticeFlow is the flow control of one loop's eviction. Owned by the loop.
type noticeFlow struct {
	stalled int64 // unsent bytes that eviction no longer waits for
	pause   overrun
}

// overrun times a condition.
type overrun struct {
	active  bool
	sinceNs int64
}

// lasted reports whether the condition has held for limitNs, and then starts over.
func (o *overrun) lasted(holds bool, nowNs, limitNs int64) bool {
	if !o.active {
		o.sinceNs = nowNs
	}
	o.active = holds && nowNs-o.sinceNs < limitNs
	return holds && !o.active
}

// congested reports whether eviction should wait for the listeners.
func (f *noticeFlow) congested(unsent, nowNs int64) bool {
	f.stalled = min(f.stalled, unsent)
	if f.pause.lasted(unsent > f.stalled+noticeWindow, nowNs, noticePatienceNs) {
		f.stalled = unsent
	}
	return f.pause.active
}

// reviewPushes reports whether unsent pushes have paused the node, and disconnects the listeners that keep it paused.
func (e *evictor) reviewPushes() bool {
	l := e.host.eventLoop()
	if l == nil {
		return false
	}
	if limit, overdue := e.limits.working.ReviewPushes(l.Server().UnsentNoticeBytes(), l.Mono); overdue {
		l.Server().ShedNotices(limit)
	}
	return e.limits.working.Paused()
}

// noticeSources tells which pushes are notices. Any goroutine.
type noticeSources struct {
	// evicting counts the running evictions by loop. Its first element stands for all goroutines outside the loops.
	evicting []paddedCount
	// gathered is set while the pending broadcast invalidations may include evicted keys.
	gathered atomic.Bool
}

type paddedCount struct {
	atomic.Int32
	_ [60]byte
}

func (s *noticeSources) on(l *server.Loop) *paddedCount {
	if l == nil {
		return &s.evicting[0]
	}
	return &s.evicting[1+l.Index()]
}

// push sends a message to the client. from is the loop of the caller, or nil.
func (c *client) push(from *server.Loop, m server.Message) {
	if c.w.d.notices.on(from).Load() > 0 {
		c.conn.PushNotice(from, m)
	} else {
		c.conn.PushMessage(from, m)
	}
}

// flushInvalidations sends the pending broadcast invalidations.
func (d *Dispatcher) flushInvalidations(l *server.Loop) {
	if n := &d.notices; n.gathered.Load() && n.gathered.Swap(false) {
		n.on(l).Add(1)
		defer n.on(l).Add(-1)
	}
	d.tracking.Flush(l)
}
