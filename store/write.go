package store

import (
	"encoding/binary"
	"strconv"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/value"
)

// Every write goes through the same three points: changing (before the first change of an
// existing entry: its image goes to a running snapshot), one of place's and table's
// mutators, and changed (after: dirty count, WATCH, notes).

// changing must be called before the entry at p is changed. It may be called again.
func (t *Txn) changing(p *place) {
	if t.s.snap != nil && entryFlags(p.b)&flagMark != t.s.mark {
		t.preImage(p, false)
	}
}

// changed tells who must know that key, which is p's, has changed.
func (t *Txn) changed(p *place, key []byte) {
	t.dirty++
	*t.s.versionOf(p.slot)++
	t.trackChange(p)
	t.mutated = true
	if t.s.evictionNow().policy.lrm() {
		t.stampModified(p, key)
	}
	if p.st.watches.Len() != 0 {
		p.st.touchWatched(t.dbOf(p.space), key)
	}
	if t.touch {
		t.noteTouched(t.dbOf(p.space), key, false)
	}
}

// put makes room for a value of the given shape at key and returns its inline payload, to
// be filled by the caller, who then calls changed. sh.expire may be KeepTTL. p says where
// the entry is then; existed whether there was one.
func (t *Txn) put(p *place, key []byte, sh *shape) (payload []byte, existed bool) {
	found := t.locate(p, key)
	st := p.st
	if !found && t.view == ViewReplica {
		// A writable replica replaces the expired key it hides.
		if t.s.refind(p, key); p.b != nil {
			t.discard(p)
			t.s.refind(p, key)
		}
	}
	if !found {
		if sh.expire == KeepTTL {
			sh.expire = NoExpire
		}
		ref := st.entries.Alloc(sh.size(len(key)))
		b := st.entries.At(ref)
		payload = sh.write(b, key, t.newClock(p), t.s.mark)
		t.s.insert(p, ref, sh.expire)
		return payload, false
	}
	if t.s.snap != nil && entryFlags(p.b)&flagMark != t.s.mark {
		t.preImage(p, true)
	}
	old := entryExpire(p.b)
	if sh.expire == KeepTTL {
		sh.expire = old
	}
	t.retyped, p.wasCompressed = entryType(p.b) != sh.typ, entryFlags(p.b)&flagCompressed != 0
	if !t.retyped {
		sh.flags |= entryFlags(p.b) & flagRecent
	}
	sh.blessing = get16(p.b, 6) & blessedBit
	st.freeValue(p.b)
	oldSize, newSize := entrySize(p.b), sh.size(len(key))
	clock := t.rewrittenClock(entryClock(p.b))
	if st.entries.Resize(p.ref, oldSize, newSize) {
		payload = sh.write(p.b, key, clock, t.s.mark)
	} else {
		ref := st.entries.Alloc(newSize)
		payload = sh.write(st.entries.At(ref), key, clock, t.s.mark)
		p.move(ref, oldSize)
	}
	if old != sh.expire {
		p.noteExpire(old, sh.expire)
	}
	return payload, true
}

// Retyped reports whether the last write that replaced a value changed the type of its key.
func (t *Txn) Retyped() bool { return t.retyped }

// move puts the block ref, a rewritten copy, in the place of the entry at p, whose block
// used size bytes, and frees that.
func (p *place) move(ref arena.Ref, size int) {
	if entryFlags(p.b)&flagCutExpiry != 0 {
		p.st.moveCutExpiry(p.b, p.st.entries.At(ref))
	}
	p.st.entries.Free(p.ref, size)
	w := p.seg.all()
	w[p.i] = w[p.i]&^refMask | uint64(ref)
	p.ref, p.b = ref, p.st.entries.At(ref)
}

// freeValue frees what b owns besides itself, and returns the object that b had. b's payload is meaningless afterwards.
func (st *stripe) freeValue(b block) value.Object {
	f := entryFlags(b)
	if f&(flagObject|flagOutline|flagCompressed) == 0 {
		return nil
	}
	off, _ := inlineAt(b)
	if f&flagObject != 0 {
		return st.dropObject(get32(b, off))
	}
	if f&flagCompressed != 0 {
		st.codec.Release(st.compressedData(b))
	}
	if f&flagOutline != 0 {
		st.values.free(get64(b, off))
	}
	return nil
}

// discard removes the entry at p and everything it owns. A snapshot gets a clone of an object, because the command may store
// the object again.
func (t *Txn) discard(p *place) {
	if entryFlags(p.b)&flagObject != 0 && t.s.unsavedEntry(p.b) {
		t.preImage(p, true)
	}
	t.discardUnseen(p)
}

