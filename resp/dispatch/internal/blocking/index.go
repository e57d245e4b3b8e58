package blocking

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/internal/compactmap"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

// Counters are the statistics that the package maintains. All fields are required.
type Counters struct {
	Clients      *stat.Level
	WithTimeout  *stat.Level // those of Clients that have one
	Keys         *stat.Level // keys that have a queue
	KeysOnDelete *stat.Level // those of Keys whose deletion also wakes a client
}

// Index holds the queues of the clients that wait for keys. The dispatcher has one. It has no lock, because each stripe guards the
// queues of its keys. A ticket is in the queues of all its keys or in none.
type Index struct {
	// Immutable.
	store   *store.Store
	count   Counters
	stripes []stripeWaiters

	lastSeq atomic.Uint64 // of the newest ticket
}

// NewIndex returns an empty Index.
func NewIndex(s *store.Store, count Counters) *Index {
	return &Index{store: s, count: count, stripes: make([]stripeWaiters, s.Stripes())}
}

// of returns the waiters in the stripe of s. REQUIRES: it is held.
func (b *Index) of(s slot.Slot) *stripeWaiters { return &b.stripes[b.store.Stripe(s)] }

// waitKey is a key that clients wait for.
type waitKey struct {
	db  int
	key string
}

// queue is the tickets that wait for one key, first come first. It exists as long as there are
// any. Guarded by the key's stripe.
type queue struct {
	key     string
	db      int32
	missing int32      // how many tickets wait for the key's end as well
	inline  classQueue // most keys have only one class; it may be empty while there are others
	extra   *classHeap // nil if there is no other class
	noted   *Waker     // the last to add it to its ready keys
}

// Key implements slot.Keyed.
func (q *queue) Key() (int, string) { return int(q.db), q.key }

func (q *queue) id() waitKey { return waitKey{int(q.db), q.key} }

// stripeWaiters are the waiters for the keys of one stripe, which guards them.
type stripeWaiters struct {
	queues  slot.KeySet[*queue]
	classes compactmap.Map[waitClass, *extraClass]

	listeners map[waitKey][]*listener // see Listen
}

// add puts t in the queues of its keys. REQUIRES: txn holds slots, which are those of all keys of its command.
func (b *Index) add(t *Ticket, txn *store.Txn, slots []slot.Slot) {
	t.seq = b.lastSeq.Add(1)
	t.Slots = slices.Clone(slots)
	t.places = make([]place, 0, len(t.p.Keys)) // never grows: places point to each other
	after := awaitedIDs(&t.p)
	for _, key := range t.p.Keys {
		sl := b.store.Slot(key)
		if !txn.Holds(sl) {
			panic("blocking: a call parks for a key that it does not name")
		}
		l := b.of(sl)
		q := l.queues.GetBytes(t.DB, key)
		if q == nil {
			q = &queue{key: string(key), db: int32(t.DB)}
			l.queues.Add(q)
			t.bytes += queueBytes + int64(len(key))
			b.count.Keys.Add(1)
		}
		class := l.ofClass(classOf(t, q, after[q.key]))
		if class.first != nil && class.first.prev.t == t {
			continue // a key named twice
		}
		if class.first == nil && class != &q.inline {
			t.bytes += extraClassBytes
		}
		if t.p.Missing {
			q.missing++
			if q.missing == 1 {
				b.count.KeysOnDelete.Add(1)
			}
		}
		t.places = append(t.places, place{t: t})
		class.pushBack(&t.places[len(t.places)-1])
	}
	b.store.NoteTouched(1)
}

// remove takes t out of its queues. REQUIRES: the stripes of its slots are held, and it is queued.
func (b *Index) remove(t *Ticket) {
	for i := range t.places {
		q := t.places[i].class.q
		l := b.of(b.store.Groups().OfString(q.key))
		l.leave(&t.places[i])
		if t.p.Missing {
			q.missing--
			if q.missing == 0 {
				b.count.KeysOnDelete.Add(-1)
			}
		}
		if q.inline.first == nil && q.extra == nil {
			l.queues.Delete(q)
			b.count.Keys.Add(-1)
		}
	}
	t.places = nil
	b.store.NoteTouched(-1)
	t.uncount()
}

// Remove ends the tickets that match, and returns them. The caller must answer or restart each. REQUIRES: all stripes are held.
func (b *Index) Remove(match func(*Ticket) bool) (removed []*Ticket) {
	for i := range b.stripes {
		for _, t := range b.stripes[i].tickets(func(*Ticket) bool { return true }) {
			if t.places != nil && match(t) {
				b.remove(t)
				removed = append(removed, t)
			}
		}
	}
	return removed
}

// FailAll answers err to all clients that wait for keys. With closing, it also disconnects them. REQUIRES: no stripe is held.
func (b *Index) FailAll(nowMs int64, err resp.Error, closing bool) {
	var txn store.Txn
	txn.BeginAll(b.store, nowMs)
	all := b.Remove(func(*Ticket) bool { return true })
	txn.End()
	for _, t := range all {
		t.wake(func(w *resp.Writer) { t.unblocked(w, err, closing) })
	}
}

func (b *Index) queueOf(r readyKey) *queue {
	return b.of(r.slot).queues.Get(r.id.db, r.id.key)
}

// tickets returns the tickets of the classes whose first ticket is wanted, oldest first.
func (l *stripeWaiters) tickets(wanted func(*Ticket) bool) (all []*Ticket) {
	asked := map[*Ticket]bool{} // wanted takes time for each key of a ticket, so it must not run for each again
	for q := range l.queues.All() {
		for class := range q.classes() {
			t := class.first.t
			yes, known := asked[t]
			if !known {
				yes = wanted(t)
				if len(t.places) > 1 {
					asked[t] = yes
				}
			}
			for e := class.first; yes && e != nil; e = e.later() {
				all = append(all, e.t)
			}
		}
	}
	slices.SortFunc(all, func(a, b *Ticket) int { return cmp.Compare(a.seq, b.seq) })
	return slices.Compact(all) // those of several keys stand in several queues
}
