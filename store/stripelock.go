package store

// stripeLocker takes and releases every stripe of a Txn. A borrowing Txn therefore cannot wait for its lender, whichever way it begins
// or extends.
type stripeLocker struct {
	borrowed bool // see Txn.Borrow
}

// try takes st if that needs no wait.
func (l stripeLocker) try(st *stripe) bool {
	if l.borrowed {
		st.mu.lend()
		return true
	}
	return st.mu.TryLock()
}

// poll is try for a caller that will wait if it fails.
func (l stripeLocker) poll(s *Store, st *stripe) bool {
	if l.try(st) {
		return true
	}
	s.requireMayWait(st)
	return false
}

// acquire blocks until it has st.
func (l stripeLocker) acquire(s *Store, st *stripe) {
	if !l.poll(s, st) {
		st.mu.Lock()
	}
}

func (l stripeLocker) release(st *stripe) {
	if !l.borrowed {
		st.mu.Unlock()
	}
}
