package store

// UsedBytes is Store.UsedBytes including the changes of this open transaction.
func (t *Txn) UsedBytes() int64 {
	n := t.s.UsedBytes()
	t.eachStripe(func(st *stripe) { n += st.usedNow() - st.used.Load() })
	return n
}
