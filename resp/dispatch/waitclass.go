package dispatch

import (
	"cmp"
	"container/list"
	"slices"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/value"
)

// waitClass groups the blocked clients of one key that wait for the same thing and are routed alike. When the key has
// nothing for one of them, the rest are skipped, so a push costs the same however many clients wait.
type waitClass struct {
	cmd                       *command.Command
	group                     string
	valueType                 value.Type
	missing, asking, readOnly bool
}

func classOf(t *ticket) waitClass {
	return waitClass{t.cmd, t.p.Group, t.p.Type, t.p.Missing, t.asking, t.c.sess.Any(session.ReadOnly)}
}

// classQueue holds the tickets of one class, oldest first. It is never empty.
type classQueue struct {
	class   waitClass
	tickets list.List
}

func ticketAt(e *list.Element) *ticket { return e.Value.(*ticket) }

// ofClass returns q's queue for a class, adding it if necessary. A key has about one class per consumer group.
func (q *queue) ofClass(class waitClass) *classQueue {
	for _, c := range q.classes {
		if c.class == class {
			return c
		}
	}
	c := &classQueue{class: class}
	q.classes = append(q.classes, c)
	return c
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
func (c cursors) seek(q *queue, seq uint64) cursors {
	c = c[:0]
	if q == nil {
		return c
	}
	for _, class := range q.classes {
		e := class.tickets.Front()
		for e != nil && ticketAt(e).seq < seq {
			e = e.Next()
		}
		if e != nil {
			c = append(c, e)
		}
	}
	slices.SortFunc(c, newestFirst)
	return c
}

func (c cursors) insert(e *list.Element) cursors {
	i, _ := slices.BinarySearchFunc(c, e, newestFirst)
	return slices.Insert(c, i, e)
}
