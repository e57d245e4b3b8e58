// Package applier is a node's side of a standby cluster. It enforces the cluster's role, applies the batches of sextant cluster
// restore --follow, and keeps their positions with the shard's data. It does not know where the archive is.
package applier

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/recovery/standby"
	"github.com/sextantdb/sextant/cluster/shard/metadata"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

const (
	// problemTTL is how long a follower's report counts as current.
	problemTTL = time.Minute
	// restoreEvery paces the attempts to restore a role that the shared state has lost.
	restoreEvery = time.Second
)

// Deps is what the service needs of its node. Every field is required.
type Deps struct {
	Store   *store.Store
	View    func() *topology.View
	Transit func() *topology.Transit
	// Serving reports whether the node is a primary that has a lease and may write in the background.
	Serving               func() bool
	Migrating, Regrouping func() bool
	// Transacting reports whether a cross-shard transaction that has passed the gates may still write.
	Transacting func() bool
	// Commit waits until the journal would survive a failover, and reports whether the node is still the primary.
	Commit func(context.Context) bool
	// Change runs an edit of the shared state.
	Change func(context.Context, func(*shared.Draft) []byte) shared.Outcome
	// Approval returns a blocking check that the other members allow a client's command to change the shared state.
	Approval func(*command.Ctx) func(context.Context) resp.Error
	// Permits fails a call unless its user may also run another command.
	Permits func(c *command.Ctx, equivalent ...string) bool
	// Enforce puts a new role into effect. It runs under the service's lock.
	Enforce func(standby.Role)
	Spawn   func(func())
}

// Service is safe for concurrent use.
type Service struct {
	// Immutable after Attach.
	deps     Deps
	disp     *dispatch.Dispatcher
	lifetime context.Context
	stop     context.CancelFunc

	applied stat.Counter

	// applying is taken before the stripes.
	applying struct {
		sync.Mutex
		replayer *dispatch.Replayer // nil before the first batch
	}
	mu struct {
		sync.Mutex
		accepted, role standby.Role     // from the shared state, and in force
		progress       standby.Progress // a primary changes it only while it holds all stripes
		problem        string
		problemAt      time.Time
		settings       string // the names of those that differ from the active cluster's
		settingsAt     time.Time
		restoring      bool // restoreRole is running
	}
}

// New returns a Service. Attach must precede all other calls.
func New(d Deps) *Service {
	s := &Service{deps: d}
	s.lifetime, s.stop = context.WithCancel(context.Background())
	return s
}

// Attach provides the dispatcher.
func (s *Service) Attach(d *dispatch.Dispatcher) { s.disp = d }

// Close ends the running requests.
func (s *Service) Close() { s.stop() }

func (s *Service) cluster() string { return s.deps.View().Cluster.String() }

// update runs change under the lock, and enforces the resulting role.
func (s *Service) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	old, role := s.mu.role, standby.InForce(s.cluster(), s.mu.accepted, s.mu.progress.Role)
	s.mu.role = role
	if role.State != old.State {
		s.deps.Enforce(role)
	}
	if old.Writable() && !role.Writable() && s.deps.Serving() {
		s.deps.Spawn(func() { s.disp.NewUnits().FailBlocked(resp.ErrStandby, time.Now().UnixMilli()) })
	}
	if !s.mu.restoring && standby.Outdated(s.cluster(), s.mu.accepted, s.mu.progress.Role) {
		s.mu.restoring = true
		s.deps.Spawn(s.restoreRole)
	}
}

// restoreRole proposes the journaled role until the node's copy of the shared state has it.
func (s *Service) restoreRole() {
	for s.lifetime.Err() == nil {
		s.mu.Lock()
		journaled := s.mu.progress.Role
		outdated := standby.Outdated(s.cluster(), s.mu.accepted, journaled)
		s.mu.restoring = outdated
		s.mu.Unlock()
		if !outdated {
			return
		}
		s.deps.Change(s.lifetime, standby.Swap(s.cluster(), journaled, standby.Role{})) // the next round sees the result
		select {
		case <-time.After(restoreEvery):
		case <-s.lifetime.Done():
		}
	}
}

func (s *Service) state() (standby.Role, standby.Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.role, s.mu.progress
}

// Writable reports whether the cluster accepts writes from clients.
func (s *Service) Writable() bool {
	role, _ := s.state()
	return role.Writable()
}

// RoleIn returns the role that applies to an edit of state. An edit that checks it is ordered with every change of the role.
func (s *Service) RoleIn(state shared.State) standby.Role {
	stored, _ := standby.Read(state) // Accepted reports a damaged entry
	_, p := s.state()
	return standby.InForce(s.cluster(), stored, p.Role)
}

// Accepted takes the node's copy of the shared state.
func (s *Service) Accepted(state shared.State) error {
	role, err := standby.Read(state)
	if err != nil {
		return fmt.Errorf("invalid cluster role: %w", err)
	}
	s.update(func() { s.mu.accepted = role })
	return nil
}

// Apply implements metadata.Section.
func (s *Service) Apply(value []byte) error {
	var p standby.Progress
	if err := json.Unmarshal(value, &p); err != nil {
		return fmt.Errorf("invalid standby record: %w", err)
	}
	s.update(func() { s.mu.progress = p })
	return nil
}

// Snapshot implements metadata.Section.
func (s *Service) Snapshot() []byte {
	if _, p := s.state(); p.Role.Epoch > 0 && p.Role.Cluster == s.cluster() {
		return standby.Encode(p)
	}
	return nil
}

