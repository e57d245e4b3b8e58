package clustermode

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint/census"
	"github.com/sextantdb/sextant/cluster/fanout"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/resp/channel"
)

// A subscriber on the ordinary port gets the keyspace events of its node. A subscriber on the endpoint gets those of each key's
// primary, through a second fan-out whose interest counts only such subscribers.

// KeyspaceFanout carries keyspace events to the other entry nodes.
type KeyspaceFanout struct {
	*fanout.Fanout
	agent     *clusterAgent
	shard     *host.ShardDriver
	congested atomic.Pointer[func(ready func())] // from the last event that filled a queue
}

func newKeyspaceFanout(a *clusterAgent, role *host.ShardDriver, links keyspaceLinks, flow countedFlow, channels *channel.Registry) *KeyspaceFanout {
	return &KeyspaceFanout{agent: a, shard: role, Fanout: fanout.New(fanout.Options{
		Links: links, Flow: flow,
		Deliver: func(name, payload []byte, _ bool) { channels.PublishTo(channel.EndpointClients, nil, name, payload) },
		Peers: func(_ bool, f func(bus.NodeID)) {
			v := a.View()
			for i := range v.Nodes {
				if p := &v.Nodes[i]; p.Endpoint && i != v.Me {
					offer(p, flow.receipts, f)
				}
			}
		},
	})}
}

// MayHaveSubscribers reports whether other nodes may want this node's events. k may be nil.
func (k *KeyspaceFanout) MayHaveSubscribers() bool {
	if k == nil || k.agent.View().Endpoints == 0 {
		return false
	}
	a := &k.shard.State().Admission
	return !a.Replica && !a.Loading
}

// ServesKey reports whether requests for key may be routed to this node's shard.
func (k *KeyspaceFanout) ServesKey(key []byte) bool { return k.agent.servesKey(key) }

// Forward queues an event for the nodes that subscribe to it.
func (k *KeyspaceFanout) Forward(name, payload []byte) {
	if await := k.Offer(name, payload, false); await != nil {
		k.congested.Store(new(await))
	}
}

// TakeBackpressure returns the wait for the last queue that Forward has filled since the previous call, or nil. k may be nil.
func (k *KeyspaceFanout) TakeBackpressure() func(ready func()) {
	if k != nil && k.congested.Load() != nil {
		if await := k.congested.Swap(nil); await != nil {
			return *await
		}
	}
	return nil
}

// keyspaceLinks wraps the messages of the fan-out.
type keyspaceLinks struct{ pubLinks }

func (l keyspaceLinks) Encode(b bus.Body) []byte {
	var wrapped bus.Keyspace
	wrapped.Publish, _ = b.(*bus.Publish)
	wrapped.Interest, _ = b.(*bus.Interest)
	wrapped.InterestAck, _ = b.(*bus.InterestAck)
	return l.pubLinks.Encode(&wrapped)
}

func (k *KeyspaceFanout) received(from bus.NodeID, serial uint64, m *bus.Keyspace) bool {
	switch {
	case m.Publish != nil:
		return k.Received(from, serial, m.Publish)
	case m.Interest != nil:
		return k.Received(from, serial, m.Interest)
	}
	return m.InterestAck != nil && k.Received(from, serial, m.InterestAck)
}

// mayMatchEvents reports whether a subscription can receive keyspace events.
func mayMatchEvents(kind channel.Kind, name string) bool {
	wildcard := -1
	if kind == channel.Pattern {
		wildcard = strings.IndexAny(name, `*?[\`)
	}
	return slices.ContainsFunc([]string{"__key", "__subkey"}, func(prefix string) bool {
		return strings.HasPrefix(name, prefix) || wildcard >= 0 && strings.HasPrefix(prefix, name[:wildcard])
	})
}

// Appeared and Vanished implement channel.Watcher for the subscriptions of endpoint clients.
func (k *KeyspaceFanout) Appeared(kind channel.Kind, name string) {
	if mayMatchEvents(kind, name) {
		k.Fanout.Appeared(kind, name)
	}
}

func (k *KeyspaceFanout) Vanished(kind channel.Kind, name string) {
	if mayMatchEvents(kind, name) {
		k.Fanout.Vanished(kind, name)
	}
}

// endpointOthers confirms a subscription when both fan-outs and the census have announced it.
type endpointOthers struct {
	*fanout.Fanout
	keyspace *KeyspaceFanout
	census   *census.Census
}

func (o endpointOthers) Remote(name []byte, sharded bool) int { return o.census.Remote(name, sharded) }

func eventNames(kind channel.Kind, names [][]byte) [][]byte {
	return slices.DeleteFunc(slices.Clone(names), func(name []byte) bool { return !mayMatchEvents(kind, string(name)) })
}

func (o endpointOthers) Claim(kind channel.Kind, names [][]byte) func(ready func()) {
	messages, events := o.Fanout.Claim(kind, names), o.keyspace.Claim(kind, eventNames(kind, names))
	return awaitBoth(o.census.Claim(kind, names), awaitBoth(messages, events))
}

func awaitBoth(first, second func(ready func())) func(ready func()) {
	switch {
	case first == nil:
		return second
	case second == nil:
		return first
	}
	return func(ready func()) { first(func() { second(ready) }) }
}

func (o endpointOthers) Release(kind channel.Kind, names [][]byte) {
	o.census.Release(kind, names)
	o.Fanout.Release(kind, names)
	o.keyspace.Release(kind, eventNames(kind, names))
}
