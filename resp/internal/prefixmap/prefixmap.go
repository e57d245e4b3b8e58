// Package prefixmap is a map that finds the keys that are prefixes of a name, with one lookup per distinct key length.
package prefixmap

import (
	"iter"
	"slices"

	"github.com/sextantdb/sextant/store/slot"
)

// Map holds values by the prefixes that are their keys. The zero value is empty. It is not safe for concurrent changes.
type Map[V slot.Keyed] struct {
	values  slot.KeySet[V]
	lengths []lengthCount // ascending
}

type lengthCount struct{ length, keys int }

// Len returns the number of prefixes.
func (m *Map[V]) Len() int { return m.values.Len() }

// Values yields all values in no particular order.
func (m *Map[V]) Values() iter.Seq[V] { return m.values.All() }

// Get returns the value of prefix, or nil.
func (m *Map[V]) Get(prefix string) V { return m.values.Get(0, prefix) }

// Add inserts v. REQUIRES: no value has its prefix.
func (m *Map[V]) Add(v V) {
	_, prefix := v.Key()
	m.values.Add(v)
	m.count(len(prefix), 1)
}

// Delete removes v. REQUIRES: v is in the map.
func (m *Map[V]) Delete(v V) {
	_, prefix := v.Key()
	m.values.Delete(v)
	m.count(len(prefix), -1)
}

func (m *Map[V]) count(length, delta int) {
	i, found := slices.BinarySearchFunc(m.lengths, length, func(c lengthCount, n int) int { return c.length - n })
	if !found {
		m.lengths = slices.Insert(m.lengths, i, lengthCount{length: length})
	}
	m.lengths[i].keys += delta
	if m.lengths[i].keys == 0 {
		m.lengths = slices.Delete(m.lengths, i, i+1)
	}
}

// Matching yields the values of the prefixes of name, shortest first.
func (m *Map[V]) Matching(name []byte) iter.Seq[V] {
	return func(yield func(V) bool) {
		var none V
		for _, c := range m.lengths {
			if c.length > len(name) {
				return
			}
			if v := m.values.GetBytes(0, name[:c.length]); v != none && !yield(v) {
				return
			}
		}
	}
}
