package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/sleep"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/feed"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

const (
	statePollInterval = 250 * time.Millisecond
	// stateRefreshInterval bounds the delay of a change that the polled node has missed.
	stateRefreshInterval = time.Minute
	// maxPendingStates bounds the changes that wait for a lagging feed. Later ones are merged.
	maxPendingStates = 4
)

// statePoller watches the users, settings, libraries and search definitions of a cluster. The shared state is not journaled, so it polls.
type statePoller struct {
	source    *Source
	events    *EventLog
	skipUsers bool
	demotion  Demotion
	stale     atomic.Bool    // the feed has shown a change
	last      *archive.State // owned by run

	mu      sync.Mutex
	pending []timedState // guarded by mu
}

type timedState struct {
	tick  feed.Tick // by a node's clock, after the state was read
	state *archive.State
}

// due returns the state to record in a tick, or nil. A change never appears in the log before the time at which it was made.
func (p *statePoller) due(tick feed.Tick) (state *archive.State) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; len(p.pending) > 0 && p.pending[0].tick <= tick; p.pending = p.pending[1:] {
		state = p.pending[0].state
	}
	return state
}

// run returns when ctx ends, or when the cluster has become a standby.
func (p *statePoller) run(ctx context.Context) {
	for failures := 0; ctx.Err() == nil; {
		err := p.source.Use(ctx, func(_ *session.Session, c *session.Cluster) error { return p.watch(ctx, c) })
		failures++
		if err == nil {
			failures = 0
		} else if errors.Is(err, errSuperseded) {
			return
		} else if sleep.For(ctx, ObjectInterval) && failures > 10 { // fewer are normal during a failover
			p.events.Add("cannot read the users, settings and libraries: " + err.Error())
		}
	}
}

// watch records the state, and returns when it may have changed.
func (p *statePoller) watch(ctx context.Context, c *session.Cluster) error {
	p.stale.Store(false)
	version := func() (string, error) {
		info, err := c.Entry.Info(ctx, "INFO", "shared_state")
		return info["shared_state_version"], err
	}
	before, err := version()
	if err != nil {
		return err
	}
	final, err := p.demotion.drain(ctx, p.source, c)
	if err != nil {
		return fmt.Errorf("draining the demoted cluster: %w", err)
	}
	state, err := p.read(ctx, c)
	if err != nil {
		return err
	}
	info, err := c.Entry.Info(ctx, "INFO", "server")
	if err != nil {
		return err
	}
	refresh, tick := stateRefreshInterval, feed.TickAt(time.UnixMicro(session.Vitals(info).Number("server_time_usec")))
	if !reflect.DeepEqual(state, p.last) {
		p.last, refresh = state, ObjectInterval // some primaries may not have applied the change yet
		p.mu.Lock()
		p.pending = append(p.pending[:min(len(p.pending), maxPendingStates-1)], timedState{tick, state})
		p.mu.Unlock()
	}
	if final != nil {
		p.demotion.Drained.Store(&FinalTick{max(final.Tick, tick), final.Epoch})
	}
	for end := time.Now().Add(refresh); sleep.For(ctx, statePollInterval) && !p.stale.Load() && time.Now().Before(end); {
		if now, err := version(); err != nil || now != before {
			return err
		}
	}
	return nil
}

func (p *statePoller) read(ctx context.Context, c *session.Cluster) (state *archive.State, err error) {
	nodes, rs := c.Primaries()
	if _, err := backup.DescribeShards(c.Nodes, nodes); err != nil { // the libraries of an absent shard would appear deleted
		return nil, err
	}
	state = new(archive.State)
	if state.Shared, err = backup.SharedItems(ctx, c); backup.Unavailable(err) { // each base warns of that
		state.Shared = slices.Clone(cmp.Or(p.last, state).Shared)
	} else if err != nil {
		return nil, err
	}
	state.Shared = slices.DeleteFunc(state.Shared, func(item archive.Item) bool { return p.skipUsers && item.Kind == shared.User })
	if state.Indexes, err = backup.DumpIndexes(ctx, c); backup.Unavailable(err) {
		p.events.Add("only the bases will have the search indexes: " + err.Error())
	} else if err != nil {
		return nil, err
	}
	libraries := map[string]string{}
	for _, r := range slices.Backward(rs) { // as in a backup, the first shard's version counts
		own, err := r.Libraries(ctx)
		if err != nil {
			return nil, err
		}
		maps.Copy(libraries, own)
	}
	for _, name := range slices.Sorted(maps.Keys(libraries)) {
		state.Libraries = append(state.Libraries, []byte(libraries[name]))
	}
	return state, nil
}
