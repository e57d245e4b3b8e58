package store

import "unsafe"

// UsedBytes is Store.UsedBytes including the changes of this open transaction. REQUIRES: no edit is in progress.
func (t *Txn) UsedBytes() int64 {
	t.settle()
	n := t.s.UsedBytes()
	t.eachStripe(func(st *stripe) { n += t.s.usedBy(st) - st.used.Load() })
	return n
}

// HeldBytes is the part of UsedBytes that belongs to the stripes held, which no other transaction can change.
// REQUIRES: no edit is in progress.
func (t *Txn) HeldBytes() (n int64) {
	t.settle()
	t.eachStripe(func(st *stripe) { n += t.s.usedBy(st) })
	return n
}

// NoteBytes is the memory of the notes that grow with every change until the transaction ends.
func (t *Txn) NoteBytes() int {
	return len(t.touchedKeys) + len(t.touched)*int(unsafe.Sizeof(note{})) + len(t.edits)*int(unsafe.Sizeof(edit{}))
}
