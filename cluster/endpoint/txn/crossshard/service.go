// Package crossshard runs cross-shard units on a node. It drives the state machines of package txn: a Participant for each term of a
// primary, and a Coordinator for each attempt of a client's request. It also keeps the shard's ledger of intents and decisions.
//
// # Lock order
//
// term.mu, then stripes, then Service.ledger or the dispatcher's locks.
package crossshard

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/txn"
	"github.com/sextantdb/sextant/cluster/endpoint/txn/plan"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

// Settings are the current directives.
type Settings struct {
	NodeTimeout time.Duration
	// RetryFor is how long a request waits for an unavailable shard.
	RetryFor time.Duration
	Strict   bool
	// MaxBytes limits the arguments and the operands of the units that this node coordinates.
	MaxBytes int64
	// Split runs MGET, MSET and their like on each shard independently.
	Split bool
}

// Node is the node around a Service. Any goroutine may call its methods.
type Node interface {
	Settings() Settings
	View() *topology.View
	// Route is the router's verdict on a write to each slot now. It stops at the first that is not Local, and returns that slot.
	Route(slots ...slot.Slot) (command.Verdict, slot.Slot)
	// ShardLost reports whether requests no longer wait for the shard of a slot.
	ShardLost(slot.Slot) bool
	// Leased reports whether the node is a primary with a valid lease.
	Leased() bool
	// Waits reports whether ordinary replies wait for a commit.
	Waits() bool
	// Syncs reports whether txn.Synced needs an fsync that txn.Durable does not wait for.
	Syncs() bool
	// Commit waits until the journal so far would survive a failover, and from txn.Durable on a crash of the process.
	Commit(ctx context.Context, d txn.Durability) error
	// Committed reports whether a durable Commit would not have to wait.
	Committed() bool
	// Script returns the cached script with a SHA-1, and Library the code of the library with a function, or nil.
	Script(digest string) []byte
	Library(function string) []byte
	// Send runs a command that may park on another node, as this node's user.
	Send(ctx context.Context, to bus.NodeID, argv [][]byte) Delivery
	// Begin is Send that does not wait. It calls done once, at the latest after timeout. done must not block.
	Begin(to bus.NodeID, argv [][]byte, timeout time.Duration, done func(Delivery))
}

// Delivery is the result of sending a command to a node.
type Delivery struct {
	// Reply is the raw reply, or nil.
	Reply []byte
	// NotRun is set if there is no reply and the command certainly did not run.
	NotRun bool
	// Refusal is set with NotRun if the node has refused this node's login.
	Refusal resp.Error
}

// Service is safe for concurrent use.
type Service struct {
	// Immutable after Attach.
	node     Node
	store    *store.Store
	disp     *dispatch.Dispatcher
	planner  *plan.Planner
	origin   uint64
	epoch    time.Time // origin of the machines' clock
	lifetime context.Context
	stop     context.CancelFunc

	running  runGroup
	attempts atomic.Uint64
	term     atomic.Pointer[term]     // nil on a replica; written with all stripes held
	draining atomic.Pointer[slot.Set] // see Drain
	resume   chan struct{}            // capacity 1: a delayed hold may be possible
	idle     atomic.Bool              // the next tick is up to idleTick away
	active   chan struct{}            // capacity 1: idle has been cleared

	ledger struct {
		sync.Mutex
		txn.Ledger
		lastWrite time.Time // of an intent or a decision
	}
	admission   admission
	batching    batching
	outageUntil atomic.Int64 // shortly after an attempt last found a shard unavailable, on the clock of now
	// stalledUntil is the time until which queued units are assumed to wait behind a stalled one; see Client.NoteStalled.
	stalledUntil atomic.Int64
	movedUntil   atomic.Int64 // see MayHaveMovedValue; on the clock of now
	finished     finishedUnits
	queues       waitQueues
	blocked      stat.Level
	listeners    listeners

	completed, retries, inDoubt, inquiries stat.Counter
}

// New returns a Service that can load a ledger. Attach must precede all other use.
func New(n Node, s *store.Store) *Service {
	var origin [8]byte
	_, _ = rand.Read(origin[:]) // never fails
	v := &Service{node: n, store: s, origin: binary.BigEndian.Uint64(origin[:]), epoch: time.Now(), resume: make(chan struct{}, 1)}
	v.active = make(chan struct{}, 1)
	v.lifetime, v.stop = context.WithCancel(context.Background())
	return v
}

