package value

import (
	"cmp"
	"math"

	"github.com/sextantdb/sextant/store/value/internal/listpack"
)

// A hash is fields with values, and with times at which fields expire where that was asked for.
// While it is small (Limits) it is one listpack, else a PackedTable or an Object of encoding Hashtable.
//
// A listpack of encoding Listpack has fields and values in turn, in the order in which the fields
// came. In one of encoding ListpackEx the time follows the value, 0 standing for never: a hash
// becomes that with the first field that gets a time, and stays it. There the fields are in the
// order of their times, those without one last, so that the first tells when something expires.
// It is Redis' form, byte for byte.
//
// A field lives up to and including the last millisecond of its time, as a key does. What has
// expired is still there, and counts, until it is removed (HashEdit.RemoveDue), but a view of a
// time does not show it.

// Never is a time that does not come.
const Never = math.MaxInt64

// HashView is a hash for reading. It aliases what it was made of.
type HashView struct {
	p     listpack.Pack
	t     *table
	timed bool  // p has the layout of ListpackEx
	bare  bool  // and no values, because it is a set's; see set_expiry.go
	now   int64 // fields whose time was before are not shown
}

// HashOf is the hash of an entry as of a time: o if it is not nil, else the payload, which has the
// encoding. At time 0 all fields are shown. The zero HashView is empty.
func HashOf(enc Encoding, payload []byte, o Object, now int64) HashView {
	if o != nil {
		return HashView{t: o.(*table), now: now}
	}
	return HashView{p: payload, timed: enc.HasFieldTimes(), now: now}
}

// stride is how many elements of the listpack a field takes.
func (h *HashView) stride() int {
	if h.timed && !h.bare {
		return 3
	}
	return 2
}

// timePlace is the position of the time of the field at i in a ListpackEx.
func (h *HashView) timePlace(i int) int {
	if h.bare {
		return h.p.Next(i)
	}
	return h.p.Next(h.p.Next(i))
}

// gone reports whether a field with that time is not shown.
func (h *HashView) gone(at int64) bool { return at != 0 && at < h.now }

// Len is the number of fields.
func (h HashView) Len() int { return h.count() }

// The unexported methods take a pointer, because a HashView is too large for registers and each call would copy it.

func (h *HashView) count() int {
	n := 0
	switch {
	case h.t != nil:
		n = h.t.n
	case h.p != nil:
		n = h.p.Len() / h.stride()
	}
	if h.due() {
		if h.t != nil {
			return n - h.t.countDue(h.now)
		}
		n = 0
		h.each(func(_, _ []byte, _ int64) bool { n++; return true })
	}
	return n
}

// NextExpiry is the first time at which a field expires, Never if none has a time.
func (h HashView) NextExpiry() int64 { return h.nextExpiry() }

func (h *HashView) nextExpiry() int64 {
	switch {
	case h.t != nil && h.t.firstTime() != 0:
		return h.t.firstTime()
	case h.t == nil && h.timed && h.p.First() != h.p.End():
		if at := h.timeAt(h.p.First()); at != 0 {
			return at
		}
	}
	return Never
}

// FirstExpiry is the same as NextExpiry.
func (h HashView) FirstExpiry() int64 { return h.NextExpiry() }

// Due reports whether there may be fields that are not shown.
func (h HashView) Due() bool { return h.due() }

func (h *HashView) due() bool { return (h.timed || h.t != nil) && h.now != 0 && h.nextExpiry() < h.now }

// Compact reports whether the hash is one byte string: walking through it all is nothing then.
func (h HashView) Compact() bool { return h.t == nil }

// HashPlace is the result of Lookup. It holds for an edit of the hash too, until the hash changes.
type HashPlace struct {
	Value []byte
	Found bool
	at    int // of the field in a listpack, even if it has expired, or -1
}

// Lookup is Get for a following SetAt, which need not search a listpack again.
func (h HashView) Lookup(field, scratch []byte) (p HashPlace) {
	if h.t != nil {
		if v, at, ok := h.t.get(field); !h.gone(at) {
			p.Value, p.Found = v, ok
		}
		return p
	}
	if p.at = h.findAny(field); p.at >= 0 && !h.gone(h.timeAt(p.at)) {
		p.Value, p.Found = h.p.Get(h.p.Next(p.at)).Bytes(scratch), true
	}
	return p
}

