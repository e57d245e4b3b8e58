package watch

import (
	"context"
	"net/netip"
	"sync"
	"time"
)

// resolver knows the addresses of host names. Clients wait while the machine asks, so a known name is answered at once and looked up
// again in the background. A lookup gets all the time that the system's resolver takes.
type resolver struct {
	lookupIP lookupFunc // immutable

	mu    sync.Mutex
	names map[string]*hostName // guarded by mu
	slow  *hostName            // guarded by mu: the last name whose first lookup exceeded firstPatience
}

type lookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

type hostName struct {
	ip      string        // guarded by resolver.mu: "" while it is not known
	asked   time.Time     // guarded by resolver.mu
	looking bool          // guarded by resolver.mu
	first   chan struct{} // closed when the first look-up has ended
}

const (
	freshFor      = time.Second            // an address is not looked up again before
	firstPatience = 500 * time.Millisecond // for a name that is new
	maxNames      = 4096                   // then all are forgotten: they come from others
)

// lookup returns the IP address of a host, "" when it is not known now. While a first lookup is overdue, it waits for no name.
func (r *resolver) lookup(host string) string {
	r.mu.Lock()
	if r.names == nil || len(r.names) > maxNames {
		r.names = map[string]*hostName{}
	}
	n := r.names[host]
	isNew := n == nil
	if isNew {
		n = &hostName{first: make(chan struct{})}
		r.names[host] = n
	}
	if !n.looking && time.Since(n.asked) > freshFor {
		n.looking = true
		go r.ask(host, n)
	}
	waits := isNew && (r.slow == nil || !r.slow.asked.IsZero())
	r.mu.Unlock()
	if waits {
		select {
		case <-n.first:
		case <-time.After(firstPatience):
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if waits && n.asked.IsZero() {
		r.slow = n
	}
	return n.ip
}

// firstLookup returns a channel that is closed when the first lookup of host has ended, or nil if there has been none.
func (r *resolver) firstLookup(host string) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := r.names[host]; n != nil {
		return n.first
	}
	return nil
}

// pending reports whether the first lookup of host is running.
func (r *resolver) pending(host string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.names[host] != nil && r.names[host].asked.IsZero()
}

// ask looks a name up. When that fails it keeps the address it had.
func (r *resolver) ask(host string, n *hostName) {
	found, err := r.lookupIP(context.Background(), "ip4", host)
	if err != nil || len(found) == 0 {
		found, err = r.lookupIP(context.Background(), "ip6", host)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if n.asked.IsZero() {
		close(n.first)
	}
	n.looking, n.asked = false, time.Now()
	if err == nil && len(found) > 0 {
		n.ip = found[0].Unmap().String()
	}
}

// lookupWait is the command.Preparation of a command that needs the result of a first lookup.
type lookupWait <-chan struct{}

func (done lookupWait) Prepare(_ [][]byte, canceled func() bool) {
	for !canceled() { // a cancellation has no signal
		select {
		case <-done:
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
}