// discardUnseen is discard for an entry that no command has got.
func (t *Txn) discardUnseen(p *place) {
	st, b, ref := p.st, p.b, p.ref
	if sn := t.s.snap; sn.needs(b, p.space) {
		t.s.remove(p, entryExpire(b))
		sn.retire(st, ref, p.space)
		p.b = nil
		return
	}
	size := entrySize(b)
	st.freeValue(b)
	t.s.remove(p, entryExpire(b))
	st.entries.Free(ref, size)
	p.b = nil
}

// putBytes stores a payload, inline or beside the entry. flag is flagCompressed or 0.
func (t *Txn) putBytes(p *place, key []byte, typ value.Type, enc value.Encoding, flag uint8, val []byte, at int64) bool {
	sh := shape{typ: typ, enc: enc, flags: flag, expire: at, inline: len(val)}
	if len(val) <= inlineMax {
		payload, existed := t.put(p, key, &sh)
		copy(payload, val)
		if enc.HasFieldTimes() {
			t.s.noteFields(p)
		}
		return existed
	}
	sh.flags, sh.inline = flag|flagOutline, 16
	payload, existed := t.put(p, key, &sh)
	r := p.st.values.alloc(len(val))
	copy(p.st.values.bytes(r), val)
	binary.LittleEndian.PutUint64(payload, r)
	binary.LittleEndian.PutUint64(payload[8:], uint64(len(val)))
	if enc.HasFieldTimes() {
		t.s.noteFields(p)
	}
	return existed
}

// SetString makes val the value of key as SET does: encoding Int, Embstr or Raw. at is an
// expiry time in ms, NoExpire or KeepTTL. A previous value of any type is replaced. It
// reports whether key existed. val must not alias the value of key itself.
func (t *Txn) SetString(key, val []byte, at int64) bool {
	enc, n := value.StringEncoding(val)
	if enc == value.Int {
		return t.SetInt(key, n, at)
	}
	if t.s.codec.Enabled() {
		if existed, stored := t.storeString(key, enc, val, at); stored {
			return existed
		}
	}
	return t.SetPayload(key, value.String, enc, val, at)
}

// SetInt is SetString for a number.
func (t *Txn) SetInt(key []byte, n int64, at int64) bool {
	var p place
	sh := shape{typ: value.String, enc: value.Int, expire: at, inline: 8}
	payload, existed := t.put(&p, key, &sh)
	binary.LittleEndian.PutUint64(payload, uint64(n))
	t.changed(&p, key)
	return existed
}

// EditInt puts n in the place of the number that Lookup found under key, without looking again. REQUIRES: e.Int has one, and
// nothing was changed since.
func (t *Txn) EditInt(e Entry, key []byte, n int64) {
	p := t.placeOf(e, key)
	t.changing(&p)
	off, _ := inlineAt(p.b)
	put64(p.b, off, uint64(n))
	setEntryClock(p.b, t.rewrittenClock(entryClock(p.b)))
	t.changed(&p, key)
}

// SetPayload makes key hold a payload of the given type and encoding (as Entry.Payload
// returns it): text that must not become an integer, or a compact collection.
func (t *Txn) SetPayload(key []byte, typ value.Type, enc value.Encoding, payload []byte, at int64) bool {
	short := typ != value.String && t.s.codec.Enabled() && t.s.memoryShort(t)
	if short && !t.compressorOf(key).keepsPlain(key, len(payload)) {
		if existed, stored := t.storeCompressed(key, &value.Value{Type: typ, Encoding: enc, Payload: payload}, at); stored {
			return existed
		}
	}
	var p place
	existed := t.putBytes(&p, key, typ, enc, 0, payload, at)
	if !short && (typ != value.String || p.wasCompressed && t.s.codec.Enabled()) { // a string is new, but a collection may be edited
		t.noteWrite(&p)
	}
	t.changed(&p, key)
	return existed
}

// SetObject makes key hold o. The store owns o from then on; see Options.PoolObjects.
func (t *Txn) SetObject(key []byte, o value.Object, at int64) bool {
	var p place
	existed := t.putObject(&p, key, o, at)
	t.changed(&p, key)
	return existed
}

