package dispatch

import (
	"cmp"
	"crypto/x509"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch/internal/barrier"
	"github.com/sextantdb/sextant/resp/dispatch/internal/blocking"
	"github.com/sextantdb/sextant/resp/dispatch/internal/gate"
	"github.com/sextantdb/sextant/resp/dispatch/internal/housekeeping"
	"github.com/sextantdb/sextant/resp/dispatch/internal/maxmemory"
	"github.com/sextantdb/sextant/resp/dispatch/internal/scripts"
	"github.com/sextantdb/sextant/resp/internal/fastclock"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/resp/tracking"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/stat"
)

// Options compose a Dispatcher. Table, Store and ACL are required.
type Options struct {
	Table    *command.Table
	Store    *store.Store
	ACL      *acl.List
	Router   Router      // nil: a node alone
	Sink     Sink        // nil: nobody takes the stream
	Shipper  Shipper     // nil: what is in the stream goes on by itself
	Observer Observer    // nil: nobody counts
	Events   Broadcaster // nil: nobody listens
	// Unconfirmed reports whether a key of a migrating slot is served here even if it does not exist, because the target may
	// hold a stale copy. nil: never.
	Unconfirmed func(db int, key []byte) bool
	// Loops is the number of event loops that will call Command.
	Loops int
	// Clock returns nanoseconds, for durations. It may step back by microseconds. nil: the clock that DefaultClockName names.
	Clock func() int64
	// NowMs is the time of day in Unix milliseconds, for what is run behind a call and cannot know
	// how long that took. nil: the system's.
	NowMs func() int64
	// ReplicaEvicted, if not nil, is called with a stripe held when a replica has evicted a key.
	ReplicaEvicted func()
	// LazyExpire and LazyEvict say that expired and evicted keys leave as UNLINK instead of DEL
	// (lazyfree-lazy-expire, lazyfree-lazy-eviction). nil: DEL.
	LazyExpire, LazyEvict func() bool
	// Feed takes every call for clients in MONITOR mode. nil: there are none.
	Feed *observe.Feed
	// Channels are the subscriptions of clients. nil: a registry that nobody watches.
	Channels *channel.Registry
	// OtherBytes is the memory in use outside the keyspace that counts towards maxmemory.
	OtherBytes func() int64
	// QueryBytes is the working memory that belongs to no connection. It may be nil.
	QueryBytes func() int64
	// ScriptSlow is told of a script that runs over its time. nil: nobody is.
	ScriptSlow func(name string, ms int64)
	// DropScript, if set, is polled by such a script under its stripes, and reports whether it must end for a shutdown. With halfway,
	// the script has written or is part of a transaction. If it then ends, commands on keys get BUSY for good, and the node must
	// neither change nor copy its data again.
	DropScript func(halfway bool) bool
	// Denied is told of every call that ACL rules refuse, on the client's loop. nil: nobody is.
	Denied func(s *session.Session, d acl.Denial)
	// DeniedCall is like Denied, but also gets the call, whose words are valid until it returns. It may be nil.
	DeniedCall func(DeniedCall)
	// ProtectedReply is sent to a client that protected mode refuses. Empty: resp.ErrDenied.
	ProtectedReply resp.Error
	// CertUser, if set, returns the user that a new client's certificate authenticates, or nil.
	CertUser func(s *session.Session, cert *x509.Certificate) *acl.Account
	// Recount brings OtherBytes up to date before a call is refused for want of memory. nil: it is
	// always up to date.
	Recount func()
	// Fill does a small piece of background work between two rounds of a loop, with no stripe held, and reports whether there is
	// more. nil: there never is any.
	Fill func() (more bool)
	// Pace is called between two rounds of a loop, with no stripe held. It may block briefly to apply backpressure. It may be nil.
	Pace func()
	// Endpoint connects the dispatcher to the cluster endpoint. It is nil outside cluster mode.
	Endpoint *Endpoint
	// Auditor is nil if the audit log is off.
	Auditor Auditor
}

