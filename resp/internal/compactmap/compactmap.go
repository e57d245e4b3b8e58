// Package compactmap is a map whose memory follows its length. A built-in map keeps the memory of its largest size, which
// accounting by entry would miss.
package compactmap

import (
	"iter"
	"maps"
)

// minRebuild is the length below which a map is too small to be worth rebuilding.
const minRebuild = 64

// Map is a hash map that shrinks. The zero value is empty. It is not safe for concurrent changes.
type Map[K comparable, V any] struct {
	// Entries may be read directly, which lets the compiler avoid copying a key that is converted from bytes.
	Entries map[K]V
	peak    int // the largest length since Entries was made
}

// Len returns the number of entries.
func (m *Map[K, V]) Len() int { return len(m.Entries) }

// All yields the entries in random order. The caller may delete the entry that it was just given.
func (m *Map[K, V]) All() iter.Seq2[K, V] { return maps.All(m.Entries) }

// Put sets the value of key.
func (m *Map[K, V]) Put(key K, value V) {
	if m.Entries == nil {
		m.Entries = map[K]V{}
	}
	m.Entries[key] = value
	m.peak = max(m.peak, len(m.Entries))
}

// Delete removes key. It rebuilds the map once a third of its entries are gone, which is constant time when amortized.
func (m *Map[K, V]) Delete(key K) {
	delete(m.Entries, key)
	if n := len(m.Entries); m.peak >= minRebuild && n < m.peak-m.peak/3 {
		rebuilt := make(map[K]V, n)
		maps.Copy(rebuilt, m.Entries)
		m.Entries, m.peak = rebuilt, n
	}
}
