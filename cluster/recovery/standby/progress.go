package standby

import (
	"cmp"
	"slices"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// SectionName names Progress in a shard's metadata.
const SectionName = "standby"

// Position says how much of the archive a slot has: the log up to the object Seq, and the steps up to Step of the next object.
// While Seq is 0, Step counts in the base. The zero value means that the slot's keys are arbitrary.
type Position struct {
	Seq    int64  `json:"seq,omitempty"`
	Step   int64  `json:"step,omitempty"`
	Hash   string `json:"hash,omitempty"`    // of the object Seq
	TimeMs int64  `json:"time_ms,omitempty"` // of its cut
}

// Drained is the position of a slot that has all writes of its Demoted or Fenced cluster. After Join, it stands for Role.Start.
var Drained = Position{Seq: -1}

// Compare orders the positions of a Standby.
func (p Position) Compare(o Position) int {
	return cmp.Or(cmp.Compare(p.Seq, o.Seq), cmp.Compare(p.Step, o.Step))
}

// Span is the slots at one position.
type Span struct {
	Slots cut.Slots `json:"slots"`
	At    Position  `json:"at"`
}

// Progress is what a shard journals with each batch. Positions belong to slots, so they move with them. It is immutable.
type Progress struct {
	Role  Role   `json:"role"`
	Spans []Span `json:"spans,omitempty"` // disjoint, and with different positions
}

// Of returns the positions that slots have under a role.
func (p Progress) Of(role Role, slots slot.Set) Progress {
	out := Progress{Role: role}.with(slots, Position{})
	if p.Role.Cluster != role.Cluster || p.Role.Copy != role.Copy {
		return out
	}
	for _, s := range p.Spans {
		if s.At == Drained && role.State == Standby {
			s.At = role.Start
		}
		others := s.Slots.Set
		others.Subtract(&slots)
		s.Slots.Subtract(&others)
		out = out.with(s.Slots.Set, s.At)
	}
	return out
}

func (p Progress) with(slots slot.Set, at Position) Progress {
	var spans []Span
	for _, s := range p.Spans {
		if s.At == at {
			slots.Union(&s.Slots.Set)
			continue
		}
		s.Slots.Subtract(&slots)
		if !s.Slots.Empty() {
			spans = append(spans, s)
		}
	}
	if !slots.Empty() {
		spans = append(spans, Span{cut.Slots{Set: slots}, at})
	}
	return Progress{p.Role, spans}
}

// Adopt returns the progress of a shard that has the slots held, after it has received moved from another shard.
func (p Progress) Adopt(cluster string, held, moved slot.Set, from Progress) Progress {
	p = p.Of(InForce(cluster, p.Role, from.Role), held)
	for _, s := range from.Of(p.Role, moved).Spans {
		p = p.with(s.Slots.Set, s.At)
	}
	return p
}

// ErrMoved refuses a batch whose slots are not where its sender has last seen them. It is also the node's reply, so its text
// must not change.
var ErrMoved error = resp.Error("TRYAGAIN the slots have another owner or position")

// Admit checks a batch against a node's role and the slots that it may write. A batch that passes has not been applied before.
func (p Progress) Admit(b *Batch, role Role, writable slot.Set) error {
	foreign := b.Slots.Set
	foreign.Subtract(&writable)
	switch {
	case b.Role != role || role.Writable():
		return ErrRoleChanged
	case b.Slots.Empty() || !foreign.Empty(), slices.ContainsFunc(p.Of(role, b.Slots.Set).Spans, func(s Span) bool { return s.At != b.From }):
		return ErrMoved
	}
	return nil
}

// Advance returns the progress after a batch has reached a position. It forgets the slots that the shard no longer holds.
func (p Progress) Advance(b *Batch, to Position, held slot.Set) Progress {
	return p.Of(b.Role, held).with(b.Slots.Set, to)
}
