package repl

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/membership/peers"
	"github.com/sextantdb/sextant/cluster/internal/shard/commit"
	"github.com/sextantdb/sextant/cluster/internal/shard/progress"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/stat"
)

// Counters count since the start or CONFIG RESETSTAT; the first three are fields of INFO stats.
type Counters struct {
	SyncFull, SyncPartialOK, SyncPartialErr stat.Counter
	ReplicasDropped                         stat.Counter // by us: output limit, timeout
	OutputLimit                             stat.Counter // of those, by client-output-buffer-limit; a part of the field of INFO stats
	InputBytes, OutputBytes                 stat.Counter // of replication connections
	ApplyErrors                             stat.Counter
	LinkAttempts                            stat.Counter
	HandshakesEvicted                       stat.Counter
}

// Engine is replication of one node.
type Engine struct {
	// Stream is dispatch's Sink.
	Stream *Stream
	// Counters count.
	Counters Counters

	syncFailures syncFailures

	deps    Deps            // Now is monotonic: the wall clock at New, plus the time since
	wall    func() int64    // immutable: the caller's Deps.Now
	disp    Dispatcher      // immutable after Start
	storage Storage         // immutable
	disk    syncDisk        // immutable after Start
	commits *commit.Tracker // immutable
	tail    *tail           // immutable
	opts    atomic.Pointer[Options]

	member       atomic.Pointer[Member]          // whom our primary must be; nil: anybody
	ancestor     atomic.Pointer[rdb.Replication] // see SetAncestor; nil after a full sync
	replica      atomic.Bool                     // the journal relays; written by Resume, then under roleMu and all stripes
	paused       atomic.Bool                     // PauseFeed
	frozen       atomic.Int32                    // Freeze calls that have not been thawed
	unapplied    atomic.Int64                    // bytes of the primary's stream read while a pause keeps them from being applied
	getackWanted atomic.Bool                     // for Ship: somebody waits
	sideGrace    atomic.Int64                    // ns; see SetSideGrace
	pauseSyncs   atomic.Bool
	good         atomic.Int32
	online       atomic.Pointer[[]*Replica] // those that Ship serves; nil: none. Written under mu

	diverged atomic.Pointer[divergence] // nil unless a command of the primary has failed; see diverge.go
	flushed  atomic.Bool                // see Flushed

	// awaitsBase is true from a full sync of a durable strict replica until its AOF has a base. The link's goroutine sets it, and
	// appendAck clears it.
	awaitsBase atomic.Bool

	received atomic.Pointer[receivedFile] // see FileAhead

	quit    chan struct{} // closed by Close
	kick    chan struct{} // capacity 1: fullSync has something to look at
	running sync.WaitGroup

	// life ends at Close. It bounds the loads that outlast their link.
	life    context.Context
	endLife context.CancelFunc

	// roleMu orders changes of role.
	roleMu sync.Mutex

	mu sync.Mutex
	// Guarded by mu.
	started    bool
	closed     bool
	valid      bool // the stream's history and offset are those of our data, also for a new primary
	link       *link
	promise    promise
	downSince  int64 // Unix ms the link went down; 0: never was up, or is up
	replicas   []*Replica
	absent     absentReplicas
	nextID     int64
	resumed    *rdb.Replication // what Resume was told as a primary; nil once we followed somebody
	loaded     *loadedPosition  // nil if unknown
	reverted   bool             // see Status.Reverted
	lonely     int64            // Unix ms since when there is no replica
	handshakes map[int64]*handshake
	shakeOrder []int64
	lastPing   int64
	syncing    *group // the snapshot under way, once it has replicas
	failover   failover
	// failoverTurn counts them, so that who acts later knows whether it is still the same one.
	failoverTurn uint64
}

// promise is what REPLICAOF has said inside EXEC and is done when the stripes are free. All that asks is told as if it were
// done: the rest of the transaction may ask, and EXEC is one moment for everybody else.
type promise struct {
	made  bool
	wrote bool  // the transaction wrote something behind NO ONE, which our replicas are not sent
	link  *link // stands for the one to come, and never runs; nil: we shall be a primary
}

