package store

// Changes mark the work that they cause, so housekeeping finds it without locking or scanning a stripe. For expiry, see NextExpire.

// ReclaimDue reports whether Reclaim may have work in a stripe.
func (s *Store) ReclaimDue(stripe int) bool {
	return s.AnyReclaimable() || s.stripes[stripe].retired.n.Load() > 0
}

// DefragDue reports whether Defrag may have work in a stripe. It depends on regular calls of ReviewPool.
func (s *Store) DefragDue(stripe int) bool { return s.stripes[stripe].defragDue.Load() }

// ReviewPool marks every stripe for Defrag if freed blocks have left the shared pool worth compacting. Moving a block frees one,
// so the passes continue until one moves nothing. It needs no Txn.
func (s *Store) ReviewPool() {
	if s.pool.TakeFreed() && s.worthCompacting() {
		for i := range s.stripes {
			s.stripes[i].markDefragDue()
		}
	}
}

func (st *stripe) markDefragDue() {
	if !st.defragDue.Load() { // a store on every write would move the cache line between event loops
		st.defragDue.Store(true)
	}
}
