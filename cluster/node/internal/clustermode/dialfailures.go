package clustermode

import (
	"context"
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/topology"
)

// redialInterval is the pause between two probes of a client port that the endpoint has failed to reach.
const redialInterval = time.Second

// dialFailures tracks the members to which the endpoint cannot open a link, although their bus port may work. It probes each until
// a link opens, so that the state does not depend on further requests.
type dialFailures struct {
	host.Env
	view func() *topology.View // immutable

	mu    sync.Mutex
	since map[bus.NodeID]time.Time // guarded by mu; each entry has a goroutine in probe
}

// duration returns for how long connections to a member have failed.
func (f *dialFailures) duration(id bus.NodeID) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if since, failing := f.since[id]; failing {
		return time.Since(since)
	}
	return 0
}

// note records a failed attempt that began at the given time.
func (f *dialFailures) note(dialer memberDialer, id bus.NodeID, began time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, failing := f.since[id]; !failing {
		f.since[id] = began
		f.Spawn(func() { f.probe(dialer, id) })
	}
}

func (f *dialFailures) probe(dialer memberDialer, id bus.NodeID) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-f.Quit:
			cancel()
		case <-ctx.Done():
		}
	}()
	for ctx.Err() == nil && f.stillFails(ctx, dialer, id) {
		select {
		case <-ctx.Done():
		case <-time.After(redialInterval):
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.since, id)
}

// stillFails is false for a member that the failure detector reports instead.
func (f *dialFailures) stillFails(ctx context.Context, dialer memberDialer, id bus.NodeID) bool {
	v := f.view()
	i, member := v.Find(id)
	if !member || v.Nodes[i].Health == topology.Failed {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, peers.DefaultTimeout)
	defer cancel()
	transport, err := dialer.connectLink(ctx, &v.Nodes[i])
	return err != nil || transport.Probe(ctx, &v.Nodes[i]) != nil
}
