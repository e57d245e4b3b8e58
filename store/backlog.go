package store

import (
	"cmp"
	"math"
	"sync/atomic"

	"github.com/sextantdb/sextant/store/internal/dictionary"
	"github.com/sextantdb/sextant/store/slot"
)

// A write leaves a collection, or a string in frequent use, plain and queues its key in the stripe's backlog, which CompressIdle works
// off. This is the CLOCK algorithm with flagRecent as the reference bit:
//
//   - Setting the flag queues the key, so a key with the flag is always queued.
//   - After backlogDelayMs, the first visit clears the flag and queues the key again. It also compresses the nodes of a list or stream.
//   - After another delay, the second visit compresses the value, unless the flag is set again.
//
// Writers work off the backlog themselves when it exceeds its bound or memory is short; see relieve. Only the values of the hot set
// then stay plain; see hot.go.
//
// After compression is turned off, the backlog takes only values that were compressed, and compresses them only if memory is short.
// A cache lets small ones stay plain even then; see staysCompressed.
const (
	backlogDelayMs = 1000

	// A stripe's backlog is bounded by backlogMinBytes, or by a backlogShare of the stripe's data if that is more.
	backlogMinBytes, backlogShare = 2 << 20, 16
	// queuedKeyBytes is the memory of a queuedKey, with the slack of its slice.
	queuedKeyBytes = 48
	// pendingNodeBytes is what a pending node of a list or stream counts in the backlog.
	pendingNodeBytes = 8 << 10
	// Memory is short when less than a shortShare of the limit is free.
	shortShare = 8
	// A transaction compresses twice what it has queued plus minReliefBytes, but at most maxReliefBytes.
	minReliefBytes, maxReliefBytes = 2 << 10, 16 << 20

	// Between its commands, a transaction is relieved after each reliefStepBytes that it has left plain.
	reliefStepBytes = 256 << 10
	// maxEditedBytes is how much of the strings that one transaction edits in place stays plain while memory is short.
	maxEditedBytes = 1 << 20

	// One lookup in readSampling counts as a use of the value.
	readSampling = 32
	// maxHotKeys bounds backlog.hot.
	maxHotKeys = 256
)

// queuedKey identifies a key without a copy of its name. If two keys have the same hash, one may stay plain.
type queuedKey struct {
	hash   uint64
	at     int64 // when it was queued, in ms
	bytes  int32 // its part of backlog.bytes
	space  uint16
	slot   slot.Slot
	second bool // the next visit is the second
}

// backlog is guarded by the stripe's lock.
type backlog struct {
	keys   []queuedKey  // oldest first
	first  [1]queuedKey // backs keys at first, because each write queues one key and removes it while memory is short
	bytes  int64        // of their plain values when they were queued, and of keys itself
	added  int64        // bytes that the open transaction has left plain
	hot    []queuedKey  // compressed values that are read often; each is also in keys
	length atomic.Int64 // len(keys); read from anywhere
}

func (st *stripe) pushBacklog(k queuedKey) {
	q := &st.backlog
	q.keys, q.bytes = append(q.keys, k), q.bytes+int64(k.bytes)
	q.length.Add(1)
	st.goBytes += queuedKeyBytes
}

func (st *stripe) popBacklog() {
	q := &st.backlog
	q.keys, q.bytes = q.keys[1:], q.bytes-int64(q.keys[0].bytes)
	if q.length.Add(-1) == 0 {
		q.keys, q.hot = q.first[:0], nil
	}
	st.goBytes -= queuedKeyBytes
}

// SetCompressionLimit tells the store how many bytes its data may take, or 0 for any number. Near that limit, writes compress
// values at once. The limit also applies to the values that stay compressed after compression is turned off; 0 then leaves it as it is,
// and math.MaxInt64 removes it. Call it several times a second, because it also schedules the review of hot values. It needs no Txn.
func (s *Store) SetCompressionLimit(bytes int64) {
	if bytes == 0 && !s.codec.Enabled() && s.codec.Active() {
		return
	}
	bytes = cmp.Or(bytes, dictionary.NoLimit)
	from := bytes - bytes/shortShare
	s.codec.SetLimit(bytes)
	if from != s.shortFrom.Load() {
		s.shortFrom.Store(from)
	}
	if s.codec.Active() || s.hot.bytes.Load() > 0 {
		s.hot.renew(bytes, s.evictionCovers(hotSetBytes(bytes)))
	}
}

// memoryShort counts what the open transaction t has left plain, which UsedBytes lacks until its end.
func (s *Store) memoryShort(t *Txn) bool {
	from := s.shortFrom.Load()
	return from != 0 && s.UsedBytes()+t.leftPlain >= from || s.codec.Always
}

// pressed reports whether the stripe's backlog must shrink.
func (s *Store) pressed(t *Txn, st *stripe) bool {
	return st.backlog.bytes > max(backlogMinBytes, st.used.Load()/backlogShare) || s.memoryShort(t)
}

