package replay

import (
	"bytes"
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

func mix[T comparable](sum uint64, v T) uint64 {
	return maphash.Comparable(seed, [2]uint64{sum, maphash.Comparable(seed, v)})
}

func hash(b []byte) uint64 { return maphash.Bytes(seed, b) }

// DigestOf returns the digest of a key, which is missing if rec is nil.
func DigestOf(rec *rdb.Record) Digest {
	if rec == nil {
		return Digest{}
	}
	v := &rec.Value
	sum, first := mix(uint64(v.Type), rec.ExpireAt), rec.ExpireAt
	switch v.Type {
	case value.Hash:
		value.HashOf(v.Encoding, v.Payload, v.Object, 0).EachTimed(func(field, val []byte, at int64) bool {
			sum += mix(mix(hash(field), hash(val)), at)
			if at != 0 && (first == 0 || at < first) {
				first = at
			}
			return true
		})
	case value.Set:
		value.SetOf(v.Encoding, v.Payload, v.Object).Each(func(member []byte) bool {
			sum += mix(0, hash(member))
			return true
		})
	case value.List:
		l := value.ListOf(v.Payload, v.Object)
		for it := l.From(0, false); it.Next(); {
			sum = mix(sum, hash(it.Element()))
		}
	case value.ZSet:
		z := value.ZSetOf(v.Payload, v.Object)
		for it := z.From(0, false); it.Next(); {
			sum += mix(hash(it.Member()), it.Score())
		}
	case value.Stream:
		sum = mixStream(sum, v.Object.(*value.StreamLog))
	default:
		text := v.Payload
		if len(text) > 16 && bytes.HasPrefix(text, []byte("HYLL")) { // bytes 8 to 15 of a HyperLogLog are a cache
			sum, text = mix(sum, hash(text[:8])), text[16:]
		}
		sum = mix(sum, hash(text))
	}
	return Digest{sum: sum, firstExpiry: first}
}

// mixStream leaves out what Redis does not replicate exactly: delivery times and counts, read counters and idle consumers.
func mixStream(sum uint64, s *value.StreamLog) uint64 {
	for it := s.Range(value.StreamID{}, value.StreamMaxID, false); it.Next(); {
		sum = mix(sum, it.ID)
		for range it.N {
			field, val := it.Field()
			sum = mix(mix(sum, hash(field)), hash(val))
		}
	}
	for _, g := range s.Groups() {
		group := mix(mix(0, g.Name), g.Last)
		sum += group
		for _, owner := range g.Consumers() {
			for p := g.Walk(value.StreamID{}, owner); p.Next(); {
				sum += mix(mix(group, g.Consumer(owner).Name), p.ID)
			}
		}
	}
	return mix(sum, s.Last)
}
