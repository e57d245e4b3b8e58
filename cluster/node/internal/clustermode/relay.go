package clustermode

import (
	"fmt"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/bus/link"
	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/endpoint/census"
	"github.com/sextantdb/sextant/cluster/endpoint/receipt"
	"github.com/sextantdb/sextant/cluster/fanout"
	"github.com/sextantdb/sextant/cluster/membership/coalesce"
	"github.com/sextantdb/sextant/cluster/membership/identity"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

// relay carries published messages and keyspace events between this node's subscribers and the other nodes. Its fields are immutable.
type relay struct {
	agent    *clusterAgent
	links    pubLinks
	channels *channel.Registry
	fanout   *fanout.Fanout
	keyspace *KeyspaceFanout
	census   *census.Census
	receipts *receipt.Ledger
	tickets  *identity.Tickets
	shared   func(bus.NodeID, *bus.SharedPart) bool // the shared state uses the same connections
	rerouted chan struct{}                          // capacity 1: slots may have another owner
}

func newRelay(a *clusterAgent, links pubLinks, role *host.ShardDriver, entry *endpoint.Endpoint,
	shared func(bus.NodeID, *bus.SharedPart) bool, tickets *identity.Tickets) *relay {
	r := &relay{agent: a, links: links, shared: shared, tickets: tickets, rerouted: make(chan struct{}, 1)}
	r.receipts = receipt.New(receiptLinks{links}, entry.DropSubscribers)
	flow := countedFlow{links, r.receipts}
	r.fanout = fanout.New(fanout.Options{Links: links, Flow: flow, Peers: r.peers, ShardSubscribers: entry.ShardSubscribers, Deliver: r.deliver})
	r.channels = channel.New(r.fanout)
	r.keyspace = newKeyspaceFanout(a, role, keyspaceLinks{links}, flow, r.channels)
	r.census = census.New(censusLinks{links}, r.channels)
	return r
}

// deliver gives a message of another node to this node's subscribers.
func (r *relay) deliver(name, payload []byte, sharded bool) {
	if sharded {
		r.channels.PublishShard(nil, name, payload)
	} else {
		r.channels.Publish(nil, name, payload)
	}
}

// peers calls f for the other nodes, or for those of this node's shard.
func (r *relay) peers(sharded bool, f func(bus.NodeID)) {
	v := r.agent.View()
	for i := range v.Nodes {
		if p := &v.Nodes[i]; i != v.Me && (!sharded || p.Shard == v.Shard) {
			offer(p, r.receipts, f)
		}
	}
}

// offer calls send for a node that may receive a message. Otherwise the node later learns that its endpoint has missed one.
func offer(p *topology.Node, receipts *receipt.Ledger, send func(bus.NodeID)) {
	if mayReceive(p) {
		send(p.ID)
	} else if p.Endpoint {
		receipts.Skipped(p.ID)
	}
}

// mayReceive includes a healthy node whose link seems to be down: the view may be late, and a real loss must be logged.
func mayReceive(p *topology.Node) bool {
	return p.Linked || p.Health == topology.Online && !p.Handshake && !p.NoAddr
}

// receive handles a message from a pub/sub connection. It reports false unless the message is valid there and comes from a member.
func (r *relay) receive(from link.Peer, m *bus.Msg) bool {
	v := r.agent.View()
	if _, member := v.Find(from.ID); !member || m.Cluster != v.Cluster || m.From != from.ID {
		return false
	}
	switch b := m.Body.(type) {
	case *bus.SharedPart:
		return r.shared(from.ID, b)
	case *bus.Ticket:
		return r.tickets.Receive(from.ID, b)
	case *bus.Census:
		r.census.Receive(from.ID, from.Serial, b)
		return true
	case *bus.Receipt:
		r.receipts.Receive(from.ID, from.Serial, b)
		return true
	case *bus.Keyspace:
		if b.Publish != nil {
			r.receipts.Arrived(from.ID, from.Serial)
		}
		return r.keyspace.received(from.ID, from.Serial, b)
	case *bus.Publish:
		r.receipts.Arrived(from.ID, from.Serial)
		return r.fanout.Received(from.ID, from.Serial, b)
	default:
		return r.fanout.Received(from.ID, from.Serial, b)
	}
}

// viewChanged notes that slots may have another owner.
func (r *relay) viewChanged() {
	select {
	case r.rerouted <- struct{}{}:
	default:
	}
}

// run ends subscriptions to shard channels whose slots another shard serves, as soon
// as that is so, and tidies up behind the fan-out.
func (r *relay) run(disp *dispatch.Dispatcher, quit <-chan struct{}) {
	tick := time.NewTimer(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-quit:
			return
		case <-tick.C:
			tick.Reset(coalesce.Next(time.Second))
			r.fanout.Tidy()
			r.keyspace.Tidy()
			r.receipts.Tick()
			r.tickets.Review()
			continue
		case <-r.rerouted:
		}
		disp.Fence(time.Now().UnixMilli()) // a subscription made under an older view is in the registry now
		v := r.agent.View()
		disp.DropShardChannels(func(sl slot.Slot) bool { return !v.MyShardOwns(sl) && !v.Giving.Has(sl) })
	}
}

