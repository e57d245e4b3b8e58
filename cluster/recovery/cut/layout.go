package cut

import (
	"cmp"
	"slices"
)

// This file has the rules for slot moves and key groups.

// awaitsShard reports whether a stamp of s must wait for the journal of another shard.
func (m *merger) awaitsShard(s *Shard, stamp *Stamp) bool {
	if a := stamp.After; a != nil && !m.Shard(a.Shard).reached(a) && m.off != RuleHandoff {
		return true
	}
	if j := stamp.Join; j != nil {
		if target := m.Shard(j.Shard); target != nil && target.Retired == 0 && !target.reached(j) {
			return true // the target may yet retire before that point
		}
	}
	// New groups give a key name to another shard. Every owner of slots has journaled the proposal after its last write to that key.
	return stamp.Layout != nil && m.regroups(stamp.Layout) && slices.ContainsFunc(m.Shards, func(other *Shard) bool {
		return !other.Layout.Owned.Empty() && other.groupStep() < min(s.groupStep(), stamp.Layout.GroupStep-1)
	})
}

// regroups reports whether l is the first layout with new key groups.
func (m *merger) regroups(l *Layout) bool {
	newest := slices.MaxFunc(m.Shards, func(a, b *Shard) int { return cmp.Compare(a.Layout.GroupStep, b.Layout.GroupStep) }).Layout
	return l.GroupStep > newest.GroupStep && !l.Groups.Equal(newest.Groups)
}

func (m *merger) takeStamp(s *Shard, stamp *Stamp) error {
	if stamp.Join != nil && m.off != RuleJoin {
		m.join(stamp.Join)
	}
	if stamp.Layout == nil {
		return nil
	}
	old, l := s.Layout, *stamp.Layout
	if l.Version < old.Version { // a new primary has not learned the slot map yet, and so does not serve
		l.Version, l.Owned = old.Version, old.Owned
	}
	gained, lost := l.Owned.without(&old.Owned), old.Owned.without(&l.Owned)
	if !gained.without(&old.Incoming).Empty() || !lost.without(&old.Outgoing).Empty() {
		return &GapError{s.ID, "slots were reassigned without an atomic migration"}
	}
	if s.Flushed != nil {
		if gained.Intersects(&s.Flushed.Set) {
			return &GapError{s.ID, "it was flushed during a handoff of slots"}
		}
		s.Flushed = s.Flushed.without(old.Incoming.without(&l.Incoming))
		if s.Flushed.Empty() {
			s.Flushed = nil
		}
	}
	regroups := m.regroups(&l)
	s.Layout = &l
	if l.Vacant() {
		s.Retired = m.Tick
	}
	if regroups {
		return m.emit(&Effect{Tick: m.Tick, Kind: KeyGroups, Groups: l.Groups})
	}
	return nil
}

// join starts to read a shard, unless the position is already past that point.
func (m *merger) join(at *Mark) {
	start := Shard{ID: at.Shard, Cursor: at.Cursor, Layout: &Layout{Version: at.Version}, Intents: map[string]Progress{}}
	if s := m.Shard(at.Shard); s == nil {
		m.Shards = append(m.Shards, &start)
	} else if s.Retired != 0 && s.Layout.Version <= at.Version {
		*s = start
	}
}
