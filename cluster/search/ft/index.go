package ft

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/sextantdb/sextant/store/slot"
)

// Index holds one node's documents of a Definition. One goroutine at a time, the writer, may call Put, PutAll, Delete
// and Maintain. The other methods are safe for concurrent use.
type Index struct {
	// Immutable.
	def      *Definition
	seed     maphash.Seed
	vectors  []*vectorIndex
	openDocs int
	pool     Pool // after StartBuild
	// normBytes is the memory of the norms that queries have cached. Their cleanups refer to it, and must not keep the index alive.
	normBytes *atomic.Int64

	// The writer changes these under mu, and reads them without it. No other lock is taken under mu.
	mu                      sync.RWMutex
	parts                   []*part  // the last one receives the writes, and only it may have no entries
	version                 uint64   // of the last document
	occupied                slot.Set // the slots that have documents
	failures                int64
	lastError, lastErrorKey string

	// Owned by the writer.
	keys                 keyTable
	slotDocs             map[slot.Slot]uint32
	untidy               bool // compact may have work
	bulk                 bool // PutAll does the merges
	partBytes, deadBytes int
	unpackedBytes        int

	used, reclaimable atomic.Int64
	unlinkedShare     atomic.Uint64 // the bits of 1 - Linked
}

// view is a segment and those of its documents that count.
type view struct {
	*segment
	live          bitset
	count, length int // the documents in live, and their words
}

func (v *view) include(doc int) {
	v.live.add(doc)
	v.count++
	v.length += int(v.docs[doc].length)
}

func (v *view) exclude(doc int) {
	v.live.remove(doc)
	v.count--
	v.length -= int(v.docs[doc].length)
}

// part is the writer's view of a segment.
type part struct {
	view
	shared             atomic.Bool // a query may be reading live
	bytes              int
	weight, deadWeight int
}

func newPart(s *segment) *part {
	p := &part{view: view{segment: s}, bytes: s.size() + len(s.docs)/8}
	for doc := range s.docs {
		p.include(doc)
	}
	return p
}

func (p *part) unshare() {
	if p.shared.Load() {
		p.live = slices.Clone(p.live)
		p.shared.Store(false)
	}
}

// include adds the next document of the segment.
func (p *part) include(doc int) {
	p.unshare()
	if doc%64 == 0 {
		p.live = append(p.live, 0)
	}
	p.view.include(doc)
	p.weight += int(p.docs[doc].weight)
}

func (p *part) reclaimable() int {
	if p.open != nil || p.deadWeight*deadShare <= p.weight {
		return 0
	}
	return p.bytes * p.deadWeight / p.weight
}

// NewIndex returns an empty index.
func NewIndex(d *Definition) *Index {
	x := &Index{def: d, seed: maphash.MakeSeed(), openDocs: openDocs, pool: serial{}, slotDocs: map[slot.Slot]uint32{}, normBytes: new(atomic.Int64)}
	for i := range d.Fields {
		if f := &d.Fields[i]; f.Type == Vector {
			x.vectors = append(x.vectors, newVectorIndex(f))
		}
	}
	x.startSegmentLocked()
	x.publishMemory()
	return x
}

// Definition returns the argument of NewIndex.
func (x *Index) Definition() *Definition { return x.def }

// Memory returns the bytes that the index needs, and how many of them Maintain is about to free.
func (x *Index) Memory() (used, reclaimable int64) {
	held := x.used.Load() + x.normBytes.Load()
	return withReserve(held), withReserve(held) - withReserve(held-x.reclaimable.Load())
}

// withReserve adds the holes that rewritten segments leave in the Go heap, and the copy of the one that is being rewritten.
func withReserve(held int64) int64 { return held + held/5 + min(held/3, packedBytes) }

// account adds a part to the totals, or subtracts it if sign is -1.
func (x *Index) account(p *part, sign int) {
	x.partBytes += sign * p.bytes
	x.deadBytes += sign * p.reclaimable()
	if p.open != nil {
		x.unpackedBytes += sign * p.bytes
	}
}

// slotBytes is the memory of an entry of Index.slotDocs.
const slotBytes = 18

