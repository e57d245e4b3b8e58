package value

import (
	"bytes"
	"math/bits"
	"math/rand/v2"
	"strconv"

	"github.com/sextantdb/sextant/store/value/internal/intset"
	"github.com/sextantdb/sextant/store/value/internal/listpack"
)

// A set is members: an intset while all are integers and not too many, a listpack while there
// are few and short ones (Limits), else a PackedTable or an Object of encoding Hashtable. For members
// that expire, see set_expiry.go.

// SetView is a set for reading. It aliases what it was made of.
type SetView struct {
	ints intset.Set
	p    listpack.Pack
	t    *table

	packedTable bool  // p has the encoding PackedTable or PackedTableEx
	timed       bool  // p has the layout of ListpackEx
	now         int64 // if not 0, some members expired before it, and are hidden
}

// SetOf is the set of an entry: o if it is not nil, else the payload in encoding enc. It shows
// expired members too; see HideExpired. The zero SetView is empty.
func SetOf(enc Encoding, payload []byte, o Object) SetView {
	switch {
	case o != nil:
		return SetView{t: o.(*table)}
	case payload == nil:
		return SetView{}
	case enc == Intset:
		return SetView{ints: payload}
	}
	return SetView{p: payload, packedTable: enc.Reported() == Hashtable, timed: enc.HasFieldTimes()}
}

// Encoding is how the set is kept.
func (s SetView) Encoding() Encoding {
	switch {
	case s.t != nil:
		return Hashtable
	case s.packedTable && s.timed:
		return PackedTableEx
	case s.timed:
		return ListpackEx
	case s.packedTable:
		return PackedTable
	case s.p != nil:
		return Listpack
	}
	return Intset
}

// Len is the number of members.
func (s SetView) Len() int { return s.count() }

// Len is SetView.Len without a copy of the view.
func (e *SetEdit) Len() int { return e.count() }

func (s *SetView) count() int {
	switch {
	case s.viaHash():
		return s.asHash().Len()
	case s.t != nil:
		return s.t.n
	case s.p != nil:
		return s.p.Len()
	case s.ints != nil:
		return s.ints.Len()
	}
	return 0
}

// Has reports whether m is a member.
func (s SetView) Has(m []byte) bool { return s.has(m) }

func (s *SetView) has(m []byte) bool {
	switch {
	case s.t != nil:
		_, at, ok := s.t.get(m)
		return ok && !expired(at, s.now)
	case s.timed:
		return s.asHash().Has(m)
	case s.p != nil:
		return s.p.Find(s.p.First(), m, 0) >= 0
	case s.ints != nil:
		n, ok := ParseInt(m)
		return ok && s.ints.Has(n)
	}
	return false
}

// Each visits all members until fn returns false. The bytes are valid during the call.
func (s SetView) Each(fn func(m []byte) bool) {
	switch {
	case s.viaHash():
		s.asHash().each(func(m, _ []byte, _ int64) bool { return fn(m) })
	case s.t != nil:
		s.t.each(func(m, _ []byte) bool { return fn(m) })
	case s.p != nil:
		EachInPack(s.p, fn)
	case s.ints != nil:
		var digits [20]byte
		for i := range s.ints.Len() {
			if !fn(strconv.AppendInt(digits[:0], s.ints.At(i), 10)) {
				return
			}
		}
	}
}

// Int returns member number i. REQUIRES: the encoding is Intset.
func (s *SetView) Int(i int) int64 { return s.ints.At(i) }

// Random is one member, each with the same chance, in scratch (20 bytes) if it is kept as a
// number. rnd gives 64 random bits. REQUIRES: Len() > 0.
func (s SetView) Random(rnd func() uint64, scratch []byte) []byte {
	if s.viaHash() {
		return s.randomTimed(rnd)
	}
	if s.t != nil {
		m, _ := s.t.random(rnd)
		return m
	}
	i := int(rnd() % uint64(s.Len()))
	if s.p != nil {
		return s.p.Get(s.p.Seek(i)).Bytes(scratch)
	}
	return strconv.AppendInt(scratch[:0], s.ints.At(i), 10)
}

// Scan visits about count members from a cursor on and returns the next cursor, 0 at the end: a
// compact set at once. Every member that is there from the first call to the last is visited.
func (s SetView) Scan(cursor uint64, count int, fn func(m []byte)) uint64 {
	if s.t != nil {
		return s.t.scan(cursor, count, func(m, _ []byte, at int64) {
			if !expired(at, s.now) {
				fn(m)
			}
		})
	}
	s.Each(func(m []byte) bool { fn(m); return true })
	return 0
}

