package value

import "github.com/sextantdb/sextant/store/value/internal/listpack"

// The members of a set expire like the fields of a hash, and with the same code: a table stores a time with any item, and a
// ListpackEx of a set is that of a hash without the values. It is Redis's form, byte for byte.

// elementsOf returns a hash, or a set as a hash whose values are empty. REQUIRES: a set has an Object or an encoding with times.
func elementsOf(typ Type, enc Encoding, payload []byte, o Object) HashView {
	h := HashOf(enc, payload, o, 0)
	h.bare = typ == Set
	return h
}

// EditExpiring begins an edit that only removes elements from a hash or a set. REQUIRES: it has an Object or an encoding with times.
func EditExpiring(typ Type, enc Encoding, payload []byte, o Object, scratch []byte) HashEdit {
	e := EditHash(enc, payload, o, 0, scratch, UsualLimits())
	e.bare = typ == Set
	return e
}

// viaHash reports whether reading the set must take the times into account.
func (s *SetView) viaHash() bool { return s.timed || s.now != 0 }

// asHash returns the set as a hash whose values are empty. REQUIRES: it is a table or timed.
func (s *SetView) asHash() HashView {
	return HashView{p: s.p, t: s.t, timed: s.timed, bare: true, now: s.now}
}

// stride is the number of elements of the listpack for each member.
func (s *SetView) stride() int {
	if s.timed {
		return 2
	}
	return 1
}

// find returns the position of a member in the listpack, or -1.
func (s *SetView) find(m []byte) int { return s.p.Find(s.p.First(), m, s.stride()-1) }

// HideExpired makes the view omit the members that expired before now.
func (s *SetView) HideExpired(now int64) {
	if (s.timed || s.t != nil) && s.NextExpiry() < now {
		s.now = now
	}
}

// Hides reports whether the view omits a member.
func (s *SetView) Hides() bool { return s.now != 0 }

// NextExpiry is the earliest expiry time of a member, hidden or not, or Never.
func (s *SetView) NextExpiry() int64 {
	switch {
	case s.t != nil && s.t.firstTime() != 0:
		return s.t.firstTime()
	case s.timed:
		return NextFieldExpiry(Set, ListpackEx, s.p, nil)
	}
	return Never
}

// Expires reports whether a member has an expiry time.
func (s SetView) Expires() bool { return s.NextExpiry() != Never }

// ExpiresAt returns the expiry time of m, 0 for never, and whether it is a member.
func (s *SetView) ExpiresAt(m []byte) (at int64, ok bool) {
	if s.t == nil && !s.timed {
		return 0, s.has(m)
	}
	return s.asHash().ExpiresAt(m)
}

// TimeOf returns the expiry time of m, or 0 if it has none or is no member.
func (s *SetView) TimeOf(m []byte) int64 {
	if s.NextExpiry() == Never {
		return 0
	}
	if at, ok := s.ExpiresAt(m); ok {
		return at
	}
	return 0
}

// EachTimed is Each with the expiry times, 0 for never.
func (s SetView) EachTimed(fn func(m []byte, at int64) bool) {
	if s.Expires() {
		s.asHash().each(func(m, _ []byte, at int64) bool { return fn(m, at) })
	} else {
		s.Each(func(m []byte) bool { return fn(m, 0) })
	}
}

func (s *SetView) randomTimed(rnd func() uint64) (member []byte) {
	s.asHash().Random(rnd, func(m, _ []byte) { member = m })
	return member
}

// Put adds m if it is new, and sets its expiry time, 0 for never. It returns the previous time.
func (e *SetEdit) Put(m []byte, at int64) (was int64, added bool) {
	if e.t == nil && !e.timed {
		if at == 0 {
			return 0, e.Add(m)
		}
		e.addTimes()
	}
	if e.t != nil {
		return e.t.putMember(m, at)
	}
	i := e.find(m)
	if i < 0 {
		e.addToPack(m, at)
		return 0, true
	}
	h := HashEdit{HashView: e.asHash()}
	was = h.timeAt(i)
	h.retime(i, at)
	e.p = h.p
	return was, false
}

// addTimes makes a new or compact set a ListpackEx, or a table if it is too large for that.
func (e *SetEdit) addTimes() {
	n := e.Len()
	switch {
	case n == 0:
		e.SetView = SetView{p: listpack.New(e.Scratch()), timed: true}
	case e.ints != nil && (n > e.limits.SetEntries || e.longestInt() > e.limits.SetValue):
		e.convert()
	default:
		p := listpack.New(make([]byte, 0, len(e.p)+2*len(e.ints)+2*n+32))
		e.Each(func(m []byte) bool {
			p = p.Append(m).AppendInt(0)
			return true
		})
		e.ints, e.p, e.timed = nil, p, true
	}
}
