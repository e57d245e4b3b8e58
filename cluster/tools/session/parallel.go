package session

import (
	"fmt"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
)

// OnAll runs f for all remotes concurrently and returns the earliest error, prefixed with the node's address.
func OnAll(rs []*Remote, f func(i int, r *Remote) error) (first error) {
	var wg sync.WaitGroup
	var once sync.Once
	for i, r := range rs {
		wg.Go(func() {
			if err := f(i, r); err != nil {
				once.Do(func() { first = fmt.Errorf("%s: %w", r.Addr, err) })
			}
		})
	}
	wg.Wait()
	return first
}

// Reporting runs work on another goroutine, and calls report once a second and when work has succeeded.
func Reporting(report func(), work func() error) error {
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

// Primaries returns the reachable primaries, and their clients in the same order.
func (c *Cluster) Primaries() (nodes []*nodelist.Node, rs []*Remote) {
	for i := range c.Nodes {
		if n := &c.Nodes[i]; !n.Replica() && c.Reachable(n.ID) {
			nodes, rs = append(nodes, n), append(rs, c.Remotes[n.ID])
		}
	}
	return nodes, rs
}