// toldLinkLocked is the link to our primary as far as anybody is told, nil of a primary. REQUIRES: e.mu.
func (e *Engine) toldLinkLocked() *link {
	if e.promise.made {
		return e.promise.link
	}
	if e.link == nil && e.replica.Load() {
		return &link{e: e} // resumed as a replica; the primary is not known yet
	}
	return e.link
}

// toldReplicaLocked is IsReplica in the same way. REQUIRES: e.mu.
func (e *Engine) toldReplicaLocked() bool {
	if e.promise.made {
		return e.promise.link != nil
	}
	return e.replica.Load()
}

func (e *Engine) toldReplica() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.toldReplicaLocked()
}

// New makes an Engine that is a primary without replicas.
func New(d Deps, o Options) (*Engine, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	wall, origin, began := d.Now, d.Now(), time.Now()
	d.Now = func() int64 { return origin + time.Since(began).Milliseconds() }
	e := &Engine{
		deps: d, wall: wall, quit: make(chan struct{}), kick: make(chan struct{}, 1),
		handshakes: map[int64]*handshake{}, disk: osDisk{},
	}
	e.life, e.endLife = context.WithCancel(context.Background())
	e.disp, e.storage = callbacks{&e.deps}, d.Storage
	if e.storage == nil {
		e.storage = callbacks{&e.deps}
	}
	e.opts.Store(&o)
	e.sideGrace.Store(int64(sideGrace))
	id, err := e.randomHex()
	if err != nil {
		return nil, err
	}
	e.Stream = journal.New(id, o.BacklogBytes, o.hardLimit(), d.Shipped)
	e.Stream.OffloadConnected(o.Tail.Lagging)
	e.tail, e.absent.listen = e.newTail(), d.Listen
	e.commits = commit.NewTracker(e.Stream, commitHost{e})
	e.commits.SetMinCopies(o.MinCopies)
	e.lonely = d.Now()
	e.lastPing = e.lonely
	return e, nil
}

// Attach connects the engine to command execution. Call it before Start. It is separate from New because
// the dispatcher's command table includes the engine's Commands.
func (e *Engine) Attach(d Dispatcher, a Applier) { e.disp, e.deps.Apply = d, a }

// Start begins to work. Follow before it makes a node start as a replica.
func (e *Engine) Start() {
	if s := e.deps.Strict; s != nil && e.deps.Self == nil {
		e.deps.Self = s.Self
	}
	if e.deps.Strict != nil && !e.replica.Load() {
		e.ensureBacklog() // what replicas must acknowledge must be in the stream before they come
		e.storage.Exclusive(func() {
			e.mu.Lock()
			before := e.Stream.Offset()
			e.lead()
			if e.loaded != nil {
				e.loaded.offset += e.Stream.Offset() - before // the barrier changes no data
			}
			e.mu.Unlock()
		})
	} else if e.deps.ClusterMode && !e.replica.Load() {
		e.storage.Exclusive(e.lead) // a replica is in sync only once it has the loaded data
	}
	e.mu.Lock()
	e.started = true
	if !e.replica.Load() {
		e.expectReplicasLocked(nil)
	}
	l := e.link
	e.mu.Unlock()
	e.goes(e.runPump)
	e.goes(e.runCron)
	e.goes(e.runSyncs)
	e.goes(func() { e.tail.run(e.quit) })
	if l != nil {
		e.goes(func() { l.run(nil) })
	}
}

// Close ends all connections and goroutines and waits for them.
func (e *Engine) Close() {
	e.mu.Lock()
	if e.closed {
		e.mu.Unlock()
		return
	}
	e.closed = true
	close(e.quit)
	e.endLife()
	l := e.link
	e.mu.Unlock()
	if l != nil {
		l.stop()
	}
	e.dropAll("")
	e.running.Wait()
}

func (e *Engine) goes(f func()) {
	e.running.Add(1)
	go func() {
		defer e.running.Done()
		f()
	}()
}

// Options returns the settings in force.
func (e *Engine) Options() Options { return *e.opts.Load() }

