// Package feedserver is a node's side of the archive feed. While an archive is registered, it stamps a primary's journal, retains
// the journal on every node until the archive has it, and serves its committed part. It does not know where the archive is.
package feedserver

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

// Deps is what the service needs of its node. Every field is required.
type Deps struct {
	Store   *store.Store
	Journal *journal.Stream
	Commits *commit.Tracker
	// Read fills p from a cursor of the journal, also from its tail on disk.
	Read    func(c *journal.Cursor, p []byte) bool
	Transit func() *topology.Transit
	// Groups returns the node's key groups and their step.
	Groups func() (*slot.Groups, uint64)
	// Prepared reports whether the shard has the intent of a transaction.
	Prepared func() bool
	// Leading reports whether background writes are permitted, and Leased whether the node is a primary with a valid lease.
	Leading, Leased func() bool
	// Change runs an edit of the shared state.
	Change func(context.Context, func(*shared.Draft) []byte) shared.Outcome
	// Approval returns a blocking check that the other members allow a client's command to change the shared state.
	Approval func(*command.Ctx) func(context.Context) resp.Error
	// Permits fails a call unless its user may also run another command.
	Permits func(c *command.Ctx, equivalent ...string) bool
	// Overflowed reports that the node has dropped a part of the journal that the archive lacks.
	Overflowed func(cause error)
	Spawn      func(func())
}

// entryName names the registration in the shared state.
const entryName = "feed"

// registration is immutable.
type registration struct {
	id   string
	name string // see cut.Position.Archive
}

// Service is safe for concurrent use.
type Service struct {
	// Immutable after Attach.
	deps     Deps
	disp     *dispatch.Dispatcher
	lifetime context.Context
	stop     context.CancelFunc

	// Written under mu.
	archive atomic.Pointer[registration] // nil if there is none
	stamped atomic.Pointer[stampInput]   // of the last stamp; nil unless the node is a primary with an archive
	view    atomic.Pointer[topology.View]

	committed atomic.Pointer[horizon]
	reads     atomic.Int32 // running
	sentBytes stat.Counter
	overflows stat.Counter

	mu struct {
		sync.Mutex
		term    uint64
		stamper cut.Stamper
		layout  *cut.Layout // of stamped
		failure failureSeries
		retention
		progress
		drain
	}
}

// New returns a Service. SetView and Attach must precede requests.
func New(d Deps) *Service {
	s := &Service{deps: d}
	s.lifetime, s.stop = context.WithCancel(context.Background())
	return s
}

// Attach provides the dispatcher.
func (s *Service) Attach(d *dispatch.Dispatcher) { s.disp = d }

// Close ends the running requests.
func (s *Service) Close() { s.stop() }

// SetView must run before any request is routed by v.
func (s *Service) SetView(v *topology.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view.Store(v)
	s.mu.drain.setView(v, s.archive.Load() != nil)
}

// SetTerm follows shard.State.Term, which is 0 on a replica. REQUIRES: all stripes are held.
func (s *Service) SetTerm(term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if term != s.mu.term {
		s.mu.term = term
		s.restartLocked()
	}
}

// Accepted takes the node's copy of the shared state.
func (s *Service) Accepted(state shared.State) {
	var next *registration
	if e, ok := state.Get(shared.Archive, entryName); ok && !e.Deleted {
		next = &registration{string(e.Value), string(e.Value) + "@" + strconv.FormatUint(e.Version, 10)}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.archive.Load(); old == next || old != nil && next != nil && *old == *next {
		return
	}
	s.archive.Store(next)
	s.mu.retention.release()
	s.restartLocked()
}

// restartLocked resets what is valid for one term and one registration.
func (s *Service) restartLocked() {
	s.mu.stamper.BeginTerm()
	s.mu.progress = progress{through: time.Now()}
	if s.mu.term != 0 && s.archive.Load() != nil {
		s.stamped.Store(new(stampInput))
	} else {
		s.stamped.Store(nil)
	}
}

// RefuseOpen returns why no slot may be opened for a key-by-key migration, or "". Two shards would write to it at once.
func (s *Service) RefuseOpen() resp.Error {
	if s.archive.Load() == nil {
		return ""
	}
	return "ERR Slots cannot move key by key while the cluster has an archive. Use sextant cluster reshard"
}

// Freeze takes the slots that are being handed off. An expiry or eviction there would count only if the handoff failed.
func (s *Service) Freeze(frozen slot.Set) {
	if s.archive.Load() == nil {
		frozen = slot.Set{}
	}
	s.deps.Store.SetFrozen(frozen)
}
