package store

import (
	"bytes"
	"encoding/binary"

	"github.com/sextantdb/sextant/store/internal/dictionary"
	"github.com/sextantdb/sextant/store/value"
)

// An entry with flagCompressed holds its payload in the format of package dictionary, and one reference to its dictionary. Entry and
// Image return the original bytes, so no other package sees that format. If the encoding has field times, the first of them follows,
// because every lookup needs it.
const fieldExpiryBytes = 8

// withFieldExpiry returns the payload for data, which is the compressed form of text.
func withFieldExpiry(data []byte, typ value.Type, enc value.Encoding, text []byte) []byte {
	if !enc.HasFieldTimes() {
		return data
	}
	return binary.LittleEndian.AppendUint64(data, uint64(value.NextFieldExpiry(typ, enc, text, nil)))
}

// compressedData returns the part of the payload that belongs to the codec. REQUIRES: b has flagCompressed.
func (st *stripe) compressedData(b block) []byte {
	data := st.payload(b)
	if entryEnc(b).HasFieldTimes() {
		return data[:len(data)-fieldExpiryBytes]
	}
	return data
}

// SetCompression sets value-compression. Turning it on also has Recompress visit the existing values. Turning it off leaves them
// compressed, and while memory is short also after an edit, unless eviction can make room for them. It needs no Txn.
func (s *Store) SetCompression(on bool) {
	if s.codec.SetEnabled(on) && on && s.UsedBytes() > 0 {
		s.activations.Add(1)
		s.recompressions.Add(1)
	}
}

// Compresses reports whether value-compression is on.
func (s *Store) Compresses() bool { return s.codec.Enabled() }

// CompressionStats describes the compressed values.
type CompressionStats struct {
	Values       int64 // each node of a list or stream counts
	SavedBytes   int64 // original minus compressed length
	Dictionaries int64
	Bytes        int64 // of dictionaries and the learner; not part of UsedBytes
	Scanning     bool  // Recompress has work
	Backlog      int64 // keys that wait for CompressIdle
}

// CompressionStats needs no Txn.
func (s *Store) CompressionStats() CompressionStats {
	x := CompressionStats{Bytes: s.codec.Bytes()}
	x.Values, x.SavedBytes, x.Dictionaries = s.codec.Usage()
	for i := 0; i < len(s.stripes) && !x.Scanning && s.recompressions.Load() > 0; i++ {
		x.Scanning = s.RecompressDue(i)
	}
	for i := range s.stripes {
		x.Backlog += s.stripes[i].backlog.length.Load()
	}
	return x
}

// accessedInParts reports whether text looks like a HyperLogLog or a sparse bitmap, whose commands use a few bytes at a time. It goes
// by the content, because files and full syncs do not record that a string is edited.
func accessedInParts(text []byte) bool {
	const head = 6 // text that is padded with zeros has none here
	return bytes.HasPrefix(text, []byte("HYLL")) || bytes.IndexByte(text[:min(head, len(text))], 0) >= 0 && bytes.Count(text, []byte{0}) > len(text)*2/3
}

// storeString stores a string as SetString does with compression on. It compresses the string at once, which is cheaper than the
// backlog, unless it replaces a plain one, as for a key in frequent use. If stored is false, the caller must store the string as it is.
func (t *Txn) storeString(key []byte, enc value.Encoding, text []byte, at int64) (existed, stored bool) {
	codec := t.s.codec
	if !codec.Accepts(len(text)) || accessedInParts(text) {
		return false, false
	}
	switch {
	case !codec.Promising(len(text)):
	case t.s.memoryShort(t):
		if t.compressorOf(key).keepsPlain(key, len(text)) {
			return false, false
		}
	default:
		if e, ok := t.Lookup(key, NoTouch|NoStats); ok && e.Type() == value.String {
			if _, ok := e.st.plainBytes(e.b); ok && entryFlags(e.b)&flagCompressed == 0 {
				var p place
				t.putBytes(&p, key, value.String, enc, 0, text, at)
				t.noteWrite(&p)
				t.changed(&p, key)
				return true, true
			}
			t.noteRead(&t.found)
		}
	}
	return t.storeCompressed(key, &value.Value{Type: value.String, Encoding: enc, Payload: text}, at)
}

