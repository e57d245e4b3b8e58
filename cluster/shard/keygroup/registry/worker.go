package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/shard/keygroup"
	"github.com/sextantdb/sextant/cluster/shard/metadata"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	// pollEvery paces the waits for a lease, a pause or a transaction during a change, which have no signal.
	pollEvery = 20 * time.Millisecond
	// proposeEvery paces the attempts to add the configured groups.
	proposeEvery = 3 * time.Second
	// reserveAttempts is how many failed attempts end the reservation of their keys.
	reserveAttempts = 3
)

// worker performs the machine's actions. The node's startup owns it until Start, and then its goroutine.
type worker struct {
	*Service
	disp  *dispatch.Dispatcher
	units *dispatch.Units

	journaled  uint64            // the last step that this node has journaled as the primary
	regrouping *store.Regrouping // nil, or completely scanned
	target     *slot.Groups      // of regrouping
}

// Attach installs the groups of the saved shared state, so that the load puts each key in its slot.
func (s *Service) Attach(d *dispatch.Dispatcher) {
	s.worker = &worker{Service: s, disp: d, units: d.NewUnits()}
	s.update(func(*keygroup.Machine) { s.mu.reserving = s.deps.View().Assigned < slot.Count })
	s.worker.install()
}

// installDuringLoad installs groups that only the data files have. After the load, that would need a list of all their keys.
func (s *Service) installDuringLoad() {
	s.startup.Lock()
	defer s.startup.Unlock()
	if !s.started.Load() {
		s.worker.install()
	}
}

// Start installs the groups of the loaded data files, and starts the background work.
func (s *Service) Start() {
	s.startup.Lock()
	defer s.startup.Unlock()
	s.started.Store(true)
	if s.deps.Store.TotalKeys() > 0 {
		s.update(func(*keygroup.Machine) { s.mu.reserving = false })
	}
	s.worker.install()
	s.deps.Spawn(s.worker.run)
	s.deps.Spawn(s.addMissing)
}

// sleep waits for changed, and for at most limit unless that is 0.
func (s *Service) sleep(changed <-chan struct{}, limit time.Duration) {
	var timeout <-chan time.Time
	if limit > 0 {
		timeout = time.After(limit)
	}
	select {
	case <-changed:
	case <-timeout:
	case <-s.lifetime.Done():
	}
}

func (w *worker) run() {
	for began := time.Now(); w.lifetime.Err() == nil; {
		if m, _ := w.read(); m.Inherited() != nil && !w.deps.Loading() && w.deps.Store.TotalKeys() == 0 {
			w.Clear()
		}
		w.mu.Lock()
		v := w.deps.View()
		action, known, changed := w.mu.machine.Next(time.Since(began), v, w.deps.Store.Groups()), w.mu.machine.Known(), w.mu.changed
		move, _ := w.mu.machine.Move()
		w.mu.Unlock()
		if !v.Leading {
			w.journaled = 0
		}
		// A step precedes the keys that are written under it, because a reader of the journal may lack the shared state.
		recorded := !v.Leading || w.journaled == known.Seq || w.journal(known)
		limit := pollEvery
		switch action { // Next repeats an action that has failed
		case keygroup.Idle:
			w.cancelScan()
			if recorded {
				limit = 0
			}
		case keygroup.Wait:
		case keygroup.Install:
			if recorded {
				w.install()
			}
		case keygroup.Publish:
			_, _ = w.submit(nil)
		case keygroup.Inspect:
			if refusal, done := w.inspect(known); done && (refusal != nil || known.Change.MoveTo == "") {
				_, _ = w.submit(keygroup.Vote(known.Seq, v.Shard.String(), refusal))
			} else if done {
				if answer := w.offerKeys(known); answer != nil {
					_, _ = w.submit(answer)
				}
			}
		case keygroup.Copy:
			w.copyKeys(known)
		case keygroup.Sweep:
			if recorded {
				w.sweep(move)
			}
		case keygroup.Abort:
			_, _ = w.submit(keygroup.Vote(known.Seq, "", keygroup.TimedOut()))
		}
		w.sleep(changed, limit)
	}
}

