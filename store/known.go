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

// Know tells the Txn the spot of a key that will be looked up, so that it is not computed again. The key is recognized by its
// address. REQUIRES: key's bytes are unchanged until End, Forget or the next Know.
func (t *Txn) Know(key []byte, spot Spot) {
	t.known, t.knownLen, t.knownSpot, t.located = unsafe.SliceData(key), len(key), spot, false
}

// Forget undoes Know.
func (t *Txn) Forget() { t.known, t.knownLen, t.located = nil, -1, false }

// KnowAll is Know for several keys, in the order in which they will probably be looked up. REQUIRES: keys is unchanged until End.
func (t *Txn) KnowAll(keys []KnownKey) { t.upcoming, t.nextKnown = keys, 0 }

// rearranging must be called before entries are moved, removed or freed other than through find.
func (t *Txn) rearranging() { t.located, t.mutated = false, true }

func (t *Txn) knows(key []byte) bool {
	return len(key) == t.knownLen && unsafe.SliceData(key) == t.known
}

// recallKeys is how many of the keys of KnowAll are compared with a key. A command with few keys may use them in any order.
const recallKeys = 4

// spotOf is Store.SpotOf for keys of the open Txn.
func (t *Txn) spotOf(key []byte) Spot {
	if !t.knows(key) && !t.recall(key) {
		return t.s.SpotOf(key)
	}
	if invariants && t.s.SpotOf(key) != t.knownSpot {
		panic("store: a key's spot was told wrongly, or its bytes have changed since")
	}
	return t.knownSpot
}

// recall makes key the known one if it is among the next few of KnowAll.
func (t *Txn) recall(key []byte) bool {
	at := t.nextKnown
	for range min(len(t.upcoming), recallKeys) {
		if at == len(t.upcoming) {
			at = 0
		}
		k := &t.upcoming[at]
		at++
		if k.Is(key) {
			t.nextKnown = at
			t.Know(key, k.Spot)
			return true
		}
	}
	return false
}

// find fills in where key is in the current database, whatever its time says. Most writes follow a Lookup of their key, and
// reuse its search. REQUIRES: the stripe of key's slot is held.
func (t *Txn) find(p *place, key []byte) {
	located := t.located
	t.located = false // the caller may change the table
	if !located || !t.knows(key) || t.found.space != t.space {
		t.s.find(p, t.space, t.spotOf(key), key)
		t.trackRead(p)
		return
	}
	if invariants {
		var fresh place
		t.s.findKey(&fresh, t.space, key)
		if fresh != t.found {
			panic("store: a key has moved since its Lookup")
		}
	}
	*p = t.found
}