// Get is the value of a field, in scratch (20 bytes) if it is kept as a number, and whether
// there is such a field.
func (h HashView) Get(field, scratch []byte) ([]byte, bool) {
	p := h.Lookup(field, scratch)
	return p.Value, p.Found
}

// Has reports whether there is such a field.
func (h HashView) Has(field []byte) bool {
	_, ok := h.ExpiresAt(field)
	return ok
}

// ExpiresAt is the time at which a field expires, 0 for never, and whether there is such a field.
func (h HashView) ExpiresAt(field []byte) (at int64, ok bool) {
	if h.t != nil {
		_, at, ok = h.t.get(field)
		return at, ok && !h.gone(at)
	}
	i := h.findAny(field)
	if i < 0 {
		return 0, false
	}
	if at = h.timeAt(i); h.gone(at) {
		return 0, false
	}
	return at, true
}

// HashCursor is the place where a search of a compact hash continues. The zero value is the start. Any other is valid, also for an
// edit of the hash, until the hash changes.
type HashCursor struct{ at int }

// ExpiresAtFrom is ExpiresAt for a series of fields. It needs one pass over a compact hash if they come in its order.
func (h *HashView) ExpiresAtFrom(c *HashCursor, field []byte) (at int64, ok bool) {
	if h.t != nil {
		return h.ExpiresAt(field)
	}
	i := -1
	if c.at != 0 && c.at != h.p.End() {
		i = h.p.Find(c.at, field, h.stride()-1)
	}
	if i < 0 {
		if i, c.at = h.findAny(field), 0; i < 0 {
			return 0, false
		}
	}
	if c.at = h.p.Next(h.p.Next(i)); h.timed {
		at, c.at = h.p.Get(c.at).Int, h.p.Next(c.at)
	}
	if h.gone(at) {
		return 0, false
	}
	return at, true
}

// ValueLen is the length of a field's value, 0 without the field.
func (h HashView) ValueLen(field []byte) int {
	if h.t != nil {
		v, at, _ := h.t.get(field)
		if h.gone(at) {
			return 0
		}
		return len(v)
	}
	if at := h.find(field); at >= 0 {
		return h.p.Get(h.p.Next(at)).Len()
	}
	return 0
}

// find is where a field that is shown stands in the listpack, or -1.
func (h *HashView) find(field []byte) int {
	i := h.findAny(field)
	if i >= 0 && h.timed && h.gone(h.timeAt(i)) {
		return -1
	}
	return i
}

func (h *HashView) findAny(field []byte) int {
	if h.p == nil {
		return -1
	}
	return h.p.Find(h.p.First(), field, h.stride()-1)
}

// timeAt is the time of the field at a place of the listpack.
func (h *HashView) timeAt(i int) int64 {
	if !h.timed {
		return 0
	}
	return h.p.Get(h.timePlace(i)).Int
}

// Each visits all fields until fn returns false. The bytes are valid during the call.
func (h HashView) Each(fn func(field, val []byte) bool) {
	switch {
	case h.t != nil && h.t.firstTime() == 0:
		h.t.each(fn)
	case h.timed || h.t != nil:
		h.each(func(field, val []byte, _ int64) bool { return fn(field, val) })
	case h.p != nil:
		var d1, d2 []byte // room for numbers, once there are some
		for p, at := h.p, h.p.First(); at != p.End(); {
			field, middle := p.Short(at)
			if middle == 0 {
				field, d1 = textOf(p.Get(at), d1)
				middle = p.Next(at)
			}
			val, next := p.Short(middle)
			if next == 0 {
				val, d2 = textOf(p.Get(middle), d2)
				next = p.Next(middle)
			}
			if at = next; !fn(field, val) {
				return
			}
		}
	}
}

// EachTimed is Each with the times at which fields expire, 0 for never.
func (h HashView) EachTimed(fn func(field, val []byte, at int64) bool) { h.each(fn) }

func (h HashView) each(fn func(field, val []byte, at int64) bool) {
	if h.t != nil {
		h.t.eachTimed(func(field, val []byte, at int64) bool { return h.gone(at) || fn(field, val, at) })
		return
	}
	if h.p == nil {
		return
	}
	var d1, d2, field, val []byte
	for i, end := h.p.First(), h.p.End(); i != end; {
		next := h.p.Next(i)
		if at := h.timeAt(i); !h.gone(at) {
			field, d1 = textOf(h.p.Get(i), d1)
			if !h.bare {
				val, d2 = textOf(h.p.Get(next), d2)
			}
			if !fn(field, val, at) {
				return
			}
		}
		if i = h.p.Next(next); h.timed && !h.bare {
			i = h.p.Next(i)
		}
	}
}

