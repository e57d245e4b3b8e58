package replicas

import (
	"slices"
	"time"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store/slot"
)

// maxSamples bounds the samples of a replica that is far behind.
const maxSamples = 64

// Proof establishes on a replica how old its data is, and which slots it has completely.
//
// The slot map and the replication stream travel separately, so the map may name the shard as a slot's owner before the keys have
// arrived. But the keys are on the primary before the map changes. The replica therefore asks its primary for its position after it
// has seen the map, and has the keys once it has applied that position. A slot loses its proof when it is opened, frozen or given
// away, which the replica learns before it deletes any of the keys.
//
// The zero value has proved nothing.
type Proof struct {
	owned    slot.Set // by the shard, and not in key-by-key migration
	frozen   slot.Set
	complete slot.Set // Invariant: a subset of steady().

	samples     []*Sample // oldest first
	confirmedAt time.Duration
}

// Sample is one request for the primary's position.
type Sample struct {
	sentAt   time.Duration
	slots    slot.Set // steady since sentAt
	answered bool
	position Position
}

func (p *Proof) steady() slot.Set {
	slots := p.owned
	slots.Subtract(&p.frozen)
	return slots
}

// SetView must receive each view before requests are routed by it.
func (p *Proof) SetView(v *topology.View) {
	var owned slot.Set
	if v.Role == topology.RoleReplica && v.Primary >= 0 {
		owned = slot.SetOf(v.Nodes[v.Primary].Ranges...)
		for _, open := range v.PrimaryOpen {
			owned.Remove(open.Slot)
		}
	}
	lost := p.owned
	lost.Subtract(&owned)
	p.owned = owned
	p.revoke(&lost)
}

// SetFrozen must receive the frozen slots of atomic migration before the replica applies anything further.
func (p *Proof) SetFrozen(frozen slot.Set) {
	p.frozen = frozen
	p.revoke(&frozen)
}

// Reset revokes the proof of all slots, because the data was replaced or keys have changed their slots.
func (p *Proof) Reset() { p.revoke(new(p.steady())) }

func (p *Proof) revoke(slots *slot.Set) {
	p.complete.Subtract(slots)
	for _, s := range p.samples {
		s.slots.Subtract(slots)
	}
}

// Ask returns the sample for a request that is about to be sent.
func (p *Proof) Ask(now time.Duration) *Sample {
	p.samples = slices.DeleteFunc(p.samples, func(s *Sample) bool { return !s.answered })
	if len(p.samples) == maxSamples {
		p.samples = slices.Delete(p.samples, 0, 1)
	}
	s := &Sample{sentAt: now, slots: p.steady()}
	p.samples = append(p.samples, s)
	return s
}

// Answer completes a sample. mapVersion is that of the replica's own slot map.
func (s *Sample) Answer(r Report, mapVersion uint64) {
	s.answered, s.position = r.State == Leading, r.Position
	if r.Regrouping || r.MapVersion > mapVersion { // the primary may have deleted keys that the replica's map still expects
		s.slots = slot.Set{}
	}
}

// Applied records the position that the replica's data has reached.
func (p *Proof) Applied(at Position) {
	p.samples = slices.DeleteFunc(p.samples, func(s *Sample) bool {
		reached := s.answered && s.position.History == at.History && s.position.Offset <= at.Offset
		if reached {
			p.confirmedAt = max(p.confirmedAt, s.sentAt)
			p.complete.Union(&s.slots)
		}
		return reached
	})
}

// Age returns the time since the replica last provably had all writes of its primary. ok is false if it never had.
func (p *Proof) Age(now time.Duration) (age time.Duration, ok bool) {
	return now - p.confirmedAt, p.confirmedAt != 0
}

// Complete returns the slots of which the replica has every key, except for its lag.
func (p *Proof) Complete() slot.Set { return p.complete }

// InDoubt reports whether another sample could prove more slots.
func (p *Proof) InDoubt() bool { return p.complete != p.steady() }
