// Package dictionary compresses short values with dictionaries that it learns from them. It owns the dictionaries and counts their
// users, and uses keys only to tell values apart. It learns within Compress, so that it keeps up with a load without a background task.
//
// All kinds of values share one growing dictionary, which is replaced only after most of its values are gone.
//
// A compressed value is the ID of its dictionary as a uvarint, followed by a block: an S2 block for ID 0, and otherwise as described
// in block.go. It never leaves the process.
package dictionary

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"github.com/klauspost/compress/s2"
)

const (
	// MinLen and MaxLen bound the values that are compressed. Every read decodes the whole value.
	MinLen = 20
	MaxLen = 64 << 10

	// NoLimit is the Limit of a store that may take any memory.
	NoLimit = math.MaxInt64

	// A dictionary grows while its size is below a credit plus half of what it saves. The credit is a limitShare of the limit, within
	// these bounds. A fixed maximum size would make data that needs a large dictionary take several times the memory.
	limitShare, minCredit, maxCredit = 20, 512 << 10, 4 << 20

	maxDictionaries = 128
	// One value in sampleEvery is sampled. After maxFailures samples in a row have not shrunk, other values of that size are not tried.
	sampleEvery, maxFailures = 32, 256
	// turnoverFactor times the size of a dictionary must be deleted or overwritten before it is worth learning again.
	turnoverFactor = 256
)

// dictionary is the state of one ID. ID 0 has empty content and is never freed.
type dictionary struct {
	id       int                     // immutable
	content  atomic.Pointer[content] // written under learner.mu, while the dictionary is current
	draining atomic.Bool             // see Codec.Drain
	audited  atomic.Bool             // set by Codec.Drain; see Codec.ShouldMove
	_        [64]byte                // keeps the counters off the cache line that reads use

	refs              atomic.Int64 // values, plus one while current. Zero is final.
	saved             atomic.Int64 // bytes, over those values
	written, released atomic.Int64 // compressed bytes, since its creation
	measured, growth  atomic.Int64 // compressed bytes that the audit has seen, and how much longer they are without a dictionary
}

func newDictionary() *dictionary {
	d := new(dictionary)
	d.content.Store(new(content))
	d.refs.Store(1)
	return d
}

func (d *dictionary) size() int64 { return d.content.Load().bytes() }

// heldBytes returns the compressed bytes of the values that use d.
func (d *dictionary) heldBytes() int64 { return d.written.Load() - d.released.Load() }

func (d *dictionary) wasteful() bool { return d.saved.Load() < d.size() }

// suits reports whether d has at least halved a value, and compressed it nearly as well as the values that it holds.
func (d *dictionary) suits(original, compressed int) bool {
	held := float64(d.heldBytes())
	usual := float64(original) * held / (held + float64(d.saved.Load()))
	return 2*compressed <= original && float64(compressed) <= usual*1.25
}

// outdated reports whether most of the values from which d has learned are gone.
func (d *dictionary) outdated() bool {
	released := d.released.Load()
	return 2*released > d.written.Load() && (d.wasteful() && released > d.size() || released > turnoverFactor*d.size() || d.refs.Load() == 1)
}

// acquire adds a reference, unless the dictionary has been freed.
func (d *dictionary) acquire() bool {
	for {
		if n := d.refs.Load(); n == 0 || d.refs.CompareAndSwap(n, n+1) {
			return n != 0
		}
	}
}

// encode returns the compressed form of text in buf, and sets buf.literals.
func (d *dictionary) encode(buf *Buffer, text []byte) []byte {
	buf.encoded, buf.literals = slices.Grow(buf.encoded[:0], binary.MaxVarintLen16+s2.MaxEncodedLen(len(text))), buf.literals[:0]
	out := binary.AppendUvarint(buf.encoded, uint64(d.id))
	if d.id != 0 {
		return d.content.Load().encode(out, text, buf)
	}
	buf.literals = append(buf.literals, span{0, len(text)})
	return out[:len(out)+len(s2.Encode(out[len(out):cap(out)], text))] //nolint:staticcheck // its successor is a further dependency
}

// The modes of a Codec.
const (
	off       = iota
	retaining // turned off, but compressed values may remain
	on
)