// Random visits one field, each with the same chance. rnd gives 64 random bits. REQUIRES: Len() > 0.
func (h HashView) Random(rnd func() uint64, fn func(field, val []byte)) {
	switch {
	case h.Due():
		// Counting takes time in proportion to the hash, so it is for one where nearly every field has expired.
		for tries := 0; h.t != nil && tries < h.t.n/8; tries++ {
			if field, val := h.t.random(rnd); h.Has(field) {
				fn(field, val)
				return
			}
		}
		i := int(rnd() % uint64(h.Len()))
		h.each(func(field, val []byte, _ int64) bool {
			if i--; i < 0 {
				fn(field, val)
			}
			return i >= 0
		})
	case h.t != nil:
		fn(h.t.random(rnd))
	default:
		var d1, d2 [20]byte
		at := h.p.Seek(h.stride() * int(rnd()%uint64(h.Len())))
		fn(h.p.Get(at).Bytes(d1[:]), h.p.Get(h.p.Next(at)).Bytes(d2[:]))
	}
}

// Scan visits about count fields from a cursor on and returns the next cursor, 0 at the end: a
// compact hash at once. Every field that is there from the first call to the last is visited.
// A cursor goes on meaning the same when the hash grows out of its compact form.
func (h HashView) Scan(cursor uint64, count int, fn func(field, val []byte)) uint64 {
	if h.t != nil {
		return h.t.scan(cursor, count, func(field, val []byte, at int64) {
			if !h.gone(at) {
				fn(field, val)
			}
		})
	}
	h.Each(func(f, v []byte) bool { fn(f, v); return true })
	return 0
}

// HashEdit is a hash being changed, or made. What it has become is told by Result.
type HashEdit struct {
	HashView
	limits *Limits // not changed
	was    *table  // the Object it began as

	packedTable bool // p is a PackedTable or PackedTableEx
}

// EditHash begins an edit of the hash HashOf would return; of a new one when payload and o are
// nil. A payload is copied into scratch, an Object is changed in place.
func EditHash(enc Encoding, payload []byte, o Object, now int64, scratch []byte, l *Limits) HashEdit {
	e := HashEdit{HashView: HashOf(enc, payload, o, now), limits: l}
	switch {
	case e.t != nil:
		e.was = e.t
	case payload != nil:
		e.p, e.packedTable = append(scratch[:0], payload...), enc.Reported() == Hashtable
	default:
		e.p, e.timed = listpack.New(scratch), false
	}
	return e
}

// NewHash begins a new hash.
func NewHash(scratch []byte, l *Limits) HashEdit {
	return EditHash(Listpack, nil, nil, 0, scratch, l)
}

// Expect says that n fields are about to be set: more than a compact hash may have make it a
// table at once, as Redis does, even if some turn out to be the same.
func (e *HashEdit) Expect(n int) {
	if e.t == nil && n > e.limits.HashEntries {
		e.convert()
	}
}

// Set sets a field, which never expires then, and reports whether it is new. The bytes must not
// be of the hash itself.
func (e *HashEdit) Set(field, val []byte) bool {
	isNew := e.SetKeeping(field, val)
	if e.nextExpiry() != Never {
		if at, _ := e.ExpiresAt(field); at != 0 {
			e.SetExpiry(field, 0)
		}
	}
	return isNew
}

// SetKeeping is Set for a field that goes on expiring when it would have.
func (e *HashEdit) SetKeeping(field, val []byte) bool {
	var p HashPlace
	if e.t == nil {
		p.at = e.findAny(field)
	}
	return e.SetAt(p, field, val)
}

