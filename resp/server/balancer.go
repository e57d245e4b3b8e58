package server

import (
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp/internal/balance"
	"github.com/sextantdb/sextant/store/stat"
)

// This file makes the number of active loops follow the load; see Options.Adaptive.

// shuffleVariable names an environment variable for tests. If it is set, connections move after every request, also without
// Options.Adaptive.
const shuffleVariable = "SEXTANT_TEST_MOVE_CONNECTIONS"

// minInterval is the shortest time between two plans. Plans are made at ticks.
const minInterval = 90 * time.Millisecond

// pausedScatterMs is how long a connection is not gathered after it was paused, as by a blocking command. A paused connection cannot
// leave a loop that runs a long command, so such connections must not share one.
const pausedScatterMs = 5 * 60 * 1000

// balancer measures the loops and carries out the plans of a balance.Planner.
type balancer struct {
	// Immutable after construction.
	srv     *Server
	shuffle bool
	// order lists the loops as they are activated. Loop 0 is last, so that it can accept clients during a long command. The first is
	// the leader: it makes the plans, and has the only tick timer.
	order []*Loop

	// Owned by the leader.
	planner   balance.Planner
	sample    balance.Sample
	sampledAt int64 // in Mono
	cpu       time.Duration

	plan        atomic.Pointer[balance.Plan] // a new one for each interval
	longCommand stat.Level                   // in ns; raised by the loops, and reset by the leader
	serving     atomic.Int64                 // see Server.ActiveLoops

	moving  sync.RWMutex // held for reading during a move
	stopped bool         // guarded by moving
}

// loopShare is a loop's part in balancing.
type loopShare struct {
	rank int // in balancer.order; immutable

	// Added to by the loop, and reset by the leader.
	busyNs, clients atomic.Int64

	// Owned by the loop.
	plan     *balance.Plan // the last one that it has seen
	interval uint64        // how many it has seen
	credit   float64       // clients that it has yet to pass on
	turn     int           // round robin over the active loops
}

// connShare is a connection's part in balancing. Owned by its loop.
type connShare struct {
	served, uncounted    bool   // it has got output since destination, and since count, last saw it
	countedIn, plannedIn uint64 // the last loopShare.interval in which count and destination saw it
	scatterUntilMs       int64  // in Loop.monoMs; see pausedScatterMs
}

// newBalancer returns nil if connections stay on their loops.
func newBalancer(s *Server) *balancer {
	shuffle := os.Getenv(shuffleVariable) != ""
	if !socketsMove || len(s.loops) == 1 || !s.opts.Adaptive && !shuffle {
		return nil
	}
	b := &balancer{srv: s, shuffle: shuffle, sampledAt: s.loops[0].Mono, cpu: processCPU()}
	for rank := range s.loops {
		l := s.loops[len(s.loops)-1-rank]
		l.share.rank, b.order = rank, append(b.order, l)
		if rank > 0 {
			l.poll.stopTicks()
		}
	}
	b.sample.Loops = make([]balance.Load, len(s.loops))
	b.plan.Store(&balance.Plan{Active: 1})
	b.serving.Store(1)
	return b
}

// ActiveLoops returns the number of loops that the load needs, plus any other loops that have just served requests. Without
// Options.Adaptive it is the number of loops. Any goroutine.
func (s *Server) ActiveLoops() int {
	if s.balancer == nil {
		return len(s.loops)
	}
	return int(s.balancer.serving.Load())
}

// planFor returns the current plan. A new one starts the next interval of l.
func (b *balancer) planFor(l *Loop) *balance.Plan {
	sh := &l.share
	if plan := b.plan.Load(); sh.plan != plan {
		sh.plan, sh.interval, sh.credit = plan, sh.interval+1, 0.5
	}
	return sh.plan
}

// count records that l has served c.
func (b *balancer) count(l *Loop, c *Conn) {
	b.planFor(l)
	if sh := &l.share; c.share.countedIn != sh.interval {
		c.share.countedIn = sh.interval
		sh.clients.Add(1)
	}
}

// destination returns the loop that c should move to, or nil.
func (b *balancer) destination(l *Loop, c *Conn) *Loop {
	sh, plan := &l.share, b.planFor(l)
	first := c.share.plannedIn != sh.interval
	c.share.plannedIn = sh.interval
	var to *Loop
	switch {
	case b.shuffle:
		to = b.order[(sh.rank+1)%len(b.order)]
	case plan.Scatter || l.monoMs() < c.share.scatterUntilMs:
		to = b.order[c.id%uint64(len(b.order))]
	case sh.rank >= plan.Active:
		sh.turn++
		to = b.order[sh.turn%plan.Active]
	case sh.rank == plan.From && first:
		// The busiest clients come first, so taking clients at even steps separates them.
		sh.credit += plan.Share
		if sh.credit >= 1 {
			sh.credit--
			to = b.order[plan.To]
		}
	}
	if to == nil || to == l || to.stalled(l.Mono) {
		return nil
	}
	return to
}

// tick makes a plan if one is due, and passes the leader's tick on to the other loops. On the leader.
func (b *balancer) tick(now int64) {
	if elapsed := time.Duration(now - b.sampledAt); elapsed >= minInterval {
		b.sampledAt = now
		b.replan(elapsed)
	}
	for _, l := range b.order[1:] {
		if b.sample.Loops[l.share.rank].Clients > 0 || !l.tickInPlace() {
			l.requestTick()
		}
	}
}

func (b *balancer) replan(elapsed time.Duration) {
	cpu := processCPU()
	b.sample.Elapsed, b.sample.CPU, b.cpu = elapsed, float64(cpu-b.cpu)/float64(elapsed), cpu
	for i, l := range b.order {
		b.sample.Loops[i] = balance.Load{Busy: min(float64(l.share.busyNs.Swap(0))/float64(elapsed), 1), Clients: int(l.share.clients.Swap(0))}
	}
	b.sample.LongCommand = time.Duration(b.longCommand.Load())
	if b.sample.LongCommand > 0 {
		b.longCommand.Set(0)
	}
	plan := b.planner.Step(b.sample)
	b.plan.Store(&plan)
	serving := plan.Active
	for _, load := range b.sample.Loops[plan.Active:] {
		serving += min(load.Clients, 1)
	}
	b.serving.Store(int64(serving))
}

// tickInPlace runs a tick of a waiting loop on the caller's goroutine, which is much cheaper than waking the loop. It wakes the loop
// only if the tick leaves work. It reports false if the loop is not waiting.
func (l *Loop) tickInPlace() bool {
	if !l.running.TryLock() {
		return false
	}
	defer l.running.Unlock()
	if !l.stopping {
		l.ticked = true
		l.finishRound(l.beginRound())
		if l.hasWork() {
			l.poll.wake()
		}
	}
	return true
}

// requestTick makes the loop's next round a tick. Any goroutine.
func (l *Loop) requestTick() {
	l.tickDue.Store(true)
	l.poll.wake()
}

// stop ends all moves, so that each loop can close its connections.
func (b *balancer) stop() {
	b.moving.Lock()
	defer b.moving.Unlock()
	b.stopped = true
}
