package repl

import (
	"context"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/cluster/shard/progress"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/journal"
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

// Engine is the replication of one node. It changes the role, and leaves the rest to its two sides.
type Engine struct {
	// Stream is dispatch's Sink.
	Stream *journal.Stream
	// Counters count.
	Counters Counters

	// Immutable.
	*env
	asPrimary *primarySide
	asReplica *replicaSide
	handover  *handover

	roleState role
	// roleMu orders changes of role.
	roleMu sync.Mutex

	closing sync.Mutex
	closed  bool // guarded by closing
}

// New makes an Engine that is a primary without replicas.
func New(d Deps, o Options) (*Engine, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	wall, origin, began := d.Now, d.Now(), time.Now()
	d.Now = func() int64 { return origin + time.Since(began).Milliseconds() }
	e := &Engine{env: &env{deps: d, storage: d.Storage, wall: wall, quit: make(chan struct{}), disk: disk.OS{}}}
	e.roleState.env, e.replica = e.env, roleView{&e.roleState.replica}
	e.lifetime, e.cancel = context.WithCancel(context.Background())
	e.opts.Store(&o)
	id, err := e.randomHex()
	if err != nil {
		return nil, err
	}
	e.Stream = journal.New(id, o.BacklogBytes, o.hardLimit(), d.Shipped)
	e.Stream.OffloadConnected(o.Tail.Lagging)
	e.env.Stream, e.env.Counters = e.Stream, &e.Counters
	e.asPrimary, e.handover = newPrimarySide(e.env), newHandover(e.env)
	e.asReplica = &replicaSide{env: e.env, downstream: e.asPrimary, handover: e.handover}
	e.commits = commit.NewTracker(e.Stream, commitHost{e.asPrimary})
	e.commits.SetMinCopies(o.MinCopies)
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
	if e.strict() && !e.replica.Load() {
		e.ensureBacklog() // what replicas must acknowledge must be in the stream before they come
		e.storage.Exclusive(func() {
			before := e.Stream.Offset()
			e.lead()
			e.data.skip(e.Stream.Offset() - before) // the barrier changes no data
		})
	} else if e.deps.ClusterMode && !e.replica.Load() {
		e.storage.Exclusive(e.lead) // a replica is in sync only once it has the loaded data
	}
	e.asPrimary.start()
	e.asReplica.start()
	e.spawn(e.runCron)
	e.spawn(e.runFailoverEnds)
}

// Close ends all connections and goroutines and waits for them.
func (e *Engine) Close() {
	e.closing.Lock()
	again := e.closed
	e.closed = true
	e.closing.Unlock()
	if again {
		return
	}
	close(e.quit)
	e.cancel()
	e.asReplica.close()
	e.asPrimary.close()
	e.running.Wait()
}

// Options returns the settings in force.
func (e *Engine) Options() Options { return *e.opts.Load() }

// Configure replaces the settings (CONFIG SET).
func (e *Engine) Configure(o Options) error {
	if err := o.Validate(); err != nil {
		return err
	}
	e.opts.Store(&o)
	e.asPrimary.configure()
	e.commits.SetMinCopies(o.MinCopies)
	e.Stream.OffloadConnected(o.Tail.Lagging)
	e.Stream.SetLimits(o.BacklogBytes, o.hardLimit())
	e.asPrimary.kickSyncs()
	return nil
}

// IsReplica reports whether we follow a primary. It changes only while all stripes are held.
func (e *Engine) IsReplica() bool { return e.replica.Load() }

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
	// Handshaking: the replica is connected, and waits for a sync to begin.
	Handshaking bool
	// Diverged: a command of the primary has failed here. Synced is false, and Offset stays before that command.
	Diverged bool
	// Reverted: the data was reloaded from files after a failed full sync, and may lack acknowledged writes.
	Reverted bool
	journal.History
	Offset int64
	// Promised is the result of Engine.Promised.
	Promised int64
	// Marker is the last marker at Offset. Copies are compared by Marker.Limit(Offset).
	Marker journal.Marker
	Paused bool
	// Attached counts the connected replicas that are alive and may belong to the cluster.
	Attached int
}

// Status reads the state of now.
func (e *Engine) Status() Status {
	st := Status{Replica: e.replica.Load(), Paused: e.asPrimary.paused.Load(), Attached: e.asPrimary.attached()}
	e.asReplica.describe(&st)
	return st
}

// LinkError returns why the last attempt to synchronize with the primary failed, or "" if the link is up or none has failed.
func (e *Engine) LinkError() string {
	if l := e.asReplica.currentLink(); l != nil && l.status().Step != progress.Streaming {
		if why := l.failure.Load(); why != nil {
			return *why
		}
	}
	return ""
}

