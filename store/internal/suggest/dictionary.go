// Package suggest stores suggestion dictionaries: weighted texts that are searched by prefix. The entries are sorted by their folded
// text in a B+ tree whose nodes know the best score below them, so a search reads only the leaves that can improve its result. Leaves
// are pooled blocks, and clones share the whole tree. The package knows nothing about commands or RDB.
package suggest

import (
	"errors"
	"iter"
	"math"
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/pool"
)

const (
	maxEntries      = math.MaxInt32
	maxPayloadBytes = 1 << 30 // the offsets of a leaf have 32 bits, and it can hold two such payloads until it is split

	// scratchBytes is the size of the stack buffers for a key or a record. Longer ones go to the Go heap.
	scratchBytes = 256
)

var (
	errFull       = errors.New("the dictionary is full")
	errPayload    = errors.New("the payload exceeds 1 GB")
	errNotANumber = errors.New("resulting score is not a number (NaN)")
)

// Entry is a suggestion. One that was read from a Dictionary is valid until the next write.
type Entry struct {
	Text, Payload []byte
	Weight        float32
}

// Dictionary is a set of entries with distinct texts. The zero value is empty. The lock of its key guards it.
type Dictionary struct {
	owner pool.Owner
	root  node
	nodes int // below root
}

// Len returns the number of entries.
func (d *Dictionary) Len() int { return int(d.root.count) }

// MemBytes returns the memory of the dictionary, including what it shares with clones.
func (d *Dictionary) MemBytes() int64 {
	return int64(unsafe.Sizeof(*d)) + int64(d.nodes)*int64(unsafe.Sizeof(node{})) + d.owner.Bytes()
}

// Put adds an entry, or updates the one that has its text. An empty payload keeps the previous one, and increment adds to the previous
// weight. After an error nothing has changed. REQUIRES: Storable has returned e.Text.
func (d *Dictionary) Put(e Entry, increment bool) error {
	var keyScratch, recordScratch [scratchBytes]byte
	key, chars := appendFolded(keyScratch[:0], e.Text)
	rank, old, found := d.root.find(key, e.Text)
	if found && increment {
		e.Weight += old.Weight
	}
	if found && len(e.Payload) == 0 {
		e.Payload = old.Payload
	}
	switch {
	case math.IsNaN(float64(e.Weight)):
		return errNotANumber
	case len(e.Payload) > maxPayloadBytes:
		return errPayload
	case !found && d.Len() == maxEntries:
		return errFull
	}
	record, s := appendRecord(recordScratch[:0], key, chars, e)
	d.splice(rank, found, leaf{slots: []slot{s}, data: record})
	return nil
}

// Find returns the rank of the entry that has text.
func (d *Dictionary) Find(text []byte) (rank int, found bool) {
	var scratch [scratchBytes]byte
	key, _ := appendFolded(scratch[:0], text)
	at, _, found := d.root.find(key, text)
	return int(at), found
}

// Remove deletes an entry. REQUIRES: 0 <= rank < d.Len().
func (d *Dictionary) Remove(rank int) { d.splice(uint32(rank), true, leaf{}) }

// From returns the entries in order, starting at a rank.
func (d *Dictionary) From(rank int) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for next := rank; next < d.Len(); {
			n, i := d.root.locate(uint32(next))
			for l := n.leaf(); i < len(l.slots); i, next = i+1, next+1 {
				if !yield(l.entry(i)) {
					return
				}
			}
		}
	}
}

// Clone returns an independent copy in constant time.
func (d *Dictionary) Clone() *Dictionary {
	d.root.shared = true
	return &Dictionary{owner: d.owner.Clone(), root: d.root, nodes: d.nodes}
}

// Owner implements pool.Collection.
func (d *Dictionary) Owner() *pool.Owner { return &d.owner }

// Walk implements pool.Collection. The cursor is a rank.
func (d *Dictionary) Walk(cursor uint64, v *pool.Visitor) uint64 {
	for cursor < uint64(d.root.count) {
		if v.Spent() {
			return cursor
		}
		n, i := d.root.locate(uint32(cursor))
		if moved := v.Visit(n.block); moved != nil {
			d.root.writableLeaf(uint32(cursor)).block = moved
		}
		cursor += uint64(n.count) - uint64(i)
	}
	return 0
}