// SetValue makes key hold v and reports whether the key existed. It copies a payload and takes ownership of an Object.
// A string of text gets the encoding that SET would give it.
func (t *Txn) SetValue(key []byte, v *value.Value, at int64) bool {
	if v.Type != value.String && t.s.codec.Enabled() && !t.Exists(key) { // loads take this path, and their plain data might not fit
		if existed, stored := t.storeCompressed(key, v, at); stored {
			return existed
		}
	}
	switch {
	case v.Object != nil:
		return t.SetObject(key, v.Object, at)
	case v.Type == value.String && v.Encoding != value.Int:
		return t.SetString(key, v.Payload, at)
	}
	return t.SetPayload(key, v.Type, v.Encoding, v.Payload, at)
}

func (t *Txn) putObject(p *place, key []byte, o value.Object, at int64) bool {
	sh := shape{typ: o.Type(), enc: o.Encoding(), flags: flagObject, expire: at, inline: 4}
	payload, existed := t.put(p, key, &sh)
	nameSeries(o, key)
	binary.LittleEndian.PutUint32(payload, p.st.putObject(o))
	t.s.noteFields(p)
	t.noteWrite(p)
	return existed
}

// Edit returns the Object of key for changing it, after everything that must happen before
// a change (snapshot pre-image, WATCH, dirty). The memory count is settled at End. The
// caller deletes the key when the object has become empty. false: absent or no Object.
func (t *Txn) Edit(key []byte) (value.Object, bool) {
	var p place
	if !t.locate(&p, key) || entryFlags(p.b)&flagObject == 0 {
		return nil, false
	}
	o := t.amend(&p)
	t.changed(&p, key)
	return o, true
}

// EditEntry is Edit of the Object that Lookup found under key, without looking again. REQUIRES: e holds an Object, and
// nothing was changed since.
func (t *Txn) EditEntry(e Entry, key []byte) value.Object {
	o := t.AmendEntry(e, key)
	t.AmendedEntry(e, key)
	return o
}

// AmendEntry is EditEntry as Amend is Edit. AmendedEntry says that it was a real change. REQUIRES: as EditEntry.
func (t *Txn) AmendEntry(e Entry, key []byte) value.Object {
	p := t.placeOf(e, key)
	return t.amend(&p)
}

// placeOf is as much of the place of e, which Lookup found under key, as changing and changed need.
func (t *Txn) placeOf(e Entry, key []byte) place {
	spot := t.spotOf(key)
	p := place{st: e.st, b: e.b, space: t.space, slot: spot.Slot, hash: spot.Hash}
	if invariants {
		if t.s.findKey(&p, t.space, key); p.b != e.b {
			panic("store: an entry is to be edited that has changed")
		}
	}
	return p
}

// AmendedEntry: see AmendEntry.
func (t *Txn) AmendedEntry(e Entry, key []byte) {
	spot := t.spotOf(key)
	t.changed(&place{st: e.st, space: t.space, slot: spot.Slot, hash: spot.Hash}, key)
}

// Amend is Edit for a change that may turn out to be none, or one that WATCH and Dirty should not
// hear of (when a consumer of a stream was last seen). Amended says that it was a real one.
func (t *Txn) Amend(key []byte) (value.Object, bool) {
	var p place
	if !t.locate(&p, key) || entryFlags(p.b)&flagObject == 0 {
		return nil, false
	}
	return t.amend(&p), true
}

func (t *Txn) amend(p *place) value.Object {
	t.mutated = true
	t.trackChange(p) // the bookkeeping of a consumer group is journaled without a call of changed
	t.changing(p)
	t.noteWrite(p)
	off, _ := inlineAt(p.b)
	h := get32(p.b, off)
	if e := (edit{p.st, h}); len(t.edits) == 0 || t.edits[len(t.edits)-1] != e {
		t.edits = append(t.edits, e)
	}
	return p.st.objects[h]
}

// Amended notes a change of key that was made by Amend, and that gives nothing to those who wait for key: entries of a
// stream were taken away, or given to another consumer. REQUIRES: key exists.
func (t *Txn) Amended(key []byte) {
	var p place
	if t.locate(&p, key) {
		t.changed(&p, key)
		if t.touch {
			t.touched[len(t.touched)-1].aside = true
		}
	}
}

// Append appends val to the string at key, which is created if absent, and returns the
// new length. Encodings follow Redis: a new key as SET, an existing one becomes Raw.
// REQUIRES: key is absent or a string.
func (t *Txn) Append(key, val []byte) int {
	var p place
	if !t.locate(&p, key) {
		t.SetString(key, val, NoExpire)
		return len(val)
	}
	t.changing(&p)
	n := Entry{p.b, t, p.st}.StrLen()
	copy(t.stretch(&p, n+len(val))[n:], val)
	t.changed(&p, key)
	return n + len(val)
}

