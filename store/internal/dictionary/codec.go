// Package dictionary compresses short values with dictionaries that it learns from them. It owns the dictionaries and counts their
// users, and knows nothing about keys. It learns within Compress, so that it keeps up with a load without a background task.
//
// A compressed value is the ID of its dictionary as a uvarint, followed by an S2 block. It never leaves the process.
package dictionary

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"github.com/klauspost/compress/s2"
)

const (
	// MinLen and MaxLen bound the values that are compressed. Every read decodes the whole value.
	MinLen = 64
	MaxLen = 64 << 10

	maxDictionaries = 1024
	// sizeClasses is the number of learners. Separating values by size keeps long ones from filling the dictionary of short ones.
	sizeClasses = 4
	// drainBatch is the number of wasteful dictionaries that justifies a pass over all values. It rises by one per drainBytes of data.
	drainBatch = 8
	drainBytes = 64 << 20
)

// dictionary is the state of one ID. ID 0 has no content and is never freed.
type dictionary struct {
	// Immutable.
	id      int
	size    int64
	decoder *s2.Dict // never encodes, so it builds no hash table

	current  atomic.Bool // a learner holds a reference
	draining atomic.Bool // see Codec.Drain
	_        [64]byte    // keeps the counters off the cache line that reads use

	refs  atomic.Int64 // values, plus one while current. Zero is final.
	saved atomic.Int64 // bytes, over those values
}

// acquire adds a reference, unless the dictionary has been freed.
func (d *dictionary) acquire() bool {
	for {
		if n := d.refs.Load(); n == 0 || d.refs.CompareAndSwap(n, n+1) {
			return n != 0
		}
	}
}

// encoder is a dictionary with the hash table that compression needs. It is immutable.
type encoder struct {
	*dictionary
	table *s2.Dict
}

//nolint:staticcheck // the successor of S2 has no dictionaries
func (e *encoder) encode(buf *[]byte, text []byte) []byte {
	*buf = slices.Grow((*buf)[:0], binary.MaxVarintLen16+s2.MaxEncodedLen(len(text)))
	out := binary.AppendUvarint(*buf, uint64(e.id))
	block := out[len(out):cap(out)]
	if e.table == nil {
		return out[:len(out)+len(s2.Encode(block, text))]
	}
	return out[:len(out)+len(e.table.Encode(block, text))]
}

// Codec is safe for concurrent use.
type Codec struct {
	enabled  atomic.Bool
	plain    encoder // ID 0; immutable
	byID     [maxDictionaries]atomic.Pointer[dictionary]
	learners [sizeClasses]learner

	count, bytes atomic.Int64 // of the dictionaries with content
}

// New returns a Codec that is disabled.
func New() *Codec {
	c := &Codec{plain: encoder{dictionary: new(dictionary)}}
	c.plain.refs.Store(1)
	c.plain.current.Store(true)
	c.byID[0].Store(c.plain.dictionary)
	for i := range c.learners {
		c.learners[i].reset(c)
	}
	return c
}

// Enabled reports whether Compress may succeed.
func (c *Codec) Enabled() bool { return c.enabled.Load() }

// SetEnabled reports whether the setting has changed. Compressed values stay readable in either state.
func (c *Codec) SetEnabled(on bool) (changed bool) {
	if changed = c.enabled.Swap(on) != on; changed && !on {
		for i := range c.learners {
			c.learners[i].reset(c)
		}
	}
	return changed
}

// Buffer is the scratch space of one caller of Compress.
type Buffer struct{ encoded, decoded []byte }

// worthwhile reports whether a saving justifies decoding on every read.
func worthwhile(compressed, original int) bool { return compressed <= original-original/8 }

// Compress returns the compressed form of text in buf, or nil if text should be stored as it is. The caller must Release a result.
func (c *Codec) Compress(buf *Buffer, text []byte) []byte { return c.compress(buf, text, true) }

// Recompress is Compress for an old value, which must not influence the dictionary for new ones.
func (c *Codec) Recompress(buf *Buffer, text []byte) []byte { return c.compress(buf, text, false) }

