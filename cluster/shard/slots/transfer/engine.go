// Package transfer runs slot migration on one node. It performs the decisions of package slots for both migration methods, keeps
// the migration ledger current, and performs the actions of package protocol for the jobs of atomic migration. The MIGRATE command
// is in package migrate. The package also carries the keys that move to a key group.
//
// In a job, the source copies slots to the target, which keeps them hidden; it then freezes them and has the voters change their
// owner. docs/internals/cluster-protocol.md specifies the protocol. Jobs exist only in memory. What must survive a failover or restart is
// the shard's topology.Transit and the node's export log, and the cleaner resolves any slot in them that has no job.
//
// # Lock order
//
// Stripes or exportLog.mu, then Engine.marksMu, then feed.mu or Engine.mu, then the dispatcher's lock. The ledger's lock is taken
// after stripes and marksMu.
package transfer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/capacity"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/shard/slots"
	"github.com/sextantdb/sextant/cluster/shard/slots/protocol"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

const (
	// pauseTimeout bounds how long clients wait for an unresponsive target or replica before the job fails.
	pauseTimeout = 3 * time.Second
	// peerTimeout bounds each wait for the other node while clients are not affected.
	peerTimeout = time.Minute
	// pollInterval is the delay between two checks of a condition that has no signal.
	pollInterval = time.Millisecond
	// retryInterval is the delay before a failed request to the voters or the source is repeated.
	retryInterval = 200 * time.Millisecond
)

var (
	errCancelled = errors.New("cancelled by the operator")
	errShutdown  = errors.New("the node is shutting down")
	errSnapshot  = errors.New("a snapshot is in progress")
	errUnits     = errors.New("a cross-shard transaction on these slots has not ended; see CLUSTER TRANSACTIONS")
	errPaused    = errors.New("clients waited too long for the target or a replica")
)

var allSlots = slot.SetOf(slot.Range{Last: slot.Count - 1})

// Cluster is the node's cluster agent.
type Cluster interface {
	View() *topology.View
	DoWait(core.Admin, time.Duration) (core.AdminReply, bool)
	InheritMarks(*topology.Marks) bool
	Withholds(slot.Slot) bool
}

// Shard is the node's replication state.
type Shard interface {
	// Commit waits until the journal so far would survive a failover or a crash of the process, and reports whether the node then
	// still holds its lease. Unless slots are frozen, no client waits, and a slow replica stays in sync while it advances.
	Commit(ctx context.Context, frozen bool) bool
	// Barrier sends the journal to the replicas. In strict mode, no later reply leaves before they have it.
	Barrier()
	// Position returns the replication offset, and whether the node is a replica that is streaming from its primary.
	Position() (offset int64, following bool)
	// Paused reports whether a handover has stopped the replication stream.
	Paused() bool
	// Leading reports whether background writes are permitted; see shard.State.Leading.
	Leading() bool
}

// Units are the node's cross-shard transactions, whose state must not move with a slot.
type Units interface {
	// Drain refuses new units on slots until end is called.
	Drain(slots *slot.Set) (end func())
	// Uses reports whether a unit needs one of slots to stay on this shard.
	Uses(slots *slot.Set) bool
}

// Groups are the node's key groups. The engine may hold its lock when it calls them.
type Groups interface {
	// Changing reports whether keys may still change their slots.
	Changing() bool
	// RefuseMove returns why no migration may begin, or "".
	RefuseMove() resp.Error
	// Move returns the shard's record of a move of keys, if it has one.
	Move() (keygroup.Move, bool)
	// Offered returns the keys that this process has offered in a step, and the generation of the store for which they are valid.
	Offered(seq uint64) (keys []keygroup.Key, generation uint64, ok bool)
}

// Event reports the start or end of a job, the work of the cleaner, or a gap in its durability.
type Event struct {
	Kind             EventKind
	Job, Peer, Slots string
	Exporting        bool
	Took             time.Duration
	Keys             int
	Err              error
}

