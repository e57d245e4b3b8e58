package node

import (
	"context"
	"sync"
	"time"
)

// Delays between the attempts of a stopRequest. An attempt can hold writes for a whole save.
const (
	stopRetryFirst = 5 * time.Second
	stopRetryMost  = time.Minute
)

// stopRequest keeps a signal's shutdown pending until it succeeds, because a service manager sends its signal only once.
// The zero value has no request.
type stopRequest struct {
	mu     sync.Mutex         // taken before ending.mu
	cancel context.CancelFunc // guarded by mu; nil if no request is pending
}

// start replaces any pending request. attempt begins a shutdown without blocking, and calls failed later if that fails.
// pause waits between attempts, at most until its context ends after delay.
func (r *stopRequest) start(attempt func(failed func()), pause func(ctx context.Context, delay time.Duration)) {
	ctx, cancel := context.WithCancel(context.Background())
	var try func(delay time.Duration) // REQUIRES: mu
	retry := func(delay time.Duration) {
		if ctx.Err() != nil {
			return
		}
		bounded, release := context.WithTimeout(ctx, delay)
		defer release()
		pause(bounded, delay)
		r.mu.Lock()
		defer r.mu.Unlock()
		if ctx.Err() == nil {
			try(min(2*delay, stopRetryMost))
		}
	}
	try = func(delay time.Duration) { attempt(func() { go retry(delay) }) }

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cancel != nil {
		r.cancel()
	}
	r.cancel = cancel
	try(stopRetryFirst)
}

// withdraw prevents further attempts.
func (r *stopRequest) withdraw() { r.withdrawIf(func(bool) bool { return true }) }

// withdrawIf withdraws any request if allow returns true, and returns that result. No attempt starts while allow runs.
func (r *stopRequest) withdrawIf(allow func(pending bool) bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !allow(r.cancel != nil) {
		return false
	}
	if r.cancel != nil {
		r.cancel()
		r.cancel = nil
	}
	return true
}
