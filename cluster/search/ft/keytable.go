package ft

import (
	"iter"
	"unsafe"
)

// keyTable maps the hashes of keys to the versions of their documents. Unlike a Go map, it admits equal hashes, shrinks, and
// knows its size. It uses linear probing in many small tables, so that a resize is short.
type keyTable struct {
	tables [256]probeTable
	bytes  int
}

type probeTable struct {
	entries []keyEntry // the length is 0 or a power of two
	count   int
}

type keyEntry struct{ hash, version uint64 } // version 0 marks a free entry

// versions yields the versions that were added with a hash.
func (k *keyTable) versions(hash uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		t := &k.tables[hash>>56]
		for i := hash; t.count > 0 && t.at(i).version != 0; i++ {
			if e := t.at(i); e.hash == hash && !yield(e.version) {
				return
			}
		}
	}
}

func (k *keyTable) has(hash uint64) bool {
	for range k.versions(hash) {
		return true
	}
	return false
}

func (t *probeTable) at(i uint64) *keyEntry { return &t.entries[i&uint64(len(t.entries)-1)] }

// seek returns the position of a version, starting at a hash.
func (t *probeTable) seek(i, version uint64) uint64 {
	for t.at(i).version != version {
		i++
	}
	return i
}

func (t *probeTable) place(e keyEntry) { *t.at(t.seek(e.hash, 0)) = e }

func (k *keyTable) add(hash, version uint64) {
	t := &k.tables[hash>>56]
	t.count++
	if 4*t.count > 3*len(t.entries) {
		k.resize(t, max(2*len(t.entries), 2))
	}
	t.place(keyEntry{hash, version})
}

func (k *keyTable) remove(hash, version uint64) {
	t := &k.tables[hash>>56]
	i := t.seek(hash, version)
	*t.at(i) = keyEntry{}
	for i++; t.at(i).version != 0; i++ {
		e := *t.at(i)
		*t.at(i) = keyEntry{}
		t.place(e)
	}
	t.count--
	if t.count == 0 {
		k.resize(t, 0)
	} else if 4*t.count < len(t.entries) {
		k.resize(t, len(t.entries)/2)
	}
}

func (k *keyTable) resize(t *probeTable, n int) {
	old := t.entries
	t.entries = make([]keyEntry, n)
	k.bytes += (n - len(old)) * int(unsafe.Sizeof(keyEntry{}))
	for _, e := range old {
		if e.version != 0 {
			t.place(e)
		}
	}
}
