package repl

import (
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/shard/progress"
	"github.com/sextantdb/sextant/store/journal"
)

// primarySide sends the replication stream to this node's replicas. It also runs on a replica, for chained replication.
// It has no access to the Engine, or to the link to this node's own primary.
type primarySide struct {
	*env
	tail         *tail // immutable
	syncFailures syncFailures
	kick         chan struct{} // capacity 1: runSyncs has something to look at

	paused       atomic.Bool                // PauseFeed
	frozen       atomic.Int32               // Freeze calls that have not been thawed
	getackWanted atomic.Bool                // for Ship: a client waits for acknowledgements
	askedUpTo    atomic.Int64               // the offset that claimGetack has covered in this term
	sideGrace    atomic.Int64               // ns; see SetSideGrace
	good         atomic.Int32               // goodLocked; written under mu
	online       atomic.Pointer[[]*Replica] // those that Ship serves; nil: none. Written under mu

	mu sync.Mutex
	// Guarded by mu.
	closed     bool
	replicas   []*Replica
	absent     absentReplicas
	nextID     int64
	lonely     int64 // Unix ms since when there is no replica
	handshakes map[int64]*handshake
	shakeOrder []int64
	lastPing   int64
	syncing    *group // the snapshot under way, once it has replicas
}

func newPrimarySide(shared *env) *primarySide {
	now := shared.deps.Now()
	e := &primarySide{env: shared, kick: make(chan struct{}, 1), handshakes: map[int64]*handshake{}, lonely: now, lastPing: now}
	e.sideGrace.Store(int64(sideGrace))
	e.tail, e.absent.listen = e.newTail(), shared.deps.Listen
	return e
}

func (e *primarySide) start() {
	if !e.replica.Load() {
		e.mu.Lock()
		e.expectReplicasLocked(upstream{})
		e.mu.Unlock()
	}
	e.spawn(e.runPump)
	e.spawn(e.runSyncs)
	e.spawn(func() { e.tail.run(e.quit) })
}

// close disconnects the replicas and admits no more.
func (e *primarySide) close() {
	e.mu.Lock()
	e.closed = true
	e.mu.Unlock()
	e.dropAll("")
}

// configure applies new Options.
func (e *primarySide) configure() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reviewHoldsLocked()
	e.refreshGoodLocked()
}

// promote makes this node a primary. It holds e.mu throughout, so that no replica is admitted between the role change
// and the commit tracker's switch to the primary role. REQUIRES: all stripes.
func (e *primarySide) promote(former upstream, changeRole func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lonely = e.deps.Now()
	e.askedUpTo.Store(0) // a full sync may have lowered the offset
	changeRole()
	e.expectReplicasLocked(former)
	e.lead()
}

// demote stops keeping the stream for replicas that disconnect, because they move to the new primary.
func (e *primarySide) demote() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.absent.clear()
	for _, r := range e.replicas {
		r.noResume = true
	}
}

// restartBacklogTTL keeps the backlog for another repl-backlog-ttl.
func (e *primarySide) restartBacklogTTL() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lonely = e.deps.Now()
}

func (e *primarySide) connected() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.replicas)
}

func (e *primarySide) pauseFeed(on bool) {
	e.paused.Store(on)
	if !on && e.getackWanted.Load() {
		e.Stream.Signal()
	}
}

// mayAppendControl reports whether a PING or GETACK may move the offset. It may not during a final save, or while a primary has no
// lease: an election compares the offsets of the shard's nodes, and would see them overtake each other.
func (e *primarySide) mayAppendControl() bool {
	return e.frozen.Load() == 0 && (e.deps.Unleased == nil || !e.deps.Unleased())
}

// cron does the periodic work. pingWhilePaused is failover.pings.
func (e *primarySide) cron(now int64, pingWhilePaused bool) {
	o := e.opts.Load()
	isReplica := e.replica.Load()
	ping, freed, waits := false, false, false
	e.mu.Lock()
	for i := 0; i < len(e.replicas); i++ {
		r := e.replicas[i]
		waits = waits || r.progress.Stage == progress.AwaitsSnapshot
		if e.expireLocked(r, o, now) {
			i--
		}
	}
	e.refreshGoodLocked()
	e.reviewHoldsLocked()
	if now-e.lastPing >= o.PingPeriod.Milliseconds() {
		e.lastPing = now // even without replicas, as in Redis, so that a new replica does not trigger a ping
		ping = len(e.replicas) > 0 && !isReplica && e.mayAppendControl() && (!e.paused.Load() || pingWhilePaused)
	}
	if len(e.replicas) > 0 {
		e.lonely = now
	} else if !isReplica && o.BacklogTTL > 0 && e.deps.Strict == nil && !e.deps.ClusterMode && now-e.lonely > o.BacklogTTL.Milliseconds() {
		if active, _, _, _ := e.Stream.Backlog(); active {
			freed = e.Stream.DropBacklog(e.newID())
		}
	}
	e.mu.Unlock()
	if ping {
		e.Stream.AppendControl(pingBytes)
	}
	e.Ship() // for an event loop that has appended and does not reach the end of its round
	e.Stream.PollTail()
	if freed {
		e.emit(EvBacklog, "Replication backlog freed after %d seconds without connected replicas.", int(o.BacklogTTL.Seconds()))
	}
	if waits {
		e.kickSyncs()
	}
}

