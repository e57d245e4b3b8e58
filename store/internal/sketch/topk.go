package sketch

import (
	"bytes"
	"cmp"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"unsafe"

	"github.com/sextantdb/sextant/store/internal/pool"
)

const (
	topKBucketBytes     = 8 // a fingerprint and a count
	topKFingerprintSeed = 1919
)

// TopK tracks the most frequent items with the HeavyKeeper algorithm: an item that meets another item's bucket decrements it
// with a probability of decay^count, and takes it over at zero.
type TopK struct {
	grid
	heap  []TopKEntry // a min-heap by count
	decay float64
	// draws counts the uses of the random number generator and seeds the next. It is saved and replicated with the sketch.
	draws uint32
}

// TopKEntry is a place in the list. The zero value is vacant.
type TopKEntry struct {
	Fingerprint, Count uint32
	item               *pool.Block // ends with a NUL, because a block cannot be empty
}

// Item returns the item, or nil if the place is vacant.
func (e TopKEntry) Item() []byte {
	if e.item == nil {
		return nil
	}
	return e.item.Bytes()[:e.item.Len()-1]
}

// Init makes a zero value an empty list.
func (t *TopK) Init(k, width, depth uint64, decay float64, budget Budget) error {
	if valid := k > 0 && k <= MaxK && decay > 0 && decay <= 1; !valid {
		return ErrInvalid
	}
	if budget != nil && !budget.MayAllocate(int64(k)*int64(unsafe.Sizeof(TopKEntry{}))) {
		return ErrNoMemory
	}
	if err := t.init(width, depth, topKBucketBytes, budget); err != nil {
		return err
	}
	t.heap, t.decay = make([]TopKEntry, k), decay
	return nil
}

// Decay is the base of the probability of a decrement.
func (t *TopK) Decay() float64 { return t.decay }

// Draws returns the state of the random number generator.
func (t *TopK) Draws() uint32 { return t.draws }

// SetDraws restores the state of the random number generator.
func (t *TopK) SetDraws(n uint32) { t.draws = n }

// Heap returns all k places in heap order. The caller must not modify them.
func (t *TopK) Heap() []TopKEntry { return t.heap }

// SetEntry fills a place of the heap. If all arguments are zero or empty, the place becomes vacant.
func (t *TopK) SetEntry(i int, fingerprint, count uint32, item []byte) {
	if old := t.heap[i].item; old != nil {
		t.owner.Free(old)
	}
	t.heap[i] = TopKEntry{Fingerprint: fingerprint, Count: count}
	if fingerprint != 0 || count != 0 || len(item) > 0 {
		b := t.owner.Alloc(len(item) + 1)
		b.Bytes()[copy(b.Bytes(), item)] = 0
		t.heap[i].item = b
	}
}

// Add counts an item. If it displaces another from the list, Add appends that one to dst and returns true.
func (t *TopK) Add(dst, item []byte, increment uint32) (expelled []byte, ok bool, steps int64) {
	steps = t.Steps(item)
	fingerprint, estimate := murmur32(item, topKFingerprintSeed), uint32(0)
	for row := range t.depth {
		bucket := t.edit(topKBucketBytes * t.cell(item, row))
		holder, count, left := le.Uint32(bucket), le.Uint32(bucket[4:]), increment
		if count > 0 && holder != fingerprint {
			count, left = t.erode(count, increment, fingerprint)
			steps += int64(increment - left)
		}
		if count == 0 || holder == fingerprint {
			holder, count = fingerprint, count+min(left, math.MaxUint32-count)
			estimate = max(estimate, count)
		}
		le.PutUint64(bucket, uint64(count)<<32|uint64(holder))
	}
	if estimate < t.heap[0].Count {
		return dst, false, steps
	}
	i := t.index(item, fingerprint)
	if i < 0 {
		i, ok, dst = 0, t.heap[0].item != nil, append(dst, t.heap[0].Item()...)
		t.SetEntry(0, fingerprint, estimate, item)
	}
	t.heap[i].Count = estimate
	t.sink(i)
	return dst, ok, steps + t.SearchSteps()
}

// erode makes attempts to decrement the count of another item. It also returns the number of attempts that it did not
// make, which includes the last one if the count reaches zero.
func (t *TopK) erode(count, attempts, fingerprint uint32) (newCount, left uint32) {
	const negligible = 0x1p-53
	chance := power(t.decay, count)
	if chance < negligible {
		return count, attempts
	}
	t.draws++
	var random rand.PCG
	random.Seed(uint64(t.draws)*0x9e3779b97f4a7c15, uint64(fingerprint))
	for ; attempts > 0; attempts-- {
		if float64(random.Uint64()>>11)*negligible < chance {
			count--
			if count == 0 {
				break
			}
			chance /= t.decay
		}
	}
	return count, attempts
}

