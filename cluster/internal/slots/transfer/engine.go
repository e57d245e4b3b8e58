// Package transfer implements atomic slot migration. The source copies slots to the target, which keeps them hidden; it then
// freezes them and has the voters change their owner. docs/cluster-protocol.md specifies the protocol.
//
// Jobs exist only in memory. What must survive a failover or restart is the shard's topology.Transit and the node's export log,
// and the cleaner resolves any slot in them that has no job.
//
// # Lock order
//
// Stripes or exportLog.mu, then feed.mu or Engine.mu, then the dispatcher's lock.
package transfer

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/internal/capacity"
	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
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
	errDemoted   = errors.New("the node is no longer a primary")
	errShutdown  = errors.New("the node is shutting down")
	errFlushed   = errors.New("the data set was flushed or reloaded")
	errReassign  = errors.New("the slots were reassigned or opened by another command")
	errNoTarget  = errors.New("the target is not a primary of this cluster")
	errSnapshot  = errors.New("a snapshot is in progress")
	errPaused    = errors.New("clients waited too long for the target or a replica")
)

var allSlots = slot.SetOf(slot.Range{Last: slot.Count - 1})

// Cluster is the node's cluster agent.
type Cluster interface {
	View() *topology.View
	DoWait(core.Admin, time.Duration) (core.AdminReply, bool)
}

// Event reports the start or end of a job, the cleanup after one that was interrupted, or a gap in its durability.
type Event struct {
	Kind             EventKind
	Job, Peer, Slots string
	Exporting        bool
	Took             time.Duration
	Err              error
}

// EventKind says what an Event reports.
type EventKind uint8

// The kinds of Event. Recovering has only Slots, and ExportLogFailed only Err.
const (
	Started EventKind = iota
	Completed
	Cancelled
	Failed
	Recovering
	NotStored // the job continues although Peer does not have the move on disk
	ExportLogFailed
)

// Deps connect an Engine to its node.
type Deps struct {
	Store  *store.Store
	Ledger *migrate.Ledger
	Files  Files
	Listen func(Event)
	// Commit waits until the journal so far would survive a failover, and reports whether the node then still holds its lease.
	Commit func(context.Context) bool
	// Froze is told of each change of the frozen slots, under the engine's lock.
	Froze func(slot.Set)
	// Position returns the replication offset, and whether the node is a replica that is streaming from its primary.
	Position func() (offset int64, following bool)
	// Dial opens an authenticated client connection to another node.
	Dial func(context.Context, *topology.Node) (*client.Client, error)
	// Libraries returns the code of the function libraries.
	Libraries func() [][]byte
	// Memory returns the node's account under maxmemory.
	Memory func() capacity.Node
}

// Engine runs the migrations of one node. Any goroutine may call its methods.
type Engine struct {
	Deps
	cluster Cluster
	disp    *dispatch.Dispatcher

	life    context.Context
	stop    context.CancelCauseFunc
	workers sync.WaitGroup
	turn    chan struct{}        // capacity 1; held by the running export
	wake    chan struct{}        // capacity 1; the cleaner may have work
	feed    atomic.Pointer[feed] // of the running export
	log     exportLog
	serving atomic.Int32 // requests of the primary to this replica

	completed, failed, sentBytes, trimmedKeys stat.Counter

	mu      sync.Mutex      // guards the fields below and each job's status
	view    *topology.View  // the newest, which may not be published yet
	frozen  slot.Set        // as last given to the dispatcher
	term    context.Context // ends when the node stops being a primary
	endTerm context.CancelCauseFunc
	settled slot.Set // slots in transit for which no handoff can be chosen any more; known for this term only
	transit slot.Set // as of the last Refresh
	exports exports
	jobs    []*job // oldest first
	// overdrawn is set while the incoming slots may exceed maxmemory; see overdraw.
	overdrawn bool
}