func (e *primarySide) goodLocked(o *Options) (n int) {
	oldest := e.deps.Now() - o.MinReplicasMaxLag.Milliseconds()
	for _, r := range e.replicas {
		if r.progress.Good(oldest) {
			n++
		}
	}
	return n
}

func (e *primarySide) refreshGoodLocked() { e.good.Store(int32(e.goodLocked(e.opts.Load()))) }

// runPump sends the journal to the replicas when a writer signals instead of calling Ship. It also disconnects replicas
// that exceed the output buffer limit.
func (e *primarySide) runPump() {
	for {
		select {
		case <-e.Stream.Signals():
		case <-e.quit:
			return
		}
		e.Ship()
		for _, c := range e.Stream.TakeOverruns() {
			if r := e.readerOf(c); r != nil {
				e.dropIfLagging(r)
			}
		}
	}
}

// readerOf returns the replica that reads through c, or nil if it has disconnected.
func (e *primarySide) readerOf(c *journal.Cursor) *Replica {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, r := range e.replicas {
		if r.cursor == c {
			return r
		}
	}
	return nil
}

// dropIfLagging drops r if its lag is beyond the limit now.
func (e *primarySide) dropIfLagging(r *Replica) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !r.gone && r.cursor != nil && r.lagsLocked(e.opts.Load().hardLimit()) {
		e.dropLaggingLocked(r)
	}
}

// dropLaggingLocked drops r for its lag. REQUIRES: e.mu.
func (e *primarySide) dropLaggingLocked(r *Replica) {
	e.Counters.ReplicasDropped.Inc()
	e.Counters.OutputLimit.Inc()
	r.noResume = true
	e.warn(EvReplicaDropped, "Client %s scheduled to be closed ASAP for overcoming of output buffer limits.", r.name())
	e.abortLocked(r, "the receiver exceeded client-output-buffer-limit")
}

// dropIfCursorLostLocked drops r if its tail is gone or the replication ID has changed. REQUIRES: e.mu.
func (e *primarySide) dropIfCursorLostLocked(r *Replica) bool {
	if r.gone || r.cursor == nil || r.cursor.Err() == nil {
		return false
	}
	e.Counters.ReplicasDropped.Inc()
	e.warn(EvReplicaDropped, "Disconnecting replica %s: %v", r.name(), r.cursor.Err())
	e.abortLocked(r, r.cursor.Err().Error())
	return true
}

// expireLocked drops r if it was silent or lagged too long.
func (e *primarySide) expireLocked(r *Replica, o *Options, now int64) bool {
	if r.progress.Online() && !r.prePsync && now-r.progress.HeardAt > o.Timeout.Milliseconds() {
		e.Counters.ReplicasDropped.Inc()
		e.warn(EvReplicaDropped, "Disconnecting timedout replica (streaming sync): %s", r.name())
		e.dropLocked(r)
		return true
	}
	if since := r.sendingSince.Load(); since != 0 && now-since > o.Timeout.Milliseconds() {
		e.Counters.ReplicasDropped.Inc()
		e.warn(EvReplicaDropped, "Disconnecting timedout replica (full sync): %s", r.name())
		e.abortLocked(r, "the receiver read nothing within repl-timeout")
		return true
	}
	if r.cursor == nil {
		return false
	}
	if e.dropIfCursorLostLocked(r) || e.recallLocked(r, o, now) {
		return true
	}
	_, lag := r.cursor.Buffered()
	if o.SoftLimit == 0 || lag <= o.SoftLimit {
		r.softSince = 0
	} else if r.softSince == 0 {
		r.softSince = now
	}
	if r.lagsLocked(o.hardLimit()) || r.softSince != 0 && now-r.softSince > o.SoftTime.Milliseconds() {
		e.dropLaggingLocked(r)
		return true
	}
	return false
}
