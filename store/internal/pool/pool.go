// Package pool manages the blocks of large values. It keeps them in the arena, where freed memory is reusable at once and
// does not wait for the garbage collector. The store and the collection types use it; it does not know what a block holds.
//
// # Ownership
//
// Every block belongs to the Owner of one collection. A collection is in one of three states:
//
//   - Detached: it is new, and allocates on the Go heap. Temporary results and partly decoded values need no cleanup.
//   - Attached: it is stored under a key or held by a Stage, and allocates from the Pool. Its holder must Free it.
//   - Clone: it borrows the blocks of another collection and allocates on the Go heap. It never frees a pooled block.
//
// Cloning starts a new generation. Blocks of earlier generations are shared, and both sides copy them before writing. A shared
// block that the original frees is kept on a lease, until the last clone that can read it is released.
//
// A block must not contain pointers: the collector scans neither kind of block.
package pool

import (
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/internal/dictionary"
)

// Pool is the source of blocks for one store. It is safe for concurrent use.
type Pool struct {
	// Poison makes the pool overwrite freed blocks, so that tests notice a use after free. Set it before the first allocation.
	Poison bool
	// Codec compresses the values of the store. Immutable.
	Codec *dictionary.Codec

	arena  *arena.Arena
	heap   *arena.Shared
	moves  atomic.Int64
	tagged atomic.Int64 // see TaggedBytes
	freed  atomic.Bool  // see TakeFreed

	loans    loans
	retained atomic.Int64 // see Retained
	retired  atomic.Int64 // see Retired

	mu     sync.Mutex
	leases map[*Owner]*lease // guarded by mu; the newest, by the original's Owner
	closed bool              // guarded by mu
	active int               // guarded by mu; leases whose blocks have not all been freed yet, stages in use, and one for all loans

	decoded decodedCache
}

// lease keeps the blocks that one clone of a collection, and the clones of that clone, may still read. A retired block is on the newest
// lease that can read it, so overlapping clones do not accumulate blocks.
type lease struct {
	pool   *Pool
	origin *Owner
	gen    uint32 // the clone reads only blocks of earlier generations

	// Guarded by pool.mu.
	older, newer *lease // of the same origin
	clones       int
	retired      []*Block // freed by the original
}

// keepLocked takes b if l exists and can read it. REQUIRES: pool.mu, and the original freed b after l began.
func (l *lease) keepLocked(b *Block) bool {
	if l == nil || b.gen() >= l.gen {
		return false
	}
	l.retired = append(l.retired, b)
	return true
}

// pin is one clone's share of a lease. If the clone is dropped without Release, the collector ends it.
type pin struct {
	lease   *lease
	cleanup runtime.Cleanup
}

// New makes a pool that allocates from a and takes over closing it.
func New(a *arena.Arena) *Pool {
	return &Pool{Codec: dictionary.New(), arena: a, heap: a.NewShared(), leases: map[*Owner]*lease{}}
}

// Close closes the arena as soon as no clone borrows from it.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	if p.active == 0 {
		p.arena.Close()
	}
}

// Stats counts the pooled blocks, including those kept for clones.
func (p *Pool) Stats() arena.Stats {
	s := p.heap.Stats()
	s.Moves = p.moves.Load()
	return s
}

// TaggedBytes is the size of the pooled blocks that were passed to Owner.Tag.
func (p *Pool) TaggedBytes() int64 { return p.tagged.Load() }

// Recoverable is about how many bytes compaction can return to the arena.
func (p *Pool) Recoverable() int64 { return p.heap.Recoverable() }

// Trim returns cached empty slabs to the arena.
func (p *Pool) Trim() { p.heap.Trim() }

func (p *Pool) free(b *Block) {
	n := b.Len()
	if b.word&flagTagged != 0 {
		p.tagged.Add(-b.Size())
	}
	if b.word&flagCompressed != 0 {
		p.decoded.remove(b)
		p.Codec.Release(b.Bytes())
	}
	b.kill(p.Poison)
	p.heap.Free(unsafe.Pointer(b), headerBytes+n)
	if !p.freed.Load() {
		p.freed.Store(true)
	}
}

// TakeFreed reports whether a block was freed since the last call.
func (p *Pool) TakeFreed() bool { return p.freed.Swap(false) }

// pin registers one more clone of origin.
func (p *Pool) pin(origin *Owner) *pin {
	l := &lease{pool: p, origin: origin, gen: origin.gen}
	if origin.wrapped {
		l.gen = math.MaxUint32
	}
	p.mu.Lock()
	l.older = p.leases[origin]
	if l.older != nil {
		l.older.newer = l
	}
	p.leases[origin] = l
	p.active++
	p.mu.Unlock()
	return l.pin()
}

func (l *lease) pin() *pin {
	l.pool.mu.Lock()
	l.clones++
	l.pool.mu.Unlock()
	h := &pin{lease: l}
	h.cleanup = runtime.AddCleanup(h, (*lease).unpin, l)
	return h
}

func (h *pin) release() {
	h.cleanup.Stop()
	h.lease.unpin()
	runtime.KeepAlive(h) // or the cleanup could have been queued before Stop
}

func (l *lease) unpin() {
	p := l.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	l.clones--
	if l.clones > 0 {
		return
	}
	switch {
	case l.newer != nil:
		l.newer.older = l.older
	case l.older != nil:
		p.leases[l.origin] = l.older
	default:
		delete(p.leases, l.origin)
	}
	if l.older != nil {
		l.older.newer = l.newer
		l.retired = slices.DeleteFunc(l.retired, l.older.keepLocked)
	}
	if len(l.retired) > 0 {
		p.mu.Unlock()
		for _, b := range l.retired {
			p.retained.Add(-b.Size())
			p.free(b)
		}
		l.retired = nil
		p.mu.Lock()
	}
	p.deactivateLocked()
}

// activate adds a reason to keep the arena open. It reports false if the pool has been closed.
func (p *Pool) activate() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.active++
	}
	return !p.closed
}

// deactivateLocked ends one reason to keep the arena open. REQUIRES: p.mu.
func (p *Pool) deactivateLocked() {
	p.active--
	if p.closed && p.active == 0 {
		p.arena.Close()
	}
}

// retire puts b on a lease of origin. It reports false if no clone can read b.
func (p *Pool) retire(origin *Owner, b *Block) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.leases[origin]
	origin.leased = l != nil
	if !l.keepLocked(b) {
		return false
	}
	p.retained.Add(b.Size())
	p.retired.Add(b.Size())
	return true
}

// Retired is the size of all blocks that have ever been kept for clones.
func (p *Pool) Retired() int64 { return p.retired.Load() }
