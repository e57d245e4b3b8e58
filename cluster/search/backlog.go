package search

import (
	"slices"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/stat"
)

// overflowGrace is how long cross-shard transactions and a standby's batches may still add to a full queue.
const overflowGrace = 20 * time.Millisecond

// overflow is a period in which the queue of an index is full. Immutable.
type overflow struct {
	def   *ft.Definition
	began time.Time
	ended chan struct{}
}

// backlog implements dispatch.Backlog. It lists the oldest overflow first, and is not empty.
type backlog []*overflow

func (b *backlog) Covers(db int, key []byte) bool {
	return db == 0 && slices.ContainsFunc(*b, func(o *overflow) bool { return o.def.Covers(key) })
}

func (b *backlog) Overdue() bool { return time.Since((*b)[0].began) > overflowGrace }

func (b *backlog) Await(done <-chan struct{}) {
	for _, o := range *b {
		select {
		case <-o.ended:
		case <-done:
		}
	}
}

// throttle tells the dispatcher which queues are full.
type throttle struct {
	publish   func(dispatch.Backlog) // immutable
	overflows stat.Counter

	mu      sync.Mutex
	current backlog // guarded by mu
}

func (t *throttle) begin(def *ft.Definition) *overflow {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := &overflow{def, time.Now(), make(chan struct{})}
	t.current = append(t.current, o)
	t.overflows.Inc()
	t.publishLocked()
	return o
}

func (t *throttle) end(o *overflow) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = slices.DeleteFunc(t.current, func(other *overflow) bool { return other == o })
	t.publishLocked()
	close(o.ended)
}

func (t *throttle) publishLocked() {
	if len(t.current) == 0 {
		t.publish(nil)
	} else {
		t.publish(new(slices.Clone(t.current)))
	}
}
