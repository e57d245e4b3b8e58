package feedserver

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/shard/metadata"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/slot"
)

// layoutInput changes whenever the layout does, and is cheap to compare.
type layoutInput struct {
	owners  *topology.SlotTable
	version uint64
	primary int
	transit *topology.Transit
	groups  *slot.Groups
}

type stampInput struct {
	layoutInput
	clock cut.Tick
}

func (s *Service) input() stampInput {
	v := s.view.Load()
	return stampInput{layoutInput{v.Owner, v.SlotVer, v.Primary, s.deps.Transit(), s.deps.Store.Groups()}, cut.TickAt(time.Now())}
}

// BeforeWrite journals a stamp if the tick or the layout has changed. REQUIRES: the stripes of the write are held.
func (s *Service) BeforeWrite() {
	if last := s.stamped.Load(); last != nil {
		s.stampIfChanged(last)
	}
}

func (s *Service) stampIfChanged(last *stampInput) {
	if *last != s.input() {
		s.stamp((*cut.Stamper).Stamp)
	}
}

// stamp journals the result of build if that is due. It returns false unless the node stamps. REQUIRES: a stripe is held.
func (s *Service) stamp(build func(*cut.Stamper, cut.Tick, *cut.Layout) (stamp cut.Stamp, due bool)) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, in := s.stamped.Load(), s.input()
	if last == nil {
		return false
	}
	if last.layoutInput != in.layoutInput {
		l := &cut.Layout{Version: in.version, Incoming: cut.Slots{Set: in.transit.Incoming}, Outgoing: cut.Slots{Set: in.transit.Outgoing}}
		if in.primary >= 0 {
			l.Owned.Set = slot.SetOf(s.view.Load().Nodes[in.primary].Ranges...)
		}
		l.Groups, l.GroupStep = s.deps.Groups()
		s.mu.layout = l
	}
	s.retainLocked()
	if stamp, due := build(&s.mu.stamper, in.clock, s.mu.layout); due {
		if r := &s.mu.retention; r.announced != r.archived {
			stamp.Archived, r.announced = r.archived, r.archived
		}
		var e journal.Effects
		e.Append(0, metadata.Command(cut.SectionName, encode(&stamp))...)
		s.deps.Journal.Append(&e)
	}
	s.stamped.Store(&in) // only now may other writers skip the lock
	return true
}

func encode[T cut.Stamp | cut.Mark | cut.Shard | cut.Status](v *T) []byte {
	if v == nil {
		return nil
	}
	b, _ := json.Marshal(v) // cannot fail for these types
	return b
}

// Apply implements metadata.Section.
func (s *Service) Apply(value []byte) error {
	var stamp cut.Stamp
	if err := json.Unmarshal(value, &stamp); err != nil {
		return fmt.Errorf("invalid archive stamp: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.stamper.Observe(stamp.Tick)
	s.mu.drain.read = s.mu.drain.read || stamp.After != nil
	s.mu.retention.advance(min(stamp.Archived, s.deps.Journal.Offset()))
	return nil
}

// Snapshot implements metadata.Section. Stamps describe the journal, not the data.
func (s *Service) Snapshot() []byte { return nil }

// Clear implements metadata.Section.
func (s *Service) Clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.retention.release()
}

func (s *Service) end() cut.Cursor {
	h, offset := s.deps.Journal.History()
	return cut.Cursor{History: h.ID, Offset: offset}
}

// Mark implements transfer.Archive.
func (s *Service) Mark() []byte {
	if s.archive.Load() == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return encode(s.mu.stamper.Mark(s.view.Load().Shard.String(), s.end()))
}

var errDraining = errors.New("the target has just given away its last slot, and the archive has not read its last writes yet; try again")

// RecordHandoff implements transfer.Archive.
func (s *Service) RecordHandoff(exporting bool, peerMark []byte) (reply []byte, _ error) {
	var peer, join *cut.Mark
	if err := json.Unmarshal(peerMark, &peer); err != nil {
		return nil, fmt.Errorf("invalid archive mark: %w", err)
	}
	var refusal error
	stamps := s.stamp(func(st *cut.Stamper, clock cut.Tick, l *cut.Layout) (stamp cut.Stamp, due bool) {
		switch {
		case exporting:
			stamp, _ = st.Stamp(clock, l)
			stamp.Join = peer
		case s.mu.drain.pending(): // a reader could take the new Join first, and skip the writes before it
			refusal = errDraining
			return st.Stamp(clock, l)
		default:
			s.mu.drain.read = true
			stamp, join = st.Accept(clock, l, peer, s.view.Load().Shard.String(), s.end())
		}
		return stamp, true
	})
	if !stamps {
		return nil, errors.New("the node has not learned of the cluster's archive yet")
	}
	return encode(join), refusal
}
