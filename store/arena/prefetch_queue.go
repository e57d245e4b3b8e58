package arena

// PrefetchQueue collects addresses and prefetches them in one tight loop. That keeps more cache and TLB misses in flight than
// calls of Prefetch between other work. The zero value is empty. It belongs to one goroutine.
type PrefetchQueue struct {
	n     int
	addrs [512]uintptr
}

// Add queues the cache line at addr. Any address will do.
func (q *PrefetchQueue) Add(addr uintptr) {
	if uint(q.n) < uint(len(q.addrs)) { // a prefetch is only a hint, so a full queue drops it
		q.addrs[q.n] = addr
		q.n++
	}
}

// Flush prefetches the queued lines without waiting for them, and empties the queue.
func (q *PrefetchQueue) Flush() {
	prefetchAll(q.addrs[:q.n])
	q.n = 0
}