// SetAt is SetKeeping for the result of Lookup(field).
func (e *HashEdit) SetAt(p HashPlace, field, val []byte) bool {
	wasPackedTable := e.packedTable
	if e.t == nil {
		e.packedTable = e.packedTable || max(len(field), len(val)) > e.limits.HashValue
		if size := len(field) + len(val); len(e.p)+size > packMax || e.packedTable && !e.limits.fitsPackedTable(1, size) {
			e.convert()
		}
	}
	if e.t != nil {
		if e.t.firstTime() != 0 {
			if _, at, ok := e.t.get(field); ok && e.gone(at) {
				e.t.remove(field)
			}
		}
		return e.t.set(field, val)
	}
	if at := p.at; at >= 0 {
		if !e.gone(e.timeAt(at)) {
			// A result of Flatten may have more fields than the limits allow. It need not be converted until it gains one.
			if e.p = e.p.Replace(e.p.Next(at), val); (!wasPackedTable || len(e.p) > packedTableBytes) && e.overfullPackedTable() {
				e.convert()
			}
			return false
		}
		e.p = e.p.Delete(at, e.stride())
	}
	e.p = e.p.Append(field)
	e.p = e.p.Append(val)
	if e.timed {
		e.p = e.p.AppendInt(0)
	}
	if e.p.Len()/e.stride() > e.limits.HashEntries || e.overfullPackedTable() {
		e.convert()
	}
	return true
}

func (e *HashEdit) overfullPackedTable() bool {
	return e.packedTable && !e.limits.fitsPackedTable(e.p.Len()/e.stride(), len(e.p))
}

// SetExpiring is Set followed by SetExpiry.
func (e *HashEdit) SetExpiring(field, val []byte, at int64) {
	if e.t != nil {
		e.SetKeeping(field, val)
		e.t.setTime(field, at)
		return
	}
	if at != 0 && e.timed && !e.packedTable && max(len(field), len(val)) <= e.limits.HashValue && len(e.p)+len(val) <= packMax {
		switch i := e.findAny(field); {
		case i >= 0 && !e.gone(e.timeAt(i)): // the field moves once instead of twice
			e.p = e.p.Delete(i, 3)
			e.insert(field, val, at)
			return
		case i < 0 && e.p.Len()/3 < e.limits.HashEntries && len(e.p)+len(field)+len(val) <= packMax:
			e.insert(field, val, at)
			return
		}
	}
	e.Set(field, val)
	e.SetExpiry(field, at)
}

// SetExpiry sets the time at which a field expires, 0 for never. REQUIRES: Has(field).
func (e *HashEdit) SetExpiry(field []byte, at int64) {
	if e.t != nil {
		e.t.setTime(field, at)
		return
	}
	if !e.timed {
		if at == 0 {
			return
		}
		e.addTimes()
	}
	e.retime(e.findAny(field), at)
}

// retime sets the time of the field at position i of a ListpackEx.
func (e *HashEdit) retime(i int, at int64) {
	ti := e.timePlace(i)
	if e.p.Get(ti).Int == at {
		return
	}
	// The field moves to its place in the order of times.
	moved := e.p.Move(i, e.p.Next(ti), e.placeOf(at))
	e.p = e.p.ReplaceInt(moved+ti-i, at)
}

// insert puts a field, with its value and time, into a ListpackEx.
func (e *HashEdit) insert(field, val []byte, at int64) {
	i := e.placeOf(at)
	e.p = e.p.InsertInt(i, at)
	if !e.bare {
		e.p = e.p.Insert(i, val)
	}
	e.p = e.p.Insert(i, field)
}

// placeOf is the position in a ListpackEx after all fields that expire no later than at.
func (e *HashEdit) placeOf(at int64) int {
	first, end := e.p.First(), e.p.End()
	if at == 0 || first == end {
		return end
	}
	// A new time is usually the latest, so the search starts at the end, unless fields without a time are there.
	if e.p.Get(e.p.Prev(end)).Int != 0 {
		i := end
		for i != first && e.p.Get(e.p.Prev(i)).Int > at {
			for range e.stride() {
				i = e.p.Prev(i)
			}
		}
		return i
	}
	for i := first; ; {
		time := e.timePlace(i)
		if has := e.p.Get(time).Int; has == 0 || has > at {
			return i
		}
		i = e.p.Next(time)
	}
}

// addTimes makes a Listpack a ListpackEx.
func (e *HashEdit) addTimes() {
	p := listpack.New(make([]byte, 0, len(e.p)+2*e.p.Len()+16))
	e.Each(func(field, val []byte) bool {
		p = p.Append(field)
		p = p.Append(val)
		p = p.AppendInt(0)
		return true
	})
	e.p, e.timed = p, true
}

// Delete removes a field and reports whether it was there.
func (e *HashEdit) Delete(field []byte) bool {
	if e.t != nil {
		_, at, _ := e.t.get(field)
		return e.t.remove(field) && !e.gone(at)
	}
	at := e.find(field)
	if at >= 0 {
		e.p = e.p.Delete(at, e.stride())
	}
	return at >= 0
}

