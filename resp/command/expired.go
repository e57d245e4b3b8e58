package command

import (
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

// What the keyspace removed because its time had come, as whoever runs the call publishes it:
// keys with a deletion and "expired"; fields of hashes with an HDEL, which deletes the key with
// the last of them, and "hexpired"; members of sets likewise, with SREM and "sexpired".

// EachExpired visits the keyspace events of what t has noted, with the fields or members that each concerns.
func EachExpired(t *store.Txn, fn func(class EventClass, event string, db int, key []byte, fields ...[]byte)) {
	for _, k := range t.Expired() {
		fn(EventExpired, "expired", k.DB, k.Key)
	}
	for _, n := range t.ExpiredFields() {
		if n.Type == value.Set {
			fn(EventSet, "sexpired", n.DB, n.Key, n.Fields...)
		} else {
			fn(EventHash, "hexpired", n.DB, n.Key, n.Fields...)
		}
		if n.Gone {
			fn(EventGeneric, "del", n.DB, n.Key)
		}
	}
}
