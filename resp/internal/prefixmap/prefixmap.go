// Package prefixmap is a map that finds the keys that are prefixes of a name, with one lookup per distinct key length.
package prefixmap

import (
	"iter"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/resp/internal/compactmap"
)

// Map maps prefixes to values. The zero value is empty. It is not safe for concurrent changes.
type Map[V any] struct {
	values  compactmap.Map[string, *V]
	lengths []lengthCount // ascending
}

type lengthCount struct{ length, keys int }

// Len returns the number of prefixes.
func (m *Map[V]) Len() int { return m.values.Len() }

// Values yields all values in no particular order.
func (m *Map[V]) Values() iter.Seq[*V] { return maps.Values(m.values.Entries) }

// Ensure returns the value of prefix, adding a zero value if there is none.
func (m *Map[V]) Ensure(prefix string) *V {
	if v := m.values.Entries[prefix]; v != nil {
		return v
	}
	v := new(V)
	m.values.Put(prefix, v)
	m.count(len(prefix), 1)
	return v
}

// Delete removes prefix.
func (m *Map[V]) Delete(prefix string) {
	if m.values.Entries[prefix] != nil {
		m.values.Delete(prefix)
		m.count(len(prefix), -1)
	}
}

func (m *Map[V]) count(length, delta int) {
	i, found := slices.BinarySearchFunc(m.lengths, length, func(c lengthCount, n int) int { return c.length - n })
	if !found {
		m.lengths = slices.Insert(m.lengths, i, lengthCount{length: length})
	}
	if m.lengths[i].keys += delta; m.lengths[i].keys == 0 {
		m.lengths = slices.Delete(m.lengths, i, i+1)
	}
}

// Matching yields the values of the prefixes of name, shortest first.
func (m *Map[V]) Matching(name []byte) iter.Seq[*V] {
	return func(yield func(*V) bool) {
		for _, c := range m.lengths {
			if c.length > len(name) {
				return
			}
			if v := m.values.Entries[string(name[:c.length])]; v != nil && !yield(v) {
				return
			}
		}
	}
}
