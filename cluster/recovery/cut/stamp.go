// Package cut merges the journals of all shards into a sequence of consistent cuts. A primary labels its journal with stamps, and
// Next orders the committed journals by those stamps and by the records of transactions. Clocks decide only which cut receives a
// write, never whether a cut is consistent.
//
// The package is pure, and knows neither RESP nor connections. docs/internals/archive-feed.md has the rules.
package cut

import (
	"fmt"
	"strings"
	"time"

	"github.com/sextantdb/sextant/store/slot"
)

// Tick is Unix time in units of TickLength.
type Tick int64

const (
	// TickLength is the distance between two cuts.
	TickLength = 100 * time.Millisecond
	// MaxSkew is the largest difference between two clocks that the rules tolerate.
	MaxSkew = Tick(30 * time.Second / TickLength)
)

// TickAt returns the tick that contains t.
func TickAt(t time.Time) Tick { return Tick(t.UnixMilli() / TickLength.Milliseconds()) }

// End returns the first instant after t.
func (t Tick) End() time.Time { return time.UnixMilli(int64(t+1) * TickLength.Milliseconds()).UTC() }

// Slots is a set that JSON carries as ranges.
type Slots struct{ slot.Set }

// MarshalText implements encoding.TextMarshaler.
func (s *Slots) MarshalText() ([]byte, error) {
	var ranges []string
	for _, r := range s.Ranges() {
		ranges = append(ranges, r.String())
	}
	return []byte(strings.Join(ranges, " ")), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Slots) UnmarshalText(text []byte) error {
	for word := range strings.FieldsSeq(string(text)) {
		r, ok := slot.ParseRange(word)
		if !ok {
			return fmt.Errorf("invalid slot range %.20q", word)
		}
		s.AddRange(r)
	}
	return nil
}

func (s *Slots) without(other *Slots) *Slots {
	rest := *s
	rest.Subtract(&other.Set)
	return &rest
}

// Layout says which keys of a shard count. It is immutable.
type Layout struct {
	Version  uint64 `json:"version"` // of the slot map
	Owned    Slots  `json:"owned,omitzero"`
	Incoming Slots  `json:"incoming,omitzero"` // see topology.Transit
	Outgoing Slots  `json:"outgoing,omitzero"`

	Groups    *slot.Groups `json:"groups,omitempty"`
	GroupStep uint64       `json:"group_step,omitempty"` // keygroup.State.Seq
}

// Vacant reports whether the shard neither owns nor imports a slot.
func (l *Layout) Vacant() bool { return l.Owned.Empty() && l.Incoming.Empty() }

// HandingOff reports whether some of the owned slots may already belong to another shard.
func (l *Layout) HandingOff() bool { return l.Owned.Intersects(&l.Outgoing.Set) }

// Cursor is a point between two units of a journal.
type Cursor struct {
	History string `json:"history"`
	Offset  int64  `json:"offset"`
	DB      int    `json:"db,omitempty"` // the selected database
}

// Mark is a point in the journal of another shard. Marks are ordered by Version first, because a vacant shard may restart with
// lower offsets.
type Mark struct {
	Shard   string `json:"shard"`
	Version uint64 `json:"version"` // of the Layout there
	Cursor
}

// SectionName names stamps in a shard's replicated metadata.
const SectionName = "archive"

// Stamp is a journal record that describes the writes after it.
type Stamp struct {
	Tick   Tick    `json:"tick"`
	Layout *Layout `json:"layout,omitempty"` // nil if unchanged
	// After, at the target of a handoff, follows the source's last write to the slots.
	After *Mark `json:"after,omitempty"`
	// Join, at the source of a handoff, is where to start reading a target that had no slots.
	Join *Mark `json:"join,omitempty"`
	// Archived is the offset from which replicas must retain the journal.
	Archived int64 `json:"archived,omitempty"`
}

// Stamper makes the stamps of one node.
type Stamper struct {
	tick   Tick    // of the last stamp
	layout *Layout // the last one in this term
	join   *Mark   // the last result of Accept
}

// Observe takes the tick of a stamp from the node's primary, or of a base.
func (s *Stamper) Observe(t Tick) { s.tick = t }

// BeginTerm makes the next stamp a complete one.
func (s *Stamper) BeginTerm() { s.layout, s.join = nil, nil }

// Now returns the tick of the next write. It decreases only to recover from a clock that was far ahead.
func (s *Stamper) Now(clock Tick) Tick {
	if s.tick > clock+MaxSkew {
		return clock
	}
	return max(s.tick, clock)
}

// Stamp returns the record for the writes that follow. The caller must journal it if due is set.
func (s *Stamper) Stamp(clock Tick, l *Layout) (stamp Stamp, due bool) {
	stamp.Tick = s.Now(clock)
	if s.layout == nil || s.layout != l && *s.layout != *l {
		stamp.Layout = l
	}
	if l.Vacant() {
		s.join = nil
	}
	due = stamp.Layout != nil || stamp.Tick != s.tick
	s.tick, s.layout = stamp.Tick, l
	return stamp, due
}

// Mark returns the mark of end, which follows the last stamp.
func (s *Stamper) Mark(shard string, end Cursor) *Mark {
	m := &Mark{Shard: shard, Cursor: end}
	if s.layout != nil {
		m.Version = s.layout.Version
	}
	return m
}

// Accept returns the stamp that the target of a handoff journals at end, and the Join for the source, if one is needed. Sources
// that compete for one map version get the same Join, so that a reader sees the stamp of the winner whichever it follows.
func (s *Stamper) Accept(clock Tick, l *Layout, source *Mark, shard string, end Cursor) (stamp Stamp, join *Mark) {
	stamp, _ = s.Stamp(clock, l)
	stamp.Layout, stamp.After = l, source
	if !l.Owned.Empty() {
		s.join = nil
	} else if s.join == nil || s.join.Version != l.Version {
		s.join = s.Mark(shard, end)
	}
	return stamp, s.join
}
