package crossshard

import "sync"

// maxIdleWorkers bounds the goroutines that a runGroup keeps. A new one would have to grow its stack for each step.
const maxIdleWorkers = 64

// runGroup is a sync.WaitGroup that refuses work after close.
type runGroup struct {
	wg sync.WaitGroup

	mu     sync.Mutex // guards the fields below
	closed bool
	idle   []chan func()
}

// enter reports whether the caller may work. If so, it must call wg.Done.
func (g *runGroup) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed {
		g.wg.Add(1)
	}
	return !g.closed
}

func (g *runGroup) spawn(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if n := len(g.idle) - 1; n >= 0 {
		g.idle[n] <- f
		g.idle = g.idle[:n]
	} else if !g.closed {
		g.wg.Go(func() {
			for next := make(chan func(), 1); f != nil; f = <-next {
				f()
				f = nil // an idle worker must not keep a request alive
				g.rest(next)
			}
		})
	}
}

// rest makes a worker idle, or ends it.
func (g *runGroup) rest(next chan func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed || len(g.idle) == maxIdleWorkers {
		close(next)
	} else {
		g.idle = append(g.idle, next)
	}
}

func (g *runGroup) close() {
	g.mu.Lock()
	for _, next := range g.idle {
		close(next)
	}
	g.closed, g.idle = true, nil
	g.mu.Unlock()
	g.wg.Wait()
}