// SetRange writes val over the string at key from offset, zero-filling a gap, and returns
// the new length. An absent key is created as Raw. REQUIRES: absent or a string; val not empty.
func (t *Txn) SetRange(key []byte, offset int, val []byte) int {
	text, n := t.editString(key, offset+len(val))
	if n < offset {
		clear(text[n:offset])
	}
	copy(text[offset:], val)
	return len(text)
}

// EditString makes the string at key, which is created if absent, a Raw one of at least n
// bytes and returns it for writing in place; new bytes are zero. It is changed from here on,
// whatever the caller writes. REQUIRES: absent or a string; n > 0.
func (t *Txn) EditString(key []byte, n int) []byte {
	text, old := t.editString(key, n)
	clear(text[old:])
	return text
}

// ReplaceString makes key hold a string of n bytes without an expiry, and returns them. Their content is arbitrary, so the caller
// must write them all before End.
func (t *Txn) ReplaceString(key []byte, n int) (text []byte, existed bool) {
	var p place
	existed = t.putBytes(&p, key, value.String, value.Raw, 0, nil, NoExpire)
	t.changed(&p, key)
	text = t.stretch(&p, n)
	t.changed(&p, key)
	return text, existed
}

// editString is EditString with arbitrary content behind the old bytes.
func (t *Txn) editString(key []byte, n int) (text []byte, old int) {
	var p place
	if t.locate(&p, key) {
		t.changing(&p)
		old = Entry{p.b, t, p.st}.StrLen()
	} else {
		t.putBytes(&p, key, value.String, value.Raw, 0, nil, NoExpire)
	}
	text = t.stretch(&p, max(n, old))
	t.changed(&p, key)
	return text, old
}

// stretch makes the string at p a Raw one of n bytes, not fewer than it has, and returns
// them for writing. What is new has arbitrary content. Blocks that move get room to grow.
func (t *Txn) stretch(p *place, n int) []byte {
	if t.s.codec.Active() || entryFlags(p.b)&flagCompressed != 0 {
		c := compressor{t, p.st}
		c.expandString(p)
		defer c.noteStringEdit(p)
	} else {
		markEdited(p.b)
	}
	b, st := p.b, p.st
	off, inline := inlineAt(b)
	if entryFlags(b)&flagOutline != 0 {
		r, old := get64(b, off), int(get64(b, off+8))
		r = st.values.unshare(r, old, n)
		put64(b, off, r)
		if n > len(st.values.bytes(r)) {
			st.values.grow(r, old, room(n))
		}
		put64(b, off+8, uint64(n))
		*at8(b, 0) = kindOf(value.String, value.Raw)
		return st.values.bytes(r)[:n:n]
	}
	var digits [20]byte
	text := span(b, off, inline)
	if entryEnc(b) == value.Int {
		text = strconv.AppendInt(digits[:0], int64(get64(b, off)), 10)
	}
	if n <= inlineMax {
		wasInt := entryEnc(b) == value.Int
		to := p.reshape(value.Raw, 0, n, min(n+n/4, inlineMax))
		if wasInt {
			copy(to, text)
		}
		return to
	}
	spare := n // a string that did not exist need not be one that grows
	if len(text) > 0 {
		spare = room(n)
	}
	r := st.values.alloc(spare)
	to := st.values.bytes(r)[:n:n]
	copy(to, text)
	payload := p.reshape(value.Raw, flagOutline, 16, 16)
	binary.LittleEndian.PutUint64(payload, r)
	binary.LittleEndian.PutUint64(payload[8:], uint64(n))
	return to
}

// room is the capacity for a large string that has just grown to n bytes: as Redis' SDS,
// double, but never more than 1 MiB spare. Where growing means copying, the spare room is at
// least an eighth, so that the total cost of growth stays linear.
func room(n int) int {
	spare := min(n, 1<<20)
	if !arena.Remaps {
		spare = max(spare, n/8)
	}
	return n + spare
}

// reshape gives the entry at p another encoding and an inline payload of n bytes, keeping
// key, expiry and as much of the payload as remains in place if the block does; if the
// entry must move, to a block with room for a payload of roomy bytes.
func (p *place) reshape(enc value.Encoding, flag uint8, n, roomy int) []byte {
	b, st := p.b, p.st
	off, inline := inlineAt(b)
	if !st.entries.Resize(p.ref, off+inline, off+n) {
		ref := st.entries.AllocRoom(off+n, off+roomy)
		to := st.entries.At(ref)
		copy(span(to, 0, off+min(inline, n)), span(b, 0, off+min(inline, n)))
		p.move(ref, off+inline)
		b = p.b
	}
	*at8(b, 0) = *at8(b, 0)&0xf0 | uint8(enc)
	*at8(b, 1) = entryFlags(b)&^(flagObject|flagOutline|flagCompressed) | flag
	put16(b, 6, get16(b, 6)&(editedBit|blessedBit)|uint16(n))
	return span(b, off, n)
}

