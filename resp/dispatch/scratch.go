package dispatch

import (
	"github.com/sextantdb/sextant/resp/internal/calls"
)

// trimScratch frees what an unusually large request has left with the worker. REQUIRES: no call is running.
func (w *worker) trimScratch() {
	w.argv, w.ctx.Argv = nil, nil // they keep the request's buffer alive
	w.txn.Forget()
	clear(w.hashed[:])
	calls.Trim(&w.refs)
	calls.Trim(&w.reads)
	calls.Trim(&w.slots)
	w.scripts.Trim()
	calls.Trim(&w.events)
	calls.Trim(&w.stale)
	w.waker.Trim()
	calls.Trim(&w.prefetch.refs)
	calls.Trim(&w.prefetch.keys)
	if cap(w.names)+cap(w.staleNames) > 32*calls.KeptScratch {
		w.names, w.staleNames = nil, nil
	}
}
