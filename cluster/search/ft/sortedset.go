package ft

import (
	"iter"
	"slices"
	"sort"
)

// maxBlockItems bounds a block of a sortedSet.
const maxBlockItems = 256

// sortedSet is an immutable ordered set. A change shares the blocks that it does not touch with the old set, so thousands of small
// changes do not each copy all items. The zero value is empty.
type sortedSet[T interface{ compare(T) int }] struct {
	blocks [][]T // none is empty
	size   int
}

// edit returns s with or without some items, and those that it has added or removed. It reorders items.
func (s sortedSet[T]) edit(items []T, add bool) (next sortedSet[T], changed []T) {
	slices.SortFunc(items, T.compare)
	items = slices.CompactFunc(items, func(a, b T) bool { return a.compare(b) == 0 })
	changed = slices.DeleteFunc(items, func(item T) bool { return s.has(item) == add })
	if len(changed) == 0 {
		return s, nil
	}
	next = sortedSet[T]{make([][]T, 0, len(s.blocks)+1), s.size}
	blocks := s.blocks
	for rest := changed; len(rest) > 0; {
		var old []T
		if len(blocks) > 0 {
			i := min(firstBlockFrom(blocks, rest[0]), len(blocks)-1)
			next.blocks, old, blocks = append(next.blocks, blocks[:i]...), blocks[i], blocks[i+1:]
		}
		n := len(rest)
		if len(blocks) > 0 {
			n = sort.Search(len(rest), func(i int) bool { return rest[i].compare(old[len(old)-1]) > 0 })
		}
		block := toggle(old, rest[:n])
		next.appendBlock(block)
		next.size, rest = next.size+len(block)-len(old), rest[n:]
	}
	next.blocks = append(next.blocks, blocks...)
	return next, changed
}

// appendBlock splits a block that is too long, and drops an empty one.
func (s *sortedSet[T]) appendBlock(block []T) {
	for ; len(block) > maxBlockItems; block = block[maxBlockItems/2:] {
		s.blocks = append(s.blocks, slices.Clone(block[:maxBlockItems/2]))
	}
	if len(block) > 0 {
		s.blocks = append(s.blocks, slices.Clone(block))
	}
}

// toggle returns the items that only one of two sorted lists has.
func toggle[T interface{ compare(T) int }](old, items []T) []T {
	result := make([]T, 0, len(old)+len(items))
	for _, item := range items {
		i, found := slices.BinarySearchFunc(old, item, T.compare)
		result, old = append(result, old[:i]...), old[i:]
		if found {
			old = old[1:]
		} else {
			result = append(result, item)
		}
	}
	return append(result, old...)
}

// firstBlockFrom returns the index of the first block that has an item that is not below least.
func firstBlockFrom[T interface{ compare(T) int }](blocks [][]T, least T) int {
	return sort.Search(len(blocks), func(i int) bool { return blocks[i][len(blocks[i])-1].compare(least) >= 0 })
}

// from returns the items that are not below least, in order.
func (s sortedSet[T]) from(least T) iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, block := range s.blocks[firstBlockFrom(s.blocks, least):] {
			i, _ := slices.BinarySearchFunc(block, least, T.compare)
			for _, item := range block[i:] {
				if !yield(item) {
					return
				}
			}
		}
	}
}

// all returns the items in order. REQUIRES: no item is below the zero value.
func (s sortedSet[T]) all() iter.Seq[T] {
	var zero T
	return s.from(zero)
}

func (s sortedSet[T]) has(item T) bool {
	for first := range s.from(item) {
		return first.compare(item) == 0
	}
	return false
}

// equal takes constant time for a set and its copy.
func (s sortedSet[T]) equal(other sortedSet[T]) bool {
	if s.size != other.size {
		return false
	} else if s.size == 0 || &s.blocks[0] == &other.blocks[0] {
		return true
	}
	return slices.EqualFunc(slices.Concat(s.blocks...), slices.Concat(other.blocks...), func(a, b T) bool { return a.compare(b) == 0 })
}
