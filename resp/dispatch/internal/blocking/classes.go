package blocking

import (
	"cmp"
	"container/heap"
	"iter"
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

// waitClass groups the blocked clients of one key that wait for the same thing and are routed alike. When the key has
// nothing for one of them, the rest are skipped, so a push costs the same however many clients wait.
type waitClass struct {
	q                         *queue
	after                     value.StreamID // see command.Park.After; zero if any change may serve it
	cmd                       *command.Command
	group                     string
	minIdle                   uint64
	minLength                 int64
	valueType                 value.Type
	missing, asking, readOnly bool
}

func classOf(t *Ticket, q *queue, after value.StreamID) waitClass {
	return waitClass{q, after, t.Cmd, t.p.Group, t.p.MinIdle, t.p.MinLength, t.p.Type, t.p.Missing, t.Asking, t.readOnly}
}

// classQueue holds the tickets of one class as a ring of places.
type classQueue struct {
	q     *queue
	id    *value.StreamID // see after; nil if that is zero
	first *place          // the oldest; nil if there is none
}

func newClassQueue(class waitClass) classQueue {
	if class.after.IsZero() {
		return classQueue{q: class.q}
	}
	return classQueue{q: class.q, id: new(class.after)}
}

// after returns waitClass.after.
func (c *classQueue) after() value.StreamID {
	if c.id == nil {
		return value.StreamID{}
	}
	return *c.id
}

// place is a ticket's position in the queue of one key.
type place struct {
	t          *Ticket
	class      *classQueue
	prev, next *place
}

// later returns the place behind p, or nil.
func (p *place) later() *place {
	if p.next == p.class.first {
		return nil
	}
	return p.next
}

func (c *classQueue) pushBack(p *place) {
	p.class = c
	if c.first == nil {
		c.first, p.prev, p.next = p, p, p
		return
	}
	p.prev, p.next = c.first.prev, c.first
	p.prev.next, p.next.prev = p, p
}

func (p *place) unlink() {
	if p.class.first == p {
		p.class.first = p.later()
	}
	p.prev.next, p.next.prev = p.next, p.prev
}

// isDue reports whether a key whose last stream id is last may serve the class.
func (c *classQueue) isDue(last value.StreamID) bool {
	return c.id == nil || c.id.Compare(last) < 0
}

// extraClass is a class other than the one that its queue holds inline. It is never empty.
type extraClass struct {
	classQueue
	at int // in its classHeap
}

// classHeap holds the extra classes of one key as a heap by awaited id, so that a new entry does not visit the readers of later ones.
type classHeap []*extraClass

func (h classHeap) Len() int           { return len(h) }
func (h classHeap) Less(i, j int) bool { return h[i].after().Compare(h[j].after()) < 0 }

func (h classHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].at, h[j].at = i, j
}

func (h *classHeap) Push(c any) { *h = append(*h, c.(*extraClass)) }

func (h *classHeap) Pop() any {
	last := len(*h) - 1
	c := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	return c
}

// eachDue visits the classes in the subtree at i that a key whose last stream id is last may serve.
func (h classHeap) eachDue(i int, last value.StreamID, visit func(*classQueue)) {
	if i < len(h) && h[i].isDue(last) {
		visit(&h[i].classQueue)
		h.eachDue(2*i+1, last, visit)
		h.eachDue(2*i+2, last, visit)
	}
}

// ofClass returns the queue of a class, adding it if necessary. The caller must leave a ticket in it.
func (l *stripeWaiters) ofClass(class waitClass) *classQueue {
	q := class.q
	if first := q.inline.first; first != nil && classOf(first.t, q, q.inline.after()) == class {
		return &q.inline
	}
	if c := l.classes.Entries[class]; c != nil {
		return &c.classQueue
	}
	if q.inline.first == nil {
		q.inline = newClassQueue(class)
		return &q.inline
	}
	if q.extra == nil {
		q.extra = new(classHeap)
	}
	c := &extraClass{newClassQueue(class), len(*q.extra)}
	l.classes.Put(class, c)
	heap.Push(q.extra, c)
	return &c.classQueue
}

// leave takes p out of its class, and removes an extra class that becomes empty.
func (l *stripeWaiters) leave(p *place) {
	c := p.class
	p.unlink()
	if c.first != nil || c == &c.q.inline {
		return
	}
	class := classOf(p.t, c.q, c.after())
	heap.Remove(c.q.extra, l.classes.Entries[class].at)
	l.classes.Delete(class)
	if len(*c.q.extra) == 0 {
		c.q.extra = nil
	}
}

func (q *queue) extraClasses() classHeap {
	if q.extra == nil {
		return nil
	}
	return *q.extra
}

// classes yields the classes that have tickets.
func (q *queue) classes() iter.Seq[*classQueue] {
	return func(yield func(*classQueue) bool) {
		if q.inline.first != nil && !yield(&q.inline) {
			return
		}
		for _, c := range q.extraClasses() {
			if !yield(&c.classQueue) {
				return
			}
		}
	}
}

// awaitedIDs returns p.After by key. A key that is named twice gets its lower id.
func awaitedIDs(p *command.Park) map[string]value.StreamID {
	if p.After == nil {
		return nil
	}
	ids := make(map[string]value.StreamID, len(p.After))
	for i, id := range p.After {
		if other, ok := ids[string(p.Keys[i])]; !ok || id.Compare(other) < 0 {
			ids[string(p.Keys[i])] = id
		}
	}
	return ids
}

// oldest returns the sequence number of the ticket that has waited longest.
func (q *queue) oldest() uint64 {
	seq := ^uint64(0)
	for c := range q.classes() {
		seq = min(seq, c.first.t.seq)
	}
	return seq
}

// cursors merges classes in arrival order. It holds the next ticket of each class, the oldest last.
type cursors []*place

func newestFirst(a, b *place) int { return cmp.Compare(b.t.seq, a.t.seq) }

// seek returns cursors, in c's memory, at the first tickets of q whose sequence number is at least seq. q may be nil.
// last is as in eachDue.
func (c cursors) seek(q *queue, seq uint64, last value.StreamID) cursors {
	c = c[:0]
	if q == nil {
		return c
	}
	add := func(class *classQueue) {
		e := class.first
		for e != nil && e.t.seq < seq {
			e = e.later()
		}
		if e != nil {
			c = append(c, e)
		}
	}
	if q.inline.isDue(last) {
		add(&q.inline)
	}
	q.extraClasses().eachDue(0, last, add)
	slices.SortFunc(c, newestFirst)
	return c
}

func (c cursors) insert(e *place) cursors {
	i, _ := slices.BinarySearchFunc(c, e, newestFirst)
	return slices.Insert(c, i, e)
}
