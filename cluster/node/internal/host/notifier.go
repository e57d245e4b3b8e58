package host

import (
	"sync/atomic"
)

// Notifier wakes every goroutine that waits for a condition to change. The zero value is ready for use.
type Notifier struct{ ch atomic.Pointer[chan struct{}] }

// Next returns a channel that the next Notify closes. The caller must check its condition after this call.
func (s *Notifier) Next() <-chan struct{} {
	for {
		if ch := s.ch.Load(); ch != nil {
			return *ch
		}
		s.ch.CompareAndSwap(nil, new(make(chan struct{})))
	}
}

// Notify does not block, and costs one atomic load if Next has not been called since the last Notify.
func (s *Notifier) Notify() {
	if s.ch.Load() == nil {
		return
	}
	if ch := s.ch.Swap(nil); ch != nil {
		close(*ch)
	}
}

// Await blocks until ready reports true or done is closed.
func (s *Notifier) Await(done <-chan struct{}, ready func() bool) {
	for !ready() {
		changed := s.Next()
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