// journal passes a state to the replicas and the AOF. It locks all stripes, so every later command sees the fence.
func (w *worker) journal(state keygroup.State) bool {
	return w.units.Run(time.Now().UnixMilli(), 0, new(slot.SetOf(slot.Range{Last: slot.Count - 1})), func(c *command.Ctx) {
		c.Effects.Append(0, metadata.Command(keygroup.SectionName, keygroup.Encode(state))...)
		w.journaled = state.Seq
	})
}

// inspect returns the shard's vote, or false if the node has none yet.
func (w *worker) inspect(state keygroup.State) (refusal *keygroup.Refusal, done bool) {
	ctx, cancel := context.WithTimeout(w.lifetime, keygroup.VoteTimeout)
	defer cancel()
	judge := func() bool {
		refusal = state.Change.Judge(w.deps.View(), w.inspection())
		return refusal == nil && w.known().Seq == state.Seq && ctx.Err() == nil
	}
	w.cancelScan()
	if !w.journal(state) {
		return nil, false
	}
	ended := w.disp.CurrentWriters() // cross-shard transactions from before the fence may still create keys
	ready := w.scan(state.Change.Groups, judge)
	for ; ready && !ended(); ready = judge() {
		w.sleep(nil, pollEvery)
	}
	// The commit covers the fence, and the deletion of every key that the scan has not found.
	done = ready && judge() && w.deps.Commit(ctx) && judge()
	if !done {
		return refusal, refusal != nil
	}
	if key, splits := w.regrouping.SplitsRule(); splits {
		reason := fmt.Sprintf("the time series %.100q and the other key of its compaction rule would be in different slots", key)
		return &keygroup.Refusal{Reason: reason}, true
	}
	return nil, true
}

// inspection describes the shard. REQUIRES: a scan has begun.
func (w *worker) inspection() keygroup.Inspection {
	found := keygroup.Inspection{Migrating: w.deps.Migrating(), Archived: w.deps.Archived(), Standby: w.deps.Standby()}
	found.Keys, found.Example = w.regrouping.Found()
	return found
}

func (w *worker) scan(target *slot.Groups, proceed func() bool) bool {
	if w.regrouping == nil || !w.target.Equal(target) {
		w.cancelScan()
		w.regrouping, w.target = w.deps.Store.Regroup(target), target
		if !w.regrouping.Scan(proceed) {
			w.cancelScan()
		}
	}
	return w.regrouping != nil
}

func (w *worker) cancelScan() {
	if w.regrouping != nil {
		w.regrouping.Cancel()
		w.regrouping = nil
	}
}

func (w *worker) install() {
	m, _ := w.read()
	target := m.Stored().Groups
	if target.Equal(w.deps.Store.Groups()) || !w.scan(target, func() bool { return w.lifetime.Err() == nil }) {
		return
	}
	w.units.Regroup(time.Now().UnixMilli(), w.regrouping, func() {
		w.deps.Installed(target)
		w.update(func(*keygroup.Machine) { w.mu.announced = w.deps.Store.Groups() })
	})
	w.regrouping = nil
}

// addMissing adds the configured and inherited groups to the cluster. It ends once the cluster has them or refuses them.
func (s *Service) addMissing() {
	defer s.update(func(*keygroup.Machine) { s.mu.reserving = false })
	for attempts := 0; s.lifetime.Err() == nil; {
		_, changed := s.read()
		v := s.deps.View()
		switch {
		case len(s.missing()) == 0:
			return
		case v.VoterVer == 0 || v.Assigned == 0 || v.State != topology.StateOK || s.Changing():
			s.sleep(changed, proposeEvery)
			continue
		case attempts > 0 || !v.Nodes[v.Me].Owns(0): // one node goes first
			s.sleep(nil, proposeEvery)
		}
		lines := s.missing()
		if len(lines) == 0 {
			return
		}
		err := s.change(func(g *slot.Groups) (*slot.Groups, error) { return g.WithLines(lines) }, "")
		attempts++
		if err == nil {
			return
		}
		refusal, refused := errors.AsType[*keygroup.Refusal](err)
		final := refused && !refusal.Temporary
		if final || attempts >= reserveAttempts {
			s.update(func(*keygroup.Machine) { s.mu.problem, s.mu.reserving = err.Error(), false })
		}
		if final {
			return
		}
	}
}