// sink restores the heap order below i. Only its first step passes an equal count, so that ties are expelled as in Redis.
func (t *TopK) sink(i int) {
	h := t.heap
	for first := true; 2*i+1 < len(h); first = false {
		child := 2*i + 1
		if child+1 < len(h) && h[child+1].Count < h[child].Count {
			child++
		}
		if h[child].Count > h[i].Count || h[child].Count == h[i].Count && !first {
			return
		}
		h[i], h[child], i = h[child], h[i], child
	}
}

// SearchSteps is the cost of searching the list for an item.
func (t *TopK) SearchSteps() int64 { return int64(len(t.heap) / 4) }

func (t *TopK) index(item []byte, fingerprint uint32) int {
	for i := len(t.heap) - 1; i >= 0; i-- { // frequent items are at the end
		if e := &t.heap[i]; e.Fingerprint == fingerprint && e.item != nil && bytes.Equal(e.Item(), item) {
			return i
		}
	}
	return -1
}

// Has reports whether an item is in the list.
func (t *TopK) Has(item []byte) bool { return t.index(item, murmur32(item, topKFingerprintSeed)) >= 0 }

// Count estimates the count of an item. For a listed item, it ignores buckets below the list's lowest count.
func (t *TopK) Count(item []byte) (estimate uint32) {
	fingerprint := murmur32(item, topKFingerprintSeed)
	for row := range t.depth {
		if bucket := t.view(topKBucketBytes * t.cell(item, row)); le.Uint32(bucket) == fingerprint {
			estimate = max(estimate, le.Uint32(bucket[4:]))
		}
	}
	if estimate < t.heap[0].Count && t.index(item, fingerprint) >= 0 {
		return 0
	}
	return estimate
}

// List returns the entries with a positive count, highest first.
func (t *TopK) List() []TopKEntry {
	list := slices.DeleteFunc(slices.Clone(t.heap), func(e TopKEntry) bool { return e.Count == 0 })
	slices.SortStableFunc(list, func(a, b TopKEntry) int { return cmp.Compare(b.Count, a.Count) })
	return list
}

// Clone returns a copy that shares pages and items with t.
func (t *TopK) Clone() TopK { return TopK{t.cloneGrid(), slices.Clone(t.heap), t.decay, t.draws} }

// Walk implements pool.Collection.
func (t *TopK) Walk(cursor uint64, v *pool.Visitor) uint64 {
	pages := uint64(len(t.table))
	return walk(len(t.table)+len(t.heap), func(i uint64) **pool.Block {
		if i < pages {
			return &t.table[i]
		}
		return &t.heap[i-pages].item
	}, cursor, v)
}

// MemBytes implements Sketch.
func (t *TopK) MemBytes() int64 {
	return t.memBytes() + int64(unsafe.Sizeof(*t)) + int64(len(t.heap))*int64(unsafe.Sizeof(TopKEntry{}))
}

// Header implements Sketch.
func (t *TopK) Header() []byte {
	return le.AppendUint32(appendUint64s(nil, uint64(len(t.heap)), uint64(t.width), uint64(t.depth), math.Float64bits(t.decay)), t.draws)
}

// LoadHeader implements Sketch.
func (t *TopK) LoadHeader(header []byte, budget Budget) error {
	if len(header) != 4*8+4 {
		return ErrInvalid
	}
	f := fields(header)
	t.draws = le.Uint32(header[4*8:])
	return t.Init(f.uint64(), f.uint64(), f.uint64(), f.float(), budget)
}

// Chunks implements Sketch. After the buckets, place i of the heap has the position -1-i.
func (t *TopK) Chunks() iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		if !t.chunks(0, t.size, yield) {
			return
		}
		var data []byte
		for i, e := range t.heap {
			data = e.appendTo(data[:0])
			if e.item != nil && !yield(int64(-1-i), data) {
				return
			}
		}
	}
}

func (e TopKEntry) appendTo(dst []byte) []byte {
	return append(le.AppendUint32(le.AppendUint32(dst, e.Fingerprint), e.Count), e.Item()...)
}

// LoadChunk implements Sketch.
func (t *TopK) LoadChunk(position int64, data []byte) error {
	switch {
	case position >= 0:
		return t.loadChunk(position, data, t.end)
	case -1-position >= int64(len(t.heap)) || len(data) < 8:
		return ErrInvalid
	}
	t.SetEntry(int(-1-position), le.Uint32(data), le.Uint32(data[4:]), data[8:])
	return nil
}

// Digest implements Sketch.
func (t *TopK) Digest(add func([]byte)) {
	data := t.Header()
	add(data)
	t.digest(add)
	for _, e := range t.heap {
		data = e.appendTo(data[:0])
		add(data)
	}
}
