package store_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// One hash of each kind remains, so the store retires their dictionaries and compresses those hashes again.
func TestRecompressedHashKeepsItsFieldsAndTheirExpiry(t *testing.T) {
	const kinds, keys, expiry = 10, 1500, t0 + 1000
	s, limits := compressing(t), value.Limits{HashEntries: 128, HashValue: 1000}
	for kind := range kinds {
		all(s, t0, func(x *store.Txn) {
			for i := range keys {
				key, text := documentAt(kind, i)
				hash := value.NewHash(nil, &limits)
				hash.Set(b("kept"), bytes.Repeat(text, 2)) // it compresses with any dictionary
				hash.Set(b("expiring"), b("v"))
				hash.SetExpiry(b("expiring"), expiry)
				enc, payload, _ := hash.Result()
				x.SetValue(key, &value.Value{Type: value.Hash, Encoding: enc, Payload: payload}, store.NoExpire)
			}
			for i := range keys - 1 {
				x.Delete(fmt.Appendf(nil, "doc:%d:%d", kind, i))
			}
		})
		s.ReviewDictionaries()
	}
	before := s.CompressionStats()
	require.EqualValues(t, kinds, before.Values)
	recompress(s)
	require.Less(t, s.CompressionStats().Dictionaries, before.Dictionaries)
	require.EqualValues(t, kinds, s.CompressionStats().Values)

	for _, now := range []int64{t0, expiry + 1} {
		want := map[string]int64{"kept": 0}
		if now < expiry {
			want["expiring"] = expiry
		}
		all(s, now, func(x *store.Txn) {
			for kind := range kinds {
				key, _ := documentAt(kind, keys-1)
				e, _ := x.Lookup(key, 0)
				require.Equal(t, want, fieldsOf(e), "kind %d", kind)
			}
		})
	}
}