// SetEdit is a set being changed, or made. What it has become is told by Result.
type SetEdit struct {
	SetView
	limits  *Limits // not changed
	was     *table  // the Object it began as
	scratch []byte
}

// EditSet begins an edit of the set SetOf would return. A payload is copied into scratch, an
// Object is changed in place. With neither, the set is new: as Redis does, its first form is
// chosen by its first member and by how many are about to come.
func EditSet(enc Encoding, payload []byte, o Object, scratch []byte, l *Limits) SetEdit {
	e := SetEdit{SetView: SetOf(enc, payload, o), limits: l, scratch: scratch}
	e.was = e.t
	switch {
	case e.ints != nil:
		e.ints = append(scratch[:0], e.ints...)
	case e.p != nil:
		e.p = append(scratch[:0], e.p...)
	}
	return e
}

// Expect says that n members, first among them, are about to be added: more than a compact set
// may have make it a table at once, as Redis does, even if some turn out to be the same.
func (e *SetEdit) Expect(first []byte, n int) {
	switch {
	case e.t != nil:
	case e.p != nil && n > e.limits.SetEntries, e.ints != nil && n > e.limits.SetIntset:
		e.convert()
	case e.p != nil || e.ints != nil:
	default:
		if _, ok := ParseInt(first); ok && n <= e.limits.SetIntset {
			e.ints = intset.New(e.scratch)
		} else if n <= e.limits.SetEntries {
			e.p = listpack.New(e.scratch)
		} else {
			e.t = newTable(Set)
		}
	}
}

// Begin makes a new set begin in the form enc, whatever its first member is.
func (e *SetEdit) Begin(enc Encoding) {
	if enc == Intset {
		e.ints = intset.New(e.scratch)
	} else {
		e.p, e.timed = listpack.New(e.scratch), enc == ListpackEx
	}
}

// Add adds a member and reports whether it is new. The bytes must not be of the set itself.
func (e *SetEdit) Add(m []byte) bool {
	if e.t == nil && e.p == nil && e.ints == nil {
		e.Expect(m, 1)
	}
	switch {
	case e.t != nil:
		return e.t.set(m, nil)
	case e.p != nil:
		if e.find(m) >= 0 {
			return false
		}
		e.addToPack(m, 0)
		return true
	}
	if n, ok := ParseInt(m); ok {
		ints, added := e.ints.Add(n)
		e.ints = ints
		if e.ints.Len() > min(e.limits.SetIntset, intset.MaxLen) {
			e.convert()
		}
		return added
	}
	e.packedTable = max(len(m), e.longestInt()) > e.limits.SetValue
	if n := e.ints.Len(); e.fitsListpack(n+1, len(e.ints)+len(m)) {
		var room [128]int64
		ints := e.ints.AppendTo(room[:0])
		p := listpack.New(e.ints) // reuses the scratch memory
		for _, v := range ints {
			p = p.AppendInt(v)
		}
		e.ints, e.p = nil, p.Append(m)
		return true
	}
	e.convert()
	return e.t.set(m, nil)
}

// addToPack adds a new member that expires at a time, or 0, to a listpack, which may become a table.
func (e *SetEdit) addToPack(m []byte, at int64) {
	e.packedTable = e.packedTable || len(m) > e.limits.SetValue
	switch {
	case !e.fitsListpack(e.p.Len()/e.stride()+1, len(e.p)+len(m)):
		e.convert()
		e.t.putMember(m, at)
	case e.timed:
		h := HashEdit{HashView: e.asHash()}
		h.insert(m, nil, at)
		e.p = h.p
	default:
		e.p = e.p.Append(m)
	}
}

// fitsListpack reports whether n members of size bytes in total may be stored in a listpack.
func (e *SetEdit) fitsListpack(n, size int) bool {
	return n <= e.limits.SetEntries && size < packMax && (!e.packedTable || e.limits.fitsPackedTable(n, size))
}

// longestInt is the number of digits of the longest number of an intset.
func (e *SetEdit) longestInt() int {
	if e.ints.Len() == 0 {
		return 0
	}
	var digits [20]byte
	first := len(strconv.AppendInt(digits[:0], e.ints.At(0), 10))
	return max(first, len(strconv.AppendInt(digits[:0], e.ints.At(e.ints.Len()-1), 10)))
}

// Remove removes a member and reports whether it was there.
func (e *SetEdit) Remove(m []byte) bool {
	switch {
	case e.t != nil:
		return e.t.remove(m)
	case e.p != nil:
		at := e.find(m)
		if at >= 0 {
			e.p = e.p.Delete(at, e.stride())
		}
		return at >= 0
	case e.ints != nil:
		n, ok := ParseInt(m)
		if ok {
			e.ints, ok = e.ints.Remove(n)
		}
		return ok
	}
	return false
}