// Delete removes key and reports whether it existed (an expired key did not).
func (t *Txn) Delete(key []byte) bool {
	var p place
	if !t.locate(&p, key) {
		return false
	}
	t.discard(&p)
	t.changed(&p, key)
	return true
}

// Rename moves src, with its expiry, to dst in the current database, replacing dst. src
// and dst may lie in different slots. false: src is absent.
func (t *Txn) Rename(src, dst []byte) bool {
	var p place
	if !t.locate(&p, src) {
		return false
	}
	if string(src) != string(dst) {
		t.transfer(&p, src, t.db, dst)
	}
	return true
}

// Move moves key, with its expiry, to database dstDB. false: absent here, or present there.
func (t *Txn) Move(key []byte, dstDB int) bool {
	var p place
	if !t.locate(&p, key) {
		return false
	}
	from := t.db
	t.SelectDB(dstDB)
	there := t.Exists(key)
	t.SelectDB(from)
	if there {
		return false
	}
	t.transfer(&p, key, dstDB, key)
	return true
}

// transfer moves the entry at p, found under src in the current database, to dst in
// dstDB. Its large value or object moves along without being copied.
func (t *Txn) transfer(p *place, src []byte, dstDB int, dst []byte) {
	t.changing(p) // an object is cloned for the snapshot: it lives on under dst
	from, b, st := t.db, p.b, p.st
	sh := shape{typ: entryType(b), enc: entryEnc(b), flags: entryFlags(b) & (flagObject | flagOutline | flagCompressed), expire: entryExpire(b)}
	clock := entryClock(b)
	off, inline := inlineAt(b)
	sh.inline = inline
	t.SelectDB(dstDB)
	var q place
	payload, _ := t.put(&q, dst, &sh)
	switch {
	case sh.flags&flagObject != 0:
		h := get32(b, off)
		if st != q.st {
			t.settle()
			o := st.takeObject(h)
			h = q.st.putObject(o)
			if c := &st.compaction; c.requested || c.running { // o may still have blocks on the Go heap
				q.st.compaction.requested = true
			}
		}
		q.st.renameSeries(h, dst)
		binary.LittleEndian.PutUint32(payload, h)
	case sh.flags&flagOutline != 0:
		r, n := get64(b, off), int(get64(b, off+8))
		if st != q.st {
			r = q.st.values.adopt(&st.values, r)
		}
		binary.LittleEndian.PutUint64(payload, r)
		binary.LittleEndian.PutUint64(payload[8:], uint64(n))
	default:
		copy(payload, span(b, off, inline))
	}
	if setEntryClock(q.b, clock); edited(b) {
		markEdited(q.b)
	}
	q.setBlessed(blessed(b))
	t.s.noteFields(&q)
	t.noteMoved(&q)
	t.changed(&q, dst)
	t.SelectDB(from)

	// What src owned is dst's now. Its place may have shifted meanwhile.
	*at8(b, 1) &^= flagObject | flagOutline | flagCompressed
	t.find(p, src)
	t.discard(p)
	t.changed(p, src)
	t.Join() // one change, two keys
}

// Copy copies src, with its expiry, to dst in database dstDB, replacing dst. false: src is
// absent. REQUIRES: not the same key.
func (t *Txn) Copy(src, dst []byte, dstDB int) bool {
	var p, q place
	if !t.locate(&p, src) {
		return false
	}
	from, b, st, blessing := t.db, p.b, p.st, blessed(p.b)
	t.SelectDB(dstDB)
	if o := (Entry{b, t, st}).Object(); o != nil {
		o = o.Clone()
		if s := value.SeriesOf(o); s != nil {
			s.Unlink()
		}
		t.putObject(&q, dst, o, entryExpire(b))
	} else {
		compressed := entryFlags(b) & flagCompressed
		if t.putBytes(&q, dst, entryType(b), entryEnc(b), compressed, st.payload(b), entryExpire(b)); compressed != 0 {
			st.codec.Retain(st.compressedData(b))
		}
		t.noteWrite(&q)
	}
	q.setBlessed(blessing)
	t.changed(&q, dst)
	t.SelectDB(from)
	return true
}
