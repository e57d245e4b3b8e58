// Package registry runs the key groups of one node. It performs the actions of keygroup.Machine on the store, the journal and the
// shared state, and has the KEYGROUP command.
package registry

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

// Deps is what the service needs of its node. All fields but Configured are required.
type Deps struct {
	Store      *store.Store
	Configured *slot.Groups // by cluster-key-group
	View       func() *topology.View
	// Change runs an edit of the shared state.
	Change func(context.Context, func(*shared.Draft) []byte) shared.Outcome
	// Approval returns a blocking check that the other members allow a client's command to change the shared state.
	Approval func(*command.Ctx) func(context.Context) resp.Error
	// Commit waits until the journal would survive a failover, and reports whether the node is still the primary.
	Commit    func(context.Context) bool
	Migrating func() bool // see keygroup.Inspection
	// Archived and Standby are those of keygroup.Inspection.
	Archived, Standby func() bool
	Mover             func() Mover
	// IndexBytes estimates the memory of a key in the search indexes. Its stripe is held.
	IndexBytes func(db int, e store.Entry) int64
	// ScheduleSave starts a background save soon, if the node has save points.
	ScheduleSave func()
	Loading      func() bool
	// Installed reports new groups of the store, with all stripes held.
	Installed func(*slot.Groups)
	Spawn     func(func())
	// WasSharded reports whether a single shard is only a stage of a repair, so that no script can depend on it.
	WasSharded func() bool
	// Report calls TakeReport on another node.
	Report func(ctx context.Context, to bus.NodeID, report []byte) error
}

// Service is safe for concurrent use.
type Service struct {
	Advisor Advisor

	deps     Deps
	lifetime context.Context
	stop     context.CancelFunc
	worker   *worker // set by Attach

	reports  reports
	reporter reporter

	// startup guards the worker until Start. It is taken before stripes.
	startup sync.Mutex
	started atomic.Bool

	mu struct {
		sync.Mutex
		machine keygroup.Machine
		// reserving fences the keys of the configured groups in a new cluster, where one early key would prevent its group.
		reserving bool
		offer     offer
		announced *slot.Groups  // the store's groups, once its observer knows the keys that they have moved
		problem   string        // why the configured or inherited groups have not been added
		changed   chan struct{} // closed and replaced by update
	}
}

// New returns a Service that accepts inputs once the node has a view.
func New(d Deps) *Service {
	s := &Service{deps: d, Advisor: Advisor{groups: d.Store.Groups}}
	s.Advisor.scripts.Store(new([]script))
	s.Advisor.onUndeclared, s.reporter.wake = s.scriptObserved, make(chan struct{}, 1)
	s.lifetime, s.stop = context.WithCancel(context.Background())
	s.mu.changed, s.mu.announced = make(chan struct{}), d.Store.Groups()
	return s
}

// Close ends the service's goroutines.
func (s *Service) Close() { s.stop() }

// update runs f under the lock, and fences the ambiguous keys before it returns.
func (s *Service) update(f func(*keygroup.Machine)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, installed := &s.mu.machine, s.deps.Store.Groups()
	m.SetCluster(s.deps.View().Cluster)
	f(m)
	if s.mu.offer.seq != m.Known().Seq {
		s.mu.offer = offer{}
	}
	_, moving := m.Move()
	s.deps.Store.SetMovingKeys(moving)
	others := m.Others(installed)
	if s.mu.reserving {
		if g, err := installed.WithLines(s.deps.Configured.Lines()); err == nil && !g.Equal(installed) {
			others = append(others, g)
		}
	}
	s.deps.Store.SetOtherGroups(others)
	close(s.mu.changed)
	s.mu.changed = make(chan struct{})
}

// read returns a copy of the machine, and a channel that the next update closes.
func (s *Service) read() (*keygroup.Machine, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return new(s.mu.machine), s.mu.changed
}

func (s *Service) known() keygroup.State {
	m, _ := s.read()
	return m.Known()
}

// Commits returns the number of successful changes, and whether another is in progress.
func (s *Service) Commits() (count uint64, changing bool) {
	known := s.known()
	return known.Commits, known.Change != nil
}

// Digest identifies the groups of the store. It reports false while they come from the data files of another cluster: nodes may
// then differ for good, but no key moves between shards.
//
// It waits for the end of a switch, so that a search never sees new groups with the old slots of its documents. The switch holds all
// stripes, so a caller that holds one never waits.
func (s *Service) Digest() (digest uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.mu.announced != s.deps.Store.Groups() {
		changed := s.mu.changed
		s.mu.Unlock()
		<-changed
		s.mu.Lock()
	}
	return s.mu.announced.Digest(), s.mu.machine.Inherited() == nil
}