// EventKind says what an Event reports.
type EventKind uint8

// The kinds of Event. Recovering has only Slots, Swept only Keys, and ExportLogFailed and ClaimFailed only Err.
const (
	Started EventKind = iota
	Completed
	Cancelled
	Failed
	Recovering
	NotStored // the job continues although Peer does not have the move on disk
	ExportLogFailed
	Swept       // the keys of orphaned slots were deleted
	ClaimFailed // unassigned slots have keys here, and remain unassigned
)

// Deps connect an Engine to its node.
type Deps struct {
	Store  *store.Store
	Ledger *migrate.Ledger
	Files  Files
	Shard  Shard
	Units  Units
	Groups Groups
	Listen func(Event)
	// Archive and Standby are required for jobs.
	Archive Archive
	Standby Standby
	// Froze receives each change of the frozen slots, under the engine's lock.
	Froze func(slot.Set)
	// SoleDatabase, if not nil, reports whether the node must keep to database 0.
	SoleDatabase func() bool
	// Dial opens an authenticated client connection to another node.
	Dial func(context.Context, *topology.Node) (*client.Client, error)
	// Inbound returns the address and the credentials for one connection of a member to this node.
	Inbound func(self *topology.Node, member bus.NodeID) (addr string, _ peers.Credentials, _ error)
	// Libraries returns the code of the function libraries.
	Libraries func() [][]byte
	// HasLibrary reports whether the node has a library with the name that code declares.
	HasLibrary func(code []byte) bool
	// Memory returns the node's account under maxmemory.
	Memory func() capacity.Node
	// IndexBytes estimates the memory of a key in the search indexes. Its stripe is held.
	IndexBytes func(db int, e store.Entry) int64
}

// Engine runs the migrations of one node. Any goroutine may call its methods.
type Engine struct {
	Deps
	cluster Cluster
	disp    *dispatch.Dispatcher

	lifetime    context.Context
	stop        context.CancelCauseFunc
	workers     sync.WaitGroup
	turn        chan struct{}        // capacity 1; held by the running export
	wake        chan struct{}        // capacity 1; the cleaner may have work
	receiptsDue chan struct{}        // capacity 1
	feed        atomic.Pointer[feed] // of the running export
	log         exportLog
	idle        idleConn
	serving     atomic.Int32 // requests of the primary to this replica, and of a target for keys
	ticker      ticker

	loadReported atomic.Bool // ClaimLoaded has returned
	surveyDue    atomic.Bool
	// asked has the slots in which this process has admitted a request with ASKING.
	asked [slot.Count]atomic.Bool

	completed, failed, sentBytes, trimmedKeys stat.Counter

	marksMu sync.Mutex // orders the marks in the journal, and their last write before a demotion

	mu         sync.Mutex // guards the fields below and each job's status
	table      slots.Table
	termNumber uint64          // the controller's term that term stands for
	term       context.Context // cancelled when that term ends
	endTerm    context.CancelCauseFunc
	transit    slot.Set // as of the last refresh
	served     slot.Set // the slots that this process has served as their owner
	exports    protocol.Exports
	arrivals   *slots.Arrivals // of the current term; nil on a replica
	jobs       []*job          // oldest first
	// overdrawn is set while the incoming slots may exceed maxmemory; see overdraw.
	overdrawn bool
}

// New returns an Engine that can follow views. Attach must precede all other use.
func New(d Deps) *Engine {
	e := &Engine{Deps: d, turn: make(chan struct{}, 1), wake: make(chan struct{}, 1), receiptsDue: make(chan struct{}, 1)}
	e.log.wake = make(chan struct{}, 1)
	e.lifetime, e.stop = context.WithCancelCause(context.Background())
	e.term, e.endTerm = context.WithCancelCause(e.lifetime)
	e.endTerm(protocol.ErrDemoted)
	return e
}

