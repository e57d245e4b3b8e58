package dispatch

// keptScratch is the number of elements that a worker's scratch slices keep from one tick to the next.
const keptScratch = 2048

// trimScratch frees what an unusually large request has left with the worker. REQUIRES: no call is running.
func (w *worker) trimScratch() {
	w.argv, w.ctx.Argv = nil, nil // they keep the request's buffer alive
	w.txn.Forget()
	clear(w.hashed[:])
	trim(&w.refs)
	trim(&w.reads)
	trim(&w.slots)
	trim(&w.scriptRunner.admitted)
	trim(&w.scriptRunner.refs)
	trim(&w.events)
	trim(&w.stale)
	trim(&w.waker.ready)
	trim(&w.waker.answers)
	trim(&w.prefetch.refs)
	trim(&w.prefetch.keys)
	if cap(w.names)+cap(w.staleNames) > 32*keptScratch {
		w.names, w.staleNames = nil, nil
	}
}

func trim[T any](scratch *[]T) {
	if cap(*scratch) > keptScratch {
		*scratch = nil
	}
}
