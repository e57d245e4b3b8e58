package search

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// pool implements ft.Pool. It is a semaphore for the goroutines that help the workers of all indexes.
type pool chan struct{}

func newPool() pool { return make(pool, runtime.GOMAXPROCS(0)-1) }

func (p pool) Size() int { return cap(p) + 1 }

// Run works on the calling goroutine too, so it never waits for a helper to become free.
func (p pool) Run(n int, job func(int)) {
	var next atomic.Int64
	work := func() {
		for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
			job(i)
			runtime.Gosched() // an event loop may share the processor
		}
	}
	var helpers sync.WaitGroup
	for range min(n-1, cap(p)) {
		select {
		case p <- struct{}{}:
			helpers.Go(func() {
				work()
				<-p
			})
		default:
		}
	}
	work()
	helpers.Wait()
}
