package store

import (
	"cmp"

	"github.com/sextantdb/sextant/store/arena"
)

// Expiry times are found without an index of keys: each segment (a hundred keys or so) has
// a lower bound of its keys' expiry times, each table the least of its segments' (a
// tournament tree in its directory). A bound is exact after the segment was looked
// through, and may be too early after keys were deleted or had their time put off; it is
// never too late. So the cost is 16 bytes per segment, and a look through a segment per
// bound that has come. The times at which fields of hashes expire are bounded with them: for a
// segment, the first expiry of a hash's fields is as good as its own (fields.go).

// bound is the lower bound of the expiry times in g.
func (st *stripe) bound(tab *table, g *segment) int64 {
	d := st.directoryOf(tab)
	if d == nil {
		return tab.bound
	}
	first, _ := d.places(g)
	return d.next[len(d.refs)+first]
}

// setBound sets the bound of g.
func (st *stripe) setBound(tab *table, g *segment, at int64) {
	if d := st.directoryOf(tab); d != nil {
		i, _ := d.places(g)
		i += len(d.refs)
		d.next[i] = at
		for i >>= 1; i > 0; i >>= 1 {
			at = min(d.next[2*i], d.next[2*i+1])
			if d.next[i] == at {
				return
			}
			d.next[i] = at
		}
	}
	tab.bound = at
}

// earliest returns the segment of tab with the least bound.
func (st *stripe) earliest(tab *table) *segment {
	d := st.directoryOf(tab)
	if d == nil {
		return st.seg(st.refAt(tab, 0))
	}
	i := 1
	for i < len(d.refs) {
		if i *= 2; d.next[i] != d.next[i/2] {
			i++
		}
	}
	return st.seg(d.refs[i-len(d.refs)])
}

// bounded is the first place from i on whose segment has a bound; len(d.refs) if there is none.
func (d *directory) bounded(i int) int {
	n := len(d.refs)
	if i >= n {
		return n
	}
	for i += n; d.next[i] == never; i++ { // on to the right, in as great steps as the tree allows
		for ; i&1 == 1; i /= 2 {
			if i == 1 {
				return n
			}
		}
	}
	for i < n {
		if i *= 2; d.next[i] == never {
			i++
		}
	}
	return i - n
}

// noteExpire keeps counts and bounds right when the expiry time of the key at p changes.
// The key must be in the table at the time.
func (p *place) noteExpire(from, to int64) {
	for _, l := range p.st.keyLists.all() {
		if l.shows(from) != l.shows(to) {
			l.toggle(p, l.shows(from))
		}
	}
	var keys, sum int64
	if from != NoExpire {
		keys, sum = -1, -from
	}
	if to != NoExpire {
		keys, sum = keys+1, sum+to
		p.lowerBound(to)
	}
	t := p.makeTimed()
	t.sumExpire.Add(sum)
	if keys != 0 {
		p.seg.volatile += uint16(keys)
		t.expiring.Add(keys)
		p.countEvictable(keys, true)
		if hides(p.st.hidden, p.slot) {
			p.part.slotted().hiddenVolatile.Add(keys)
		}
	}
}

// lowerBound keeps the bounds right when the key at p, or a field of its value, expires at `to`.
func (p *place) lowerBound(to int64) {
	if to >= p.st.bound(p.tab, p.seg) {
		return
	}
	p.makeTimed() // ActiveExpire skips other parts
	p.st.setBound(p.tab, p.seg, to)
	if to < p.st.nextExpire.Load() {
		p.st.nextExpire.Store(to)
	}
}

// NextExpire is a time before which no key of the stripe expires, so housekeeping need not
// lock it; 1<<63-1 when none has an expiry. It may be too early, never too late.
func (s *Store) NextExpire(stripe int) int64 { return s.stripes[stripe].nextExpire.Load() }

// expired reports whether b's time has come. A key lives up to and including its last ms.
func (t *Txn) expired(b block) bool {
	return entryFlags(b)&flagExpire != 0 && t.now > int64(get64(b, entryHeader))
}

// ActiveExpire deletes expired keys of the stripes held, and fields of hashes, looking at up to
// budget keys or a few more; they are noted in Expired and ExpiredFields. more: some are left whose time has come. On a replica
// (ViewReplica, ViewStream) it does nothing: the primary's deletions come with the stream.
func (t *Txn) ActiveExpire(budget int) (deleted int, more bool) {
	t.eachStripe(func(st *stripe) { st.expiry = expiryCursor{} })
	return t.ContinueExpiry(budget)
}

// expiryCursor is the table at which a stripe's pass was interrupted. Guarded by the stripe's lock.
type expiryCursor struct {
	db, table int
	// cutoff is when the pass reached the table, or 0. Later expiries there wait for the next pass, so that a busy table
	// cannot starve the others.
	cutoff int64
}