// noteWrite queues the entry at p, whose value a command has stored or is about to edit. It does not use the position of p.
func (t *Txn) noteWrite(p *place) {
	if codec := t.s.codec; codec.Active() && entryFlags(p.b)&(flagRecent|flagCompressed) == 0 && (codec.Enabled() || compressor{t, p.st}.staysCompressed(p)) {
		if n, ok := p.st.plainBytes(p.b); ok {
			added := t.enqueue(p.st, p.b, p.space, n)
			p.st.backlog.added += added
			t.leftPlain += added
		}
	}
}

// staysCompressed is retains while compression is off. If eviction can make room, an edit expands a small value for good. That ends once
// the transaction has expanded maxEditedBytes, because nothing is evicted before its end.
func (c compressor) staysCompressed(p *place) bool {
	if !c.retains(p) {
		return false
	}
	t := c.t
	if c.st.segmented(p.b) != nil || blessed(p.b) || !t.s.EvictionScope().AllKeys() || t.s.evictionSuspended.Load() || t.leftPlain > maxEditedBytes {
		return true
	}
	n, _ := c.st.plainBytes(p.b)
	t.leftPlain += int64(n)
	return false
}

// retains reports whether the plain value at p was compressed, or has compressed nodes.
func (c compressor) retains(p *place) bool {
	if nodes := c.st.segmented(p.b); nodes != nil && nodes.HasCompressedNodes() {
		return true
	}
	return p.wasCompressed || len(c.st.hot.members) > 0 && c.st.hot.member(c.t.s.hash(entryKey(p.b)), p.space) != nil
}

// noteExpiredFields is noteWrite for a hash that has lost expired fields. It compresses at once if memory is short, because one
// command can meet any number of such hashes.
func (c compressor) noteExpiredFields(p *place) {
	if p.wasCompressed && c.t.s.memoryShort(c.t) {
		c.t.compressWhole(p)
	} else {
		c.t.noteWrite(p)
	}
}

// noteRead keeps a value plain while it is read often. It has a compressed one expanded if two sampled lookups fall into one delay,
// which a scan does not cause. It changes neither the place nor the payload of the entry.
func (t *Txn) noteRead(p *place) {
	st, flags := p.st, entryFlags(p.b)
	if flags&(flagRecent|flagCompressed) == flagRecent || st.random(readSampling) != 0 {
		return
	}
	if t.s.pressed(t, st) {
		compressor{t, st}.noteSampledRead(p)
		return
	}
	switch n, ok := st.plainBytes(p.b); {
	case !ok || st.segmented(p.b) != nil:
	case flags&flagRecent == 0:
		t.enqueue(st, p.b, p.space, n)
	case len(st.backlog.hot) < maxHotKeys:
		st.backlog.hot = append(st.backlog.hot, queuedKey{hash: p.hash, space: uint16(p.space), slot: p.slot})
	}
}

// enqueue returns what it has added to backlog.bytes.
func (t *Txn) enqueue(st *stripe, b block, space, plainBytes int) int64 {
	*at8(b, 1) |= flagRecent
	spot, n := t.s.SpotOf(entryKey(b)), queuedKeyBytes+min(plainBytes, maxReliefBytes)
	st.pushBacklog(queuedKey{hash: spot.Hash, at: t.now, bytes: int32(n), space: uint16(space), slot: spot.Slot})
	return int64(n)
}

// noteGrowth counts the nodes that a list or stream has gained or lost since it was last measured. It charges them to the newest
// key, which leaves the backlog no earlier than the value's own. It returns the bytes gained.
func (st *stripe) noteGrowth(handle uint32) int64 {
	q, blocks := &st.backlog, st.pooled(st.objects[handle])
	if len(q.keys) == 0 || segmented(blocks) == nil {
		return 0
	}
	grown, newest := blocks.Owner().Bytes()-st.objectSizes[handle].blocks, &q.keys[len(q.keys)-1]
	bytes := min(max(int64(newest.bytes)+grown, queuedKeyBytes), math.MaxInt32)
	q.bytes, q.added, newest.bytes = q.bytes+bytes-int64(newest.bytes), q.added+max(grown, 0), int32(bytes)
	return max(grown, 0)
}

// noteMoved queues an entry that has got another key or stripe.
func (t *Txn) noteMoved(p *place) {
	*at8(p.b, 1) &^= flagRecent
	t.noteWrite(p)
}

// findQueued reports whether the key still exists.
func (s *Store) findQueued(p *place, k queuedKey) bool {
	st := &s.stripes[k.slot&s.stripeMask]
	tab := s.table(st.parts[k.space].Load(), k.slot&s.slotMask)
	if tab == nil {
		return false
	}
	_, r := st.segmentOf(tab, k.hash)
	g := st.seg(r)
	tag, words := tagOf(k.hash, g.depth), g.all()
	for i := search(words, tag); i < len(words) && words[i]>>48 == tag; i++ {
		if b := st.entryAt(words[i]); s.hash(entryKey(b)) == k.hash {
			s.find(p, int(k.space), Spot{k.slot, k.hash}, entryKey(b))
			return true
		}
	}
	return false
}