// expandString makes the string at p plain for an edit in place.
func (c compressor) expandString(p *place) {
	if entryFlags(p.b)&flagCompressed != 0 {
		p.wasCompressed = true
		p.recode(value.Raw, c.t.decompressOnce(p.st, p.b), 0)
	}
}

// noteStringEdit follows expandString. Such a string usually gets more edits, so it stays plain. While memory is short, it is
// compressed again if compression is off, or if the transaction has already expanded much.
func (c compressor) noteStringEdit(p *place) {
	t := c.t
	if p.wasCompressed {
		t.leftPlain += int64(p.st.originalLen(p.b))
	}
	again := !edited(p.b) && (!t.s.codec.Enabled() || t.leftPlain > maxEditedBytes) && t.s.memoryShort(t)
	if again && (entryFlags(p.b)&flagRecent != 0 || c.retains(p)) {
		t.noteWrite(p)
	} else {
		markEdited(p.b)
	}
}

// decompress returns the payload of a compressed entry, valid until the next Begin. It leaves a full buffer to the garbage collector,
// so a transaction that reads many values holds only those that its caller keeps.
func (t *Txn) decompress(st *stripe, b block) []byte {
	data := st.compressedData(b)
	from, n := len(t.decompressed), dictionary.Len(data)
	if room := cap(t.decompressed); from+n > room {
		t.decompressed, from = make([]byte, 0, max(n, min(2*room, dictionary.MaxLen))), 0
	}
	t.decompressed = t.decompressed[:from+n]
	text := t.decompressed[from : from+n : from+n]
	st.codec.Decompress(text, data)
	return text
}

// decompressOnce is decompress for a result that is needed only until the next call of either.
func (t *Txn) decompressOnce(st *stripe, b block) []byte {
	text := t.decompress(st, b)
	t.decompressed = t.decompressed[:len(t.decompressed)-len(text)]
	return text
}

// originalLen is the length of Entry.Payload.
func (st *stripe) originalLen(b block) int {
	payload := st.payload(b)
	if entryFlags(b)&flagCompressed != 0 {
		return dictionary.Len(payload)
	}
	return len(payload)
}

// SavedBytes returns by how much value-compression has shortened the value. If it is not 0, each read makes a copy.
func (e Entry) SavedBytes() int64 {
	if nodes := e.st.segmented(e.b); nodes != nil {
		return nodes.SavedBytes()
	}
	if entryFlags(e.b)&flagCompressed == 0 {
		return 0
	}
	data := e.st.payload(e.b)
	saved := int64(dictionary.Len(data) - len(data))
	if entryEnc(e.b).Reported() == value.Hashtable {
		saved += flattenedBytes
	}
	return saved
}

// recode replaces the value at p with another form of the same content. That is not a change of the key, so a snapshot needs no
// pre-image. flag is flagCompressed or 0.
func (p *place) recode(enc value.Encoding, payload []byte, flag uint8) {
	p.st.freeValue(p.b)
	if n := len(payload); n <= inlineMax {
		copy(p.reshape(enc, flag, n, n), payload)
		return
	}
	h := p.st.values.alloc(len(payload))
	copy(p.st.values.bytes(h), payload)
	inline := p.reshape(enc, flag|flagOutline, 16, 16)
	binary.LittleEndian.PutUint64(inline, h)
	binary.LittleEndian.PutUint64(inline[8:], uint64(len(payload)))
}

// recompression is the position of a pass over a stripe. Guarded by the stripe's lock.
type recompression struct {
	request     int64 // Store.recompressions when the pass began; 0 between passes
	cursor      stripeCursor
	activations int64 // Store.activations when the latest pass began
	plain       bool  // the pass also tries plain values
	// unfinished holds the lists and streams that the cursor has passed but that need more steps. The cursor waits for them.
	unfinished []nodeMigration
}

// nodeMigration is the position of a pass within a list or stream.
type nodeMigration struct {
	key    queuedKey
	cursor uint64
}

// firstMigrationBytes is the work that a pass spends on a list or stream when it reaches the key.
const firstMigrationBytes = 8 << 10

// ReviewDictionaries replaces an outdated dictionary, and requests a pass of Recompress if old ones may no longer be worth keeping.
// It needs no Txn.
func (s *Store) ReviewDictionaries() {
	if s.codec.Drain(s.UsedBytes()) {
		s.recompressions.Add(1)
	}
}

