package server

import (
	"cmp"
	"slices"
	"sync/atomic"
)

// minKeptRanking is the length from which a ranking is kept for the next eviction. Shorter ones are cheap to make exactly.
const minKeptRanking = 256

// ranking orders the connections for eviction. At maxmemory-clients every new connection evicts another, so a long ranking is
// reused until the next tick, as long as it is right to within a factor of two.
type ranking struct {
	victims []victim // guarded by Server.evicting; the costliest first
	// ceiling is the cost above which a connection makes victims outdated, or 0 if they are outdated. Any goroutine.
	ceiling atomic.Int64
}

type victim struct {
	c     *Conn
	bytes int64
}

func (r *ranking) expire() { r.ceiling.Store(0) }

// noteCost is told the new cost of a connection.
func (r *ranking) noteCost(bytes int64) {
	if ceiling := r.ceiling.Load(); ceiling != 0 && bytes > ceiling {
		r.expire()
	}
}

// next returns the connection to evict, or false if none may be. REQUIRES: Server.evicting.
func (r *ranking) next(conns func() []*Conn) (victim, bool) {
	for ranked := false; ; {
		if !ranked && (len(r.victims) == 0 || r.ceiling.Load() == 0) {
			r.rank(conns())
			ranked = true
		}
		if len(r.victims) == 0 {
			return victim{}, false
		}
		v := r.victims[0]
		r.victims[0], r.victims = victim{}, r.victims[1:]
		if now := v.c.evictableBytes(); now > v.bytes/2 {
			r.ceiling.Store(2 * now)
			return victim{v.c, now}, true
		}
	}
}

// rank orders conns, which ascend by id: the costliest first, and the oldest of equals.
func (r *ranking) rank(conns []*Conn) {
	r.victims = nil
	for _, c := range conns {
		if n := c.evictableBytes(); n > 0 {
			r.victims = append(r.victims, victim{c, n})
		}
	}
	slices.SortStableFunc(r.victims, func(a, b victim) int { return cmp.Compare(b.bytes, a.bytes) })
}

// dropIfShort ends a series of evictions. REQUIRES: Server.evicting.
func (r *ranking) dropIfShort() {
	if len(r.victims) < minKeptRanking {
		r.victims = nil
		r.expire()
	}
}

func (c *Conn) evictableBytes() int64 {
	if c.keep.Load() || c.Doomed() {
		return 0
	}
	return c.counted.Load()
}