// Attach starts the service.
func (s *Service) Attach(d *dispatch.Dispatcher) {
	s.disp = d
	s.planner = plan.New(d.Table(), s.store.Databases(), func() int64 { return s.node.Settings().MaxBytes })
	d.OnHoldsPossible(func() { signal(s.resume) })
	s.running.spawn(s.keepTime)
}

// Close ends all work and waits for it.
func (s *Service) Close() {
	s.stop()
	s.running.close()
	if s.planner != nil {
		s.planner.Close()
	}
}

func (s *Service) timeouts() txn.Timeouts { return txn.TimeoutsFor(s.node.Settings().NodeTimeout) }
func (s *Service) now() time.Duration     { return time.Since(s.epoch) }

// Drain refuses new holds on slots until end is called. One export at a time may use it.
func (s *Service) Drain(slots *slot.Set) (end func()) {
	s.draining.Store(slots)
	return func() { s.draining.Store(nil) }
}

// Uses reports whether a unit needs one of slots to stay on this shard.
func (s *Service) Uses(slots *slot.Set) (used bool) {
	s.term.Load().do(func(p *txn.Participant) { used = p.Uses(slots) })
	return used
}

// Register adds the service's fields to INFO.
func (s *Service) Register(section *stat.Section) {
	gauge := func(name, help string, read func(*Status) int64) {
		section.Int(name, help, stat.Gauge, func() int64 { return read(s.Status()) })
	}
	gauge("cross_shard_held", "cross-shard transactions that hold slots on this primary", func(t *Status) int64 { return int64(t.Held) })
	gauge("cross_shard_waiting", "cross-shard transactions that wait for slots on this primary", func(t *Status) int64 { return int64(t.Waiting) })
	section.Int("cross_shard_prepared", "cross-shard transactions that this shard has prepared and not applied", stat.Gauge, func() int64 {
		intents, _ := s.ledgerLen()
		return int64(intents)
	})
	gauge("cross_shard_oldest_prepared_ms", "how long this primary has held its oldest prepared transaction",
		func(t *Status) int64 { return t.OldestPrepared().Milliseconds() })
	section.Int("cross_shard_decisions", "decisions that this shard keeps until the other shards have applied them", stat.Gauge, func() int64 {
		_, decisions := s.ledgerLen()
		return int64(decisions)
	})
	section.Int("cross_shard_blocked_clients", "clients of this endpoint that wait for keys of several slots", stat.Gauge, s.blocked.Load)
	section.Int("cross_shard_queued", "transactions of this endpoint that wait for its earlier ones on the same slots", stat.Gauge,
		func() int64 { return s.admission.waiting() + s.batching.waiting() })
	section.Int("cross_shard_completed", "cross-shard transactions that this node has coordinated", stat.Count, s.completed.Load)
	section.Int("cross_shard_batches", "batches of cross-shard requests that this node has committed as one transaction", stat.Count, s.batching.committed.Load)
	section.Int("cross_shard_batched_requests", "requests that this node has committed in batches", stat.Count, s.batching.requests.Load)
	section.Int("cross_shard_split_batches", "batches that had no effect, so that their requests ran one by one", stat.Count, s.batching.split.Load)
	section.Int("cross_shard_retries", "attempts that this node has abandoned and repeated", stat.Count, s.retries.Load)
	section.Int("cross_shard_in_doubt", "clients disconnected because the result of their transaction was unknown", stat.Count, s.inDoubt.Load)
	section.Int("cross_shard_inquiries", "times that this node has asked a home shard about a prepared transaction", stat.Count, s.inquiries.Load)
}

// Status describes the participant as of its last tick.
type Status struct {
	Held, Waiting int
	Prepared      []txn.Prepared
}

// Status does not wait for the participant, so an event loop may call it.
func (s *Service) Status() *Status {
	if t := s.term.Load(); t != nil {
		return t.status.Load()
	}
	return new(Status)
}

// OldestPrepared returns the greatest age in Prepared, or 0.
func (t *Status) OldestPrepared() (age time.Duration) {
	for _, p := range t.Prepared {
		age = max(age, p.Age)
	}
	return age
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