func (c *Codec) compress(buf *Buffer, text []byte, learn bool) []byte {
	if len(text) < MinLen || len(text) > MaxLen || !c.Enabled() {
		return nil
	}
	l := &c.learners[min((bits.Len(uint(len(text)/MinLen))-1)/2, sizeClasses-1)]
	sampled := learn && (l.eager.Load() || rand.Uint32()%sampleEvery == 0)
	if !sampled && l.incompressible.Load() {
		return nil
	}
	e := l.encoder.Load()
	for !e.acquire() {
		e = l.encoder.Load()
	}
	data := e.encode(&buf.encoded, text)
	if sampled {
		l.observe(c, text, len(data))
	}
	if worthwhile(len(data), len(text)) {
		// This will be the only copy of the value, and checking it costs a tenth of encoding it.
		var err error
		if buf.decoded, err = c.decode(buf.decoded, data); err == nil && bytes.Equal(buf.decoded, text) {
			e.saved.Add(int64(len(text) - len(data)))
			return data
		}
	}
	c.release(e.dictionary)
	return nil
}

func (c *Codec) split(data []byte) (d *dictionary, block []byte) {
	id, n := binary.Uvarint(data)
	return c.byID[id].Load(), data[n:]
}

func (c *Codec) decode(dst, data []byte) ([]byte, error) {
	d, block := c.split(data)
	if d.decoder == nil {
		return s2.Decode(dst, block)
	}
	return d.decoder.Decode(dst, block)
}

// Len returns the original length of a compressed value.
func Len(data []byte) int {
	_, skip := binary.Uvarint(data)
	n, _ := binary.Uvarint(data[skip:])
	return int(n)
}

// Decompress fills dst, whose length must be Len(data).
func (c *Codec) Decompress(dst, data []byte) {
	if text, err := c.decode(dst, data); err != nil || len(text) != len(dst) {
		panic("dictionary: a compressed value is corrupt")
	}
}

// Retain records a further copy of a compressed value, which needs its own Release.
func (c *Codec) Retain(data []byte) {
	d, _ := c.split(data)
	d.refs.Add(1)
	d.saved.Add(int64(Len(data) - len(data)))
}

// Release records that a compressed value is gone. A superseded dictionary is freed with its last value.
func (c *Codec) Release(data []byte) {
	d, _ := c.split(data)
	d.saved.Add(int64(len(data) - Len(data)))
	c.release(d)
}

func (c *Codec) release(d *dictionary) {
	if d.refs.Add(-1) == 0 {
		c.byID[d.id].Store(nil)
		c.count.Add(-1)
		c.bytes.Add(-d.size)
	}
}

// register gives a new current dictionary the lowest free ID. It reports false if there is none.
func (c *Codec) register(d *dictionary) bool {
	d.refs.Store(1)
	d.current.Store(true)
	for d.id = 1; d.id < maxDictionaries; d.id++ {
		if c.byID[d.id].CompareAndSwap(nil, d) {
			c.count.Add(1)
			c.bytes.Add(d.size)
			return true
		}
	}
	return false
}

func (c *Codec) all(yield func(*dictionary) bool) {
	for id, left := 0, c.count.Load()+1; id < maxDictionaries && left > 0; id++ {
		if d := c.byID[id].Load(); d != nil {
			if left--; !yield(d) {
				return
			}
		}
	}
}

// Drain marks the superseded dictionaries that save less than their own size, once there are enough of them. If it reports true, the
// caller should replace all values that are Draining, which frees more memory than it can take.
func (c *Codec) Drain(dataBytes int64) bool {
	wasteful := make([]*dictionary, 0, drainBatch)
	for d := range c.all {
		if !d.current.Load() && !d.draining.Load() && d.saved.Load() < d.size {
			wasteful = append(wasteful, d)
		}
	}
	if int64(len(wasteful)) < min(drainBatch+dataBytes/drainBytes, maxDictionaries/4) {
		return false
	}
	for _, d := range wasteful {
		d.draining.Store(true)
	}
	return true
}

// Draining reports whether Drain has marked the dictionary of a compressed value.
func (c *Codec) Draining(data []byte) bool {
	d, _ := c.split(data)
	return d.draining.Load()
}

// Usage returns the number of compressed values, the bytes by which they are shorter, and the number of dictionaries.
func (c *Codec) Usage() (values, saved, dictionaries int64) {
	for d := range c.all {
		if values, saved = values+d.refs.Load(), saved+d.saved.Load(); d.current.Load() {
			values--
		}
	}
	return values, saved, c.count.Load()
}

// Bytes returns the memory of the dictionaries and of the learners that are in use.
func (c *Codec) Bytes() int64 {
	n := c.bytes.Load()
	for i := range c.learners {
		if c.learners[i].inUse.Load() {
			n += learnerBytes
		}
	}
	return n
}
