package admin

import (
	"fmt"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/manage"
)

// onAll runs f for all remotes concurrently and returns the earliest error, prefixed with the node's address.
func onAll(rs []*remote, f func(i int, r *remote) error) (first error) {
	var wg sync.WaitGroup
	var once sync.Once
	for i, r := range rs {
		wg.Go(func() {
			if err := f(i, r); err != nil {
				once.Do(func() { first = fmt.Errorf("%s: %w", r.addr, err) })
			}
		})
	}
	wg.Wait()
	return first
}

// reporting runs work on another goroutine, and calls report once a second and when work has succeeded.
func reporting(report func(), work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	for {
		select {
		case err := <-done:
			if err == nil {
				report()
			}
			return err
		case <-time.After(time.Second):
			report()
		}
	}
}

// primaries returns the reachable primaries, and their clients in the same order.
func (c *cluster) primaries() (nodes []*manage.Node, rs []*remote) {
	for i := range c.nodes {
		if n := &c.nodes[i]; !n.Replica() && c.reachable(n.ID) {
			nodes, rs = append(nodes, n), append(rs, c.remotes[n.ID])
		}
	}
	return nodes, rs
}
