package search

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/refusal"
	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	maxBackoff = 100 * time.Millisecond
	// maxRounds bounds the concurrent rounds for one index, because each takes a connection to every shard.
	maxRounds = 64
)

const errShardLost resp.Error = "CLUSTERDOWN A shard has had no serving node for longer than cluster-endpoint-retry-timeout"

func retryable(err error) bool {
	reply, _ := errors.AsType[resp.Error](err)
	return refusal.Query.Has(reply.Code())
}

// gather returns parts that cover each slot once, or an error. It asks again for the slots that no node has answered for.
// def is nil for a label query.
func (c *call) gather(def *catalog.Index, q question) (parts []*part, err error) {
	if def != nil {
		q.Digest = def.Digest
	}
	if q.args == nil {
		q.args = c.args
	}
	var left slot.Set
	var obstacle error // why the last round was incomplete
	for round := 0; ; round++ {
		// After a change of the groups, keys may have moved to an answered slot.
		if groups := c.s.groups(); round == 0 || groups != nil && (q.Groups == nil || *groups != *q.Groups) {
			q.Groups, left, parts = groups, slot.SetOf(slot.Range{Last: slot.Count - 1}), nil
		}
		if c.s.cluster == nil {
			p := new(part)
			if err = c.answer(&q, c.scope(), p); err == nil || c.txn != nil {
				return []*part{p}, err
			}
		} else if parts, err = c.askOwners(q, &left, round == 0, parts); left.Empty() {
			return parts, nil
		}
		if c.ctx.Err() == nil || errors.Is(err, errBuilding) {
			obstacle = err
			if err != nil && !retryable(err) {
				return nil, err
			} else if c.s.hasLostShard(&left) {
				return nil, errShardLost
			}
		}
		if def != nil && !c.s.defines(def) {
			return nil, errRedefined
		}
		if c.ctx.Err() != nil || !sleep.For(c.ctx, min(time.Duration(round*round)*time.Millisecond/4, maxBackoff)) {
			if refusal, _ := errors.AsType[resp.Error](obstacle); refusal == errBuilding || refusal.Code() == "CLUSTERDOWN" {
				return nil, refusal
			}
			return nil, ft.ErrTimeout
		}
		c.s.retries.Inc()
	}
}

// hasLostShard reports whether requests no longer wait for the shard of one of the slots.
func (s *Service) hasLostShard(slots *slot.Set) bool {
	if s.cluster == nil {
		return false
	}
	return slices.ContainsFunc(s.coverageOf(s.cluster.View()).primaries, func(h holder) bool {
		owned := h.slots.set()
		intersect(&owned, slots)
		first, found := owned.Next(0)
		return found && s.cluster.Endpoint.ShardLost(first)
	})
}

func (s *Service) defines(def *catalog.Index) bool {
	now := s.catalog().Find(def.Name)
	return now != nil && now.Digest == def.Digest
}

// askOwners runs one round, and moves the answered slots from left to parts. The first round asks each primary for all its slots. A node
// discards its answer if one of the slots leaves meanwhile, so a retry splits each node's slots in two. A slow query then makes
// progress while slots keep moving.
func (c *call) askOwners(q question, left *slot.Set, first bool, parts []*part) (_ []*part, worst error) {
	rounds := c.s.seriesRounds
	if x := c.s.indexer.current.Load().byDigest[q.Digest]; x != nil {
		rounds = x.rounds
	} else if q.Op != opSeries {
		return parts, errRedefined
	}
	select {
	case rounds <- struct{}{}:
		defer func() { <-rounds }()
	case <-c.ctx.Done():
		return parts, ft.ErrTimeout
	}
	v := c.s.cluster.View()
	if v.Assigned == 0 || v.FullCoverage && v.Assigned < slot.Count {
		return parts, resp.ErrClusterDownUnbound
	}
	all := c.s.coverageOf(v)
	holders := all.primaries
	if !first {
		holders = halves(holders, left)
	}
	for _, a := range c.askEach(holders, q, first) {
		for _, p := range a.parts {
			answered := p.Slots.set()
			left.Subtract(&answered)
		}
		parts = append(parts, a.parts...)
		if a.err != nil && (worst == nil || !retryable(a.err)) {
			worst = a.err
		}
	}
	if !left.Empty() && all.assigned.Len() == v.Assigned { // unassigned slots have no keys
		intersect(left, &all.assigned)
	}
	return parts, worst
}

