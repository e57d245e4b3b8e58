package dispatch

import "sync"

// laneTurn is the most commands that a goroutine takes from a lane at once. Short turns let all goroutines finish together.
const laneTurn = 128

// lane is a queue of commands that must be applied in order.
type lane struct {
	planned [][][]byte // owned by the planner, which only appends

	// Guarded by lanes.mu.
	ready [][][]byte // the published prefix of planned
	taken int        // commands of ready that were handed out
	busy  bool       // a goroutine is applying its turn
}

// lanes hands commands from one planner to several goroutines while the planner is still parsing.
type lanes struct {
	all []lane

	mu       sync.Mutex
	more     sync.Cond // signaled by publish
	complete bool      // nothing more will be published; guarded by mu
}

func newLanes(n int) *lanes {
	q := &lanes{all: make([]lane, n)}
	q.more.L = &q.mu
	return q
}

// reset empties the lanes. No goroutine may be using them.
func (q *lanes) reset() {
	for i := range q.all {
		clear(q.all[i].planned) // the commands would keep the caller's buffer alive
		q.all[i] = lane{planned: q.all[i].planned[:0]}
	}
	q.complete = false
}

// publish makes the planned commands available to next.
func (q *lanes) publish(complete bool) {
	q.mu.Lock()
	for i := range q.all {
		q.all[i].ready = q.all[i].planned
	}
	q.complete = complete
	q.mu.Unlock()
	q.more.Broadcast()
}

// next ends the caller's turn on lane done, if any, and starts one on the longest free lane. It returns nil when the commands that
// remain are all in busy lanes, whose goroutines will call next again.
func (q *lanes) next(done *lane) (*lane, [][][]byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if done != nil {
		done.busy = false
	}
	for {
		if l := q.longest(); l != nil {
			from := l.taken
			l.taken, l.busy = min(from+laneTurn, len(l.ready)), true
			return l, l.ready[from:l.taken]
		}
		if q.complete {
			return nil, nil
		}
		q.more.Wait()
	}
}

// longest returns the free lane with the most commands waiting, or nil. REQUIRES: mu.
func (q *lanes) longest() (best *lane) {
	most := 0
	for i := range q.all {
		if l := &q.all[i]; !l.busy && len(l.ready)-l.taken > most {
			best, most = l, len(l.ready)-l.taken
		}
	}
	return best
}
