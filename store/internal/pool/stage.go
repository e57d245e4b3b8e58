package pool

import (
	"math"

	"github.com/sextantdb/sextant/store/internal/dictionary"
)

const (
	// stageBytes is the size at which a Stage takes a collection, and its growth between two steps of compaction.
	stageBytes = 256 << 10
	// stageBudget lets a step copy eight times what the collection has grown by.
	stageBudget = 8 * stageBytes / unitBytes
)

// Stage lets a collection allocate from a pool before it has a key, so that a large value is not built on the Go heap and
// then copied. It holds one collection at a time and belongs to one goroutine.
type Stage struct {
	Pool *Pool

	held    Collection
	stepped int64 // the size of held at the last step
	cursor  uint64
	visitor Visitor
	buffer  dictionary.Buffer
}

// Grown tells the stage that c has grown. It may move c's blocks. REQUIRES: the stage is empty or holds c.
func (s *Stage) Grown(c Collection) {
	o := c.Owner()
	if o.bytes < s.stepped+stageBytes {
		return
	}
	s.stepped = o.bytes
	if s.held == nil {
		if !s.Pool.activate() {
			return
		}
		s.visitor.Budget = math.MaxInt
		s.visitor.Attach(c, s.Pool)
		s.held, o.staged = c, true
	} else if s.Pool.Recoverable() > max(2<<20, o.bytes/32) { // housekeeping compacts only what has a key
		s.visitor.Budget = stageBudget
		s.cursor = s.visitor.Compact(c, s.cursor)
	}
	if nodes, ok := c.(Segmented); ok && s.Pool.Codec.Enabled() { // the plain collection might not fit
		nodes.CompressNodes(&s.buffer, math.MaxInt)
		s.stepped = o.bytes
	}
}

// Staged reports whether a Stage holds the collection. Only the goroutine of that Stage may call it.
func (o *Owner) Staged() bool { return o.staged }

// Clear empties the stage. It frees the collection unless the store has attached it meanwhile.
func (s *Stage) Clear() {
	if s.held == nil {
		return
	}
	if o := s.held.Owner(); o.staged {
		s.visitor.Budget = math.MaxInt
		s.visitor.Free(s.held, 0)
	}
	s.Pool.mu.Lock()
	s.Pool.deactivateLocked()
	s.Pool.mu.Unlock()
	*s = Stage{Pool: s.Pool}
}