// RecompressDue reports whether Recompress has work in a stripe.
func (s *Store) RecompressDue(stripe int) bool {
	requested := s.recompressions.Load()
	return requested != 0 && s.stripes[stripe].recompressed.Load() != requested
}

// Recompress visits about budget keys of a stripe, which must be held. It moves values off old dictionaries, and compresses plain
// values in the first pass after SetCompression. It reports whether the pass has more to do.
func (t *Txn) Recompress(stripe, budget int) (more bool) {
	t.rearranging()
	t.settle()
	s, st := t.s, &t.s.stripes[stripe]
	r := &st.recompression
	if r.request == 0 {
		r.request = s.recompressions.Load()
		n := s.activations.Load()
		r.plain, r.activations = n != r.activations, n
	}
	if len(r.unfinished) > 0 {
		t.resumeMigration(st, max(budget, 1)<<10)
		return true
	}
	more = r.cursor.advance(s, stripe, budget, func(space int, b block) int { return 1 + t.recompressEntry(st, space, b)>>10 })
	if more || len(r.unfinished) > 0 {
		return true
	}
	st.recompressed.Store(r.request)
	*r = recompression{activations: r.activations}
	return false
}

// recompressEntry returns the number of bytes that it has processed. It may move b, but no other entry.
func (t *Txn) recompressEntry(st *stripe, space int, b block) int {
	if entryFlags(b)&flagCompressed == 0 {
		return t.beginMigration(st, space, b) + t.scanPlain(st, space, b)
	}
	move, work := st.codec.ShouldMove(&t.compressed, st.payload(b))
	if !move {
		return work
	}
	var p place
	t.s.findKey(&p, space, entryKey(b))
	enc, text := entryEnc(b), t.decompressOnce(st, b)
	if data := st.codec.Recompress(&t.compressed, text); data != nil {
		p.recode(enc, withFieldExpiry(data, entryType(p.b), enc, text), flagCompressed)
	} else {
		p.recode(enc, text, 0)
	}
	return work + len(text)
}

// beginMigration moves the first nodes of b off old dictionaries if b is a list or stream, and leaves the others to
// resumeMigration. It returns the work done in bytes.
func (t *Txn) beginMigration(st *stripe, space int, b block) (work int) {
	next, work := t.migrateNodes(st, b, 0, firstMigrationBytes)
	if next != 0 {
		spot, r := t.s.SpotOf(entryKey(b)), &st.recompression
		r.unfinished = append(r.unfinished, nodeMigration{queuedKey{hash: spot.Hash, space: uint16(space), slot: spot.Slot}, next})
	}
	return work
}

// resumeMigration spends about budget bytes on the last unfinished list or stream. The next pass finds the nodes that it misses
// because the value was renamed or trimmed in between.
func (t *Txn) resumeMigration(st *stripe, budget int) {
	r := &st.recompression
	last := len(r.unfinished) - 1
	m := &r.unfinished[last]
	var p place
	exists := t.s.findQueued(&p, m.key)
	if exists {
		m.cursor, _ = t.migrateNodes(st, p.b, m.cursor, budget)
	}
	if !exists || m.cursor == 0 {
		r.unfinished = r.unfinished[:last]
	}
}

// migrateNodes is pool.Segmented.MigrateNodes for a value of any type.
func (t *Txn) migrateNodes(st *stripe, b block, cursor uint64, budget int) (next uint64, work int) {
	nodes := st.segmented(b)
	if nodes == nil {
		return 0, 0
	}
	next, work = nodes.MigrateNodes(&t.compressed, cursor, budget)
	st.measure(objectHandle(b))
	return next, work
}

// scanPlain is recompressEntry for a value without flagCompressed. The backlog compresses nodes, because it can pause
// within a value.
func (t *Txn) scanPlain(st *stripe, space int, b block) int {
	n, ok := st.plainBytes(b)
	if !ok || n == 0 || !st.recompression.plain || !st.codec.Enabled() || entryFlags(b)&flagRecent != 0 {
		return 0
	}
	if st.segmented(b) != nil {
		t.enqueue(st, b, space, n)
		return n
	}
	var p place
	t.s.findKey(&p, space, entryKey(b))
	return t.compressWhole(&p)
}