// Stale reports whether clients' reads must be refused: the replica is not current and
// replica-serve-stale-data is no.
func (e *Engine) Stale() bool {
	return e.replica.Load() && !e.opts.Load().ServeStale && !e.asReplica.isCurrent()
}

// Quiesce calls Stream.Quiesce.
func (e *Engine) Quiesce() (release func()) { return e.Stream.Quiesce() }

// Follow makes us a replica of host:port. It reports false when we follow it already. Replicas
// of ours stay: they are disconnected only when our history turns out to be another one.
// later is not nil when the caller holds stripes: it is given what to do once they are free.
func (e *Engine) Follow(host string, port int, later func(func())) bool {
	if told := e.asReplica.reportedLink(); told != nil && told.port == port && command.Is([]byte(told.host), host) {
		return false
	}
	if later != nil {
		e.asReplica.promiseToFollow(host, port)
	}
	e.perform(later, host, port, func() { e.follow(host, port) })
	return true
}

// Promote makes us a primary with the data we have. The history goes on under a new id, the old
// one stays valid up to here, so that our siblings can continue with us. It reports false when
// we are a primary already.
func (e *Engine) Promote(later func(func())) bool {
	if e.asReplica.reportedLink() == nil {
		return false
	}
	if later != nil {
		e.asReplica.promiseToLead()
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
	if !e.replica.Load() {
		e.asPrimary.demote()
	}
	if linked, started, resumed := e.asReplica.beginFollow(); !linked && !e.replica.Load() {
		rebranded := false
		e.storage.Exclusive(func() {
			streamDB := max(e.Stream.TapDB(), 0)
			if resumed != nil && e.Stream.Offset() == resumed.Offset {
				e.Stream.ReplaceHistory(journal.History{ID: resumed.ID, ID2: journal.NoID, Second: -1}, true)
				streamDB = resumed.StreamDB
				rebranded = true
			}
			e.roleState.becomeReplica(streamDB)
		})
		if rebranded {
			e.asPrimary.dropAll("the replication history was replaced by that of the loaded RDB file")
		}
		if started {
			e.emit(EvLink, "Before turning into a replica, using my own master parameters to synthesize a cached master: I may be able to synchronize with the new master with just a partial transfer.")
		}
	}
	if e.asReplica.follow(host, port) {
		e.deps.follows(host, port)
	}
}

func (e *Engine) promote() {
	e.roleMu.Lock()
	defer e.roleMu.Unlock()
	e.promoteLocked()
}

// promoteLocked is promote. REQUIRES: roleMu.
func (e *Engine) promoteLocked() {
	wrote := e.asReplica.beginPromotion()
	if !e.replica.Load() {
		return
	}
	id := e.newID()
	e.storage.Exclusive(func() {
		e.asPrimary.dropAll("") // before the first byte of the new history: they must ask for its name
		diverged := e.data.beginPromotion()
		if _, offset, marker := e.Stream.Position(); marker == journal.Discarded {
			// Neither a replica nor the AOF may continue from the data that is gone.
			e.Stream.ResetMarked(journal.History{ID: id, ID2: journal.NoID, Second: -1}, offset, marker, false)
		} else if wrote || diverged {
			e.Stream.ReplaceHistory(journal.History{ID: id, ID2: journal.NoID, Second: -1}, false) // our replicas must copy all
		} else {
			e.Stream.ForkHistory(id, false)
		}
		e.asReplica.endPromotion(func(former upstream) { e.asPrimary.promote(former, e.roleState.becomePrimary) })
	})
	e.deps.follows("", 0)
	h, _ := e.Stream.History()
	e.emit(EvRole, "Setting secondary replication ID to %s, valid up to offset: %d. New replication ID is %s", h.ID2, h.Second, h.ID)
}

// PauseFeed stops (or resumes) what we put into the stream ourselves, PING and GETACK, so that
// the offset stands still while writes are paused for a manual failover. PINGs go on as failover.pings says; what
// acknowledgements somebody wants meanwhile are asked for when it is over.
func (e *Engine) PauseFeed(on bool) { e.asPrimary.pauseFeed(on) }

// EnoughReplicas is the gate of min-replicas-to-write. It takes no lock; it is as fresh as the
// last tick or acknowledgement.
func (e *Engine) EnoughReplicas() bool {
	o := e.opts.Load()
	return o.MinReplicas == 0 || o.MinReplicasMaxLag == 0 || e.replica.Load() || int(e.asPrimary.good.Load()) >= o.MinReplicas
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
	e.samplePeerModes()
	if l := e.asReplica.currentLink(); l != nil {
		l.ackProgress()
		l.reconnectIfStarved(now)
	}
	f, _ := e.handover.current()
	e.asPrimary.cron(now, f.pings())
}
