package node

import (
	"sync/atomic"
	"time"
)

const (
	// collapseBudget is the time after which a pulse starts no further conversion to huge pages.
	collapseBudget = pulseEvery / 5
	// collapseRecheck is the number of pulses after which failed conversions are retried while the keyspace keeps its size.
	collapseRecheck = 10
)

// startCollapsingPages moves the keyspace to huge pages until the node stops. A pulse wakes its goroutine only if there may be work.
// REQUIRES: the pulse does not run yet.
func (n *Node) startCollapsingPages() {
	var (
		unfinished   atomic.Bool // the budget has ended the last step
		seen, pulses int64       // owned by the pulse
	)
	step := make(chan struct{}, 1)
	n.pulse.call(func() {
		size := n.store.ArenaBytes()
		if pulses++; size != seen || pulses%collapseRecheck == 0 || unfinished.Load() {
			seen = size
			select {
			case step <- struct{}{}:
			default:
			}
		}
	})
	go func() {
		for {
			select {
			case <-n.quit:
				return
			case <-step:
			}
			start, more := time.Now(), n.cfg.Now().HugePages
			for more && time.Since(start) < collapseBudget {
				more = n.store.CollapsePages(start)
			}
			unfinished.Store(more)
		}
	}()
}
