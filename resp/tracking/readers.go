package tracking

import (
	"cmp"
	"slices"
)

// Memory estimates in bytes.
const (
	slotBytes    = 52 // a key's place in its stripe's map, at the usual load
	readersBytes = 24 // a Readers with several clients, without its array
	clientBytes  = 80 // a Client, which the table keeps alive after its connection has closed
)

// Readers are the clients that may have a key in their caches. Most keys have one reader, and share that client's Readers.
type Readers struct {
	all []*Client // ascending by serial
}

func keyBytes(key string) int64 { return slotBytes + int64(len(key)+15)&^15 }

func (r *Readers) shared() bool { return r == r.all[0].alone }

func (r *Readers) bytes() int64 {
	if r.shared() {
		return 0
	}
	return readersBytes + 8*int64(cap(r.all))
}

func (r *Readers) find(c *Client) (int, bool) {
	return slices.BinarySearchFunc(r.all, c.serial, func(other *Client, serial uint64) int { return cmp.Compare(other.serial, serial) })
}

// withReader returns r with c added, which must not be in it. It drops closed clients before the array grows. REQUIRES: the
// key's stripe.
func (t *Table) withReader(r *Readers, c *Client) *Readers {
	before := r.bytes()
	if len(r.all) == cap(r.all) {
		open := 0
		for _, other := range r.all {
			if other.receiver() != nil {
				open++
			}
		}
		kept := make([]*Client, 0, max(2*open, 2))
		for _, other := range r.all {
			if other.receiver() != nil {
				kept = append(kept, other)
			} else {
				t.release(other)
			}
		}
		if r.shared() {
			r = new(Readers)
		}
		r.all = kept
	}
	at, _ := r.find(c)
	r.all = slices.Insert(r.all, at, c)
	t.retain(c)
	t.bytes.Add(r.bytes() - before)
	return r
}

// retain counts one more key that c reads.
func (t *Table) retain(c *Client) {
	t.items.Add(1)
	if c.keys.Add(1) == 1 {
		t.bytes.Add(clientBytes)
	}
}

func (t *Table) release(c *Client) {
	t.items.Add(-1)
	if c.keys.Add(-1) == 0 {
		t.bytes.Add(-clientBytes)
	}
}
