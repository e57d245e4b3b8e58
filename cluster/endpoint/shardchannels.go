package endpoint

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/forwarding"
	"github.com/sextantdb/sextant/store/slot"
)

// SPUBLISH normally reaches only the nodes of the channel's shard. An endpoint client subscribes on its entry node, which may be in
// another shard, so the entry node announces the slots of such channels to all nodes. The announcement does not name an owner,
// which lets a subscription survive failovers and migrations. It expires unless it is renewed.

const (
	announceEvery = time.Second
	announceLasts = 30 * time.Second
)

// announcer is the subscribing side.
type announcer struct {
	wake chan struct{} // capacity 1

	mu struct {
		sync.Mutex
		running   bool
		announced slot.Set    // the other nodes have been told
		claimed   [2]slot.Set // by SSUBSCRIBE in this and the previous period, so possibly not in the registry yet
		waiting   []func()
	}
}

// claimShardChannels reports whether the other nodes already send the messages of these channels. If not, it calls ready on another
// goroutine when they do, and also announces the slots that ahead returns, so that a pipeline waits only once. On a loop.
func (e *Endpoint) claimShardChannels(names [][]byte, ahead func() []slot.Slot, ready func()) bool {
	a := &e.announcer
	a.mu.Lock()
	defer a.mu.Unlock()
	known := true
	for _, name := range names {
		s := slot.Of(name)
		a.mu.claimed[0].Add(s)
		known = known && a.mu.announced.Has(s)
	}
	if known {
		return true
	}
	for _, s := range ahead() {
		a.mu.claimed[0].Add(s)
	}
	a.mu.waiting = append(a.mu.waiting, ready)
	if !a.mu.running {
		a.mu.running = true
		e.running.Go(e.runAnnouncer)
	}
	select {
	case a.wake <- struct{}{}:
	default:
	}
	return false
}

func (e *Endpoint) runAnnouncer() {
	tick := time.NewTicker(announceEvery)
	defer tick.Stop()
	for more := true; more; {
		select {
		case <-e.ctx.Done():
			return
		case <-e.announcer.wake:
		case <-tick.C:
			e.narrowAnnouncement()
		}
		more = e.announce()
	}
}

// narrowAnnouncement drops the slots that have neither subscribers nor recent claims.
func (e *Endpoint) narrowAnnouncement() {
	var subscribed, kept slot.Set
	for _, name := range e.disp.Channels().Matching(channel.Shard, nil) {
		subscribed.Add(slot.OfString(name))
	}
	m := &e.announcer.mu
	m.Lock()
	defer m.Unlock()
	for s, ok := m.announced.Next(0); ok; s, ok = m.announced.Next(int(s) + 1) {
		if subscribed.Has(s) || m.claimed[0].Has(s) || m.claimed[1].Has(s) {
			kept.Add(s)
		}
	}
	m.announced, m.claimed = kept, [2]slot.Set{1: m.claimed[0]}
}

// announce tells all nodes the current slots, and reports whether that has to be repeated. A node that does not answer in time is
// told in the next period.
func (e *Endpoint) announce() (more bool) {
	m := &e.announcer.mu
	var slots slot.Set
	bitmap := make([]byte, slot.Count/8)
	m.Lock()
	for s := range slot.Slot(slot.Count) {
		if m.announced.Has(s) || m.claimed[0].Has(s) || m.claimed[1].Has(s) {
			slots.Add(s)
			bitmap[s/8] |= 1 << (s % 8)
		}
	}
	waiting := m.waiting
	m.waiting = nil
	m.Unlock()

	ctx, cancel := context.WithTimeout(e.ctx, announceEvery)
	defer cancel()
	c, v := e.NodeClient(), e.deps.View()
	var calls sync.WaitGroup
	for i := range v.Nodes {
		if n := &v.Nodes[i]; !n.Myself && !n.Handshake && n.Health == topology.Online {
			argv := [][]byte{[]byte("CLUSTER"), []byte("FORWARD"), []byte(strconv.Itoa(forwarding.LinkVersion)), []byte(n.ID.String()),
				[]byte("SHARDCHANNELS"), []byte(v.Self.String()), bitmap}
			calls.Go(func() {
				ctx, cancel := c.UntilAbsent(ctx, n.ID)
				defer cancel()
				_, _ = c.ToNode(ctx, n.ID, Call{Argv: argv, Dedicated: true, Idempotent: true})
			})
		}
	}
	calls.Wait()

	m.Lock()
	m.announced = slots
	m.running = slots != slot.Set{} || len(m.waiting) > 0
	more = m.running
	m.Unlock()
	for _, ready := range waiting {
		ready()
	}
	return more
}

// announcement is what another node has subscribed to. It is immutable.
type announcement struct {
	node    bus.NodeID
	bitmap  []byte
	expires time.Time
}

// audience is the publishing side.
type audience struct {
	mu    sync.Mutex // serializes writers
	nodes atomic.Pointer[[]announcement]
}

func (a *audience) update(node bus.NodeID, bitmap []byte, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	next := []announcement{{node, bitmap, now.Add(announceLasts)}}
	if old := a.nodes.Load(); old != nil {
		for _, other := range *old {
			if other.node != node && now.Before(other.expires) {
				next = append(next, other)
			}
		}
	}
	a.nodes.Store(&next)
}

// ShardSubscribers calls f for the nodes of other shards whose endpoint clients may subscribe to a shard channel. Any goroutine.
func (e *Endpoint) ShardSubscribers(name []byte, f func(bus.NodeID)) {
	nodes := e.audience.nodes.Load()
	if nodes == nil {
		return
	}
	s, v := slot.Of(name), e.deps.View()
	for _, a := range *nodes {
		if a.bitmap[s/8]&(1<<(s%8)) == 0 || time.Now().After(a.expires) {
			continue
		}
		if i, member := v.Find(a.node); member && v.Nodes[i].Shard != v.Shard {
			f(a.node)
		}
	}
}