// Attach starts the engine.
func (e *Engine) Attach(c Cluster, d *dispatch.Dispatcher) {
	e.cluster, e.disp, e.ticker.units = c, d, d.NewUnits()
	e.loadExports()
	e.workers.Go(e.runCleaner)
	e.workers.Go(e.runExportLog)
	e.workers.Go(e.runReceipts)
}

// Close ends all jobs and waits for them.
func (e *Engine) Close() {
	e.stop(errShutdown)
	e.workers.Wait()
}

// SetTerm follows shard.State.Term, which is 0 on a replica. REQUIRES: all stripes are held.
func (e *Engine) SetTerm(term uint64) {
	e.marksMu.Lock()
	if e.changeTerm(term) {
		e.Ledger.Demote() // the next term writes the marks again
	}
	e.marksMu.Unlock()
	e.WriteMarks()
}

// changeTerm ends the jobs of an earlier term and discards what the slot table learned in it.
func (e *Engine) changeTerm(term uint64) (changed bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if term == e.termNumber {
		return false
	}
	e.endTerm(protocol.ErrDemoted)
	e.termNumber, e.arrivals = term, nil
	if term != 0 {
		e.arrivals = slots.NewArrivals(e.table.Newest())
		wake(e.receiptsDue)
		e.term, e.endTerm = context.WithCancelCause(e.lifetime)
	}
	e.table.Reset()
	if logged := e.table.Logged(); !logged.Empty() {
		e.freezeLocked()
	}
	e.wakeCleaner()
	return true
}

// SetView must run before any request is routed by v, so that a mark precedes in the stream every write that depends on it.
func (e *Engine) SetView(v *topology.View) {
	e.mu.Lock()
	e.table.SetView(v)
	if v.Leading && v.Serving {
		e.served.Union(new(slot.SetOf(v.Nodes[v.Me].Ranges...)))
	}
	if e.arrivals != nil {
		e.arrivals.SetView(v)
		wake(e.receiptsDue)
	}
	e.mu.Unlock()
	e.refresh()
	e.WriteMarks()
}

func (e *Engine) inputLocked() slots.Input {
	// A slot stays outgoing until the view shows the outcome, so the view is read second.
	in := slots.Input{Transit: e.Ledger.Transit(), View: e.table.Newest(), Primary: e.term.Err() == nil}
	if e.cluster != nil { // the agent delivers its first view before Attach
		in.View = e.cluster.View()
	}
	return in
}

// refresh hides and freezes slots. Call it after the ledger or the slot table has changed.
func (e *Engine) refresh() {
	e.mu.Lock()
	defer e.mu.Unlock()
	t := e.Ledger.Transit()
	if all := t.Slots(); all != e.transit {
		e.transit, e.exports.ChangedAt = all, time.Now()
	}
	_, moving := e.Groups.Move()
	if e.overdrawn && t.Incoming.Empty() && !moving {
		e.overdrawn = false
		e.disp.SetAllowance(0)
	}
	hidden := e.table.Hidden(t)
	if moving {
		hidden.Union(new(foreignSlots(e.table.Newest())))
	}
	e.Store.Hide(hidden)
	e.freezeLocked()
	e.wakeCleaner()
}

// freezeLocked updates the frozen slots, and reports whether some are frozen although they are not outgoing.
func (e *Engine) freezeLocked() (awaitsMap bool) {
	in := e.inputLocked()
	frozen, changed := e.table.Freeze(in)
	if changed {
		e.disp.FreezeSlots(&frozen)
		e.Froze(frozen)
	}
	return frozen != in.Transit.Outgoing
}

// InTransit returns the slots that are in a state of atomic migration.
func (e *Engine) InTransit() slot.Set {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.table.InTransit(e.Ledger.Transit())
}

// idleSince returns when a migration last changed the node's state, and whether none is in progress.
func (e *Engine) idleSince() (changedAt time.Time, idle bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	x, logged := &e.exports, e.table.Logged()
	return x.ChangedAt, e.transit.Empty() && logged.Empty() && !x.Pinned() && len(e.runningLocked()) == 0
}

