package pool

import (
	"math"
	"unsafe"
)

// Collection is a data structure made of blocks.
type Collection interface {
	// Owner is the owner of its blocks.
	Owner() *Owner
	// Walk passes blocks to v.Visit, starting at a cursor (0 at first), until v is spent. It returns the next cursor, or 0 at
	// the end. If the collection is not edited between calls, each block is visited exactly once.
	Walk(cursor uint64, v *Visitor) uint64
}

// Visitor attaches, compacts or frees collections within a budget.
type Visitor struct {
	// Budget is the remaining work. Visiting a block costs one unit, and so does copying unitBytes.
	Budget int
	// Moved counts the blocks that were reallocated.
	Moved int

	owner  *Owner
	action action
}

const unitBytes = 512

type action uint8

const (
	compact action = iota
	copyBorrowed
	free
	renew
)

// Spent reports whether Walk should return.
func (v *Visitor) Spent() bool { return v.Budget <= 0 }

// Visit may free b, so Walk must not read b afterwards. A result other than nil is a copy that Walk must put in b's place.
func (v *Visitor) Visit(b *Block) *Block {
	v.Budget--
	o := v.owner
	switch {
	case v.action == free:
		o.Free(b)
		return nil
	case v.action == renew:
		b.word -= uint64(b.gen())
		return nil
	case v.action == copyBorrowed:
		o.bytes -= b.Size()
		return o.copyOf(b)
	case b.pooled():
		if !o.pool.heap.Sparse(unsafe.Pointer(b), headerBytes+b.Len()) {
			return nil
		}
		o.pool.moves.Add(1)
	}
	v.Budget -= b.Len() / unitBytes
	v.Moved++
	return o.Move(b)
}

// VisitBytes is Visit for a block that is held as a slice.
func (v *Visitor) VisitBytes(data []byte) []byte {
	if b := v.Visit(Of(data)); b != nil {
		return b.Bytes()[:len(data)]
	}
	return nil
}

// Attach makes c allocate from p and moves its blocks there. It reports false if the budget ran out; Compact then moves the
// rest. A clone is always copied whole, which makes it independent of its original.
func (v *Visitor) Attach(c Collection, p *Pool) (done bool) {
	o := c.Owner()
	if o.staged {
		o.staged = false
	}
	if o.pool != nil {
		return true
	}
	o.pool = p
	defer func() { o.settled = true }()
	if o.pin == nil {
		return v.Compact(c, 0) == 0
	}
	v.Budget = math.MaxInt
	v.walk(c, 0, copyBorrowed)
	o.Release()
	return true
}

// Compact moves blocks of an attached collection out of sparse slabs and off the Go heap. Cursors are those of Walk.
func (v *Visitor) Compact(c Collection, cursor uint64) uint64 { return v.walk(c, cursor, compact) }

// Free frees blocks of an attached collection, which is unusable from the first call on. Cursors are those of Walk.
func (v *Visitor) Free(c Collection, cursor uint64) uint64 { return v.walk(c, cursor, free) }

// Renew keeps the generations of a collection that is cloned often from overflowing. When half are used, it restarts them. It reports
// false if clones prevent that, and the caller should then not add one.
func Renew(c Collection) bool {
	o := c.Owner()
	if o.gen < 1<<(genBits-1) {
		return true
	}
	if o.pool == nil || !o.Movable() {
		return false
	}
	v := Visitor{Budget: math.MaxInt}
	v.walk(c, 0, renew)
	o.gen = 1
	return true
}

func (v *Visitor) walk(c Collection, cursor uint64, a action) uint64 {
	v.owner, v.action, v.Budget = c.Owner(), a, max(v.Budget, 1)
	cursor = c.Walk(cursor, v)
	v.owner = nil
	return cursor
}
