package stream

import (
	"hash/maphash"
	"unsafe"
)

// DedupWindow bounds what a stream remembers of each idempotent producer.
type DedupWindow struct{ Seconds, Messages int64 }

// Dedup maps the message ids of idempotent producers (XADD IDMP) to the entries they created. A record expires by the
// time in its entry id. Only a Dedup from EditDedup may be changed.
type Dedup struct {
	// Added counts the messages ever recorded, and Duplicates the repetitions that were suppressed.
	Added, Duplicates uint64

	gen       uint64
	s         *Stream // valid while gen is the Stream's
	window    DedupWindow
	serial    uint64 // the last number given to a producer or a record
	heapBytes int64  // of records and names

	producers  ordered[producer] // by fingerprint of the name
	byMessage  ordered[*record]  // by fingerprint of the producer's serial and the message id
	byProducer ordered[*record]  // by {producer's serial, record's serial}
	byAge      ordered[*record]  // by {entry time, record's serial}
}

type producer struct {
	name    string
	serial  uint64
	records int
}

// record is immutable.
type record struct {
	producer ID // key in Dedup.producers
	message  string
	entry    ID
	serial   uint64
}

func (r *record) bytes() int64 { return int64(unsafe.Sizeof(*r)) + int64(len(r.message)) }

var fingerprintSeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

// fingerprint is a 128-bit hash with secret seeds, so it can stand for the name.
func fingerprint(scope uint64, name []byte) ID {
	return ID{maphash.Bytes(fingerprintSeeds[0], name), maphash.Bytes(fingerprintSeeds[1], name) + scope}
}

// Dedup returns the deduplication state for reading, or nil if the stream has never used it.
func (s *Stream) Dedup() *Dedup { return s.dedup }

// EditDedup returns the deduplication state for changing. If there is none, it is created with the window initial.
func (s *Stream) EditDedup(initial DedupWindow) *Dedup {
	switch {
	case s.dedup == nil:
		s.dedup = &Dedup{gen: s.gen, s: s, window: initial}
		s.mem += s.dedup.bytes()
	case s.dedup.gen != s.gen:
		d := *s.dedup
		d.gen, d.s = s.gen, s
		d.producers.shared, d.byMessage.shared, d.byProducer.shared, d.byAge.shared = true, true, true, true
		s.dedup = &d
	}
	return s.dedup
}

func (d *Dedup) bytes() int64 {
	if d == nil {
		return 0
	}
	return int64(unsafe.Sizeof(*d)) + d.heapBytes + d.producers.bytes() + d.byMessage.bytes() + d.byProducer.bytes() + d.byAge.bytes()
}

func (d *Dedup) account(bytes int64) {
	d.heapBytes += bytes
	d.s.mem += bytes
}

// Window returns the bounds in force.
func (d *Dedup) Window() DedupWindow { return d.window }

// SetWindow changes the bounds. A different window drops all records.
func (d *Dedup) SetWindow(w DedupWindow) {
	if w != d.window {
		d.s.mem -= d.bytes()
		*d = Dedup{Added: d.Added, Duplicates: d.Duplicates, gen: d.gen, s: d.s, window: w}
		d.s.mem += d.bytes()
	}
}

func (d *Dedup) expired(r *record, now int64) bool {
	horizon := now - 1000*d.window.Seconds
	return horizon >= 0 && r.entry.Ms <= uint64(horizon)
}

func (d *Dedup) find(name, message []byte) (*record, bool) {
	p, ok := d.producers.get(fingerprint(0, name))
	if !ok {
		return nil, false
	}
	return d.byMessage.get(fingerprint(p.serial, message))
}

// Lookup returns the entry that a producer's message created, unless its record has expired. d may be nil.
func (d *Dedup) Lookup(name, message []byte, now int64) (ID, bool) {
	if d != nil {
		if r, ok := d.find(name, message); ok && !d.expired(r, now) {
			return r.entry, true
		}
	}
	return ID{}, false
}

// Record adds or replaces the record of a message, and drops the producer's oldest one if the window is full.
func (d *Dedup) Record(name, message []byte, entry ID) {
	if old, ok := d.find(name, message); ok {
		d.drop(old)
	}
	d.serial++
	d.Added++
	r := &record{fingerprint(0, name), string(message), entry, d.serial}
	p, ok := d.producers.get(r.producer)
	if !ok {
		p = producer{name: string(name), serial: d.serial}
		d.account(int64(len(name)))
	}
	p.records++
	d.account(r.bytes())
	d.producers.put(d.s, r.producer, p)
	d.byMessage.put(d.s, fingerprint(p.serial, message), r)
	d.byProducer.put(d.s, ID{p.serial, r.serial}, r)
	d.byAge.put(d.s, ID{entry.Ms, r.serial}, r)
	if int64(p.records) > d.window.Messages {
		oldest, _ := d.byProducer.seek(ID{Ms: p.serial})
		d.drop(d.byProducer.at(oldest).v)
	}
}

func (d *Dedup) drop(r *record) {
	p, _ := d.producers.get(r.producer)
	d.account(-r.bytes())
	d.byMessage.delete(d.s, fingerprint(p.serial, []byte(r.message)))
	d.byProducer.delete(d.s, ID{p.serial, r.serial})
	d.byAge.delete(d.s, ID{r.entry.Ms, r.serial})
	p.records--
	if p.records > 0 {
		d.producers.put(d.s, r.producer, p)
		return
	}
	d.account(-int64(len(p.name)))
	d.producers.delete(d.s, r.producer)
}

// expireStep bounds the work of one call of Expire.
const expireStep = 128

// Expire frees some expired records.
func (d *Dedup) Expire(now int64) {
	for n := 0; n < expireStep && d.byAge.n > 0 && d.expired(d.byAge.first().v, now); n++ {
		d.drop(d.byAge.first().v)
	}
}

// Tracked counts the unexpired records and their producers. At time 0 no record has expired.
func (d *Dedup) Tracked(now int64) (producers, messages int) {
	producers, messages = d.producers.n, d.byAge.n
	expired := map[ID]int{}
	d.byAge.ascend(ID{}, func(_ ID, r *record) bool {
		if !d.expired(r, now) {
			return false
		}
		messages--
		expired[r.producer]++
		if p, _ := d.producers.get(r.producer); p.records == expired[r.producer] {
			producers--
		}
		return true
	})
	return producers, messages
}

// Each visits each producer, followed by its records from the oldest on, expired ones included.
func (d *Dedup) Each(visitProducer func(name string, records int), visitRecord func(message string, entry ID)) {
	var p producer
	d.byProducer.ascend(ID{}, func(k ID, r *record) bool {
		if k.Ms != p.serial {
			p, _ = d.producers.get(r.producer)
			visitProducer(p.name, p.records)
		}
		visitRecord(r.message, r.entry)
		return true
	})
}
