package store

import "github.com/sextantdb/sextant/store/series"

// CountLabeled returns how many listings of a stripe a probe selects. It needs no Txn and never waits: it reports false if the stripe
// is locked.
func (s *Store) CountLabeled(stripe int, p series.Probe) (n int, ok bool) {
	st := &s.stripes[stripe]
	if !st.hadSeries.Load() {
		return 0, true
	}
	var locker stripeLocker
	if !locker.try(st, false) {
		return 0, false
	}
	n = st.labels.Count(p)
	locker.release(s, st)
	return n, true
}

// CountLabeled is Store.CountLabeled for a stripe that is held.
func (t *Txn) CountLabeled(stripe int, p series.Probe) int {
	return t.s.stripes[stripe].labels.Count(p)
}