// answer is what a holder has answered. The parts are valid even with an error.
type answer struct {
	parts []*part
	err   error
}

// askEach asks the holders in parallel. In the first round, this node answers for itself while the others work. The dispatcher has
// just admitted the command, and FT._SHARD would only add the wait for transactions across shards.
func (c *call) askEach(holders []holder, q question, first bool) []answer {
	answers, sent, own := make([]answer, len(holders)), make([]*subquery, len(holders)), -1
	for i, h := range holders {
		if first && h.node.Myself && !c.s.cluster.ScansWait() {
			own = i
		} else {
			sent[i] = c.begin(h.node.ID, h.question(q))
		}
	}
	var following sync.WaitGroup
	take := func(i int, p *part, err error) {
		a := &answers[i]
		a.err = err
		if err != nil {
			return
		} else if len(p.Slots) > 0 {
			a.parts = []*part{p}
		}
		if len(p.Open) > 0 {
			h, q := holders[i], holders[i].question(q)
			following.Go(func() { a.parts, a.err = c.askMigrations(h.node.ID, q, p.Open, a.parts) })
		}
	}
	if own >= 0 {
		p, err := c.askSelf(holders[own].node.ID, holders[own].question(q))
		take(own, p, err)
	}
	for i, s := range sent {
		if s != nil {
			p, err := c.receive(s)
			take(i, p, err)
		}
	}
	following.Wait()
	return answers
}

// question returns q for the holder's slots.
func (h holder) question(q question) question {
	q.Slots = h.slots
	return q
}

// halves divides the wanted slots of each holder in two.
func halves(holders []holder, wanted *slot.Set) (divided []holder) {
	for _, h := range holders {
		owned := h.slots.set()
		intersect(&owned, wanted)
		for _, slots := range pieces(owned) {
			divided = append(divided, holder{node: h.node, slots: slots})
		}
	}
	return divided
}

// pieces returns the two halves of a set, but no empty set.
func pieces(slots slot.Set) []slotList {
	n := slots.Len()
	switch n {
	case 0:
		return nil
	case 1:
		return []slotList{listOf(&slots)}
	}
	var half slot.Set
	for s := range slots.All {
		n -= 2
		if n >= 0 {
			half.Add(s)
		}
	}
	slots.Subtract(&half)
	return []slotList{listOf(&half), listOf(&slots)}
}

// askMigrations adds the parts for the slots that migrate key by key from a node, by their targets. It asks the source before the
// target, because a key reaches the target before it leaves the source.
func (c *call) askMigrations(node bus.NodeID, q question, migrating map[string]slotList, parts []*part) ([]*part, error) {
	sides := int64(2 * len(migrating)) // they share one allowance
	q.MaxBytes = (q.MaxBytes + sides - 1) / sides
	for peer, open := range migrating {
		q.Slots, q.Side, q.Except = open, source, nil
		from, err := c.ask(node, q)
		if err != nil || len(from.Slots) == 0 {
			return parts, err
		}
		id, _ := bus.ParseNodeID(peer)
		q.Slots, q.Side, q.Except = from.Slots, target, from.Covered
		to, err := c.ask(primaryOf(c.s.cluster.View(), id), q)
		if err != nil || to.Slots.set() != from.Slots.set() {
			return parts, err
		}
		parts = append(parts, from, to)
	}
	return parts, nil
}

// primaryOf returns the current primary of a node's shard.
func primaryOf(v *topology.View, id bus.NodeID) bus.NodeID {
	if i, found := v.Find(id); found && v.Nodes[i].Role == topology.RoleReplica {
		return cmp.Or(v.Nodes[i].Primary, id)
	}
	return id
}