func (x *Index) publishMemory() {
	used := int64(int(unsafe.Sizeof(*x)) + x.partBytes + x.keys.bytes + slotBytes*len(x.slotDocs))
	reclaimable := int64(x.deadBytes)
	for _, v := range x.vectors {
		used, reclaimable = used+v.size()+v.pendingBytes(), reclaimable+v.reclaimable()
	}
	x.used.Store(used)
	x.reclaimable.Store(reclaimable)
	x.publishLinked()
}

func (x *Index) hash(b []byte) uint64 { return maphash.Bytes(x.seed, b) }

func (x *Index) startSegmentLocked() {
	p := newPart(newSegment(x.def))
	x.parts, x.untidy = append(x.parts, p), true
	x.account(p, 1)
}

// find returns the current document of a key, or nil.
func (x *Index) find(key []byte) (*part, int) {
	for version := range x.keys.versions(x.hash(key)) {
		p := x.parts[sort.Search(len(x.parts)-1, func(i int) bool { return x.parts[i].lastVersion() >= version })]
		if doc, _ := p.find(version); bytes.Equal(p.keys.at(doc), key) {
			return p, doc
		}
	}
	return nil, 0
}

func (s *segment) lastVersion() uint64 { return s.docs[len(s.docs)-1].version }

// Put replaces the document of a key. It deletes it if the key has another type, fails the filter or has an invalid value.
func (x *Index) Put(doc *Document) {
	if !x.def.admits(doc) {
		x.reject(doc)
		return
	}
	x.catchUp()
	fingerprint := x.hash(doc.data)
	old, id := x.find(doc.key)
	if old != nil && old.docs[id].fingerprint == fingerprint && old.docs[id].slot == doc.slot {
		expiresAt, _ := old.numbers[expiryColumn].first(id)
		if staleAt, _ := old.numbers[staleColumn].first(id); expiresAt == float64(doc.expiresAt) && staleAt == float64(doc.staleAt) {
			return
		}
	}
	// The vectors come first: a query recognizes a vector that is newer than its snapshot, but would miss an older one.
	for _, v := range x.vectors {
		v.record = v.encode(v.record[:0], &v.floats, doc)
		v.put(doc.key, doc.slot, v.record, x.version+1)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	doc.added = old == nil
	if old != nil {
		x.removeLocked(old, id)
	}
	x.registerLocked(doc, x.version+1)
	p := x.parts[len(x.parts)-1]
	x.account(p, -1)
	p.add(x.def, doc, x.version, fingerprint)
	p.include(len(p.docs) - 1)
	p.bytes = p.size()
	x.account(p, 1)
	if len(p.docs) >= x.openDocs || p.bytes >= openBytes {
		x.startSegmentLocked()
	}
	x.publishMemory()
}

// registerLocked records the newest document.
func (x *Index) registerLocked(doc *Document, version uint64) {
	x.version = version
	x.keys.add(x.hash(doc.key), version)
	x.slotDocs[doc.slot]++
	x.occupied.Add(doc.slot)
}

// reject handles a document that the definition does not admit.
func (x *Index) reject(doc *Document) {
	x.Delete(doc.key)
	if doc.err != nil {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.failures++
		x.lastError, x.lastErrorKey = doc.err.Error(), fmt.Sprintf("%.1024s", doc.key)
	}
}

// Delete removes the document of a key, if there is one.
func (x *Index) Delete(key []byte) {
	p, doc := x.find(key)
	if p == nil {
		return
	}
	for _, v := range x.vectors {
		v.put(key, 0, nil, 0)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.removeLocked(p, doc)
	x.publishMemory()
}

func (x *Index) removeLocked(p *part, doc int) {
	const worthPacking = 64 << 10
	e := &p.docs[doc]
	x.account(p, -1)
	p.unshare()
	p.exclude(doc)
	p.deadWeight += int(e.weight)
	x.account(p, 1)
	x.untidy = x.untidy || x.deadBytes > 0
	x.keys.remove(x.hash(p.keys.at(doc)), e.version)
	x.slotDocs[e.slot]--
	if x.slotDocs[e.slot] == 0 {
		delete(x.slotDocs, e.slot)
		x.occupied.Remove(e.slot)
	}
	if p == x.parts[len(x.parts)-1] && p.bytes > worthPacking && 2*p.deadWeight > p.weight {
		x.startSegmentLocked()
	}
}

// Len returns the number of documents. Only the writer may call it.
func (x *Index) Len() (n int) {
	for _, p := range x.parts {
		n += p.count
	}
	return n
}
