package agent

import "sync/atomic"

// memo caches what was derived from the most recent of a series of immutable values. It is safe for concurrent use.
type memo[K, V any] struct {
	last atomic.Pointer[memoEntry[K, V]]
}

type memoEntry[K, V any] struct {
	from    *K
	derived V
}

// get returns derive(from). The caller must not modify the result.
func (m *memo[K, V]) get(from *K, derive func(*K) V) V {
	e := m.last.Load()
	if e == nil || e.from != from {
		e = &memoEntry[K, V]{from, derive(from)}
		m.last.Store(e)
	}
	return e.derived
}