// Dispatcher is the server.Handler of a node. It owns the workers of the event loops, the list of clients, and the components that the
// workers share. Any goroutine may call its methods unless they say otherwise. A command's writes are journaled before its stripes are
// unlocked, so the journal has each key's writes in execution order.
type Dispatcher struct {
	// Immutable after New.
	table    *command.Table
	store    *store.Store
	acl      *acl.List
	router   Router
	endpoint *Endpoint
	retained func(db int, key []byte) bool // Options.Unconfirmed
	sink     Sink
	shipper  Shipper
	observer Observer
	events   Broadcaster
	clock    func() int64
	wall     func() int64
	pace     func()
	fill     func() (more bool)
	feed     *observe.Feed
	channels *channel.Registry
	tracking *tracking.Table
	workers  []*worker // one per loop

	lazyExpire, lazyEvict func() bool
	replicaEvicted        func()

	auditor     Auditor
	administers []bool // by command ID; see Auditor.Administers

	// The components are safe for concurrent use.
	gates        gate.Word
	barrier      *barrier.Barrier
	limits       *maxmemory.Limits
	housekeeping *housekeeping.Shared
	scripts      *scripts.Monitor
	blocked      *blocking.Index

	commit atomic.Pointer[Commit] // nil: replies wait for nothing
	rounds atomic.Pointer[Commit] // is told when rounds end, or nil

	connectionState atomic.Int64 // sum of cost.reserved

	imports importState

	certUser   func(*session.Session, *x509.Certificate) *acl.Account
	denied     func(*session.Session, acl.Denial)
	deniedCall func(DeniedCall)

	protectedReply resp.Error

	loginExempt atomic.Pointer[func(*acl.User) bool] // nil unless logins are suspended; written under mu

	linksClosing atomic.Bool // see CloseLinks

	// Counters are exported for node to register.
	Stats Stats

	mu struct {
		sync.Mutex
		clients map[int64]*client
		logins  logins
	}
}

// Stats are the numbers dispatch counts.
type Stats struct {
	Blocked       stat.Level   // blocked_clients
	BlockedInTime stat.Level   // clients_in_timeout_table: those of them parked with a time limit
	Evicted       stat.Counter // evicted_keys
	OverNs        stat.Counter // time above maxmemory, until it ended last; see OverMemory
	ExpireStopped stat.Counter // expired_time_cap_reached_count
	ExpireNs      stat.Counter // time spent in active expiry, ns

	Links            stat.Level   // connections over which endpoints forward to this node
	MultiSlotScripts stat.Counter // scripts of endpoint clients that need one shard to own all slots

	LockWaits stat.Counter // lock_waits

	Jobs         stat.Level // long_command_clients
	Watching     stat.Level // watching_clients
	BlockedBytes stat.Level // mem_clients_blocked

	OwnExpires stat.Level // slave_expires_tracked_keys

	BlockingKeys        stat.Level // total_blocking_keys: keys that clients wait for
	BlockingKeysOnNoKey stat.Level // total_blocking_keys_on_nokey: of them, keys whose end is waited for
}

// DefaultClockName describes the clock that times commands unless Options.Clock is set.
func DefaultClockName() string { return fastclock.Name() }