// Wake reports a new view.
func (s *Service) Wake() { s.update(func(*keygroup.Machine) {}) }

// Accepted takes the node's copy of the shared state.
func (s *Service) Accepted(state shared.State) error {
	r, err := keygroup.RegisterOf(state)
	if err == nil {
		s.update(func(m *keygroup.Machine) { m.Accepted(r) })
	}
	return err
}

// Apply implements metadata.Section. The store follows later, because neither the stream nor a data file depends on slots.
func (s *Service) Apply(value []byte) error {
	var state keygroup.State
	err := json.Unmarshal(value, &state)
	if err == nil {
		s.update(func(m *keygroup.Machine) { m.Learn(state) })
		if !s.started.Load() && s.Changing() {
			s.deps.Spawn(s.installDuringLoad) // the caller may hold a stripe
		}
	}
	return err
}

// Snapshot implements metadata.Section.
func (s *Service) Snapshot() []byte {
	if m, _ := s.read(); m.Stored().Seq > 0 {
		return keygroup.Encode(m.Stored())
	}
	return nil
}

// Clear implements metadata.Section. The cluster's own groups stay.
func (s *Service) Clear() { s.update((*keygroup.Machine).Emptied) }

// Changing reports whether keys may still change their slots.
func (s *Service) Changing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.machine.Changing(s.deps.Store.Groups())
}

// RefuseMove returns why this node must not begin to give away or take slots, or "".
func (s *Service) RefuseMove() resp.Error {
	if s.Changing() {
		return "TRYAGAIN The key groups are being changed"
	}
	if scripts := s.blockingScripts(); len(scripts) > 0 {
		s.Advisor.refused.Store(true)
		return resp.Errorf("ERR Undeclared keys would fail with a second shard: %s. %s", describeWithKeys(scripts), s.adviseSecondShard(scripts))
	}
	return ""
}

// blockingScripts returns the scripts for which the only shard keeps its slots.
func (s *Service) blockingScripts() []script {
	if v := s.deps.View(); v.Nodes[v.Me].SlotCount < slot.Count || s.Advisor.dismissed.Load() || s.deps.WasSharded() {
		return nil
	}
	return s.reports.appendOpen(s.Advisor.open(undeclared), s.deps.Store.Groups(), time.Now())
}

func (s *Service) adviseSecondShard(scripts []script) string {
	return "To add the shard anyway, send this node KEYGROUP DISMISS. " + s.Advisor.remedy(scripts)
}

// submit applies op to the register, and returns the result.
func (s *Service) submit(op keygroup.Op) (keygroup.Result, error) {
	v := s.deps.View()
	m, _ := s.read() // after the view, so that a primary confirms all that it has applied as a replica
	outcome := s.deps.Change(s.lifetime, m.Edit(v, op))
	if errors.Is(outcome.Err, shared.ErrNoQuorum) || errors.Is(outcome.Err, shared.ErrTooLarge) {
		return keygroup.Result{}, outcome.Err
	} else if outcome.Err != nil {
		return keygroup.Result{}, errInDoubt
	}
	var result keygroup.Result
	if err := json.Unmarshal(outcome.Reply, &result); err != nil {
		return keygroup.Result{}, err
	}
	s.update(func(m *keygroup.Machine) { m.Completed(result) })
	if result.Refusal != nil {
		return keygroup.Result{}, result.Refusal
	}
	return result, nil
}

const errInDoubt resp.Error = "INDOUBT The change may or may not take effect. Check KEYGROUP LIST"

// change proposes an edit of the groups and waits for the outcome. moveTo is that of keygroup.Propose.
func (s *Service) change(edit func(*slot.Groups) (*slot.Groups, error), moveTo string) error {
	v := s.deps.View()
	if err := keygroup.MayPropose(v); err != nil {
		return err
	}
	result, err := s.submit(keygroup.Propose(v, edit, moveTo))
	if refusal, ok := errors.AsType[*keygroup.Refusal](err); ok && *refusal == keygroup.ErrUnconfirmed &&
		s.await(keygroup.VoteTimeout, func(m *keygroup.Machine) bool { return !m.Unconfirmed() }) {
		v = s.deps.View()
		if keygroup.MayPropose(v) == nil {
			result, err = s.submit(keygroup.Propose(v, edit, moveTo))
		}
	}
	if err != nil {
		return err
	}
	outcome, timeout := result.Head.Seq, keygroup.VoteTimeout // without a change, only wait until this node has installed the groups
	if c := result.Head.Change; c != nil {
		outcome, timeout = outcome+1, c.Timeout()
	}
	var now keygroup.State
	if !s.await(2*timeout, func(m *keygroup.Machine) bool {
		now = m.Known()
		return now.Seq >= outcome && s.deps.Store.Groups().Equal(m.Stored().Groups)
	}) {
		return errInDoubt
	}
	_, _ = s.submit(nil) // waits for the reachable nodes; the outcome stands if it fails
	if again, err := edit(now.Groups); err == nil && again.Equal(now.Groups) {
		return nil
	} else if (now.Seq == outcome || now.Seq%(1<<shared.BranchShift) == 0) && now.Refusal != nil { // a confirmation skips numbers
		return now.Refusal
	}
	return errInDoubt
}

