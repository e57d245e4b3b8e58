package pool

import "sync"

// Scratch keeps working memory of the Go heap for reuse by all collections. The zero value is ready, and safe for concurrent use.
type Scratch[T any] struct{ free sync.Pool }

// Get returns a value that was passed to Put, or a zero one.
func (s *Scratch[T]) Get() *T {
	if v, ok := s.free.Get().(*T); ok {
		return v
	}
	return new(T)
}

// Put offers v for reuse.
func (s *Scratch[T]) Put(v *T) { s.free.Put(v) }
