// Package reconcile runs the planner of cluster/membership/shape on one node, performs that node's steps, and serves CLUSTER SHAPE. It
// does not choose steps.
package reconcile

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/membership/coalesce"
	"github.com/sextantdb/sextant/cluster/membership/shape"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

// The intervals between two plans on a node with and without cluster-seeds. The planner's delays need a clock in any case.
const (
	planEvery = 100 * time.Millisecond
	idleEvery = 2 * time.Second
)

// Local is the node's configuration and condition.
type Local struct {
	Seeded      bool
	Placed      bool // formation has given it a role, and it is not shutting down
	Settings    shape.Settings
	NodeTimeout time.Duration
	MaxMemory   int64
	Compresses  bool   // value-compression
	Evicts      bool   // it has an eviction policy or cache databases
	Caches      string // maxmemory-cache-databases
}

// Event reports the start of a step or, with Err, its failure.
type Event struct {
	Step string
	Err  error
}

// Deps connect a Reconciler to its node. All are required.
type Deps struct {
	Listen func(Event)
	Spawn  func(func())
	Local  func() Local
	View   func() *topology.View
	Shared func() *shared.Replica
	// Approval returns a blocking check that the other members allow a client's command to change the shared state.
	Approval func(*command.Ctx) func(context.Context) resp.Error
	// Submit passes a command to the cluster machine.
	Submit func(core.Admin) core.AdminReply
	// Export runs an atomic migration to its end. copied reports whether it has sent any keys.
	Export func(ctx context.Context, to bus.NodeID, slots slot.Set, rate int64, evict bool) (copied bool, _ error)
	Dial   func(context.Context, *topology.Node) (*client.Client, error)
	// SlotBytes returns the memory that slots need on a target, indexed by slot.
	SlotBytes func(ctx context.Context, slots *slot.Set, compresses bool) ([]int64, error)
	// PinnedBytes is SlotBytes for the keys that the node must not evict.
	PinnedBytes func(ctx context.Context, slots *slot.Set, compresses bool) ([]int64, error)
	// Fileless reports whether the node has no save points, has written neither an AOF nor a snapshot, and will not save at its stop.
	Fileless func() bool
	// Shed evicts the other keys of slots, and returns their number.
	Shed func(ctx context.Context, slots *slot.Set) (int64, error)
}

// Reconciler is safe for concurrent use.
type Reconciler struct {
	deps    Deps
	started time.Time

	cached atomic.Pointer[cachedPlan]
	// The leases of CLUSTER SHAPE STOPPING and HOLD, in nanoseconds since started.
	stoppingUntil, holdingUntil atomic.Int64
	stepping                    atomic.Bool // written by Run

	lastReported *shape.Attempt // owned by Run; nil before the first plan
}

type planInput struct {
	view     *topology.View
	status   *shared.Status
	settings shape.Settings
}

type cachedPlan struct {
	input planInput
	plan  shape.Plan
}

// New returns a Reconciler that does nothing before Run.
func New(d Deps) *Reconciler { return &Reconciler{deps: d, started: time.Now()} }

func (r *Reconciler) now() int64 { return int64(time.Since(r.started)) }

// plan returns nil unless the node has seeds and belongs to a cluster.
func (r *Reconciler) plan() *shape.Plan {
	local, replica := r.deps.Local(), r.deps.Shared()
	if !local.Seeded || replica == nil {
		return nil
	}
	in := planInput{r.deps.View(), replica.Status(), local.Settings}
	if !in.view.Complete || in.status.CatchingUp {
		return nil
	}
	c := r.cached.Load()
	if c == nil || c.input != in {
		c = &cachedPlan{in, shape.Next(in.view, shape.Read(in.status.State), in.settings)}
		r.cached.Store(c)
	}
	return &c.plan
}

func (r *Reconciler) activity() shape.Activity {
	now := r.now()
	a := shape.Activity{Stopping: now < r.stoppingUntil.Load(), Holding: now < r.holdingUntil.Load(), Stepping: r.stepping.Load()}
	a.Fileless = a.Stopping && r.deps.Fileless()
	return a
}

// announce is a shape.Edit. It reads the activity when it is applied, so that it cannot undo a later announcement.
func (r *Reconciler) announce(record *shape.Record) error {
	return shape.Announce(r.deps.View(), r.activity())(record)
}

// change succeeds once a quorum has the edit, even if some member cannot save it.
func (r *Reconciler) change(ctx context.Context, e shape.Edit) error {
	outcome := r.deps.Shared().Change(ctx, e.Apply)
	if outcome.Err == nil && outcome.Reply != nil {
		return errors.New(string(outcome.Reply))
	}
	return outcome.Err
}

// Run reconciles until quit is closed.
func (r *Reconciler) Run(quit <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-quit
		cancel()
	}()
	var machine shape.Machine
	for {
		p, local, v := r.plan(), r.deps.Local(), r.deps.View()
		r.reportLast(p)
		switch {
		case p == nil:
		case !p.Record.Shows(v.Self, r.activity()):
			_ = r.change(context.Background(), r.announce) // repeated until the record agrees
		case local.Placed:
			if s := machine.Start(p, core.Mono(r.now()), core.Mono(local.NodeTimeout)); s != nil {
				r.runStep(ctx, s)
			}
		}
		delay := idleEvery
		if local.Seeded {
			delay = planEvery
		}
		select {
		case <-quit:
			return
		case <-time.After(coalesce.Next(delay)):
		}
	}
}

// runStep claims and performs a step. If it leaves the lock behind, the next announcement releases it.
func (r *Reconciler) runStep(ctx context.Context, s *shape.Step) {
	s, err := r.fit(ctx, s)
	if ctx.Err() != nil {
		return
	}
	r.stepping.Store(true)
	defer r.stepping.Store(false)
	if r.change(context.Background(), s.Claim()) != nil {
		return
	}
	if p := r.plan(); p == nil || !p.Confirms(s) {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer cancel()
		r.watch(ctx, s)
	})
	if err == nil {
		r.reportLast(r.plan())
		err = r.perform(ctx, s)
	}
	cancelled := ctx.Err() != nil
	cancel()
	watcher.Wait()
	if err != nil && cancelled {
		return
	}
	if r.change(context.Background(), s.Release(r.deps.View(), err)) != nil && err != nil {
		r.deps.Listen(Event{Step: s.Text, Err: err}) // the record may lack it
	}
}

// reportLast reports each new step and failure in the record, so that the log of any node shows them.
func (r *Reconciler) reportLast(p *shape.Plan) {
	if p == nil {
		return
	}
	before, last := r.lastReported, p.Record.Last
	r.lastReported = &last
	switch {
	case before == nil:
	case last.Error != "" && (last.Error != before.Error || last.Text != before.Text):
		r.deps.Listen(Event{Step: last.Text, Err: errors.New(last.Error)})
	case last.Text != before.Text:
		r.deps.Listen(Event{Step: last.Text})
	}
}

// watch returns when s has ended or must be cancelled.
func (r *Reconciler) watch(ctx context.Context, s *shape.Step) {
	for p := r.plan(); p != nil && !p.Cancels(s); p = r.plan() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(planEvery):
		}
	}
}
