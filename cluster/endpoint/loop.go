package endpoint

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/liveness"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

const (
	tickEvery    = 100 * time.Millisecond // while the loop has links
	redialAfter  = 20 * time.Millisecond  // after a link could not be opened
	maxIdleLinks = 256                    // in the pool of one loop and node
)

// lane separates the shared links to one node, so that requests of one kind do not delay the others.
type lane uint8

const (
	laneFast    lane = iota // pipelined requests; the owner declines those that would wait
	laneWaiting             // the requests that it declined for that reason, except for a held slot; see heldLink
	laneBulk                // large requests, and those of a client whose recent replies were large
	laneCalls               // the calls of handlers, which must get through while a script holds up the fast lane
	laneProbes              // the monitor's probes
	laneQueries             // see Endpoint.Ask

	// The first three lanes, for the reads that any copy may serve.
	laneReadFast
	laneReadWaiting
	laneReadBulk
	lanes
)

// forReads returns the counterpart of one of the first three lanes if anyCopy is set.
func (in lane) forReads(anyCopy bool) lane {
	if anyCopy {
		return in + laneReadFast
	}
	return in
}

// defers reports whether replies may overtake each other in the lane. That needs requests which the owner answers at once.
func (in lane) defers() bool {
	return in == laneFast || in == laneBulk || in == laneQueries || in == laneReadFast || in == laneReadBulk
}

// peer is a node as one loop sees it. Owned by the loop.
type peer struct {
	loop *loop
	node *topology.Node

	links      map[*link]struct{}
	byLane     [lanes]*link
	held       []*link    // see heldLink
	idle       []*link    // pooled dedicated links, oldest first
	failure    resp.Error // of the last attempt to open a link; empty if it succeeded
	redialAt   int64
	loginCheck loginCheck
	stoppedAt  int64 // when the node was last seen leaving, on the loop's monotonic clock; 0 if never
	downSince  int64 // when the node was first seen as unreachable; 0 while it is reachable

	// For the reader port. updateCopies sets the first three.
	shard       *shardCopies
	fit, silent bool
	avoidUntil  time.Duration // see conn.reroute
}

// loop is the endpoint's state on one event loop, which owns it.
type loop struct {
	e      *Endpoint
	events *server.Loop

	view    *topology.View
	byIndex []*peer // parallel to view.Nodes
	byID    map[bus.NodeID]*peer
	self    *peer
	single  bool // one shard owns all slots

	clients  map[*conn]struct{} // that have not been abandoned
	trackers map[*conn]struct{} // clients with CLIENT TRACKING
	inbound  []*server.Conn     // links from entry nodes; maxclients bounds them
	probeAt  int64              // see probeEvery
	drain    drainState
	ticking  bool
	counts   [countsAnywhere + 1]countsFetch

	awaitingScripts []*conn // see awaitScript

	copies copyTable
	reads  struct{ local, replica, primary stat.Counter } // of the reader port; any goroutine may load them

	waiting  []*conn // the clients that have had an unanswered request since the last tick
	survey   liveness.Survey
	surveyAt int64 // when survey expires
	pingAt   int64 // when reviewWaits may ping the members again

	free      []*request
	refs      []command.KeyRef
	scatters  fifo[*scatter] // free
	slots     []slot.Slot    // see slotOf
	argv      [][]byte       // see words
	scratch   []byte
	forwarded int64 // not yet in Stats
}

func newLoop(e *Endpoint, events *server.Loop) *loop {
	return &loop{e: e, events: events, byID: map[bus.NodeID]*peer{}, clients: map[*conn]struct{}{}, trackers: map[*conn]struct{}{}}
}

// now returns the time on the loop's monotonic clock.
func (l *loop) now() time.Duration { return time.Duration(l.events.Mono) }

// refresh adopts the current view.
func (l *loop) refresh() {
	if v := l.e.deps.View(); v != l.view {
		l.adopt(v)
	}
}

func (l *loop) adopt(v *topology.View) {
	l.view, l.byIndex, l.single, l.surveyAt = v, l.byIndex[:0], false, 0
	for i := range v.Nodes {
		n := &v.Nodes[i]
		p := l.byID[n.ID]
		if p == nil {
			p = &peer{loop: l, links: map[*link]struct{}{}}
			l.byID[n.ID] = p
		}
		if n.Leaving || p.node != nil && p.node.Leaving {
			p.stoppedAt = l.events.Mono
		}
		p.node = n
		l.byIndex = append(l.byIndex, p)
		l.single = l.single || n.SlotCount == slot.Count
	}
	l.self, l.copies.until = l.byIndex[v.Me], 0
}

// owner returns the primary of a slot, or nil.
func (l *loop) owner(s slot.Slot) *peer {
	if t := l.view.Owner; t != nil && t[s] != topology.NoOwner {
		return l.byIndex[t[s]]
	}
	return nil
}

func (l *loop) viewChanged() {
	if l.view != nil {
		l.maintain()
	}
}

func (l *loop) needTick() {
	if !l.ticking {
		l.ticking = true
		time.AfterFunc(tickEvery, func() { l.events.Post(l.tick) })
	}
}

func (l *loop) tick() {
	l.ticking = false
	l.maintain()
	l.reviewWaits()
	l.publishStats()
	keep := len(l.free) / 2
	clear(l.free[keep:])
	l.free = l.free[:keep]
	l.argv, l.slots = nil, nil
	if l.scatters.len() > 0 {
		l.scatters.pop()
	}
	if keep+len(l.waiting)+len(l.trackers)+len(l.inbound) > 0 || slices.ContainsFunc(l.byIndex, func(p *peer) bool { return len(p.links) > 0 }) {
		l.needTick()
	}
}

func (l *loop) publishStats() {
	if l.forwarded > 0 {
		l.e.Stats.Forwarded.Add(l.forwarded)
		l.forwarded = 0
	}
}

// shared returns the shared link of a lane.
func (p *peer) shared(in lane) *link {
	if p.byLane[in] == nil {
		p.byLane[in] = p.newLink(true)
		p.byLane[in].forReads = in >= laneReadFast
		p.byLane[in].defers = in.defers()
	}
	return p.byLane[in]
}

// acquire returns a dedicated link.
func (p *peer) acquire() *link {
	n := len(p.idle)
	if n == 0 {
		return p.newLink(false)
	}
	k := p.idle[n-1]
	p.idle, k.pooled = slices.Delete(p.idle, n-1, n), false
	return k
}

func (p *peer) forget(k *link) {
	delete(p.links, k)
	p.loop.e.Stats.Links.Add(-1)
	if i := slices.Index(p.byLane[:], k); i >= 0 {
		p.byLane[i] = nil
	}
	p.held = slices.DeleteFunc(p.held, func(other *link) bool { return other == k })
	if i := slices.Index(p.idle, k); i >= 0 {
		p.idle = slices.Delete(p.idle, i, i+1)
	}
}
