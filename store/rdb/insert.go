package rdb

import "github.com/sextantdb/sextant/store/value"

// Keyspace receives the keys of a file. *store.Txn implements it.
type Keyspace interface {
	SetValue(key []byte, v *value.Value, expireAt int64) (existed bool)
	SetFreq(key []byte, freq uint8)
	SetIdle(key []byte, seconds int64)
	SetBlessed(key []byte, on bool) (changed bool)
}

// maxIdleSeconds keeps the idle time of a file from overflowing.
const maxIdleSeconds = 1 << 40

// Insert stores a record of KindKey with its expiry time and blessing, and reports whether the key existed. It restores the access
// frequency if lfu is set, and the idle time otherwise.
func (r *Record) Insert(into Keyspace, lfu bool) (existed bool) {
	expireAt := value.NoExpire
	if r.ExpireAt != 0 {
		expireAt = r.ExpireAt
	}
	existed = into.SetValue(r.Key, (*value.Value)(&r.Value), expireAt)
	if r.Blessed || existed {
		into.SetBlessed(r.Key, r.Blessed)
	}
	switch {
	case lfu && r.Usage == UsageFreq:
		into.SetFreq(r.Key, r.Freq)
	case !lfu && r.Usage == UsageIdle:
		into.SetIdle(r.Key, int64(min(r.Idle, maxIdleSeconds)))
	}
	return existed
}