// RemoveDue removes fields whose time was before now, at most limit of them, and gives them to
// fn. more: some are left.
func (e *HashEdit) RemoveDue(now int64, limit int, fn func(field []byte)) (n int, more bool) {
	if e.t != nil {
		return e.t.removeDue(now, limit, fn)
	}
	if !e.timed {
		return 0, false
	}
	var digits [20]byte
	for i := e.p.First(); i != e.p.End(); n++ {
		ti := e.timePlace(i)
		due := expired(e.p.Get(ti).Int, now)
		if !due || n == limit {
			more = due
			break
		}
		fn(e.p.Get(i).Bytes(digits[:]))
		i = e.p.Next(ti)
	}
	e.p = e.p.Delete(e.p.First(), n*e.stride())
	return n, more
}

func (e *HashEdit) convert() {
	t := newTable(Hash)
	view := e.HashView
	view.now = 0
	view.each(func(f, v []byte, at int64) bool {
		if t.set(f, v); at != 0 {
			t.setTime(f, at)
		}
		return true
	})
	e.t = t
}

// Result is what the hash is now: an Object that must be stored (nil when the Object that was
// there has been changed in place), or a payload with its encoding.
func (e *HashEdit) Result() (enc Encoding, payload []byte, o Object) {
	switch {
	case e.t == nil && e.packedTable && e.timed:
		return PackedTableEx, e.p, nil
	case e.t == nil && e.packedTable:
		return PackedTable, e.p, nil
	case e.t == nil && e.timed:
		return ListpackEx, e.p, nil
	case e.t == nil:
		return Listpack, e.p, nil
	case e.t != e.was:
		return Hashtable, nil, e.t
	}
	return Hashtable, nil, nil
}

// Scratch is the memory given to EditHash, perhaps grown, for the next edit.
func (e *HashEdit) Scratch() []byte { return e.p }

// NextFieldExpiry is HashView.NextExpiry of any value: Never for what is neither a hash nor a set.
func NextFieldExpiry(typ Type, enc Encoding, payload []byte, o Object) int64 {
	if !typ.HasExpiringElements() || o == nil && !enc.HasFieldTimes() {
		return Never
	}
	if o != nil {
		return cmp.Or(o.(*table).firstTime(), Never)
	}
	p := listpack.Pack(payload)
	if p.First() == p.End() {
		return Never
	}
	at := p.Next(p.First())
	if typ == Hash {
		at = p.Next(at)
	}
	return cmp.Or(p.Get(at).Int, Never)
}

// CheckListpackEx reports whether a listpack from outside is a hash or set with times: fields, values (in a hash)
// and times in turn, in the order of times. Fields may occur twice; see FitHash and FitSet.
func CheckListpackEx(typ Type, payload []byte) bool {
	h := elementsOf(typ, ListpackEx, payload, nil)
	n, ok := CheckPack(payload)
	if !ok || n == 0 || n%h.stride() != 0 {
		return false
	}
	last := int64(1)
	for i, end := h.p.First(), h.p.End(); i != end; {
		ti := h.timePlace(i)
		v := h.p.Get(ti)
		switch {
		case !v.IsInt() || v.Int < 0:
			return false
		case v.Int == 0:
			last = Never
		case v.Int < last:
			return false
		default:
			last = v.Int
		}
		i = h.p.Next(ti)
	}
	return true
}

// FitHash makes a compact hash that came from outside into an Object if it is beyond the
// limits. ok is false when a field occurs twice. REQUIRES: CheckPack and an even number of
// elements, or CheckListpackEx.
func FitHash(enc Encoding, payload []byte, l Limits) (o Object, ok bool) {
	h := HashOf(enc, payload, nil, 0)
	fits := h.Len() <= l.HashEntries
	if enc == Listpack && fits && h.p.Within(l.HashValue) {
		return nil, packDistinct(payload, h.Len(), 2)
	}
	t := newTable(Hash)
	h.each(func(f, v []byte, at int64) bool {
		fits = fits && len(f) <= l.HashValue && len(v) <= l.HashValue
		if t.set(f, v); at != 0 {
			t.setTime(f, at)
		}
		return true
	})
	switch {
	case t.n != h.Len():
		return nil, false
	case fits:
		return nil, true
	}
	return t, true
}
