package search

import (
	"bytes"
	"context"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"time"

	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/membership/shared"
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
	// ScansWait reports whether the dispatcher would delay a read of all keys for a transaction across shards.
	ScansWait func() bool
	// Committed reports whether Deps.Commit would succeed at once.
	Committed func() bool
	// Groups returns the digest of the node's key groups, after any change of them has ended. It reports false if they are not the cluster's.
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

// shard serves FT._SHARD, the request of an entry node.
func (c *call) shard() error {
	q := question{args: c.args[1:]}
	if err := c.readQuestion(&q); err != nil {
		return err
	} else if q.Op == opCursor {
		// The read must end before the entry node stops waiting, or its page would be lost.
		defer c.limit(time.Duration(q.TimeoutMs) * time.Millisecond / 10 * 9)()
		return c.useCursor(string(q.User), q.Client, q.args)
	}
	defer c.limit(time.Duration(q.TimeoutMs) * time.Millisecond)()
	p, err := c.answerAsShard(&q)
	if err != nil {
		return err
	}
	p.encode()
	header, err := json.Marshal(p)
	writePart(c.out, header, p.encoded)
	return err
}

// readQuestion decodes the question of FT._SHARD, and checks the permissions of its sender and its client.
func (c *call) readQuestion(q *question) error {
	if c.s.cluster == nil {
		return resp.ErrClusterDisabled
	}
	if err := c.require([]string{""}, acl.Read); err != nil {
		return err
	}
	if jsonv2.Unmarshal(c.args[0], q) != nil || len(q.args) == 0 {
		return resp.ErrSyntax
	}
	return c.checkClient(q)
}

// answerAsShard answers for those of the question's slots that this node serves throughout.
func (c *call) answerAsShard(q *question) (*part, error) {
	claim, p := c.s.claim(q), new(part)
	err := c.withMemory(c.s.subqueries, func() error {
		*p = part{Slots: claim.list}
		return c.answerSlots(q, claim.slots, p)
	})
	if !c.s.release(claim, q) {
		return nil, errSlotsMoved
	} else if err != nil {
		return nil, err
	}
	if open := c.s.cluster.View().OpenSlots; q.Side == owner && len(open) > 0 {
		asked := q.Slots.set()
		p.Open = map[string]slotList{}
		for _, o := range open {
			if peer := o.Peer.String(); !o.Importing && asked.Has(o.Slot) && !claim.slots.Has(o.Slot) {
				p.Open[peer] = append(p.Open[peer], [2]slot.Slot{o.Slot, o.Slot})
			}
		}
	}
	return p, nil
}

func (c *call) answerSlots(q *question, slots *slot.Set, p *part) error {
	if len(p.Slots) == 0 {
		return nil
	}
	if refusal := c.s.refuseSlots(slots); refusal != "" {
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