// Busy reports whether a migration is running, or has left keys to delete.
func (e *Engine) Busy() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	transit := e.table.InTransit(e.Ledger.Transit())
	return !transit.Empty() || len(e.runningLocked()) > 0
}

// Exporting reports whether Observe needs the effects of commands.
func (e *Engine) Exporting() bool { return e.feed.Load() != nil }

// Copied reports whether the running export has begun to copy s. The result is stable under the stripe of s.
func (e *Engine) Copied(s slot.Slot) bool {
	f := e.feed.Load()
	if f == nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.slot == int(s) || f.copied.Has(s)
}

// Observe passes the effects of a command to the running export. REQUIRES: the stripes of the changed keys are held.
func (e *Engine) Observe(effects *journal.Effects) {
	if f := e.feed.Load(); f != nil {
		f.observe(effects)
	}
}

// write runs f as one journaled unit, waiting while writes are paused. A role change holds all stripes, so f runs within the
// term that ctx belongs to.
func write(ctx context.Context, u *dispatch.Units, db int, slots *slot.Set, f func(*command.Ctx) error) (err error) {
	unit := func(c *command.Ctx) {
		if err = context.Cause(ctx); err == nil {
			err = f(c)
		}
	}
	if err := await(ctx, func() bool { return u.Run(nowMs(), db, slots, unit) }); err != nil {
		return err
	}
	return err
}

// changeTransit journals a change of the slots in transit. No command runs meanwhile.
func (e *Engine) changeTransit(ctx context.Context, change func(*store.Txn, *topology.Transit) error) error {
	return write(ctx, e.disp.NewUnits(), 0, &allSlots, func(c *command.Ctx) error {
		t := *e.Ledger.Transit()
		if err := change(c.Txn, &t); err != nil {
			return err
		}
		t.MapVersion = e.cluster.View().SlotVer
		e.Ledger.WriteTransit(&c.Effects, &t)
		e.refresh()
		return nil
	})
}

// awaitRelease waits until the cleaner has finished with an earlier migration of slots.
func (e *Engine) awaitRelease(ctx context.Context, slots *slot.Set) error {
	return await(ctx, func() bool {
		transit := e.InTransit()
		return !transit.Intersects(slots)
	})
}

// ask sends a command to the cluster machine. After an error it may still take effect.
func (e *Engine) ask(cmd core.Admin) error {
	reply, answered := e.cluster.DoWait(cmd, pauseTimeout)
	switch {
	case !answered:
		return errors.New("the voters did not answer in time")
	case reply.Err != "":
		return errors.New(reply.Err)
	}
	return nil
}

// performCommon performs an action that both ends of a job use.
func (e *Engine) performCommon(ctx context.Context, j *job, a protocol.Action) error {
	switch a.Op {
	case protocol.AwaitRelease:
		return e.awaitRelease(ctx, &j.slots)
	case protocol.Commit, protocol.CommitFrozen:
		if e.Shard.Commit(ctx, a.Op == protocol.CommitFrozen) {
			return nil
		}
		return causeOr(ctx, errors.New("the node has lost its lease"))
	case protocol.Fence:
		return e.ask(core.Admin{Kind: core.AdminFenceSlots})
	case protocol.Backoff:
		sleep.For(e.lifetime, retryInterval)
		return context.Cause(e.lifetime)
	}
	panic(fmt.Sprintf("transfer: unexpected operation %d", a.Op))
}

func await(ctx context.Context, done func() bool) error {
	for delay := pollInterval; !done(); delay = min(delay+delay/8, 20*pollInterval) {
		if !sleep.For(ctx, delay) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// causeOr prefers the reason for a cancellation to the error that followed from it.
func causeOr(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func nowMs() int64 { return time.Now().UnixMilli() }

func oneSlot(s slot.Slot) slot.Set { return slot.SetOf(slot.Range{First: s, Last: s}) }
