//go:build !portable

package server

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// At light load, waking a thread costs more than the request that wakes it. The loops then lend themselves to a combiner: one
// goroutine that runs the rounds of all of them. No connection changes its loop.
const (
	// The loops combine after an interval of combineAfter in which they needed less than 1/combineShare of one CPU.
	combineAfter = time.Second
	combineShare = 4
	// They separate when the combiner has worked this much longer than it has waited, or when one round takes this long.
	separateAfter = 20 * time.Millisecond
	// After a long round they stay separate for a backoff, which doubles unless they were combined for maxCombineBackoff.
	minCombineBackoff = 2 * time.Second
	maxCombineBackoff = 2 * time.Minute
)

// combining decides when the loops of a server share a combiner.
type combining struct {
	current atomic.Pointer[combiner] // nil while the loops are separate

	mu struct {
		sync.Mutex
		since     time.Duration // the uptime at which the interval began
		roundNs   int64         // Stats.RoundNs at that time
		backoff   time.Duration
		notBefore time.Duration // the uptime at which the backoff ends
	}
}

func uptime() time.Duration { return time.Since(processStart) }

// review combines loops that have little work. Any goroutine.
func (g *combining) review(s *Server) {
	if len(s.loops) == 1 || !s.opts.Brisk {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	now, roundNs := uptime(), s.Stats.RoundNs.Load()
	if g.current.Load() == nil && now >= g.mu.notBefore {
		elapsed := now - g.mu.since
		if elapsed < combineAfter {
			return
		}
		if time.Duration(roundNs-g.mu.roundNs) < elapsed/combineShare {
			g.current.Store(&combiner{srv: s, began: now, ended: make(chan struct{})})
		}
	}
	g.mu.since, g.mu.roundNs = now, roundNs
}

// backOff postpones the next combiner after one that lasted so long and ended in a long round.
func (g *combining) backOff(lasted time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if lasted >= maxCombineBackoff {
		g.mu.backoff = 0
	}
	g.mu.backoff = min(max(2*g.mu.backoff, minCombineBackoff), maxCombineBackoff)
	g.mu.notBefore = uptime() + g.mu.backoff
}

// lend lets the current combiner, if there is one, run l until the loops separate. REQUIRES: l.driver, between rounds.
func (g *combining) lend(l *Loop) {
	c := g.current.Load()
	if c == nil || l.stopping || l.hasWork() || !c.add(l) {
		return
	}
	c.loops.Add(1)
	l.driver.Unlock()
	<-c.ended
	l.driver.Lock()
}

func (g *combining) count() int64 {
	if c := g.current.Load(); c != nil {
		return c.loops.Load()
	}
	return 0
}

// combiner runs the loops that are lent to it, for one period of light load.
type combiner struct {
	// Immutable.
	srv   *Server
	began time.Duration // in uptime
	ended chan struct{}

	loops atomic.Int64 // that were lent to it

	// roundBegan is the uptime at the start of the running round, or 0. Only the goroutine that clears it may call end, so the
	// combiner never waits for a loop that has left.
	roundBegan atomic.Int64

	mu struct {
		sync.Mutex
		poll   *epoll // over the loops' descriptors; nil before the first loop is added
		closed bool   // no more loops are added
	}
}

// add registers l and starts the combiner for the first loop. If the system refuses, the remaining loops stay separate.
func (c *combiner) add(l *Loop) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed {
		return false
	}
	watch := func(p *epoll) bool {
		return unix.EpollCtl(p.epfd, unix.EPOLL_CTL_ADD, l.poll.epfd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(l.index)}) == nil
	}
	if c.mu.poll != nil {
		c.mu.closed = !watch(c.mu.poll)
		return !c.mu.closed
	}
	if p := new(epoll); p.open(true) == nil {
		if watch(p) {
			if dog, err := startWatchdog(c.endIfStuck); err == nil {
				c.mu.poll = p
				c.srv.running.Go(func() { c.run(p, dog) })
				return true
			}
		}
		p.close()
	}
	c.mu.closed = true
	c.srv.combining.current.Store(nil)
	return false
}

// end returns the loops to their own goroutines. A loop whose round is running follows when that round ends.
func (c *combiner) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.closed = true
	c.srv.combining.current.Store(nil)
	close(c.ended)
}

// endIfStuck frees the loops that wait behind a long round, and reports whether it did.
func (c *combiner) endIfStuck() bool {
	began, now := c.roundBegan.Load(), uptime()
	if began == 0 || now-time.Duration(began) < separateAfter || !c.roundBegan.CompareAndSwap(began, 0) {
		return false
	}
	c.srv.combining.backOff(now - c.began)
	c.end()
	return true
}

func (c *combiner) run(p *epoll, dog *watchdog) {
	defer p.close()
	defer dog.stop()
	var due []*Loop
	var excess time.Duration // of working time over waiting time
	for now := uptime(); ; {
		if len(due) == 0 && !p.keepsThread() { // the wait has no time limit
			dog.disarm()
		}
		p.wait(len(due) == 0)
		for _, ev := range p.events[:p.n] {
			if l := c.srv.loops[ev.Fd]; !slices.Contains(due, l) {
				due = append(due, l)
			}
		}
		woke := uptime()
		dog.feed(woke)
		excess, now = max(0, excess-(woke-now)), woke
		unfinished := due[:0]
		for _, l := range due {
			l.driver.Lock()
			began := now
			c.roundBegan.Store(int64(began))
			l.round(false)
			if l.hasWork() {
				unfinished = append(unfinished, l)
			}
			stopping := l.stopping
			l.driver.Unlock()
			if c.roundBegan.Swap(0) == 0 {
				<-c.ended // the watchdog ends it, and add may use p until then
				return
			}
			now = uptime()
			if excess += now - began; excess > separateAfter || stopping {
				c.end()
				return
			}
		}
		due = unfinished
	}
}