// Clear implements metadata.Section. The role stays valid without the data.
func (s *Service) Clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.progress.Spans = nil
}

// journal makes p the shard's progress, in one unit with the other effects. REQUIRES: all stripes are held.
func (s *Service) journal(c *command.Ctx, p standby.Progress) {
	s.update(func() { s.mu.progress = p })
	c.Effects.Append(c.Txn.DB(), metadata.Command(standby.SectionName, standby.Encode(p))...)
	c.Effects.Apart = false
}

func (s *Service) owned() slot.Set {
	if v := s.deps.View(); v.Primary >= 0 {
		return slot.SetOf(v.Nodes[v.Primary].Ranges...)
	}
	return slot.Set{}
}

// held returns the slots that the shard owns, or may own when a migration ends.
func (s *Service) held() slot.Set {
	t := s.deps.Transit() // first, because a slot leaves it after the view has changed
	slots := s.owned()
	slots.Union(&t.Incoming)
	slots.Union(&t.Outgoing)
	return slots
}

// writable returns the slots whose positions only this node can change.
func (s *Service) writable() slot.Set {
	if !s.deps.Serving() {
		return slot.Set{}
	}
	t := s.deps.Transit()
	slots := s.owned()
	slots.Subtract(&t.Incoming)
	slots.Subtract(&t.Outgoing)
	for _, open := range s.deps.View().OpenSlots {
		slots.Remove(open.Slot)
	}
	return slots
}

// Positions implements transfer.Standby.
func (s *Service) Positions(slots *slot.Set) []byte {
	if role, p := s.state(); !role.Writable() {
		return standby.Encode(p.Of(p.Role, *slots))
	}
	return nil
}

// Adopt implements transfer.Standby.
func (s *Service) Adopt(c *command.Ctx, slots *slot.Set, positions []byte) error {
	var from standby.Progress
	role, p := s.state()
	if positions != nil {
		if err := json.Unmarshal(positions, &from); err != nil {
			return fmt.Errorf("invalid standby record: %w", err)
		}
	} else if role.Writable() {
		return nil
	}
	s.journal(c, p.Adopt(s.cluster(), s.held(), *slots, from))
	return nil
}

// RefuseOpen returns why no slot may be opened for a key-by-key migration, or "". Its position would not move with it.
func (s *Service) RefuseOpen() resp.Error {
	if s.Writable() {
		return ""
	}
	return "ERR Slots cannot move key by key in a standby cluster. Use sextant cluster reshard"
}

func (s *Service) report() health.Standby {
	s.mu.Lock()
	defer s.mu.Unlock()
	role := s.mu.role
	r := health.Standby{Role: string(cmp.Or(role.State, standby.Active))}
	if role.Writable() {
		return r
	}
	if time.Since(s.mu.problemAt) < problemTTL {
		r.Problem = s.mu.problem
	}
	if v := s.deps.View(); v.Primary != v.Me { // a replica has no positions during a full sync
		return r
	}
	for _, span := range s.mu.progress.Of(role, s.owned()).Spans {
		r.LagMs = max(r.LagMs, time.Now().UnixMilli()-max(span.At.TimeMs, role.Start.TimeMs))
		r.Loading = r.Loading || role.State == standby.Standby && span.At.Seq == 0
	}
	return r
}

func (s *Service) differingSettings() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.role.Writable() || time.Since(s.mu.settingsAt) >= problemTTL {
		return ""
	}
	return s.mu.settings
}

// position returns the value of health.FieldStandbyPosition. It is empty unless this node can advance a slot of a standby.
func (s *Service) position() string {
	if s.Writable() {
		return ""
	}
	slots := s.writable() // first, because imported slots have their positions before they are writable
	role, p := s.state()
	spans := p.Of(role, slots).Spans
	if role.State != standby.Standby || len(spans) == 0 {
		return ""
	}
	oldest := slices.MinFunc(spans, func(a, b standby.Span) int { return a.At.Compare(b.At) })
	at := oldest.At
	return fmt.Sprintf(health.StandbyPositionFormat, role.Epoch, at.Seq, at.Step, max(at.TimeMs, role.Start.TimeMs), oldest.Slots.Len())
}

// Register adds the INFO fields.
func (s *Service) Register(section *stat.Section) {
	flag := func(name, help string, on func() bool) {
		section.Int(name, help, stat.Gauge, func() int64 {
			if on() {
				return 1
			}
			return 0
		})
	}
	section.Text(health.FieldStandbyRole, "the cluster's role: active, demoted, fenced, standby or detached", func() string { return s.report().Role })
	flag(health.FieldStandbyReadOnly, "1 if that role refuses writes", func() bool { return !s.Writable() })
	section.Int(health.FieldStandbyLag, "on a primary of a standby cluster, the age of its newest cut", stat.Gauge, func() int64 { return s.report().LagMs })
	flag(health.FieldStandbyLoading, "1 while that primary lacks a part of the base", func() bool { return s.report().Loading })
	section.Text(health.FieldStandbyProblem, "why the follower cannot continue", func() string { return s.report().Problem })
	section.Text(health.FieldStandbyPosition, "on a primary of a standby cluster, its oldest position and the number of slots there", s.position)
	section.Text(health.FieldStandbySettings, "the settings that differ from the shared ones of the active cluster", s.differingSettings)
	section.Counted("standby_applied_commands", "commands from the archive that this node has applied as a primary", &s.applied)
}