// New returns a Dispatcher that lets everything in; see SetAdmission.
func New(o Options) *Dispatcher {
	d := &Dispatcher{
		table: o.Table, store: o.Store, acl: o.ACL, router: o.Router, endpoint: o.Endpoint, retained: o.Unconfirmed,
		sink: o.Sink, shipper: o.Shipper, observer: o.Observer, events: o.Events, clock: o.Clock,
	}
	d.barrier = barrier.New(&d.gates, o.Store, func() uint64 { return o.Router.Version() })
	if d.feed = o.Feed; d.feed == nil {
		d.feed = new(observe.Feed)
	}
	if d.channels = o.Channels; d.channels == nil {
		d.channels = channel.New(nil)
	}
	if d.sink == nil {
		d.sink = noSink{}
	}
	if d.pace = o.Pace; d.pace == nil {
		d.pace = func() {}
	}
	if d.fill = o.Fill; d.fill == nil {
		d.fill = func() bool { return false }
	}
	if d.shipper == nil {
		d.shipper = noShipper{}
	}
	if d.observer == nil {
		d.observer = noObserver{}
	}
	if d.events == nil {
		d.events = noBroadcaster{}
	}
	if d.clock == nil {
		d.clock = fastclock.New().Now
	}
	if d.wall = o.NowMs; d.wall == nil {
		d.wall = func() int64 { return time.Now().UnixMilli() }
	}
	d.tracking = tracking.New(d.receiver)
	d.workers = make([]*worker, max(o.Loops, 1))
	d.limits = maxmemory.New(maxmemory.Inputs{
		Store: o.Store, Gates: &d.gates, Clock: d.clock, Other: orZero(o.OtherBytes), Queries: orZero(o.QueryBytes), State: d.stateBytes,
		OverNs: &d.Stats.OverNs,
	})
	if o.Recount == nil {
		o.Recount = func() {}
	}
	d.housekeeping = housekeeping.New(housekeeping.Inputs{
		Store: o.Store, Gates: &d.gates, Limits: d.limits, Tracking: d.tracking, Loops: len(d.workers), Clock: d.clock, Recount: o.Recount,
		Worked: d.observer.Worked, ExpireStopped: &d.Stats.ExpireStopped, ExpireNs: &d.Stats.ExpireNs, OwnExpires: &d.Stats.OwnExpires,
	})
	d.scripts = scripts.NewMonitor(&d.gates, d.clock, scripts.Hooks{Slow: o.ScriptSlow, Drop: o.DropScript})
	d.certUser = o.CertUser
	if o.Auditor != nil {
		d.auditor = o.Auditor
		d.administers = administrative(o.Table, o.Auditor)
	}
	d.protectedReply = cmp.Or(o.ProtectedReply, resp.ErrDenied)
	d.deniedCall = o.DeniedCall
	if d.denied = o.Denied; d.denied == nil {
		d.denied = func(*session.Session, acl.Denial) {}
	}
	d.lazyExpire, d.lazyEvict, d.replicaEvicted = o.LazyExpire, o.LazyEvict, o.ReplicaEvicted
	d.blocked = blocking.NewIndex(o.Store, blocking.Counters{
		Clients: &d.Stats.Blocked, WithTimeout: &d.Stats.BlockedInTime, Keys: &d.Stats.BlockingKeys, KeysOnDelete: &d.Stats.BlockingKeysOnNoKey,
	})
	d.mu.clients = map[int64]*client{}
	for i := range d.workers {
		w := newWorker(d, i, false)
		d.workers[i], w.keeper = w, d.housekeeping.NewKeeper(i, w.evictor)
	}
	d.workers[0].warmer.Hold = len(d.workers) == 1
	return d
}

func orZero(bytes func() int64) func() int64 {
	if bytes == nil {
		return func() int64 { return 0 }
	}
	return bytes
}

// Table is the command table requests are looked up in.
func (d *Dispatcher) Table() *command.Table { return d.table }

// Commands is how many calls were run (total_commands_processed), appliers' left out.
func (d *Dispatcher) Commands() (n int64) {
	for _, w := range d.workers {
		n += w.commands.Load()
	}
	return n
}

// deletion is the command by which an expired key leaves, evictWord that of an evicted one.
func (d *Dispatcher) deletion() []byte  { return lazyWord(d.lazyExpire) }
func (d *Dispatcher) evictWord() []byte { return lazyWord(d.lazyEvict) }

func lazyWord(lazy func() bool) []byte {
	if lazy != nil && lazy() {
		return unlinkWord
	}
	return delWord
}

// Fence returns when every call that began before it has ended: whoever publishes a new view
// and fences knows that nothing runs under the old one. nowMs is Unix time.
func (d *Dispatcher) Fence(nowMs int64) {
	var t store.Txn
	t.BeginAll(d.store, nowMs)
	t.End()
}
