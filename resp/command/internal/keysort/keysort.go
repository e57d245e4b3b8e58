// Package keysort sorts items by a 64-bit key with a radix sort, and calls a comparison function only for equal keys. SORT,
// geo searches and sorted-set algebra use it. It does not know what the items stand for.
package keysort

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/sextantdb/sextant/resp/command"
)

// Item refers to an element of the caller by its index.
type Item struct {
	Key   uint64
	Index int
}

// FloatKey returns a key that orders as f does. Both zeros have the same key. REQUIRES: f is not NaN.
func FloatKey(f float64) uint64 {
	key := math.Float64bits(f + 0) // -0 + 0 is +0
	if key>>63 == 0 {
		return key | 1<<63
	}
	return ^key
}

// PrefixKey returns a key that orders as the first 8 bytes of b do.
func PrefixKey(b []byte) uint64 {
	if len(b) >= 8 {
		return binary.BigEndian.Uint64(b)
	}
	var key uint64
	for i, c := range b {
		key |= uint64(c) << ((56 - 8*i) & 63)
	}
	return key
}

// SharedPrefix returns the length of the prefix that n texts have in common. Their PrefixKey should start after it.
func SharedPrefix(n int, text func(i int) []byte) int {
	if n == 0 {
		return 0
	}
	prefix := text(0)
	for i := 1; i < n && len(prefix) > 0; i++ {
		if other := text(i); !bytes.HasPrefix(other, prefix) {
			prefix = prefix[:commonBytes(prefix, other)]
		}
	}
	return len(prefix)
}

func commonBytes(a, b []byte) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// Sorter holds the items to sort. It can be reused to avoid allocations.
type Sorter struct {
	items, spare []Item
}

// Reset removes all items and makes room for n.
func (s *Sorter) Reset(n int) { s.items = slices.Grow(s.items[:0], n) }

// Add adds an item.
func (s *Sorter) Add(key uint64, index int) { s.items = append(s.items, Item{key, index}) }

// First returns the first n items in order. They are valid until Reset. compare orders the indexes of items with equal keys,
// and must not return 0 for different items. REQUIRES: n is at most the number of items.
func (s *Sorter) First(n int, compare func(a, b int) int) []Item {
	s.sort(s.items, n, compare)
	return s.items[:n]
}

// AllByText returns all items in the order of their keys, and items with equal keys in the order of their texts. The items are
// valid until Reset, but their keys are not.
func (s *Sorter) AllByText(text func(index int) []byte) []Item {
	s.sort(s.items, len(s.items), nil)
	compare := func(a, b int) int { return bytes.Compare(text(a), text(b)) }
	for rest := s.items; len(rest) > 1; {
		n := 1
		for n < len(rest) && rest[n].Key == rest[0].Key {
			n++
		}
		if ties := rest[:n]; n > 1 {
			skip := SharedPrefix(n, func(i int) []byte { return text(ties[i].Index) })
			for i := range ties {
				ties[i].Key = PrefixKey(text(ties[i].Index)[skip:])
			}
			s.sort(ties, n, compare)
		}
		rest = rest[n:]
	}
	return s.items
}

const (
	insertionMax = 24 // items
	radixBits    = 8
)

// sort puts the first n of items in their places. If compare is nil, items with equal keys keep their order.
func (s *Sorter) sort(items []Item, n int, compare func(a, b int) int) {
	if len(items) <= insertionMax {
		insertionSort(items, compare)
		return
	}
	low, high, ascending := items[0].Key, items[0].Key, true
	for _, it := range items[1:] {
		ascending = ascending && it.Key > high
		low, high = min(low, it.Key), max(high, it.Key)
	}
	if ascending {
		return
	}
	if low == high {
		if compare != nil {
			command.SortFirst(items, min(n, len(items)), func(a, b Item) int { return compare(a.Index, b.Index) })
		}
		return
	}
	// Each level narrows the range of keys by radixBits, which bounds the recursion.
	shift := max(bits.Len64(high-low)-radixBits, 0) & 63
	var ends [1 << radixBits]int
	for _, it := range items {
		ends[uint8((it.Key-low)>>shift)]++
	}
	buckets, start := ends[:(high-low)>>shift+1], 0
	for i, count := range buckets {
		buckets[i], start = start, start+count
	}
	s.spare = append(s.spare[:0], items...)
	for _, it := range s.spare {
		end := &ends[uint8((it.Key-low)>>shift)]
		items[*end] = it
		*end++
	}
	start = 0
	for _, end := range buckets {
		if start >= n {
			return
		}
		if end-start > 1 {
			s.sort(items[start:end], n-start, compare)
		}
		start = end
	}
}

func insertionSort(items []Item, compare func(a, b int) int) {
	for i := 1; i < len(items); i++ {
		it, j := items[i], i
		for ; j > 0 && (it.Key < items[j-1].Key || it.Key == items[j-1].Key && compare != nil && compare(it.Index, items[j-1].Index) < 0); j-- {
			items[j] = items[j-1]
		}
		items[j] = it
	}
}
