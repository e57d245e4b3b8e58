package search

import (
	"runtime"

	"github.com/sextantdb/sextant/cluster/search/ft"
)

const (
	longQueryLoads = 2048 // documents
	loadsPerYield  = 128
)

// turns bounds the queries that run on this node's indexes. One that loads many documents moves to a second semaphore, so that short
// queries do not wait for it.
type turns struct{ short, long chan struct{} }

func newTurns() turns {
	n := max(8, runtime.GOMAXPROCS(0))
	return turns{make(chan struct{}, n), make(chan struct{}, n)}
}

// with runs a query in a short turn, from which it may move to a long one. done also ends a running query.
func (t turns) with(done <-chan struct{}, query func(becomeLong func()) error) error {
	var held chan struct{}
	leave := func() {
		if held != nil {
			<-held
			held = nil
		}
	}
	enter := func(semaphore chan struct{}) {
		select {
		case semaphore <- struct{}{}:
			held = semaphore
		case <-done:
		}
	}
	enter(t.short)
	if held == nil {
		return ft.ErrTimeout
	}
	defer leave()
	return query(func() {
		leave()
		enter(t.long)
	})
}

func (t turns) run(sc ft.Scope, query func(ft.Scope) error) error {
	return t.with(sc.Done, func(becomeLong func()) error {
		load, loads := sc.Load, 0
		sc.Load = func(key []byte, read func(ft.Source)) {
			loads++
			if loads == longQueryLoads {
				becomeLong()
			} else if loads%loadsPerYield == 0 {
				runtime.Gosched() // an event loop may share the processor
			}
			load(key, read)
		}
		return query(sc)
	})
}
