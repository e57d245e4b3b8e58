package store

import (
	"encoding/binary"
	"slices"

	"github.com/sextantdb/sextant/store/arena"
	"github.com/sextantdb/sextant/store/value"
)

// Fields of hashes expire as keys do: met after its time, a field is removed and noted; active
// expiry finds hashes with due fields by the same bounds as keys (expire.go), where the first
// expiry of its fields counts as a time of the key; and on a replica a field that has expired is
// hidden (value.HashView) until the primary's stream removes it. All of this holds for the members
// of sets too, which this package also calls fields.

// fieldStep is how many fields one lookup of a key removes at most, so that meeting a hash of
// which a million fields have expired costs no more than a millisecond.
const fieldStep = 512

// segmentFields is about how many fields active expiry removes from the keys of one segment before it may release the lock.
const segmentFields = 4 * fieldStep

// FieldNote names fields of a hash that have been removed because their time had come. Gone says
// that they were the last ones, and the key with them.
type FieldNote struct {
	DB     int
	Type   value.Type // Hash or Set
	Key    []byte
	Fields [][]byte
	Gone   bool
}

// ExpiredFields is Expired for fields. The caller propagates their deletion, which elsewhere
// deletes the key with the last of them, and fires "hexpired" or "sexpired", and "del" if Gone.
func (t *Txn) ExpiredFields() []FieldNote { return t.fieldNotes }

// fieldExpiry is a time before which no field of b's value expires.
func (st *stripe) fieldExpiry(b block) int64 {
	if !entryType(b).HasExpiringElements() {
		return never
	}
	if entryFlags(b)&flagObject != 0 {
		off, _ := inlineAt(b)
		return value.NextFieldExpiry(entryType(b), value.Hashtable, nil, st.objects[get32(b, off)])
	}
	if !entryEnc(b).HasFieldTimes() {
		return never
	}
	payload := st.payload(b)
	if entryFlags(b)&flagCompressed != 0 {
		return int64(binary.LittleEndian.Uint64(payload[len(payload)-fieldExpiryBytes:]))
	}
	return value.NextFieldExpiry(entryType(b), value.ListpackEx, payload, nil)
}

// fieldsBound is a time before which no field of a hash in g expires.
func (st *stripe) fieldsBound(g *segment) int64 {
	for _, w := range g.all() {
		arena.Prefetch(uintptr(st.entryAt(w)))
	}
	least := int64(never)
	for _, w := range g.all() {
		least = min(least, st.fieldExpiry(st.entryAt(w)))
	}
	return least
}

// noteFields keeps the bounds right when fields of the hash at p may expire earlier than before.
func (s *Store) noteFields(p *place) {
	if at := p.st.fieldExpiry(p.b); at != never {
		if entryType(p.b) == value.Set {
			s.noteContent(ExpiringMembers)
		} else {
			s.noteContent(ExpiringFields)
		}
		p.lowerBound(at)
	}
}

// NoteFieldExpiry must be called after fields of a hash that Edit gave have got times.
func (t *Txn) NoteFieldExpiry(key []byte) {
	var p place
	if t.find(&p, key); p.b != nil {
		t.s.noteFields(&p)
	}
}

// fieldsDue reports whether fields of the hash at p may have expired.
func (t *Txn) fieldsDue(p *place) bool {
	return entryType(p.b).HasExpiringElements() && t.view == ViewPrimary && !t.dropping && p.st.fieldExpiry(p.b) < t.now
}

// FieldsDue reports whether e still has expired fields that the view hides. A lookup removes only fieldStep of them.
func (e Entry) FieldsDue() bool {
	mayHide := e.t.view == ViewReplica || e.t.view == ViewPrimary && len(e.t.fieldNotes) > 0
	return mayHide && e.st.fieldExpiry(e.b) < e.t.now
}

// ExpireFields removes those of the named fields of key that have expired. A write to these fields then has the same effect on
// a replica, which ignores the time. It invalidates entries.
func (t *Txn) ExpireFields(key []byte, names [][]byte) {
	var p place
	if t.locate(&p, key) && (Entry{p.b, t, p.st}).FieldsDue() {
		t.dropFields(&p, key, names)
	}
}

// ExpireAllFields removes all expired fields of key on a primary, for a write that depends on the whole value. It invalidates entries.
func (t *Txn) ExpireAllFields(key []byte) {
	var p place
	for more := true; more; {
		more = t.locate(&p, key) && t.fieldsDue(&p)
	}
}

// keepForNote returns a copy of name that is valid until the notes are cleared.
func (t *Txn) keepForNote(name []byte) []byte {
	t.noteBytes = append(t.noteBytes, name...)
	return slices.Clip(t.noteBytes[len(t.noteBytes)-len(name):])
}

// dropFields removes fields of the hash at p, which is key, that have expired: those among names, or
// any fieldStep of them if names is nil. Without a field the key goes too; p.b is nil then. It returns how many they were.
func (t *Txn) dropFields(p *place, key []byte, names [][]byte) int {
	n, first := FieldNote{DB: t.dbOf(p.space), Type: entryType(p.b), Key: t.keepForNote(key)}, len(t.fieldNames)
	note := func(field []byte) { t.fieldNames = append(t.fieldNames, t.keepForNote(field)) }
	t.changing(p)
	off, _ := inlineAt(p.b)
	var o value.Object
	if entryFlags(p.b)&flagObject != 0 {
		o = p.st.objects[get32(p.b, off)]
	}
	payload := p.st.payload(p.b)
	if entryFlags(p.b)&flagCompressed != 0 {
		payload = t.decompressOnce(p.st, p.b)
	}
	e := value.EditExpiring(n.Type, entryEnc(p.b), payload, o, t.fieldScratch)
	if names == nil {
		e.RemoveDue(t.now, fieldStep, note)
	}
	for _, name := range names {
		if at, _ := e.ExpiresAt(name); at != 0 && at < t.now {
			e.Delete(name)
			note(name)
		}
	}
	n.Fields = slices.Clip(t.fieldNames[first:])
	if o == nil {
		t.fieldScratch = e.Scratch()
	}
	switch {
	case len(n.Fields) == 0: // the bound was too early
	case e.Len() == 0:
		n.Gone = true
	case o != nil:
		p.st.measure(get32(p.b, off))
	default:
		t.dropping = true // put looks the key up again
		enc, payload, _ := e.Result()
		db := t.db
		t.SelectDB(n.DB)
		t.putBytes(p, n.Key, n.Type, enc, 0, payload, KeepTTL)
		compressor{t, p.st}.noteExpiredFields(p)
		t.SelectDB(db)
		t.dropping = false
	}
	if len(n.Fields) == 0 {
		t.s.noteFields(p)
		return 0
	}
	p.st.expiredFields.Add(int64(len(n.Fields)))
	t.fieldNotes = append(t.fieldNotes, n)
	t.changed(p, n.Key)
	t.dirty-- // it is nobody's change
	if n.Gone {
		t.discard(p)
	} else {
		t.s.noteFields(p)
	}
	return len(n.Fields)
}