// ContinueExpiry is ActiveExpire that resumes an interrupted pass over the tables. more is false at the end of the pass, even if
// further keys have expired since it began.
func (t *Txn) ContinueExpiry(budget int) (deleted int, more bool) {
	if t.view != ViewPrimary {
		return 0, false
	}
	t.rearranging()
	t.eachStripe(func(st *stripe) {
		if st.nextExpire.Load() >= t.now {
			return
		}
		for c := &st.expiry; c.db < t.s.databases; *c = (expiryCursor{db: c.db + 1}) {
			space, tables := t.s.timedTables(st, c.db)
			for ; c.table < len(tables); c.table, c.cutoff = c.table+1, 0 {
				tab := &tables[c.table]
				c.cutoff = min(cmp.Or(c.cutoff, t.now), t.now)
				for tab.used() && tab.bound < c.cutoff && !t.s.Hidden(tab.slot()) && !t.s.Held(tab.slot()) {
					if budget <= 0 {
						more = true
						return
					}
					d, looked := t.expireSegment(st, space, tab)
					deleted += d
					budget -= looked
				}
			}
		}
		st.expiry = expiryCursor{}
		st.nextExpire.Store(t.s.leastBound(st))
	})
	return deleted, more
}

// timedTables returns the tables of a database in st, or none if they have never had an expiry time.
func (s *Store) timedTables(st *stripe, db int) (space int, tables []table) {
	space = int(s.spaces[db].Load())
	if p := st.parts[space].Load(); p != nil && p.timed() != nil {
		tables = s.tablesOf(p)
	}
	return space, tables
}

func (s *Store) leastBound(st *stripe) int64 {
	least := int64(never)
	for db := range s.databases {
		_, tables := s.timedTables(st, db)
		for i := range tables {
			if tables[i].used() {
				least = min(least, tables[i].bound)
			}
		}
	}
	return least
}

// expireSegment looks through the segment of tab with the least bound, deletes what
// has expired and sets the bound right.
func (t *Txn) expireSegment(st *stripe, space int, tab *table) (deleted, looked int) {
	g := st.earliest(tab)
	for _, w := range g.all() {
		arena.Prefetch(uintptr(st.entryAt(w)))
	}
	looked = 1 + int(g.n)
	// Deleting may merge the segment away: collect first. (Most looks find a few.)
	var due [segMax]uint64
	n, least := 0, int64(never)
	for _, w := range g.all() {
		b := st.entryAt(w)
		at := st.fieldExpiry(b)
		if expire := entryExpire(b); expire != NoExpire {
			at = min(at, expire)
		}
		switch {
		case at == never:
		case at < t.now && n < len(due):
			due[n] = w
			n++
		default:
			least = min(least, at)
		}
	}
	st.setBound(tab, g, least)
	for _, w := range due[:n] {
		var pl place
		b := st.entryAt(w)
		t.s.findKey(&pl, space, entryKey(b))
		switch {
		case t.expired(b):
			t.expire(&pl)
			deleted++
		case looked > segmentFields:
			t.s.noteFields(&pl) // restores the bound, so that the next step continues here
		default:
			looked += t.dropFields(&pl, entryKey(b), nil)
			if pl.b == nil {
				deleted++
			}
		}
	}
	return deleted, looked
}

// expire deletes the key at p, whose time has come, and notes it.
func (t *Txn) expire(p *place) {
	t.mutated = true
	t.notes = append(t.notes, note{db: t.dbOf(p.space), from: len(t.noteBytes), n: len(entryKey(p.b))})
	t.noteBytes = append(t.noteBytes, entryKey(p.b)...)
	p.st.expired.Add(1)
	*t.s.versionOf(p.slot)++
	t.trackChange(p)
	if t.touch {
		t.noteTouched(t.dbOf(p.space), entryKey(p.b), true)
	}
	// Watchers are not told: a key that was alive when watched and is gone at EXEC fails it
	// anyway, and one that had expired before WATCH has not changed by going.
	t.discardUnseen(p)
}

// SetExpire sets the expiry time of key, in ms, whether in the past or not. false: absent.
func (t *Txn) SetExpire(key []byte, at int64) bool {
	var p place
	if !t.locate(&p, key) {
		return false
	}
	t.setExpire(&p, at)
	t.changed(&p, key)
	return true
}

// Persist removes the expiry of key and reports whether there was one.
func (t *Txn) Persist(key []byte) bool {
	var p place
	if !t.locate(&p, key) || entryFlags(p.b)&flagExpire == 0 {
		return false
	}
	t.setExpire(&p, NoExpire)
	t.changed(&p, key)
	return true
}

// setExpire gives the entry at p another expiry time, moving it if its block is too small.
func (t *Txn) setExpire(p *place, at int64) {
	if t.s.unsavedEntry(p.b) && !t.noteCutExpiry(p) {
		t.preImage(p, false)
	}
	b, old := p.b, entryExpire(p.b)
	if old != NoExpire && at != NoExpire {
		put64(b, entryHeader, uint64(at))
		p.noteExpire(old, at)
		return
	}
	off, keyLen := keyAt(b)
	size := entrySize(b)
	if keyLen > 255 {
		off -= 4
	}
	rest := span(b, off, size-off) // all after the expiry time
	newSize, newOff := size+8, off+8
	flags := entryFlags(b) | flagExpire
	if at == NoExpire {
		newSize, newOff, flags = size-8, off-8, flags&^flagExpire
	}
	if p.st.entries.Resize(p.ref, size, newSize) {
		copy(span(b, newOff, len(rest)), rest)
	} else {
		ref := p.st.entries.Alloc(newSize)
		nb := p.st.entries.At(ref)
		copy(span(nb, 0, entryHeader), span(b, 0, entryHeader))
		copy(span(nb, newOff, len(rest)), rest)
		p.move(ref, size)
		b = p.b
	}
	*at8(b, 1) = flags
	if at != NoExpire {
		put64(b, entryHeader, uint64(at))
	}
	p.noteExpire(old, at)
}
