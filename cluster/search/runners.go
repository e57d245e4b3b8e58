package search

import "sync/atomic"

// maxIdleRunners is the number of goroutines that wait for the next command.
const maxIdleRunners = 64

// runners runs commands on goroutines that it uses again, because a new one spends a tenth of a small query on growing its stack.
type runners struct {
	// Immutable.
	spawn func(func())
	done  <-chan struct{} // ends the idle goroutines
	jobs  chan func()     // unbuffered

	idle atomic.Int32
}

// run never waits.
func (r *runners) run(job func()) {
	select {
	case r.jobs <- job:
	default:
		r.spawn(func() {
			for ; job != nil; job = r.next() {
				job()
			}
		})
	}
}

// next returns nil if the goroutine should end.
func (r *runners) next() func() {
	defer r.idle.Add(-1)
	if r.idle.Add(1) > maxIdleRunners {
		return nil
	}
	select {
	case job := <-r.jobs:
		return job
	case <-r.done:
		return nil
	}
}