// await reports whether a copy of the machine satisfies done before the timeout.
func (s *Service) await(timeout time.Duration, done func(*keygroup.Machine) bool) bool {
	ctx, cancel := context.WithTimeout(s.lifetime, timeout)
	defer cancel()
	for {
		m, changed := s.read()
		if done(m) {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// missing returns the configured and inherited groups that the cluster lacks, and that this node must add.
func (s *Service) missing() []string {
	m, _ := s.read()
	configured := keygroup.Missing(m.Known().Groups, s.deps.Configured)
	return slices.Concat(m.Inherited().Lines(), slices.DeleteFunc(configured, func(line string) bool { return misspelling(line) != nil }))
}

func misspelling(line string) error { return keygroup.CheckSpelling(strings.Split(line, " ")) }

// Findings returns the problems with key groups.
func (s *Service) Findings() (found []health.Finding) {
	s.mu.Lock()
	problem := s.mu.problem
	s.mu.Unlock()
	if missing := s.missing(); problem != "" && len(missing) > 0 {
		for i, line := range missing {
			missing[i] = keygroup.Typed(line)
		}
		found = append(found, health.Finding{
			Code: "key-group-missing", Severity: health.Degraded, Private: true,
			Summary: "the cluster lacks the key groups of this node's configuration or data files: " + problem,
			Advice:  "Remove the cause, then run KEYGROUP ADD " + strings.Join(missing, " and KEYGROUP ADD "),
		})
	}
	for _, line := range keygroup.Missing(s.known().Groups, s.deps.Configured) {
		if err := misspelling(line); err != nil {
			found = append(found, health.Finding{
				Code: "key-group-missing", Severity: health.Degraded, Private: true,
				Summary: "a key group of this node's configuration is refused: " + err.Error(),
				Advice:  "Correct its cluster-key-group line, and run KEYGROUP ADD with the same words.",
			})
		}
	}
	if m, _ := s.read(); len(m.Awaited(s.deps.View())) > 0 {
		found = append(found, health.Finding{
			Code: "key-group-unconfirmed", Severity: health.Degraded, ClusterWide: true,
			Summary: "a change of the key groups may have been lost, so its keys are unavailable until these nodes answer: " +
				strings.Join(m.Awaited(s.deps.View()), " "),
			Advice: "Start them, or remove them with sextant cluster fix.",
		})
	}
	if scripts := s.Advisor.open(costly); len(scripts) > 0 {
		found = append(found, health.Finding{
			Code: "script-copies-values", Severity: health.Warning, Private: true,
			Summary: "scripts across slots copy large values on every call, and fail above cluster-cross-shard-max-size",
			Advice:  s.Advisor.remedy(scripts),
		})
	}
	// Without a refusal, nobody may want a second shard.
	if scripts := s.blockingScripts(); len(scripts) > 0 && s.Advisor.refused.Load() {
		found = append(found, health.Finding{
			Code: "script-needs-one-shard", Severity: health.Warning, Private: true,
			Summary: "the only shard keeps its slots, because undeclared keys would fail with a second one: " + describe(scripts),
			Advice:  s.adviseSecondShard(scripts),
		})
	}
	return found
}

// Register adds the INFO fields.
func (s *Service) Register(section, cluster *stat.Section) {
	cluster.Int("key_move_in_progress", "1 while this shard takes part in a move of keys to a key group", stat.Gauge, func() int64 {
		if _, moving := s.Move(); moving {
			return 1
		}
		return 0
	})
	section.Int("key_groups", "key groups in effect on this node", stat.Gauge, func() int64 { return int64(len(s.deps.Store.Groups().Lines())) })
	section.Int("key_groups_proposed", "groups that KEYGROUP PROPOSALS lists", stat.Gauge, func() int64 { return int64(len(s.Advisor.allProposals())) })
	section.Int("key_groups_changing", "1 while the key groups are being changed", stat.Gauge, func() int64 {
		if s.Changing() {
			return 1
		}
		return 0
	})
}
