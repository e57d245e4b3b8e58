package node

import (
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/store"
)

// heart detects a stalled data path in a clustered node. The bus has goroutines of its own, so it would keep renewing the lease
// of a node whose event loops hang or whose store stays locked. A beat waits for progress on every loop and then locks each
// stripe in turn. The cluster machine receives the time for which the current step has been waiting (core.Local.Silent), so a
// node that is slow but advances is not stalled.
//
// An idle node needs no beats: its loops have had their ticks, and all stripes are free.
type heart struct {
	n *Node
	// last is when the data path was last seen advancing, on the agent's clock; 0 before the first beat. Written by run
	// and glance, read by the agent's loop.
	last atomic.Int64
	ask  chan struct{} // capacity 1: run is to beat
	rest int           // pulses until the next glance; owned by the pulse's goroutine
}

// beatEvery is a fifth of what the machine tolerates.
func beatEvery(v *Values) time.Duration {
	return min(nodeTimeout(v)/20, 500*time.Millisecond)
}

// run beats when it is asked to, and by itself while beats come faster than pulses, until the node stops.
func (h *heart) run() {
	rest := time.NewTimer(0)
	defer rest.Stop()
	for {
		select {
		case <-h.n.quit:
			return
		case <-h.ask:
		case <-rest.C:
		}
		every := beatEvery(h.n.cfg.Now())
		began := agent.BootTime()
		if !h.beat() {
			return
		}
		if agent.BootTime()-began > core.Mono(every) {
			h.n.agent.Poke() // the machine may have given the node up
		}
		if every < pulseEvery {
			rest.Reset(every)
		}
	}
}

// glance is called at each pulse, and leaves to run what it does not find at work at once.
func (h *heart) glance() {
	if h.last.Load() != 0 && h.n.disp.ScriptAlive() { // a beat may be waiting for the script's loop or stripes
		h.advance()
		return
	}
	every := beatEvery(h.n.cfg.Now())
	if h.rest--; h.rest > 0 {
		return
	}
	h.rest = int(every / pulseEvery)
	seen, oldest := h.n.srv.Progressed(), int64(agent.BootTime())-int64(2*pulseEvery)
	if every >= pulseEvery && seen > oldest && h.free() {
		h.last.Store(seen)
		return
	}
	select {
	case h.ask <- struct{}{}:
	default: // it will
	}
}

// free reports whether nobody holds a stripe.
func (h *heart) free() bool {
	var t store.Txn
	for i := range h.n.store.Stripes() {
		if !t.TryBeginStripe(h.n.store, 0, i) {
			return false
		}
		t.End()
	}
	return true
}

func (h *heart) advance() { h.last.Store(int64(agent.BootTime())) }

// beat returns when every loop has made progress and every stripe has been free. It returns false if the node stops.
func (h *heart) beat() bool {
	if !h.awaitLoops() {
		return false
	}
	h.advance()
	var t store.Txn
	for i := range h.n.store.Stripes() {
		// Queue for the lock: polling would rarely find it free between the commands of a busy loop.
		t.BeginStripe(h.n.store, nowMs(), i)
		t.End()
		h.advance()
	}
	return true
}

func (h *heart) awaitLoops() bool {
	began, loops := int64(agent.BootTime()), h.n.srv.Loops()
	h.n.srv.Probe()
	signs := make(chan struct{}, len(loops))
	for _, l := range loops {
		l.Post(func() { signs <- struct{}{} })
	}
	poll := time.NewTicker(progressPoll)
	defer poll.Stop()
	for missing := len(loops); missing > 0; {
		select {
		case <-signs:
			missing--
		case <-poll.C:
			if h.n.srv.Progressed() >= began || h.n.disp.ScriptAlive() {
				return true
			}
		case <-h.n.quit:
			return false
		}
	}
	return true
}

// progressPoll is how often a beat checks on loops that are in the middle of a long round.
const progressPoll = 20 * time.Millisecond

// silent is how long the data path has not answered: less than a beat, as long as all is well. A
// script over its time holds stripes, but clients are told BUSY and can kill it: as in Redis,
// that node is alive.
func (h *heart) silent() core.Mono {
	last := h.last.Load()
	if last == 0 || h.n.disp.ScriptAlive() || h.n.disp.Busy() != "" {
		return 0
	}
	return min(agent.BootTime()-core.Mono(last), h.n.longWork.idleFor())
}
