package density

import "math/bits"

const (
	pageSlots = 256
	pageBytes = 4*pageSlots + 24

	ghostsPerKey = 2
	memoryShare  = 32 // ghosts take at most this fraction of the memory of the keys
	stampMask    = 1<<24 - 1
)

// Ghosts remembers the stamps of recently evicted keys. Their return shows the model the hits that a longer stay would have had.
//
// It is a lossy table with linear hashing, which grows by one page at a time so that its memory never causes a burst of evictions.
// A slot is 0, or 8 bits of a key's hash above its stamp. The zero value is empty. The caller serializes its use.
type Ghosts struct {
	pages     [][]uint32 // not array pointers, whose nil check would be a cache miss
	evictions int
}

// Bytes returns the memory of g.
func (g *Ghosts) Bytes() int64 { return int64(len(g.pages)) * pageBytes }

// GhostBytes returns the memory of all Ghosts.
func (m *Model) GhostBytes() int64 { return m.ghostSlots.Load() / pageSlots * pageBytes }

// Slot returns the slot of a key, or nil if there are none.
func (g *Ghosts) Slot(hash uint64) *uint32 {
	n := uint64(len(g.pages))
	if n == 0 {
		return nil
	}
	mask := uint64(1)<<bits.Len64(n) - 1
	page := hash >> 16 & mask
	if page >= n {
		page &= mask >> 1
	}
	return &g.pages[page][hash%pageSlots]
}

func fingerprint(hash uint64) uint32 { return max(uint32(hash>>8&0xff), 1) << 24 }

// Inserted returns the stamp of a new key.
func (m *Model) Inserted(log *Log, g *Ghosts, hash uint64, now Time) uint32 {
	slot := g.Slot(hash)
	if slot == nil || *slot&^stampMask != fingerprint(hash) {
		return now.Stamp(0)
	}
	stamp := *slot & stampMask
	*slot = 0
	return m.Hit(log, stamp, now)
}

// Evicted records an eviction, and reports whether the caller should Resize g.
func (m *Model) Evicted(log *Log, g *Ghosts, hash uint64, stamp uint32, nowMs int64) (resize bool) {
	if slot := g.Slot(hash); slot != nil {
		*slot = fingerprint(hash) | stamp
		if other := *g.Slot(hash ^ 1); other != 0 { // a random sample from the same cache line
			m.record(log, eventGhost+cellOf(other, m.Now(nowMs).age(other)))
		}
	}
	m.countEviction(log, nowMs)
	g.evictions++
	return g.evictions%(pageSlots/ghostsPerKey) == 1
}

// Resize shrinks g to suit a number of keys and their memory. If grow is set, it may add one page instead.
func (m *Model) Resize(g *Ghosts, keys, bytes int64, grow bool) {
	n, want := len(g.pages), int(min((ghostsPerKey*keys+pageSlots-1)/pageSlots, bytes/memoryShare/pageBytes))
	switch {
	case n < want && grow:
		g.pages = append(g.pages, make([]uint32, pageSlots))
		if n > 0 {
			clear(g.pages[n-1<<(bits.Len(uint(n))-1)]) // an unknown half of its ghosts now belongs in the new page
		}
	case n > want+1: // the margin avoids losing a page whenever the number of keys varies
		clear(g.pages[want:])
		g.pages = g.pages[:want]
	case n == 0 || keys > 0:
		return
	}
	if keys == 0 {
		g.pages = nil
	}
	m.ghostSlots.Add(int64(len(g.pages)-n) * pageSlots)
}
