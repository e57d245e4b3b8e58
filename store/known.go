package store

import "unsafe"

// KnownKey is a key whose Spot has been computed.
type KnownKey struct {
	Key  []byte
	Spot Spot
}

// Is reports whether key is the same memory as k.Key.
func (k *KnownKey) Is(key []byte) bool {
	return len(key) == len(k.Key) && unsafe.SliceData(key) == unsafe.SliceData(k.Key)
}

// KnowAll is Know for several keys, in the order in which they will probably be looked up. REQUIRES: keys is unchanged until End.
func (t *Txn) KnowAll(keys []KnownKey) { t.upcoming = keys }
