package search

import (
	"cmp"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/internal/endpoint"
	"github.com/sextantdb/sextant/cluster/internal/membership/refusal"
	"github.com/sextantdb/sextant/cluster/internal/search/catalog"
	"github.com/sextantdb/sextant/cluster/internal/search/ft"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/slot"
)

const (
	errMalformed resp.Error = "ERR Another node sent an unexpected reply"
	maxBackoff              = 100 * time.Millisecond
	// maxRounds bounds the concurrent rounds for one index, because each takes a connection to every shard.
	maxRounds = 64
)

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
		} else if parts, err = c.askOwners(q, &left, round > 0, parts); left.Empty() {
			return parts, nil
		}
		if c.ctx.Err() == nil || errors.Is(err, errBuilding) {
			obstacle = err
			if err != nil && !retryable(err) {
				return nil, err
			}
		}
		if def != nil && !c.s.defines(def) {
			return nil, errRedefined
		}
		if c.ctx.Err() != nil || !sleep(c.ctx, min(time.Duration(round*round)*time.Millisecond/4, maxBackoff)) {
			if refusal, _ := errors.AsType[resp.Error](obstacle); refusal == errBuilding || refusal.Code() == "CLUSTERDOWN" {
				return nil, refusal
			}
			return nil, ft.ErrTimeout
		}
		c.s.retries.Inc()
	}
}

func (s *Service) defines(def *catalog.Index) bool {
	now := s.catalog().Find(def.Name)
	return now != nil && now.Digest == def.Digest
}

// askOwners runs one round, and moves the answered slots from left to parts. A node discards its answer if one of the slots leaves
// meanwhile, so a retry splits each node's slots in two. A slow query then makes progress while slots keep moving.
func (c *call) askOwners(q question, left *slot.Set, split bool, parts []*part) (_ []*part, worst error) {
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
	var mu sync.Mutex // guards left, parts and worst
	var asking sync.WaitGroup
	wanted, assigned := *left, slot.Set{}
	for i := range v.Nodes {
		node := &v.Nodes[i]
		if node.Role != topology.RolePrimary {
			continue
		}
		owned := slot.SetOf(node.Ranges...)
		assigned.Union(&owned)
		intersect(&owned, &wanted)
		for _, slots := range pieces(owned, split) {
			asking.Go(func() {
				found, err := c.askOwner(node, q, slots)
				mu.Lock()
				defer mu.Unlock()
				for _, p := range found {
					left.Subtract(p.Slots.set())
				}
				parts = append(parts, found...)
				if err != nil && (worst == nil || !retryable(err)) {
					worst = err
				}
			})
		}
	}
	asking.Wait()
	if assigned.Len() == v.Assigned { // unassigned slots have no keys
		intersect(left, &assigned)
	}
	return parts, worst
}

// pieces returns a set or its two halves, but no empty set.
func pieces(slots slot.Set, split bool) []slotList {
	n := slots.Len()
	if n == 0 {
		return nil
	} else if n == 1 || !split {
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

// askOwner also covers the slots that migrate key by key. It asks the source before the target, because a key reaches the target
// before it leaves the source. The parts are valid even with an error.
func (c *call) askOwner(node *topology.Node, q question, slots slotList) (parts []*part, err error) {
	if node.FeatureLevel == bus.FeatureLevel1 {
		return nil, catalog.ErrMixedReleases
	}
	if q.Op == opSeries && node.FeatureLevel < bus.FeatureLevel4 {
		return nil, command.ErrNoSeries
	}
	q.Slots = slots
	q.Fold = q.Fold && node.FeatureLevel >= bus.FeatureLevel5
	p, err := c.ask(node.ID, q)
	if err != nil {
		return nil, err
	} else if len(p.Slots) > 0 {
		parts = append(parts, p)
	}
	if sides := int64(2 * len(p.Open)); sides > 0 { // they share one allowance
		q.MaxBytes = (q.MaxBytes + sides - 1) / sides
	}
	for peer, open := range p.Open {
		q.Slots, q.Side, q.Except = open, source, nil
		from, err := c.ask(node.ID, q)
		if err != nil || len(from.Slots) == 0 {
			return parts, err
		}
		id, _ := bus.ParseNodeID(peer)
		q.Slots, q.Side, q.Except = from.Slots, target, from.Covered
		to, err := c.ask(primaryOf(c.s.cluster.View(), id), q)
		if err != nil || *to.Slots.set() != *from.Slots.set() {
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

func (c *call) ask(node bus.NodeID, q question) (*part, error) {
	arrival := arrival{budget: &c.budget}
	reply, err := c.send(node, q, arrival.admit)
	if err = cmp.Or(arrival.end(int64(len(reply))), err); err != nil {
		return nil, err
	}
	p, fields := &part{node: node.String()}, reply.Value().Elems
	if len(fields) != 2 || json.Unmarshal(fields[0].Str, p) != nil || q.Op == opInfo && len(p.Slots) > 0 && p.Info == nil {
		return nil, errMalformed
	}
	p.encoded = fields[1].Str
	return p, nil
}

// send makes one attempt. It also uses a link to reach this node, so that every shard's dispatcher admits the request.
func (c *call) send(node bus.NodeID, q question, admit func(bytes int64) bool) (endpoint.Reply, error) {
	deadline, _ := c.ctx.Deadline()
	q.TimeoutMs = max(time.Until(deadline).Milliseconds(), 0) + 1
	if q.Client == nil {
		q.Client = c.client()
	}
	header, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	argv := append([][]byte{[]byte(shardCommand), header}, q.args...)
	request := endpoint.Call{Argv: argv, AsNode: true, Dedicated: true, Proto: c.out.Proto, Admit: admit}
	reply, err := c.s.cluster.Endpoint.NodeClient().ToNode(c.ctx, node, request)
	if refusal := endpoint.Refusal(err); refusal != "" {
		return nil, refusal
	} else if err != nil {
		return nil, resp.Errorf("CLUSTERDOWN Node %s did not answer: %v", node, err)
	}
	return reply, reply.Err()
}
