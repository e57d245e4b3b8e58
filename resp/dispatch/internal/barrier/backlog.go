package barrier

// Backlog is work that earlier writes have left to a store.Observer, and that has reached its bound. It is immutable and comparable.
type Backlog interface {
	// Covers reports whether a write to a key adds to it.
	Covers(db int, key []byte) bool
	// Overdue reports whether the writers that poll Delays must wait too. They would starve if they waited for every short backlog.
	Overdue() bool
	// Await blocks until it has room again, or until done is closed.
	Await(done <-chan struct{})
}

// SetBacklog makes the writes that would add to a backlog wait, or lets them continue if it is nil. Other commands, expiry and
// eviction go on, and so does a running script. The caller may hold stripes.
func (b *Barrier) SetBacklog(backlog Backlog) {
	b.changeThrottles(func(t *Throttles) { t.backlog = backlog })
}

// AwaitBacklog paces a writer that has its own goroutine. REQUIRES: no stripe is held.
func (b *Barrier) AwaitBacklog(done <-chan struct{}) {
	if t := b.throttles.Load(); t != nil && t.backlog != nil {
		t.backlog.Await(done)
	}
}
