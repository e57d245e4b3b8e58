package search

import (
	"bytes"
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/internal/endpoint"
	"github.com/sextantdb/sextant/cluster/internal/membership/shared"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
)

const errSlotsMoved resp.Error = "TRYAGAIN Slots have moved during the query"

// Cluster is what the Service uses of a cluster member. All fields are required.
type Cluster struct {
	Endpoint *endpoint.Endpoint
	// Requests are routed by NextView just before it becomes the View.
	View, NextView func() *topology.View
	// Refusal returns the error that a read of a slot gets after ASKING, or "". It checks the lease.
	Refusal func(slot.Slot) resp.Error
	// Frozen returns the slots that an atomic migration is handing off.
	Frozen func() slot.Set
	// Groups returns the digest of the node's key groups. It reports false if they are not the cluster's.
	Groups func() (digest uint64, ok bool)
	// Unconfirmed returns the keys of which a migration's target may have a stale copy.
	Unconfirmed func(db int, s slot.Slot) [][]byte
	Change      func(context.Context, func(*shared.Draft) []byte) ([]byte, resp.Error)
	Approval    func(*command.Ctx) func(context.Context) resp.Error
	RetryFor    func() time.Duration
	Users       *acl.List
	// Find is Table.FindJournaled.
	Find func(argv [][]byte) (*command.Command, resp.Error)
}

// Join makes the Service part of a cluster. It must precede Start.
func (s *Service) Join(c Cluster) {
	s.cluster, s.indexer.clustered = &c, true
	c.Endpoint.Intercept(interceptTransaction)
}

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

// claim is the slots that a running question answers for.
type claim struct {
	slots slot.Set
	side  side
}

// claims records for each claim whether all views since its start have upheld it. A slot can leave and return during a query.
type claims struct {
	mu   sync.Mutex
	open map[*claim]bool // guarded by mu
}

// ViewChanged must follow each change of Cluster.NextView.
func (s *Service) ViewChanged(v *topology.View) {
	s.claims.mu.Lock()
	defer s.claims.mu.Unlock()
	for c := range s.claims.open {
		lost := c.slots
		lost.Subtract(new(slotsOf(v, c.side)))
		if !lost.Empty() {
			s.claims.open[c] = false
		}
	}
}

// served returns those of the slots that this node can answer for now.
func (s *Service) served(slots slot.Set, as side) slot.Set {
	slots.Subtract(new(s.cluster.Frozen())) // before the views, because a slot is unfrozen after it has a new owner
	intersect(&slots, new(slotsOf(s.cluster.View(), as)))
	intersect(&slots, new(slotsOf(s.cluster.NextView(), as)))
	for _, r := range slots.Ranges() {
		if first, found := s.deps.Store.NextHidden(r.First); found {
			for at := first; at <= r.Last; at++ {
				if s.deps.Store.Hidden(at) {
					slots.Remove(at)
				}
			}
		}
	}
	return slots
}

// claim returns the slots that this node answers for, and a function that reports whether it has kept them since.
func (s *Service) claim(q *question) (slots *slot.Set, release func() bool) {
	s.claims.mu.Lock()
	defer s.claims.mu.Unlock()
	c := &claim{s.served(*q.Slots.set(), q.Side), q.Side}
	if s.otherGroups(q) {
		c.slots = slot.Set{}
	}
	s.claims.open[c] = true
	return &c.slots, func() bool {
		s.claims.mu.Lock()
		defer s.claims.mu.Unlock()
		defer delete(s.claims.open, c)
		return s.claims.open[c] && s.served(c.slots, c.side) == c.slots && (c.slots.Empty() || !s.otherGroups(q))
	}
}

