package housekeeping

import (
	"cmp"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp/internal/budget"
	"github.com/sextantdb/sextant/resp/server"
)

// Eviction sends notices to listeners: invalidations to tracking clients, and events to subscribers. They are working memory.
const (
	// Eviction that can wait pauses when it is noticeWindow bytes ahead of the listeners, for at most noticeTimeoutNs.
	noticeWindow    = 2 << 20
	noticeTimeoutNs = 200e6
	noticePollNs    = 1e6 // the listeners' loops do not signal their progress

	minPushLimit = 32 << 20 // for subscribers without a hard output limit
)

// noticeFlow pauses one loop's eviction while the listeners fall behind on its notices. Owned by the loop.
type noticeFlow struct {
	stalled int64 // unsent bytes that eviction no longer waits for
	pause   overrun
}

// overrun detects that a condition has been true continuously for a given time.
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
	if f.pause.lasted(unsent > f.stalled+noticeWindow, nowNs, noticeTimeoutNs) {
		f.stalled = unsent
	}
	return f.pause.active
}

// limitPushes disconnects the listeners that are too far behind.
func limitPushes(s *server.Server, b *budget.Budget) {
	if b.Pushed() <= noticeWindow {
		return
	}
	if limit := b.PushLimit(cmp.Or(s.Settings().Output[server.ClassPubSub].Hard, minPushLimit)); b.Pushed() > limit {
		s.ShedNotices(limit)
	}
}

// paused reports whether even eviction that makes room for a write must wait for the listeners.
func (e *Evictor) paused() bool {
	l := e.host.EventLoop()
	return l != nil && e.in.Limits.Budget().ReviewNotices(l.Server().UnsentNoticeBytes(), e.in.Clock)
}

// noticeSources tracks the running evictions, to identify the push messages that they cause. Any goroutine.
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

// Evicting reports whether an eviction is running on a loop, so that the messages which the loop pushes now are notices. nil stands
// for all goroutines outside the loops.
func (s *Shared) Evicting(l *server.Loop) bool { return s.notices.on(l).Load() > 0 }

// FlushInvalidations sends the pending broadcast invalidations.
func (s *Shared) FlushInvalidations(l *server.Loop) {
	if n := &s.notices; n.gathered.Load() && n.gathered.Swap(false) {
		n.on(l).Add(1)
		defer n.on(l).Add(-1)
	}
	s.in.Tracking.Flush(l)
}