// New returns an Engine that can follow views. Attach must precede all other use.
func New(d Deps) *Engine {
	e := &Engine{Deps: d, turn: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
	e.log.wake, e.exports.pinned = make(chan struct{}, 1), map[*slot.Set]struct{}{}
	e.life, e.stop = context.WithCancelCause(context.Background())
	e.term, e.endTerm = context.WithCancelCause(e.life)
	e.endTerm(errDemoted)
	return e
}

// Attach starts the engine.
func (e *Engine) Attach(c Cluster, d *dispatch.Dispatcher) {
	e.cluster, e.disp = c, d
	e.loadExports()
	e.workers.Go(e.runCleaner)
	e.workers.Go(e.runExportLog)
}

// Close ends all jobs and waits for them.
func (e *Engine) Close() {
	e.stop(errShutdown)
	e.workers.Wait()
}

// SetRole follows a role change of the data side. REQUIRES: all stripes are held, or the node does not serve yet.
func (e *Engine) SetRole(primary bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !primary {
		e.endTerm(errDemoted)
	} else if e.term.Err() != nil {
		e.term, e.endTerm = context.WithCancelCause(e.life)
		e.settled = slot.Set{}
		e.wakeCleaner()
	}
	if !e.exports.inherited.Empty() {
		e.freezeLocked(e.Ledger.Transit())
	}
}

// SetView must run before any request is routed by v.
func (e *Engine) SetView(v *topology.View) {
	e.mu.Lock()
	e.view = v
	e.mu.Unlock()
	e.Refresh()
}

// Refresh hides and freezes slots according to the ledger. Call it after the ledger has changed.
func (e *Engine) Refresh() {
	e.mu.Lock()
	defer e.mu.Unlock()
	t := e.Ledger.Transit()
	if slots := t.Slots(); slots != e.transit {
		e.transit, e.exports.changedAt = slots, time.Now()
	}
	if e.overdrawn && t.Incoming.Empty() {
		e.overdrawn = false
		e.disp.SetAllowance(0)
	}
	all := topology.Transit{Incoming: t.Incoming, Outgoing: e.inheritedLocked()}
	all.Outgoing.Union(&t.Outgoing)
	e.Store.Hide(all.Foreign(e.view))
	e.freezeLocked(t)
	e.wakeCleaner()
}

// freezeLocked freezes the outgoing slots, and reports whether others remain frozen. The replication stream can be ahead of the
// bus, so a replica keeps released slots frozen until it routes by its primary's map. It would otherwise serve them without keys.
func (e *Engine) freezeLocked(t *topology.Transit) (awaitsMap bool) {
	frozen := t.Outgoing
	if e.term.Err() == nil {
		inherited := e.inheritedLocked()
		frozen.Union(&inherited)
	} else if !e.frozen.Empty() && e.cluster.View().SlotVer < t.MapVersion {
		frozen.Union(&e.frozen)
	}
	if e.frozen != frozen {
		e.frozen = frozen
		e.disp.FreezeSlots(&frozen)
		e.Froze(frozen)
	}
	return frozen != t.Outgoing
}

// Settled returns when a migration last changed the node's state, and whether none is in progress.
func (e *Engine) Settled() (changedAt time.Time, idle bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	x := &e.exports
	return x.changedAt, e.transit.Empty() && x.inherited.Empty() && len(x.pinned) == 0 && len(e.runningLocked()) == 0
}

// Exporting reports whether Observe needs the effects of commands.
func (e *Engine) Exporting() bool { return e.feed.Load() != nil }

// Observe passes the effects of a command to the running export. REQUIRES: the stripes of the changed keys are held.
func (e *Engine) Observe(effects *command.Effects) {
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
		e.Refresh()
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

func (e *Engine) commit(ctx context.Context) error {
	if e.Commit(ctx) {
		return nil
	}
	return causeOr(ctx, errors.New("the node has lost its lease"))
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

// outcome returns a view in which a handoff at version has either been chosen or become impossible. It ignores cancellation and
// demotion, because neither decides the handoff.
func (e *Engine) outcome(version uint64) (*topology.View, error) {
	for e.cluster.View().SlotVer <= version && e.ask(core.Admin{Kind: core.AdminFenceSlots}) != nil {
		if err := sleep(e.life, retryInterval); err != nil {
			return nil, err
		}
	}
	return e.cluster.View(), nil
}

func await(ctx context.Context, done func() bool) error {
	for delay := pollInterval; !done(); delay = min(delay+delay/8, 20*pollInterval) {
		if err := sleep(ctx, delay); err != nil {
			return err
		}
	}
	return nil
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return context.Cause(ctx)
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
