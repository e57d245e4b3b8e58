package node

import (
	"sync/atomic"
)

// notifier wakes every goroutine that waits for a condition to change. The zero value is ready for use.
type notifier struct{ ch atomic.Pointer[chan struct{}] }

// next returns a channel that the next notify closes. The caller must check its condition after this call.
func (s *notifier) next() <-chan struct{} {
	for {
		if ch := s.ch.Load(); ch != nil {
			return *ch
		}
		s.ch.CompareAndSwap(nil, new(make(chan struct{})))
	}
}

// notify does not block, and costs one atomic load if next has not been called since the last notify.
func (s *notifier) notify() {
	if s.ch.Load() == nil {
		return
	}
	if ch := s.ch.Swap(nil); ch != nil {
		close(*ch)
	}
}

// await blocks until ready reports true or done is closed.
func (s *notifier) await(done <-chan struct{}, ready func() bool) {
	for !ready() {
		changed := s.next()
		if ready() {
			return
		}
		select {
		case <-changed:
		case <-done:
			return
		}
	}
}