func (e *SetEdit) convert() {
	var t *table
	if e.ints != nil {
		t = newSizedTable(Set, e.Len(), 1+e.longestInt())
	} else {
		t = newTable(Set)
	}
	e.EachTimed(func(m []byte, at int64) bool { t.putMember(m, at); return true })
	e.SetView = SetView{t: t}
}

// PreferInts makes the set an intset if all its members are integers and not too many, as Redis
// does with intersections.
func (e *SetEdit) PreferInts() {
	if e.p == nil && e.t == nil || e.Len() > min(e.limits.SetIntset, intset.MaxLen) {
		return
	}
	ints := intset.New(nil)
	all := true
	e.Each(func(m []byte) bool {
		var n int64
		if n, all = ParseInt(m); all {
			ints, _ = ints.Add(n)
		}
		return all
	})
	if all {
		e.SetView = SetView{ints: ints}
	}
}

// Result is what the set is now: an Object that must be stored (nil when the Object that was
// there has been changed in place), or a payload of encoding enc.
func (e *SetEdit) Result() (enc Encoding, payload []byte, o Object) {
	switch {
	case e.t == nil && e.p != nil:
		return e.Encoding(), e.p, nil
	case e.t == nil:
		return Intset, e.ints, nil
	case e.t != e.was:
		return Hashtable, nil, e.t
	}
	return Hashtable, nil, nil
}

// Scratch is the memory given to EditSet, perhaps grown, for the next edit.
func (e *SetEdit) Scratch() []byte {
	switch {
	case e.p != nil:
		return e.p
	case e.ints != nil:
		return e.ints
	}
	return e.scratch
}

// FitSet makes a compact set that came from outside into an Object if it is beyond the limits.
// ok is false when a member occurs twice. REQUIRES: CheckPack, CheckListpackEx or CheckIntset.
func FitSet(enc Encoding, payload []byte, l Limits) (o Object, ok bool) {
	s := SetOf(enc, payload, nil)
	if enc == Intset && s.Len() <= l.SetIntset {
		return nil, true // sorted: no member is there twice
	}
	fits := enc != Intset && s.Len() <= l.SetEntries
	if fits && s.p.Within(l.SetValue) {
		return nil, packDistinct(payload, s.Len(), s.stride())
	}
	t := newTable(Set)
	s.EachTimed(func(m []byte, at int64) bool {
		fits = fits && len(m) <= l.SetValue
		t.putMember(m, at)
		return true
	})
	switch {
	case t.n != s.Len():
		return nil, false
	case fits:
		return nil, true
	}
	return t, true
}

// Sample chooses count of n things that pass by one after the other: Take says whether the
// next is chosen. Every subset of count has the same chance.
type Sample struct {
	left, want uint64
	random     rand.PCG
}

// NewSample chooses count of n. REQUIRES: count <= n. rnd gives 64 random bits.
func NewSample(n, count int, rnd func() uint64) Sample {
	s := Sample{left: uint64(n), want: uint64(count)}
	s.random.Seed(rnd(), rnd())
	return s
}

// Take reports whether the next thing is chosen.
func (s *Sample) Take() bool {
	draw, _ := bits.Mul64(s.random.Uint64(), s.left)
	take := draw < s.want
	if take {
		s.want--
	}
	s.left--
	return take
}

// Done reports whether all are chosen.
func (s *Sample) Done() bool { return s.want == 0 }

// Names is a set of byte strings for temporary use.
type Names struct {
	t *table
	// Until t is needed, the strings are text[ends[i]:ends[i+1]] for i < few.
	text [240]byte
	ends [12]uint8
	few  int
}

// Add adds s and reports whether it is new.
func (n *Names) Add(s []byte) bool {
	if n.t == nil {
		for i := range n.few {
			if string(n.text[n.ends[i]:n.ends[i+1]]) == string(s) {
				return false
			}
		}
		if used := int(n.ends[n.few]); n.few+1 < len(n.ends) && len(s) <= len(n.text)-used {
			n.few++
			n.ends[n.few] = uint8(used + copy(n.text[used:], s))
			return true
		}
		n.t = newTable(Set)
		for i := range n.few {
			n.t.set(bytes.Clone(n.text[n.ends[i]:n.ends[i+1]]), nil) // the copy keeps n off the heap
		}
	}
	return n.t.set(s, nil)
}
