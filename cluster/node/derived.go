package node

import (
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// derived caches a value computed from the configuration, for hot paths. It is safe for concurrent use.
type derived[T any] struct {
	last atomic.Pointer[derivedValue[T]]
}

// derivedValue is immutable.
type derivedValue[T any] struct {
	values *config.Values
	value  T
}

// from returns build(v), which must depend only on v. The caller must not modify the result.
func (d *derived[T]) from(v *config.Values, build func(*config.Values) T) *T {
	last := d.last.Load()
	if last == nil || last.values != v {
		last = &derivedValue[T]{v, build(v)}
		d.last.Store(last)
	}
	return &last.value
}