// register adds the INFO fields.
func (r *relay) register(s *stat.Section) {
	f := &r.fanout.Stats
	s.Counted("cluster_pubsub_sent", "published messages sent, per receiving node", &f.Sent)
	s.Counted("cluster_pubsub_spared", "published messages not sent to a node without subscribers", &f.Spared)
	s.Counted("cluster_pubsub_dropped", "published messages, or parts of long ones, dropped because a link was down", &f.Dropped)
	s.Counted("cluster_pubsub_throttled", "times that a publisher waited for another node", &f.Throttled)
	s.Int("cluster_pubsub_queued_bytes", "published messages queued for other nodes, per receiving node", stat.Gauge, r.links.wire.net.QueuedMessageBytes)
	s.Counted("cluster_keyspace_events_sent", "keyspace events sent for endpoint subscribers, per receiving node", &r.keyspace.Stats.Sent)
	s.Counted("cluster_keyspace_events_dropped", "keyspace events dropped because a link was down", &r.keyspace.Stats.Dropped)
	s.Counted("cluster_pubsub_received", "published messages received from other nodes", &f.Received)
	s.Counted("cluster_pubsub_unwanted", "messages received for channels without subscribers", &f.Unwanted)
	s.Counted("cluster_pubsub_torn", "fragmented messages that arrived incomplete", &f.Torn)
	s.Counted("cluster_pubsub_announced", "subscription updates sent to other nodes", &f.Announced)
	s.Counted("cluster_pubsub_waits", "subscriptions that waited for acknowledgement by other nodes", &f.Waits)
	s.Counted("cluster_pubsub_unanswered", "nodes that did not acknowledge a subscription in time", &f.Unanswered)
	s.Int("cluster_pubsub_remote_counts", "subscriber counts that this node stores for other nodes", stat.Gauge, r.census.Len)
}

// pubLinks are the bus' pub/sub connections as fanout sees them.
type pubLinks struct{ wire *wire }

func (l pubLinks) Encode(b bus.Body) []byte {
	v := l.wire.agent.View()
	codec := l.wire.codecs.Get().(*bus.Codec)
	defer l.wire.codecs.Put(codec)
	frame, err := codec.Append(nil, &bus.Msg{Header: bus.Header{Cluster: v.Cluster, From: v.Self}, Body: b})
	if err != nil {
		panic(fmt.Sprintf("node: a %v message could not be encoded: %v", b.Kind(), err)) // its size is bounded by fanout
	}
	return frame
}

func (l pubLinks) Send(to bus.NodeID, frame []byte) bool {
	return l.wire.net.Send(to, link.PubSub, frame)
}

func (l pubLinks) SendOver(serial uint64, to bus.NodeID, frame []byte) bool {
	return l.wire.net.SendAhead(serial, to, frame)
}

// SendControl sends a short message ahead of the published ones. With serial 0 it opens a connection.
func (l pubLinks) SendControl(serial uint64, to bus.NodeID, m bus.Body) {
	if frame := l.Encode(m); serial == 0 {
		l.wire.net.QueueBounded(to, [][]byte{frame})
	} else {
		l.SendOver(serial, to, frame)
	}
}

func (l pubLinks) Queue(to bus.NodeID, frames [][]byte) (queued, full bool) {
	return l.wire.net.Queue(to, frames)
}

func (l pubLinks) AwaitRoom(to bus.NodeID, ready func()) { l.wire.net.AwaitRoom(to, ready) }

func (l pubLinks) Busy(id bus.NodeID, within time.Duration) bool {
	return l.wire.net.Busy(id, within)
}

func (l pubLinks) Standing(id bus.NodeID) uint64 { return l.wire.net.Serial(id, link.ForPubSub) }
func (l pubLinks) Break(serial uint64, id bus.NodeID) {
	l.wire.net.Break(serial, id, link.ForPubSub)
}

// countedFlow is the fanout.Flow that records messages for their receipts.
type countedFlow struct {
	pubLinks
	receipts *receipt.Ledger
}

func (f countedFlow) Queue(to bus.NodeID, frames [][]byte) (queued, full bool) {
	return f.receipts.Queue(to, frames)
}

// receiptLinks implements receipt.Links.
type receiptLinks struct{ pubLinks }

func (l receiptLinks) SendInOrder(to bus.NodeID, m bus.Body) { l.SendControl(0, to, m) }

func (l receiptLinks) IsMember(id bus.NodeID) bool {
	_, member := l.wire.agent.View().Find(id)
	return member
}

// censusLinks implements census.Links.
type censusLinks struct{ pubLinks }

// Peers includes nodes without an endpoint, because they run the scripts and transactions of endpoint clients.
func (l censusLinks) Peers() (ids []bus.NodeID) {
	v := l.wire.agent.View()
	for i := 0; v.Endpoints > 0 && i < len(v.Nodes); i++ {
		if p := &v.Nodes[i]; i != v.Me && p.Linked {
			ids = append(ids, p.ID)
		}
	}
	return ids
}