// Configure replaces the settings (CONFIG SET).
func (e *Engine) Configure(o Options) error {
	if err := o.Validate(); err != nil {
		return err
	}
	e.opts.Store(&o)
	e.mu.Lock()
	e.reviewHoldsLocked()
	e.refreshGoodLocked()
	e.mu.Unlock()
	e.commits.SetMinCopies(o.MinCopies)
	e.Stream.OffloadConnected(o.Tail.Lagging)
	e.Stream.SetLimits(o.BacklogBytes, o.hardLimit())
	e.kickSyncs()
	return nil
}

func (e *Engine) randomHex() (string, error) {
	var b [20]byte
	if _, err := io.ReadFull(e.deps.Rand, b[:]); err != nil {
		return "", fmt.Errorf("generating a replication ID: %w", err)
	}
	return hex.EncodeToString(b[:]), nil
}

// newID is randomHex where there is no way to go on without one.
func (e *Engine) newID() string {
	id, err := e.randomHex()
	if err != nil {
		panic(err)
	}
	return id
}

// IsReplica reports whether we follow a primary. It changes only while all stripes are held.
func (e *Engine) IsReplica() bool { return e.replica.Load() }

// Primary is whom we follow, "" when nobody.
func (e *Engine) Primary() (host string, port int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.link == nil {
		return "", 0
	}
	return e.link.host, e.link.port
}

// Status is what gates and the cluster machine look at.
type Status struct {
	Replica bool
	// LinkUp: the link to the primary streams. Synced: a whole copy of that primary's data is
	// held: its first full sync is done, or a partial one was accepted.
	LinkUp, Synced bool
	// CatchingUp: the replica has not become current since its stream last began, so its data may be of any age.
	CatchingUp bool
	// Syncing: a full sync is being received; Loading: and our data is gone until it is done;
	// Beside: it is being loaded while our data is still there.
	Syncing, Loading, Beside bool
	// Diverged: a command of the primary has failed here. Synced is false, and Offset stays before that command.
	Diverged bool
	// Reverted: the data was reloaded from files after a failed full sync, and may lack acknowledged writes.
	Reverted bool
	History
	Offset int64
	// Marker is the last marker at Offset. Copies are compared by Marker.Limit(Offset).
	Marker journal.Marker
	Paused bool
	// Attached counts the connected replicas that are alive and may belong to the cluster.
	Attached int
}

// Status reads the state of now.
func (e *Engine) Status() Status {
	st := Status{Replica: e.replica.Load(), Paused: e.paused.Load()}
	e.mu.Lock()
	defer e.mu.Unlock()
	st.History, st.Offset, st.Marker = e.Stream.Position()
	st.Offset, st.Diverged = e.verifiedOffset(st.Offset), e.diverged.Load() != nil
	if l := e.link; l != nil {
		phase := l.phase()
		st.LinkUp, st.Syncing = phase >= progress.CatchingUp, phase == progress.Syncing
		st.Loading = l.loading.Load()
		st.Beside = l.beside.Load()
		st.Synced = l.synced.Load() && !st.Diverged
		st.CatchingUp = l.behind.Load() // last, because a stream sets it first
	}
	st.Reverted, st.Attached = e.reverted, e.attachedLocked()
	return st
}

// LinkError returns why the last attempt to synchronize with the primary failed, or "" if the link is up or none has failed.
func (e *Engine) LinkError() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	if l := e.link; l != nil && linkState(l.state.Load()) != linkConnected {
		if why := l.failure.Load(); why != nil {
			return *why
		}
	}
	return ""
}

