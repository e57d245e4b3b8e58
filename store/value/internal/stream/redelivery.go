package stream

import (
	"math"
	"unsafe"
)

// redelivery orders a group's pending entries for XREADGROUP CLAIM: released entries first, then by delivery time, with ties in
// arrival order. A group builds it on first use.
type redelivery struct {
	queue    ordered[ID] // {rank, arrival number} to entry id
	position ordered[ID] // entry id to its key in queue
	arrivals uint64
}

const (
	rankReleased = 0
	// rankDeleted keeps pending entries whose message is gone out of later searches.
	rankDeleted = math.MaxUint64
)

func rankOf(p Pending) uint64 {
	if p.Owner == NoOwner {
		return rankReleased
	}
	return uint64(max(p.Time, 0)) + 1
}

func (r *redelivery) bytes() int64 {
	if r == nil {
		return 0
	}
	return int64(unsafe.Sizeof(*r)) + r.queue.bytes() + r.position.bytes()
}

func (r *redelivery) clone() *redelivery {
	if r == nil {
		return nil
	}
	c := *r
	c.queue.shared, c.position.shared = true, true
	return &c
}

func (r *redelivery) enqueue(s *Stream, id ID, rank uint64) {
	r.remove(s, id)
	r.arrivals++
	r.queue.put(s, ID{rank, r.arrivals}, id)
	r.position.put(s, id, ID{rank, r.arrivals})
}

func (r *redelivery) remove(s *Stream, id ID) {
	if r == nil {
		return
	}
	if k, ok := r.position.get(id); ok {
		r.queue.delete(s, k)
		r.position.delete(s, id)
	}
}

func (g *Group) ensureRedelivery() *redelivery {
	if g.redelivery == nil {
		g.redelivery = new(redelivery)
		g.s.mem += g.redelivery.bytes()
		for it := g.Walk(ID{}, NoOwner); it.Next(); {
			g.redelivery.enqueue(g.s, it.ID, rankOf(it.Pending))
		}
	}
	return g.redelivery
}

// Release makes an entry pending without a consumer (XNACK). REQUIRES: g is editable.
func (g *Group) Release(id ID, deliveries uint64) {
	g.ensureRedelivery().enqueue(g.s, id, rankReleased)
	p := Pending{ID: id, Count: deliveries, Owner: NoOwner}
	if at, ok := g.pel.seek(id); ok {
		g.disown(g.pel.at(at).Owner, id)
		g.pel.set(g.gen, at, p, g.s.inBlocks())
	} else {
		g.pel.insert(g.gen, p, g.s.inBlocks())
	}
}

// Released is the number of pending entries without a consumer.
func (g *Group) Released() int {
	n := g.pel.n
	for _, o := range g.order {
		n -= g.slots[o].pel.n
	}
	return n
}

// EachReleased visits the released entries in redelivery order.
func (g *Group) EachReleased(visit func(ID)) {
	if g.redelivery == nil {
		return
	}
	g.redelivery.queue.ascend(ID{}, func(_, id ID) bool {
		if p, _ := g.Get(id); p.Owner == NoOwner {
			visit(id)
		}
		return true
	})
}

// OwnerName is the name of a consumer, or "" for NoOwner.
func (g *Group) OwnerName(o Owner) string {
	if o == NoOwner {
		return ""
	}
	return g.slots[o].Name
}

// Claimable returns up to limit (0: all) pending entries that still exist and are released or idle for minIdle ms. Unless it
// reaches the limit, wait is the time until another one can qualify. REQUIRES: g is editable.
func (g *Group) Claimable(now, minIdle, limit int64) (due []Pending, wait int64) {
	r, wait := g.ensureRedelivery(), minIdle
	var deleted []ID
	r.queue.ascend(ID{}, func(k, id ID) bool {
		p, _ := g.Get(id)
		switch idle := max(now-p.Time, 0); {
		case k.Ms == rankDeleted:
			return false
		case k.Ms != rankReleased && idle < minIdle:
			wait = minIdle - idle
			return false
		case g.s.Has(id):
			due = append(due, p)
		default:
			deleted = append(deleted, id)
		}
		return limit == 0 || int64(len(due)) < limit
	})
	for _, id := range deleted {
		r.enqueue(g.s, id, rankDeleted)
	}
	return due, wait
}

// Redelivered is the delivery count after one more delivery. It saturates at the value that XNACK FATAL sets.
func (p Pending) Redelivered() uint64 { return min(p.Count, math.MaxInt64-1) + 1 }
