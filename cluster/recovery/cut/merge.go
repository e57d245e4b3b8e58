package cut

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/store/slot"
)

// Rule names a rule, so that the simulator can switch it off.
type Rule uint8

// Each wait is for a record that was committed before the waiting one was written, so the waits cannot form a cycle.
const (
	RuleIntentsFirst  Rule = iota + 1 // a decision waits for the intents of its transaction
	RuleDecisionFirst                 // the effects of an intent wait for the decision
	RuleComplete                      // a cut with a decision takes the effects of its intents from further ahead
	RuleHandoff                       // the target of a handoff waits for the source's last write
	RuleJoin                          // the source of a handoff adds a target without slots to the position
	RuleOwned                         // only writes to owned slots count; the others create or delete copies
	RuleCommitted                     // Journals provides only what survives a failover
)

// merger builds one cut.
type merger struct {
	Position
	journals Journals
	emit     func(*Effect) error
	off      Rule
}

// Next emits the effects between from and the next cut, and returns that cut. It skips ticks without writes. After an error, the
// caller must discard the effects. off is 0 outside the simulator.
func Next(from Position, j Journals, emit func(*Effect) error, off Rule) (Position, error) {
	m := &merger{Position: from.edit(), journals: j, emit: emit, off: off}
	if err := m.chooseTick(); err != nil {
		return from, err
	}
	for again := true; again; {
		again = false
		for s := range m.active {
			before := s.Offset
			if err := m.advance(s); err != nil {
				return from, err
			}
			again = again || s.Offset != before
		}
	}
	for s := range m.active {
		if s.Blocked != 0 && m.Tick > s.Blocked+MaxSkew {
			return from, &GapError{s.ID, "it depends on a write that another shard has lost, or the clocks differ by more than 30 seconds"}
		}
		if err := m.complete(s); err != nil {
			return from, err
		}
	}
	return m.Position, nil
}

func (m *merger) active(yield func(*Shard) bool) {
	for _, s := range m.Shards {
		if s.Retired == 0 && !yield(s) {
			return
		}
	}
}

// notBefore returns the first tick that may include u. A stamp far in the future is from a clock that has since been corrected.
func (u *Unit) notBefore() Tick {
	if u.Stamp == nil || u.Stamp.Tick > u.Now+MaxSkew {
		return 0
	}
	return u.Stamp.Tick
}

func (m *merger) chooseTick() error {
	if err := m.Validate(); err != nil {
		return err
	}
	first := Tick(math.MaxInt64)
	for s := range m.active {
		switch u, err := m.journals.Read(s.ID, s.Cursor, m.Tick+1); {
		case err != nil:
			return err
		case u.Idle:
			first = min(first, u.Now-1)
		default:
			first = min(first, u.notBefore())
		}
	}
	m.Tick = max(m.Tick+1, first)
	return nil
}

// advance takes the units of s until one belongs to a later tick or waits for another shard.
func (m *merger) advance(s *Shard) error {
	filter := m.filter(s)
	for s.Retired == 0 {
		u, err := m.journals.Read(s.ID, s.Cursor, m.Tick)
		switch {
		case err != nil:
			return err
		case u.Idle:
			s.Cursor = u.End // the history may be a new one
			return nil
		case u.notBefore() > m.Tick:
			return nil
		case m.awaitsTransaction(s, &u.Txn) || u.Stamp != nil && m.awaitsShard(s, u.Stamp):
			s.Blocked = cmp.Or(s.Blocked, m.Tick)
			return nil
		}
		repeated, err := m.takeTransaction(s, &u.Txn)
		if err == nil && u.Stamp != nil {
			err = m.takeStamp(s, u.Stamp)
		}
		if err == nil && u.Effects != nil && !repeated {
			err = u.Effects(s.Layout.Groups, filter)
		}
		if err != nil {
			return err
		}
		s.Cursor, s.Blocked, s.GroupStep = u.End, 0, max(s.GroupStep, u.GroupStep)
	}
	return nil
}

// filter returns the function that emits the effects of s.
func (m *merger) filter(s *Shard) func(*Effect) error {
	return func(e *Effect) error {
		l := s.Layout
		e.Tick, e.Groups = m.Tick, l.Groups
		switch {
		case e.Kind == Write && !l.Owned.Has(e.Slot):
			if m.off != RuleOwned {
				return nil
			}
		case e.Kind == Write && l.Outgoing.Has(e.Slot), e.Kind == Keyspace && l.HandingOff():
			return &GapError{s.ID, "keys were deleted during the handoff of their slots"}
		case e.Kind == Keyspace:
			if !l.Incoming.Empty() {
				s.Flushed = &l.Incoming
			}
			e.Slots = &l.Owned.Set
			if l.Owned.Empty() {
				return nil
			}
			if l.Owned.Len() < slot.Count && len(e.Argv) > 0 && strings.EqualFold(string(e.Argv[0]), "SWAPDB") {
				return &GapError{s.ID, "it ran SWAPDB, which cannot be replayed for only a part of the slots"}
			}
		}
		return m.emit(e)
	}
}

func (m *merger) awaitsTransaction(s *Shard, r *TxnRecord) bool {
	for _, d := range r.Decisions {
		missing := len(d.Others)
		for _, other := range m.Shards {
			if other.Intents[d.ID] != 0 {
				missing--
			}
		}
		if missing > 0 && m.off != RuleIntentsFirst {
			return true
		}
	}
	return !r.Aborted && m.off != RuleDecisionFirst && slices.ContainsFunc(r.Ended, func(id string) bool { return s.Intents[id] == prepared })
}

// takeTransaction reports whether an earlier cut has the effects that accompany r.
func (m *merger) takeTransaction(s *Shard, r *TxnRecord) (repeated bool, _ error) {
	for _, in := range r.Intents {
		s.Intents[in.ID] = prepared
	}
	for _, d := range r.Decisions {
		for _, other := range m.Shards {
			if other.Intents[d.ID] == prepared {
				other.Intents[d.ID] = decided
			}
		}
	}
	for _, id := range r.Ended {
		if r.Aborted && s.Intents[id] == decided {
			return false, discarded(s, id)
		}
		repeated = repeated || s.Intents[id] == emitted
		delete(s.Intents, id)
	}
	return repeated, nil
}

func discarded(s *Shard, id string) error {
	return &GapError{s.ID, "it has discarded its part of the decided transaction " + id}
}

// complete emits the effects of the decided intents of s. An intent holds its slots, so they overtake no write to those.
func (m *merger) complete(s *Shard) error {
	missing := 0
	for _, progress := range s.Intents {
		if progress == decided && m.off != RuleComplete {
			missing++
		}
	}
	for at := s.Cursor; missing > 0; {
		u, err := m.journals.Peek(s.ID, at)
		if err != nil {
			return err
		}
		at = u.End
		i := slices.IndexFunc(u.Txn.Ended, func(id string) bool { return s.Intents[id] == decided })
		switch {
		case i < 0:
			continue
		case u.Txn.Aborted:
			return discarded(s, u.Txn.Ended[i])
		case u.Effects != nil:
			if err := u.Effects(s.Layout.Groups, m.filter(s)); err != nil {
				return err
			}
		}
		s.Intents[u.Txn.Ended[i]] = emitted
		missing--
	}
	return nil
}