// Codec is safe for concurrent use.
type Codec struct {
	// Always makes the codec compress values that are short or do not shrink, and the store compress after every write. It is for tests,
	// which set it before the first value or build with the tag compressall.
	Always bool

	mode    atomic.Int32 // off, retaining or on
	limit   atomic.Int64 // see SetLimit
	plain   *dictionary  // ID 0; immutable
	byID    [maxDictionaries]atomic.Pointer[dictionary]
	learner learner
	// failures counts the sampled values since one has shrunk, by the bit length of their size.
	failures [bits.UintSize]atomic.Int64

	count atomic.Int64 // of the dictionaries with content
	bytes atomic.Int64 // see Bytes

	lastDecoded atomic.Int32 // the ID of a dictionary, while the codec is off; an edit is likely to need it next
}

// New returns a Codec that is disabled.
func New() *Codec {
	c := &Codec{Always: compressAll, plain: newDictionary()}
	c.byID[0].Store(c.plain)
	c.limit.Store(NoLimit)
	c.learner.current.Store(c.plain)
	return c
}

// Enabled reports whether new values are to be compressed.
func (c *Codec) Enabled() bool { return c.mode.Load() == on }

// Active reports whether Compress may succeed. It stays true after the codec is turned off, until Drain finds no compressed value, so
// that an edited value can be compressed again. The codec learns nothing in that time.
func (c *Codec) Active() bool { return c.mode.Load() != off }

// SetEnabled reports whether the setting has changed. Compressed values stay readable in either state.
func (c *Codec) SetEnabled(enabled bool) (changed bool) {
	if enabled {
		return c.mode.Swap(on) != on
	}
	changed = c.mode.CompareAndSwap(on, retaining)
	if changed {
		c.learner.restart(c)
	}
	return changed
}

// SetLimit sets the bytes that the store's data may take, which bound the growth of the dictionaries.
func (c *Codec) SetLimit(bytes int64) {
	if bytes != c.limit.Load() {
		c.limit.Store(bytes)
	}
}

// Limit returns the argument of SetLimit, or NoLimit.
func (c *Codec) Limit() int64 { return c.limit.Load() }

func (c *Codec) credit() int64 { return min(max(c.Limit()/limitShare, minCredit), maxCredit) }

// Buffer is the scratch space of one caller of Compress.
type Buffer struct {
	encoded, decoded []byte
	literals         []span
	recent           *recentTable
}

// Accepts reports whether Compress tries values of n bytes.
func (c *Codec) Accepts(n int) bool { return n <= MaxLen && (n >= MinLen || c.Always && n > 0) }

// Promising reports whether values of about n bytes have shrunk lately.
func (c *Codec) Promising(n int) bool { return c.failures[bits.Len(uint(n))].Load() < maxFailures }

// worthwhile reports whether a saving justifies decoding on every read.
func worthwhile(compressed, original int) bool { return compressed <= original-original/8 }

// Compress returns the compressed form of text in buf, or nil if text should be stored as it is. The caller must Release a result.
func (c *Codec) Compress(buf *Buffer, key, text []byte) []byte {
	return c.compress(buf, key, text, true)
}

// Recompress is Compress for an old value, which must not influence the dictionary for new ones.
func (c *Codec) Recompress(buf *Buffer, text []byte) []byte { return c.compress(buf, nil, text, false) }

func (c *Codec) compress(buf *Buffer, key, text []byte, learn bool) []byte {
	if !c.Accepts(len(text)) || !c.Active() {
		return nil
	}
	sampled, failures := rand.Uint32()%sampleEvery == 0, &c.failures[bits.Len(uint(len(text)))]
	if !sampled && !c.Promising(len(text)) {
		return nil
	}
	d, data := c.encode(buf, text)
	if learn && (sampled || !c.learner.quiet.Load()) && c.learner.observe(c, key, text, buf.literals) {
		failures.Store(0)
		c.release(d)
		return c.Recompress(buf, text)
	}
	if worthwhile(len(data), len(text)) || c.Always {
		// This will be the only copy of the value, and checking it costs much less than encoding it.
		buf.decoded = slices.Grow(buf.decoded[:0], len(text))[:len(text)]
		c.Decompress(buf.decoded, data)
		if bytes.Equal(buf.decoded, text) {
			d.saved.Add(int64(len(text) - len(data)))
			d.written.Add(int64(len(data)))
			if failures.Load() != 0 {
				failures.Store(0)
			}
			return data
		}
	} else if sampled {
		failures.Add(1)
	}
	c.release(d)
	return nil
}