// otherGroups reports whether this node and the entry node are on different sides of a change of the key groups. Shards switch at
// different moments, so answers from both sides could have a moved key twice or not at all.
func (s *Service) otherGroups(q *question) bool {
	own := s.groups()
	return own != nil && q.Groups != nil && *own != *q.Groups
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

// shard serves FT._SHARD, the request of an entry node.
func (c *call) shard() error {
	q := question{args: c.args[1:]}
	switch {
	case c.s.cluster == nil:
		return resp.ErrClusterDisabled
	case !c.permits([]string{""}, acl.Read):
		return resp.ErrNoPermKey
	case json.Unmarshal(c.args[0], &q) != nil || len(q.args) == 0:
		return resp.ErrSyntax
	}
	if refusal := c.refuseClient(&q); refusal != "" {
		return refusal
	} else if q.Op == opCursor {
		// The read must end before the entry node stops waiting, or its page would be lost.
		defer c.limit(time.Duration(q.TimeoutMs) * time.Millisecond / 10 * 9)()
		return c.useCursor(string(q.User), q.Client, q.args)
	}
	defer c.limit(time.Duration(q.TimeoutMs) * time.Millisecond)()
	slots, release := c.s.claim(&q)
	var p part
	err := c.withMemory(c.s.subqueries, func() error {
		p = part{Slots: listOf(slots), Open: map[string]slotList{}}
		return c.answerSlots(&q, slots, &p)
	})
	if !release() {
		return errSlotsMoved
	} else if err != nil {
		return err
	}
	if open := c.s.cluster.View().OpenSlots; q.Side == owner && len(open) > 0 {
		asked := q.Slots.set()
		for _, o := range open {
			if peer := o.Peer.String(); !o.Importing && asked.Has(o.Slot) && !slots.Has(o.Slot) {
				p.Open[peer] = append(p.Open[peer], [2]slot.Slot{o.Slot, o.Slot})
			}
		}
	}
	if p.result != nil {
		p.encoded = p.result.Encode()
	}
	header, err := json.Marshal(p)
	c.out.Array(2)
	c.out.Bulk(header)
	c.out.Bulk(p.encoded)
	return err
}

func (c *call) answerSlots(q *question, slots *slot.Set, p *part) error {
	first, found := slots.Next(0)
	if !found {
		return nil
	}
	if refusal := c.s.cluster.Refusal(first); refusal != "" {
		return refusal
	}
	sc := c.scope()
	sc.Slots, sc.Single = slots, q.Side != owner
	var overflow error
	covered := map[string]bool{}
	cover := func(key []byte) bool {
		if overflow == nil && !covered[string(key)] {
			covered[string(key)] = true
			p.Covered, overflow = append(p.Covered, bytes.Clone(key)), c.budget.reserve(int64(64+3*len(key)))
		}
		return true
	}
	switch {
	case q.Side == source && q.Op != opRun: // a result may lack a key that leaves meanwhile, so the target answers for it too
		sc.Admit = cover
	case q.Side == target:
		for _, key := range q.Except {
			covered[string(key)] = true
		}
		sc.Admit = func(key []byte) bool { return !covered[string(key)] }
	}
	// Both sides may list the same key, so opKeys needs no covered keys.
	if err := c.answer(q, sc, p); err != nil || q.Side != source || q.Op == opKeys {
		return err
	} else if q.Op == opSeries {
		c.coverUnconfirmed(q.DB, slots, p)
		return overflow
	}
	x := c.s.indexer.current.Load().byDigest[q.Digest]
	if x == nil {
		return errRedefined
	}
	// The source decides for all keys that it still has, also for those that are no longer documents.
	var t store.Txn
	for s := range slots.All {
		for pos, more := uint64(0), true; more && overflow == nil; more = pos != 0 {
			t.Begin(c.s.deps.Store, sc.Now, s)
			pos = t.WalkSlot(s, pos, scanStep, func(e store.Entry) {
				if x.def.Covers(e.Key()) {
					cover(e.Key())
				}
			})
			if pos == 0 {
				p.Covered = append(p.Covered, c.s.cluster.Unconfirmed(0, s)...)
			}
			t.End()
		}
	}
	return overflow
}