// CompressIdleDue reports whether CompressIdle may have work in a stripe. It needs no Txn.
func (s *Store) CompressIdleDue(stripe int) bool {
	st := &s.stripes[stripe]
	return st.backlog.length.Load() > 0 || s.hotReviewDue(st)
}

// CompressIdle compresses about budget kilobytes of the idle values of a stripe, which must be held, and expands those that are
// read often. It reports whether more work is due, and whether that work is urgent because memory is short.
func (t *Txn) CompressIdle(stripe, budget int) (more, urgent bool) {
	t.rearranging()
	t.settle()
	st := &t.s.stripes[stripe]
	c, q, left := compressor{t, st}, &st.backlog, budget<<10
	if t.s.hotReviewDue(st) {
		left -= c.reviewHot(left)
	}
	for n := len(q.hot); n > 0 && left > 0; n-- {
		left -= c.expandHot(q.hot[n-1])
		q.hot = q.hot[:n-1]
	}
	for len(q.keys) > 0 {
		pressed, age := t.s.pressed(t, st), t.now-q.keys[0].at
		if !pressed && age >= 0 && age < backlogDelayMs { // the clock may have been set back
			break
		}
		if left <= 0 {
			return true, t.s.memoryShort(t)
		}
		left -= c.visitOldest(left, pressed)
	}
	return len(q.hot) > 0 || st.hot.expanding, false
}

// visitBytes is the work that a visit counts for finding its key.
const visitBytes = 128

// compressor compresses and expands the values of a stripe that a transaction holds.
type compressor struct {
	t  *Txn
	st *stripe
}

func (t *Txn) compressorOf(key []byte) compressor {
	return compressor{t, &t.s.stripes[t.spotOf(key).Slot&t.s.stripeMask]}
}

// expandHot returns the work done in bytes.
func (c compressor) expandHot(k queuedKey) (work int) {
	t, st := c.t, c.st
	var p place
	if t.s.pressed(t, st) || !t.s.findQueued(&p, k) || entryFlags(p.b)&flagCompressed == 0 {
		return visitBytes
	}
	text := t.decompressOnce(st, p.b)
	p.recode(entryEnc(p.b), text, 0)
	if entryFlags(p.b)&flagRecent == 0 {
		t.enqueue(st, p.b, p.space, len(text))
	}
	return visitBytes + len(text)
}

// visitOldest handles the first key of the backlog, and returns the work done in bytes. With force, the value need not be idle.
func (c compressor) visitOldest(budget int, force bool) (work int) {
	t, st := c.t, c.st
	var p place
	k := st.backlog.keys[0]
	if !t.s.findQueued(&p, k) || k.second && entryFlags(p.b)&flagRecent != 0 {
		st.popBacklog()
		return visitBytes
	}
	*at8(p.b, 1) &^= flagRecent
	switch nodes := st.segmented(p.b); {
	case entryFlags(p.b)&flagCompressed != 0 || edited(p.b):
	case !t.s.codec.Enabled() && !(t.s.codec.Active() && t.s.memoryShort(t)):
	case force && c.keepsQueuedPlain(&p):
	case nodes != nil && (force || !st.cloned(p.b)): // a clone would keep the plain nodes as well
		work = t.compressNodes(st, objectHandle(p.b), budget)
		if nodes.PendingNodes() > 0 {
			return visitBytes + work
		}
	case nodes == nil && (force || k.second):
		work = t.compressWhole(&p)
	default:
		k.at, k.second = t.now, true
		st.pushBacklog(k)
	}
	st.popBacklog()
	return visitBytes + work
}

// NextCommand tells the transaction that its previous command has ended, so that a script cannot expand any amount of compressed data.
// It may compress values, which invalidates every Entry, payload and Object that the transaction has returned.
func (t *Txn) NextCommand() {
	if t.leftPlain == t.relievedAt && len(t.edits) == 0 || !t.open || !t.s.codec.Active() {
		return
	}
	t.settle()
	if t.leftPlain-t.relievedAt >= reliefStepBytes {
		t.rearranging()
		t.relieve()
		t.relievedAt = t.leftPlain
	}
}

// relieve is the backpressure on writers: it compresses more than the transaction has left plain, if a backlog must shrink. A
// borrowing transaction leaves small amounts to its lender, which compresses a value once for many writes.
// REQUIRES: no command is running, and the edits are settled.
func (t *Txn) relieve() {
	t.eachStripe(func(st *stripe) {
		q := &st.backlog
		if q.added == 0 || t.locker.borrowed && q.added < reliefStepBytes {
			return
		}
		for left := int(min(2*q.added+minReliefBytes, maxReliefBytes)); left > 0 && len(q.keys) > 0 && t.s.pressed(t, st); {
			left -= compressor{t, st}.visitOldest(left, true)
		}
		q.added = 0
	})
}