// encode returns the compressed form of text in buf, and its dictionary with a reference. A codec that is turned off has no current
// dictionary, so it takes the one that it has last decoded with if that suits text, or else the best.
func (c *Codec) encode(buf *Buffer, text []byte) (best *dictionary, data []byte) {
	for best = c.learner.current.Load(); !best.acquire(); {
		best = c.learner.current.Load()
	}
	if !c.Enabled() {
		if d := c.byID[c.lastDecoded.Load()].Load(); d != nil && d != c.plain && !d.draining.Load() && d.acquire() {
			if data := d.encode(buf, text); c.count.Load() == 1 || d.suits(len(text), len(data)) {
				c.release(best)
				return d, data
			}
			c.release(d)
		}
		shortest, last := math.MaxInt, best
		for d := range c.all {
			if d == c.plain || d.draining.Load() || !d.acquire() {
				continue
			}
			last, data = d, d.encode(buf, text)
			if len(data) < shortest {
				shortest, best, d = len(data), d, best
			}
			c.release(d)
		}
		if data != nil && last == best {
			return best, data
		}
	}
	return best, best.encode(buf, text)
}

func (c *Codec) split(data []byte) (d *dictionary, block []byte) {
	id, n := binary.Uvarint(data)
	return c.byID[id].Load(), data[n:]
}

// Len returns the original length of a compressed value.
func Len(data []byte) int {
	_, skip := binary.Uvarint(data)
	n, _ := binary.Uvarint(data[skip:])
	return int(n)
}

// Decompress fills dst, whose length must be Len(data).
func (c *Codec) Decompress(dst, data []byte) {
	if d, block := c.split(data); d != c.plain {
		d.content.Load().decode(dst, block)
		if !c.Enabled() && c.lastDecoded.Load() != int32(d.id) {
			c.lastDecoded.Store(int32(d.id))
		}
	} else if text, err := s2.Decode(dst, block); err != nil || len(text) != len(dst) {
		panic("dictionary: a compressed value is corrupt")
	}
}

// Decode returns the original bytes, in dst if that has the capacity.
func (c *Codec) Decode(dst, data []byte) []byte {
	dst = slices.Grow(dst[:0], Len(data))[:Len(data)]
	c.Decompress(dst, data)
	return dst
}

// Retain records a further copy of a compressed value, which needs its own Release.
func (c *Codec) Retain(data []byte) {
	d, _ := c.split(data)
	d.refs.Add(1)
	d.written.Add(int64(len(data)))
	d.saved.Add(int64(Len(data) - len(data)))
}

// Release records that a compressed value is gone. A superseded dictionary is freed with its last value.
func (c *Codec) Release(data []byte) {
	d, _ := c.split(data)
	d.saved.Add(int64(len(data) - Len(data)))
	d.released.Add(int64(len(data)))
	c.release(d)
}

func (c *Codec) release(d *dictionary) {
	if d.refs.Add(-1) == 0 {
		c.byID[d.id].Store(nil)
		c.count.Add(-1)
		c.bytes.Add(-d.size())
	}
}

// register returns an empty dictionary with the lowest free ID, or nil if there is none.
func (c *Codec) register() *dictionary {
	d := newDictionary()
	for d.id = 1; d.id < maxDictionaries; d.id++ {
		if c.byID[d.id].CompareAndSwap(nil, d) {
			c.count.Add(1)
			return d
		}
	}
	return nil
}

func (c *Codec) all(yield func(*dictionary) bool) {
	for id, left := 0, c.count.Load()+1; id < maxDictionaries && left > 0; id++ {
		if d := c.byID[id].Load(); d != nil {
			left--
			if !yield(d) {
				return
			}
		}
	}
}

// held reports whether the codec itself has a reference to d.
func (c *Codec) held(d *dictionary) bool { return d == c.plain || d == c.learner.current.Load() }

// shouldReplace reports whether the current dictionary d is outdated, or is wasteful and larger than the present credit allows.
func (c *Codec) shouldReplace(d *dictionary) bool {
	const mostCredits = 3 // a wasteful one stops growing at two, and its last step adds a quarter
	return d.wasteful() && d.size() > mostCredits*c.credit() || d.outdated() && c.count.Load() < maxDictionaries/2
}

// Usage returns the number of compressed values, the bytes by which they are shorter, and the number of dictionaries.
func (c *Codec) Usage() (values, saved, dictionaries int64) {
	for d := range c.all {
		values, saved = values+d.refs.Load(), saved+d.saved.Load()
		if c.held(d) {
			values--
		}
	}
	return values, saved, c.count.Load()
}

// Bytes returns the memory of the dictionaries and of the learner.
func (c *Codec) Bytes() int64 { return c.bytes.Load() }
