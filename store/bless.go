package store

// A blessed key is never evicted. The blessing belongs to the key: it stays when the value is replaced, and ends when the key is deleted.
// RENAME, MOVE and COPY give the destination the state of the source.

// timedPart.blessed counts the blessed keys in its low half, and those with an expiry time in its high half.
const (
	oneBlessed         = 1
	oneBlessedVolatile = 1 << 32
)

func blessed(b block) bool { return get16(b, 6)&blessedBit != 0 }

// Blessed reports whether the key is exempt from eviction.
func (e Entry) Blessed() bool { return blessed(e.b) }

// SetBlessed sets whether a key is exempt from eviction. It reports whether that has changed an existing key.
func (t *Txn) SetBlessed(key []byte, on bool) bool {
	var p place
	if !t.locate(&p, key) || blessed(p.b) == on {
		return false
	}
	t.changing(&p)
	p.setBlessed(on)
	t.changed(&p, key)
	return true
}

// HasBlessedKeys reports whether any key is blessed. It takes no lock.
func (s *Store) HasBlessedKeys() bool { return s.blessedKeys.Load() > 0 }

// BlessedKeys counts the blessed keys of a database, including expired ones that are not removed yet. It takes no lock.
func (s *Store) BlessedKeys(db int) (n int64) {
	if s.HasBlessedKeys() {
		s.eachPart(db, func(p *part) { n += p.blessedKeys(false) })
	}
	return n
}

// blessedKeys counts all blessed keys, or only those with an expiry time.
func (p *part) blessedKeys(volatile bool) int64 {
	t := p.timed()
	switch {
	case t == nil:
		return 0
	case volatile:
		return t.blessed.Load() / oneBlessedVolatile
	}
	return t.blessed.Load() % oneBlessedVolatile
}

// setBlessed may replace the part, which invalidates other places in it.
func (p *place) setBlessed(on bool) {
	if blessed(p.b) == on {
		return
	}
	volatile := entryFlags(p.b)&flagExpire != 0
	count := func(n int64) {
		p.countEvictable(n, false)
		if volatile {
			p.countEvictable(n, true)
		}
	}
	count(-1)
	put16(p.b, 6, get16(p.b, 6)^blessedBit)
	count(1)
}

// countEvictable records that the entry at p has joined (n = 1) or left (n = -1) the keys of its part, or those with an expiry time.
func (p *place) countEvictable(n int64, volatile bool) {
	switch {
	case !blessed(p.b):
		if p.st.evictables != nil {
			p.updateEvictables(n > 0, volatile)
		}
	case volatile:
		p.makeTimed().blessed.Add(n * oneBlessedVolatile)
	default:
		p.makeTimed().blessed.Add(n * oneBlessed)
		p.st.blessedKeys.Add(n)
	}
}
