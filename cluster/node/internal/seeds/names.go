package seeds

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// lookupTimeout is how long a survey waits for a lookup that it has started.
const lookupTimeout = time.Second

var errLookupPending = errors.New("the name server has not answered yet")

// Names looks up the seeds for a series of surveys. A lookup gets all the time that the resolver takes. If it is slow, the surveys
// continue with that name's previous result, so it delays no other seed.
type Names struct {
	Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)

	mu     sync.Mutex
	byHost map[string]*name // guarded by mu
}

// name is guarded by Names.mu.
type name struct {
	ips     []netip.Addr
	err     error
	done    chan struct{} // closed when the running lookup ends; nil if there is none
	overdue time.Time     // when surveys stop waiting for it
}

// refresh starts a lookup for each entry that has none running, and forgets all other names. ctx ends the lookups.
func (n *Names) refresh(ctx context.Context, entries []Entry) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.byHost == nil {
		n.byHost = map[string]*name{}
	}
	for host := range n.byHost {
		if !slices.ContainsFunc(entries, func(e Entry) bool { return e.Host == host }) {
			delete(n.byHost, host)
		}
	}
	for _, e := range entries {
		x := n.byHost[e.Host]
		if x == nil {
			x = &name{err: errLookupPending}
			n.byHost[e.Host] = x
		}
		if x.done == nil {
			x.done = make(chan struct{})
			x.overdue = time.Now().Add(lookupTimeout)
			go n.lookUp(ctx, e.Host, x)
		}
	}
}

func (n *Names) lookUp(ctx context.Context, host string, x *name) {
	ips, err := n.Lookup(ctx, "ip", host)
	n.mu.Lock()
	defer n.mu.Unlock()
	x.ips, x.err = ips, err
	close(x.done)
	x.done = nil
}

// result returns the newest result for a host of the last refresh.
func (n *Names) result(host string) ([]netip.Addr, error) {
	n.mu.Lock()
	x := n.byHost[host]
	done, overdue := x.done, x.overdue
	n.mu.Unlock()
	if done != nil {
		select {
		case <-done:
		case <-time.After(time.Until(overdue)):
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return x.ips, x.err
}
