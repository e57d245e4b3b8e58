package dispatch

import (
	"cmp"
	"container/heap"
	"container/list"
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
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
	valueType                 value.Type
	missing, asking, readOnly bool
}

func classOf(t *ticket, q *queue, after value.StreamID) waitClass {
	return waitClass{q, after, t.cmd, t.p.Group, t.p.MinIdle, t.p.Type, t.p.Missing, t.asking, t.c.sess.Any(session.ReadOnly)}
}

// classQueue holds the tickets of one class, oldest first. It is never empty.
type classQueue struct {
	class   waitClass
	tickets list.List
	at      int // in its classHeap
}

func ticketAt(e *list.Element) *ticket { return e.Value.(*ticket) }

// classHeap holds the classes of one key as a heap by awaited id, so that a new entry does not visit the readers of later ones.
type classHeap []*classQueue

func (h classHeap) Len() int           { return len(h) }
func (h classHeap) Less(i, j int) bool { return h[i].class.after.Compare(h[j].class.after) < 0 }

func (h classHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].at, h[j].at = i, j
}

func (h *classHeap) Push(c any) { *h = append(*h, c.(*classQueue)) }

func (h *classHeap) Pop() any {
	last := len(*h) - 1
	c := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	return c
}

// eachDue visits the classes in the subtree at i that a key whose last stream id is last may serve.
func (h classHeap) eachDue(i int, last value.StreamID, visit func(*classQueue)) {
	if i < len(h) && (h[i].class.after.IsZero() || h[i].class.after.Compare(last) < 0) {
		visit(h[i])
		h.eachDue(2*i+1, last, visit)
		h.eachDue(2*i+2, last, visit)
	}
}

// ofClass returns the queue of a class, adding it if necessary.
func (l *lot) ofClass(class waitClass) *classQueue {
	c := l.classes[class]
	if c == nil {
		c = &classQueue{class: class, at: len(class.q.classes)}
		l.classes[class] = c
		heap.Push(&class.q.classes, c)
	}
	return c
}

func (l *lot) removeClass(c *classQueue) {
	delete(l.classes, c.class)
	heap.Remove(&c.class.q.classes, c.at)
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
	for _, c := range q.classes {
		seq = min(seq, ticketAt(c.tickets.Front()).seq)
	}
	return seq
}

// cursors merges classes in arrival order. It holds the next ticket of each class, the oldest last.
type cursors []*list.Element

func newestFirst(a, b *list.Element) int { return cmp.Compare(ticketAt(b).seq, ticketAt(a).seq) }

// seek returns cursors, in c's memory, at the first tickets of q whose sequence number is at least seq. q may be nil.
// last is as in eachDue.
func (c cursors) seek(q *queue, seq uint64, last value.StreamID) cursors {
	c = c[:0]
	if q == nil {
		return c
	}
	q.classes.eachDue(0, last, func(class *classQueue) {
		e := class.tickets.Front()
		for e != nil && ticketAt(e).seq < seq {
			e = e.Next()
		}
		if e != nil {
			c = append(c, e)
		}
	})
	slices.SortFunc(c, newestFirst)
	return c
}

func (c cursors) insert(e *list.Element) cursors {
	i, _ := slices.BinarySearchFunc(c, e, newestFirst)
	return slices.Insert(c, i, e)
}
