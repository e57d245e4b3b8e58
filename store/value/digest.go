package value

import (
	"crypto/sha1"
	"encoding/binary"
	"hash/maphash"
	"math"
	"strconv"
)

// digester receives the contents of a value from its descriptor.
type digester interface {
	// add appends b to the open element or, if there is none, to the value. Order matters.
	add(b []byte)
	// addScore and addExpiry extend the open element. at is a Unix time in milliseconds.
	addScore(score float64)
	addExpiry(at int64)
	// begin and end enclose an element whose position in the value does not matter. Elements do not nest.
	begin()
	end()
	// addMember adds an element of one string whose position does not matter.
	addMember(b []byte)
	// exact reports whether the digest covers all replicated state and no cached state. Otherwise the descriptor passes
	// what DEBUG DIGEST covers in Redis.
	exact() bool
}

// Digest is the signature of DEBUG DIGEST. It has the same values as in Redis, so that the two can be compared.
type Digest [sha1.Size]byte

// Xor adds data so that the order of additions does not matter.
func (d *Digest) Xor(data []byte) {
	sum := sha1.Sum(data)
	for i := range d {
		d[i] ^= sum[i]
	}
}

// Mix adds data so that the order of additions matters.
func (d *Digest) Mix(data []byte) {
	d.Xor(data)
	*d = sha1.Sum(d[:])
}

// MixValue adds the type and the contents of v.
func (d *Digest) MixValue(v *Value) {
	desc := v.Type.descriptor()
	d.Mix(binary.BigEndian.AppendUint32(nil, desc.redisType))
	desc.digest(v, &redisDigester{typ: v.Type, value: d, target: d})
}

type redisDigester struct {
	typ     Type
	value   *Digest
	element Digest
	target  *Digest // &element between begin and end, otherwise value
}

func (r *redisDigester) add(b []byte)       { r.target.Mix(b) }
func (r *redisDigester) addMember(b []byte) { r.value.Xor(b) }
func (r *redisDigester) begin()             { r.element, r.target = Digest{}, &r.element }
func (r *redisDigester) exact() bool        { return false }

func (r *redisDigester) addExpiry(int64) {
	if r.typ == Set {
		r.target.Xor([]byte("!!sexpire!!"))
	} else {
		r.target.Xor([]byte("!!hexpire!!"))
	}
}

func (r *redisDigester) end() {
	r.value.Xor(r.element[:])
	r.target = r.value
}

// addScore writes the score as C's %.17g does.
func (r *redisDigester) addScore(score float64) {
	var buf [32]byte
	if math.IsInf(score, 0) {
		r.target.Mix(appendScore(buf[:0], score))
	} else {
		r.target.Mix(strconv.AppendFloat(buf[:0], score, 'g', 17, 64))
	}
}

// Fingerprint hashes everything in v that replication reproduces, regardless of the encoding. It covers more than Digest
// and is faster, but is comparable only under the same seed. firstExpiry is the earliest expiry time of an element, or 0.
func (v *Value) Fingerprint(seed maphash.Seed) (sum uint64, firstExpiry int64) {
	f := fingerprinter{seed: seed, sum: uint64(v.Type)}
	v.Type.descriptor().digest(v, &f)
	return f.sum, f.firstExpiry
}

type fingerprinter struct {
	seed        maphash.Seed
	sum         uint64 // of the open element or, if there is none, of the value
	outer       uint64 // of the value while an element is open
	firstExpiry int64
}

func (f *fingerprinter) mix(h uint64) { f.sum = maphash.Comparable(f.seed, [2]uint64{f.sum, h}) }

func (f *fingerprinter) add(b []byte)           { f.mix(maphash.Bytes(f.seed, b)) }
func (f *fingerprinter) addScore(score float64) { f.mix(maphash.Comparable(f.seed, score)) }
func (f *fingerprinter) addMember(b []byte)     { f.sum += maphash.Bytes(f.seed, b) }
func (f *fingerprinter) begin()                 { f.outer, f.sum = f.sum, 0 }
func (f *fingerprinter) end()                   { f.sum += f.outer }
func (f *fingerprinter) exact() bool            { return true }

func (f *fingerprinter) addExpiry(at int64) {
	f.mix(uint64(at))
	if f.firstExpiry == 0 || at < f.firstExpiry {
		f.firstExpiry = at
	}
}
