package replay

import (
	"hash/maphash"

	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

var seed = maphash.MakeSeed()

// Digest summarizes a key's value and expiry times, regardless of encoding. It is valid within one process. The zero value stands
// for a missing key.
type Digest struct {
	sum         uint64
	firstExpiry int64 // of the key or a field; 0 if there is none
}

// ExpiresBy reports whether the key or one of its fields has expired at the given Unix time in milliseconds.
func (d Digest) ExpiresBy(now int64) bool { return d.firstExpiry != 0 && d.firstExpiry <= now }

// DigestOf returns the digest of a key, which is missing if rec is nil.
func DigestOf(rec *rdb.Record) Digest {
	if rec == nil {
		return Digest{}
	}
	sum, first := (*value.Value)(&rec.Value).Fingerprint(seed)
	if rec.ExpireAt != 0 && (first == 0 || rec.ExpireAt < first) {
		first = rec.ExpireAt
	}
	return Digest{sum: maphash.Comparable(seed, [2]uint64{sum, uint64(rec.ExpireAt)}), firstExpiry: first}
}
