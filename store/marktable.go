package store

import "math/bits"

const (
	// markBucket is the number of entries that may hold one id. They fill two cache lines.
	markBucket = 8
	// minMarkBuckets and maxMarkBuckets bound a markTable.
	minMarkBuckets = 4
	maxMarkBuckets = 4096
)

// markTable maps the ids of markTargets to their marks. A committed mark is overwritten rather than removed, so the table needs no sweep.
type markTable struct {
	buckets [][markBucket]markEntry // a power of two, or none
}

type markEntry struct {
	id   uint64
	mark int64
}

func (t *markTable) bucket(id uint64) *[markBucket]markEntry {
	i, _ := bits.Mul64(id*0x9e3779b97f4a7c15, uint64(len(t.buckets)))
	return &t.buckets[i]
}

// get returns the highest mark of id. It may return 0 if that is committed.
func (t *markTable) get(id uint64) (mark int64) {
	if len(t.buckets) == 0 {
		return 0
	}
	for _, e := range t.bucket(id) {
		if e.id == id {
			mark = max(mark, e.mark)
		}
	}
	return mark
}

// set reports false if the table is at its limit.
func (t *markTable) set(id uint64, mark, committed int64) bool {
	for len(t.buckets) == 0 || !t.place(markEntry{id, mark}, committed) {
		if len(t.buckets) == maxMarkBuckets {
			return false
		}
		t.grow(committed)
	}
	return true
}

func (t *markTable) place(e markEntry, committed int64) bool {
	b := t.bucket(e.id)
	for i := range b {
		if b[i].id == e.id || b[i].mark <= committed {
			b[i] = e
			return true
		}
	}
	return false
}

// grow doubles the table. Each bucket splits into two, so every entry finds a place.
func (t *markTable) grow(committed int64) {
	old := t.buckets
	t.buckets = make([][markBucket]markEntry, max(2*len(old), minMarkBuckets))
	for i := range old {
		for _, e := range old[i] {
			if e.mark > committed && e.mark > t.get(e.id) {
				t.place(e, committed)
			}
		}
	}
}
