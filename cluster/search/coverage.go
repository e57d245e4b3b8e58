package search

import (
	"slices"
	"sync"

	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/slot"
)

// This file decides for which slots a node answers.

// side says whether this node is the owner, migration source or migration target of the slots that a subquery reads.
type side string

const (
	owner  side = ""       // it has all their keys
	source side = "source" // it migrates them key by key
	target side = "target" // it imports them key by key, or has finished that
)

// slotsOf returns the slots for which a view puts this node on a side.
func slotsOf(v *topology.View, want side) (slots slot.Set) {
	if !v.Leading {
		return slots
	}
	if want != source {
		slots = slot.SetOf(v.Nodes[v.Me].Ranges...)
	}
	for _, o := range v.OpenSlots {
		migrating := !o.Importing && v.MyShardOwns(o.Slot)
		if migrating && want == source || o.Importing && want == target {
			slots.Add(o.Slot)
		} else if migrating {
			slots.Remove(o.Slot)
		}
	}
	if v.Giving != nil {
		slots.Subtract(&v.Giving.Hold)
	}
	return slots
}

// coverage is what all queries derive from one view. It is immutable.
type coverage struct {
	view      *topology.View
	owned     slot.Set // for which this node is the owner
	list      slotList // of owned
	digest    uint64   // of list
	whole     bool     // owned has every slot
	primaries []holder
	assigned  slot.Set // the slots of the primaries
	// scatters says that every slot has a primary, and that all members answer a brief question.
	scatters bool
}

// holder is a primary that has slots.
type holder struct {
	node   *topology.Node
	slots  slotList
	digest uint64 // of slots; only in coverage.primaries
}

// coverageOf caches its last result.
func (s *Service) coverageOf(v *topology.View) *coverage {
	if c := s.coverage.Load(); c != nil && c.view == v {
		return c
	}
	c := &coverage{view: v, owned: slotsOf(v, owner)}
	c.list, c.whole = listOf(&c.owned), c.owned.Len() == slot.Count
	c.digest = c.list.digest()
	for i := range v.Nodes {
		if node := &v.Nodes[i]; node.Role == topology.RolePrimary && len(node.Ranges) > 0 {
			owned := slot.SetOf(node.Ranges...)
			c.assigned.Union(&owned)
			list := listOf(&owned)
			c.primaries = append(c.primaries, holder{node, list, list.digest()})
		}
	}
	c.scatters = c.assigned.Len() == slot.Count && v.Supports(feature.Release012)
	s.coverage.Store(c)
	return c
}

// slotsOn is slotsOf. The caller must not change the result.
func (s *Service) slotsOn(v *topology.View, as side) *slot.Set {
	if as == owner {
		return &s.coverageOf(v).owned
	}
	return new(slotsOf(v, as))
}

// claim is the slots that a running question answers for. Only lost changes.
type claim struct {
	slots *slot.Set
	list  slotList // of slots
	whole bool     // they are all that the question has asked for
	side  side
	lost  bool // a view since the start has not upheld the claim; guarded by claims.mu
}

// claims holds the open claims. A slot can leave and return during a query.
type claims struct {
	mu   sync.Mutex
	open map[*claim]struct{} // guarded by mu
}

// ViewChanged must follow each change of Cluster.NextView.
func (s *Service) ViewChanged(v *topology.View) {
	s.claims.mu.Lock()
	defer s.claims.mu.Unlock()
	for c := range s.claims.open {
		lost := *c.slots
		lost.Subtract(s.slotsOn(v, c.side))
		c.lost = c.lost || !lost.Empty()
	}
}

// served returns those of the slots that this node can answer for now. It returns its argument if that is all of them.
func (s *Service) served(asked *slot.Set, as side) *slot.Set {
	slots, frozen := *asked, s.cluster.Frozen() // before the views, because a slot is unfrozen after it has a new owner
	slots.Subtract(&frozen)
	view, next := s.cluster.View(), s.cluster.NextView()
	intersect(&slots, s.slotsOn(view, as))
	if next != view {
		intersect(&slots, s.slotsOn(next, as))
	}
	for at, found := s.deps.Store.NextHidden(0); found; at, found = s.deps.Store.NextHidden(at + 1) {
		slots.Remove(at)
	}
	if slots == *asked {
		return asked
	}
	return new(slots)
}

// claim begins to answer for those of the question's slots that this node serves. release must follow.
func (s *Service) claim(q *question) *claim {
	own := s.coverageOf(s.cluster.View())
	asked, list := &own.owned, own.list
	if !slices.Equal(q.Slots, list) {
		asked = new(q.Slots.set())
	}
	conflict := s.otherGroups(q)
	s.claims.mu.Lock()
	defer s.claims.mu.Unlock()
	c := &claim{slots: s.served(asked, q.Side), list: list, side: q.Side}
	if conflict {
		c.slots = new(slot.Set)
	}
	c.whole = c.slots == asked
	if c.slots != &own.owned {
		c.list = listOf(c.slots)
	}
	s.claims.open[c] = struct{}{}
	return c
}

// release ends a claim, and reports whether this node has kept its slots throughout.
func (s *Service) release(c *claim, q *question) bool {
	s.claims.mu.Lock()
	delete(s.claims.open, c)
	kept := !c.lost && s.served(c.slots, c.side) == c.slots
	s.claims.mu.Unlock()
	return kept && (len(c.list) == 0 || !s.otherGroups(q))
}

// refuseSlots returns the error that a read of these slots gets, or "". One slot stands for all, because they share the lease.
func (s *Service) refuseSlots(slots *slot.Set) resp.Error {
	if first, found := slots.Next(0); found {
		return s.cluster.Refusal(first)
	}
	return ""
}

// otherGroups reports whether this node and the entry node are on different sides of a change of the key groups. Shards switch at
// different moments, so answers from both sides could have a moved key twice or not at all.
func (s *Service) otherGroups(q *question) bool {
	switch {
	case q.Groups == nil:
		return false
	case q.cannotWait: // it reads under the stripes, which a switch holds
		return *q.Groups != s.deps.Store.Groups().Digest()
	}
	own := s.groups() // the store shows new groups before the indexes have the new slots
	return own != nil && *own != *q.Groups
}

// groups returns the digest of the cluster's key groups as this node has installed them, or nil.
func (s *Service) groups() *uint64 {
	if s.cluster != nil {
		if digest, ok := s.cluster.Groups(); ok {
			return &digest
		}
	}
	return nil
}
