package lua

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/resp/lua/vm"
)

// instance is the only interpreter of a library that keeps state between calls.
type instance struct {
	bytes atomic.Int64 // size of in after the last call

	// mu is held during a call. It is rarely contended, because callers lock the whole keyspace for such a library.
	mu sync.Mutex
	in *interp // guarded by mu; nil if the library must be loaded again
}

// newInstance returns an instance that keeps in, on which l has just been loaded, or nil if l has no mutable state.
func newInstance(in *interp, l *Library) *instance {
	if !vm.Stateful(slices.Collect(maps.Values(in.loaded[l]))) {
		return nil
	}
	in.reset()
	s := &instance{in: in}
	s.bytes.Store(in.weighed)
	return s
}

// Stateful reports whether the library may keep state between calls. Its functions then run one at a time.
func (l *Library) Stateful() bool { return l.instance != nil }

// acquire returns an interpreter for a call of a function of l. release must follow.
func (e *Engine) acquire(l *Library) *interp {
	s := l.instance
	if s == nil {
		return e.take(true)
	}
	s.mu.Lock()
	if s.in == nil {
		s.in = newInterp(e, true)
	}
	return s.in
}

func (e *Engine) release(l *Library, in *interp) {
	s := l.instance
	if s == nil {
		e.give(in)
		return
	}
	defer s.mu.Unlock()
	in.reset()
	s.bytes.Store(in.weighed)
	if in.weighed > in.vm.Limit() { // the state has outgrown the memory limit, so the next call starts without it
		s.in = nil
		s.bytes.Store(0)
	}
}

// instanceBytes is the memory of the interpreters of stateful libraries.
func (l *Libraries) instanceBytes() (n int64) {
	for _, lib := range l.list {
		if lib.instance != nil {
			n += lib.instance.bytes.Load()
		}
	}
	return n
}