// Stale reports whether clients' reads must be refused: the replica is not current and
// replica-serve-stale-data is no.
func (e *Engine) Stale() bool {
	if !e.replica.Load() || e.opts.Load().ServeStale {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.link == nil || e.link.phase() != progress.Current
}

// Quiesce calls Stream.Quiesce.
func (e *Engine) Quiesce() (release func()) { return e.Stream.Quiesce() }

// Tap opens a cursor for the append-only file at the end of the stream. db is the database selected
// there, or -1: the stream says it itself before it matters. REQUIRES: every stripe, after Quiesce.
func (e *Engine) Tap() (c *Cursor, db int) { return e.Stream.Tap(), e.Stream.TapDB() }

// Mark is the stream's end, with db as of Tap. REQUIRES: as Tap.
func (e *Engine) Mark() (total int64, db int) { return e.Stream.Mark(), e.Stream.TapDB() }

// ensureBacklog begins to keep what replicas will need. A primary that kept nothing so far
// counted nothing either, so its history begins now, under a new id.
func (e *Engine) ensureBacklog() {
	if active, _, _, _ := e.Stream.Backlog(); active {
		return
	}
	id := ""
	if !e.replica.Load() {
		id = e.newID()
	}
	if e.Stream.EnableBacklog(id) {
		h, _ := e.Stream.History()
		e.emit(EvBacklog, "Replication backlog created, my new replication IDs are '%s' and '%s'", h.ID, h.ID2)
	}
}

// Follow makes us a replica of host:port. It reports false when we follow it already. Replicas
// of ours stay: they are disconnected only when our history turns out to be another one.
// later is not nil when the caller holds stripes: it is given what to do once they are free.
func (e *Engine) Follow(host string, port int, later func(func())) bool {
	e.mu.Lock()
	told := e.toldLinkLocked()
	same := told != nil && told.port == port && equalFold(told.host, host)
	if later != nil && !same {
		e.promise = promise{made: true, link: newLink(e, host, port)}
	}
	e.mu.Unlock()
	if same {
		return false
	}
	e.perform(later, host, port, func() { e.follow(host, port) })
	return true
}

// Promote makes us a primary with the data we have. The history goes on under a new id, the old
// one stays valid up to here, so that our siblings can continue with us. It reports false when
// we are a primary already.
func (e *Engine) Promote(later func(func())) bool {
	e.mu.Lock()
	is := e.toldReplicaLocked()
	if is && later != nil {
		e.promise = promise{made: true}
	}
	e.mu.Unlock()
	if !is {
		return false
	}
	e.perform(later, "", 0, e.promote)
	return true
}

// perform makes f happen now or later. What is to come later is told at once: Sentinel sends REPLICAOF
// and CONFIG REWRITE in one transaction, and the file must name the new primary.
func (e *Engine) perform(later func(func()), host string, port int, f func()) {
	if later != nil {
		e.deps.follows(host, port)
		later(f)
		return
	}
	f()
}

func (e *Engine) follow(host string, port int) {
	e.roleMu.Lock()
	defer e.roleMu.Unlock()
	e.followLocked(host, port)
}

// followLocked is follow. REQUIRES: roleMu.
func (e *Engine) followLocked(host string, port int) {
	e.mu.Lock()
	old := e.link
	started := e.started
	resumed := e.resumed
	e.resumed, e.promise = nil, promise{}
	if !e.replica.Load() { // the replicas of a demoted node move to the new primary
		e.absent.clear()
		for _, r := range e.replicas {
			r.noResume = true
		}
	}
	e.mu.Unlock()
	rebranded := false
	if old != nil {
		old.stop()
	} else if !e.replica.Load() {
		e.storage.Exclusive(func() {
			streamDB := max(e.Stream.TapDB(), 0)
			if resumed != nil && e.Stream.Offset() == resumed.Offset {
				e.Stream.ReplaceHistory(History{ID: resumed.ID, ID2: NoID, Second: -1}, true)
				streamDB = resumed.StreamDB
				rebranded = true
			}
			e.commits.Follow()
			e.Stream.Relay(streamDB)
			e.replica.Store(true)
		})
		if rebranded {
			e.dropAll("the replication history was replaced by that of the loaded RDB file")
		}
		if started {
			e.emit(EvLink, "Before turning into a replica, using my own master parameters to synthesize a cached master: I may be able to synchronize with the new master with just a partial transfer.")
		}
	}
	l := newLink(e, host, port)
	e.mu.Lock()
	if e.closed {
		e.mu.Unlock()
		return
	}
	if old == nil && started {
		// We were a primary: the data is the stream's up to here, as a new primary that was our
		// replica will confirm by knowing the id.
		e.valid = true
	}
	if old != nil && old.phase() == progress.Current {
		e.downSince = e.deps.Now()
	}
	e.link = l
	if started {
		var prev <-chan struct{}
		if old != nil {
			prev = old.done
		}
		e.running.Add(1)
		go func() {
			defer e.running.Done()
			l.run(prev)
		}()
	}
	e.mu.Unlock()
	e.deps.follows(host, port)
}

func (e *Engine) promote() {
	e.roleMu.Lock()
	defer e.roleMu.Unlock()
	e.promoteLocked()
}

// promoteLocked is promote. REQUIRES: roleMu.
func (e *Engine) promoteLocked() {
	e.mu.Lock()
	wrote := e.promise.wrote
	e.promise = promise{}
	l := e.link
	started := e.started
	e.mu.Unlock()
	if !e.replica.Load() {
		return
	}
	if l != nil { // nil between Resume and the first Follow
		l.stop()
		if started {
			<-l.done // nothing of the old primary is applied from here on
		}
	}
	id := e.newID()
	now := e.deps.Now()
	e.storage.Exclusive(func() {
		e.dropAll("") // before the first byte of the new history: they must ask for its name
		diverged := e.diverged.Swap(nil) != nil
		if _, offset, marker := e.Stream.Position(); marker == journal.Discarded {
			// Neither a replica nor the AOF may continue from the data that is gone.
			e.Stream.ResetMarked(History{ID: id, ID2: NoID, Second: -1}, offset, marker, false)
		} else if wrote || diverged {
			e.Stream.ReplaceHistory(History{ID: id, ID2: NoID, Second: -1}, false) // our replicas must copy all
		} else {
			e.Stream.ForkHistory(id, false)
		}
		e.mu.Lock()
		e.link, e.valid, e.downSince, e.lonely = nil, false, 0, now
		e.replica.Store(false)
		e.flushed.Store(false)
		e.reverted = false
		e.expectReplicasLocked(l)
		e.lead()
		e.mu.Unlock()
	})
	e.deps.follows("", 0)
	h, _ := e.Stream.History()
	e.emit(EvRole, "Setting secondary replication ID to %s, valid up to offset: %d. New replication ID is %s", h.ID2, h.Second, h.ID)
}

// PauseFeed stops (or resumes) what we put into the stream ourselves, PING and GETACK, so that
// the offset stands still while writes are paused for a manual failover. PINGs go on as failover.pings says; what
// acknowledgements somebody wants meanwhile are asked for when it is over.
func (e *Engine) PauseFeed(on bool) {
	e.paused.Store(on)
	if !on && e.getackWanted.Load() {
		e.Stream.Signal()
	}
}

// GoodReplicas is how many replicas are current, have not diverged and lag at most min-replicas-max-lag.
func (e *Engine) GoodReplicas() int {
	o := e.opts.Load()
	if o.MinReplicas == 0 || o.MinReplicasMaxLag == 0 {
		return 0
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.goodLocked(o)
}

func (e *Engine) goodLocked(o *Options) (n int) {
	oldest := e.deps.Now() - o.MinReplicasMaxLag.Milliseconds()
	for _, r := range e.replicas {
		if r.progress.Good(oldest) {
			n++
		}
	}
	return n
}

// EnoughReplicas is the gate of min-replicas-to-write. It takes no lock; it is as fresh as the
// last tick or acknowledgement.
func (e *Engine) EnoughReplicas() bool {
	o := e.opts.Load()
	return o.MinReplicas == 0 || o.MinReplicasMaxLag == 0 || e.replica.Load() || int(e.good.Load()) >= o.MinReplicas
}

func (e *Engine) refreshGoodLocked() { e.good.Store(int32(e.goodLocked(e.opts.Load()))) }

// runPump ends receivers that the stream outran, and ships what nobody else does.
func (e *Engine) runPump() {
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

// readerOf is the replica whose place in the stream c is, nil when it is gone.
func (e *Engine) readerOf(c *Cursor) *Replica {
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
func (e *Engine) dropIfLagging(r *Replica) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !r.gone && r.cursor != nil && r.lagsLocked(e.opts.Load().hardLimit()) {
		e.dropLaggingLocked(r)
	}
}

// dropLaggingLocked drops r for its lag. REQUIRES: e.mu.
func (e *Engine) dropLaggingLocked(r *Replica) {
	e.Counters.ReplicasDropped.Inc()
	e.Counters.OutputLimit.Inc()
	r.noResume = true
	e.warn(EvReplicaDropped, "Client %s scheduled to be closed ASAP for overcoming of output buffer limits.", r.name())
	e.abortLocked(r, "the receiver exceeded client-output-buffer-limit")
}

// dropIfTailLostLocked drops r if it needed a tail that is gone. REQUIRES: e.mu.
func (e *Engine) dropIfTailLostLocked(r *Replica) bool {
	if r.gone || r.cursor == nil || r.cursor.Err() == nil {
		return false
	}
	e.Counters.ReplicasDropped.Inc()
	e.warn(EvReplicaDropped, "Disconnecting replica %s: %v", r.name(), r.cursor.Err())
	e.abortLocked(r, r.cursor.Err().Error())
	return true
}

const tick = 100 * time.Millisecond

// runCron is what happens by time.
func (e *Engine) runCron() {
	beat := e.deps.Pulse
	if beat == nil {
		t := time.NewTicker(tick)
		defer t.Stop()
		beat = t.C
	}
	for {
		select {
		case <-beat:
			e.cron(e.deps.Now())
		case <-e.quit:
			return
		}
	}
}

func (e *Engine) cron(now int64) {
	e.stepFailover(now)
	o := e.opts.Load()
	isReplica := e.replica.Load()
	ping, freed, waits := false, false, false
	e.mu.Lock()
	for i := 0; i < len(e.replicas); i++ {
		r := e.replicas[i]
		waits = waits || r.state == replicaWaitStart
		if e.expireLocked(r, o, now) {
			i--
		}
	}
	e.refreshGoodLocked()
	e.reviewHoldsLocked()
	if now-e.lastPing >= o.PingPeriod.Milliseconds() {
		e.lastPing = now // with or without replicas, as Redis does: none is sent because one came
		ping = len(e.replicas) > 0 && !isReplica && e.frozen.Load() == 0 && (!e.paused.Load() || e.failover.pings())
	}
	if len(e.replicas) > 0 {
		e.lonely = now
	} else if !isReplica && o.BacklogTTL > 0 && e.deps.Strict == nil && !e.deps.ClusterMode && now-e.lonely > o.BacklogTTL.Milliseconds() {
		if active, _, _, _ := e.Stream.Backlog(); active {
			freed = e.Stream.DropBacklog(e.newID())
		}
	}
	l := e.link
	e.mu.Unlock()
	if l != nil {
		l.ackProgress()
	}
	if ping {
		e.Stream.AppendControl(pingBytes)
	}
	e.Ship() // what a loop that does not come to its round's end has appended
	e.Stream.PollTail()
	if freed {
		e.emit(EvBacklog, "Replication backlog freed after %d seconds without connected replicas.", int(o.BacklogTTL.Seconds()))
	}
	if waits {
		e.kickSyncs()
	}
}

// expireLocked drops r if it was silent or lagged too long.
func (e *Engine) expireLocked(r *Replica, o *Options, now int64) bool {
	if r.state == replicaOnline && !r.prePsync && now-r.progress.HeardAt > o.Timeout.Milliseconds() {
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
	if e.dropIfTailLostLocked(r) || e.recallLocked(r, o, now) {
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

func (e *Engine) dial(ctx context.Context, host string, port int) (net.Conn, error) {
	o := e.opts.Load()
	addr := net.JoinHostPort(host, strconv.Itoa(port))
	if e.deps.Dial != nil {
		return e.deps.Dial(ctx, addr, o.BindSource)
	}
	primary := peers.Endpoint{Addr: addr}
	if net.ParseIP(o.BindSource) != nil { // replication ignores a source that is not an IP address
		primary.SourceAddr = o.BindSource
	}
	if e.deps.TLS != nil {
		primary.TLS = e.deps.TLS()
	}
	conn, err := primary.Connect(ctx)
	if handshake, failed := errors.AsType[*peers.HandshakeError](err); failed {
		return nil, fmt.Errorf("TLS handshake: %w", handshake.Err)
	}
	return conn, err
}
