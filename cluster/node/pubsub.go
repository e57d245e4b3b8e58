package node

import (
	"fmt"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/bus/link"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/fanout"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/pubsub"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/stat"
)

// pubsubDeps is what the pub/sub family needs.
func (n *Node) pubsubDeps() pubsub.Deps {
	d := pubsub.Deps{
		Channels:   func() *channel.Registry { return n.channels },
		Subscriber: func(c *command.Ctx) *channel.Subscriber { return n.disp.Subscriber(c) },
		Origin:     dispatch.Origin,
	}
	if n.fanout != nil {
		d.Others, d.EndpointOthers = n.fanout, endpointOthers{n.fanout, n.keyspace}
	}
	return d
}

// newChannels makes the registry of subscriptions, and in cluster mode what carries messages to
// other nodes.
func (n *Node) newChannels(clustered bool) {
	if !clustered {
		n.channels = channel.New(nil)
		return
	}
	n.fanout = fanout.New(fanout.Options{Links: pubLinks{n}, Flow: pubLinks{n}, Peers: n.peers, ShardSubscribers: n.shardSubscribers, Deliver: n.deliver})
	n.channels, n.keyspace = channel.New(n.fanout), n.newKeyspaceFanout()
	n.rerouted = make(chan struct{}, 1)
}

// deliver gives a message of another node to this node's subscribers.
func (n *Node) deliver(name, payload []byte, sharded bool) {
	if sharded {
		n.channels.PublishShard(nil, name, payload)
	} else {
		n.channels.Publish(nil, name, payload)
	}
}

// peers calls f for the other nodes, or for those of this node's shard.
func (n *Node) peers(sharded bool, f func(bus.NodeID)) {
	v := n.agent.View()
	for i := range v.Nodes {
		if p := &v.Nodes[i]; i != v.Me && mayReceive(p) && (!sharded || p.Shard == v.Shard) {
			f(p.ID)
		}
	}
}

// mayReceive includes a healthy node whose link seems to be down: the view may be late, and a real loss must be logged.
func mayReceive(p *topology.Node) bool {
	return p.Linked || p.Health == topology.Online && !p.Handshake && !p.NoAddr
}

// locate implements link.Options.Locate. In a large cluster, most nodes have no control connection with this one.
func (n *Node) locate(id bus.NodeID) []string {
	v := n.agent.View()
	i, member := v.Find(id)
	if !member || !v.Nodes[i].Linked {
		return nil
	}
	p := &v.Nodes[i]
	return busTarget(core.Peer{ID: id, IP: p.IP, Host: p.Host, CPort: p.CPort}).Addrs
}

// heard takes what came over a pub/sub connection. Nobody of another cluster is listened to.
func (n *Node) heard(from link.Peer, m *bus.Msg) {
	if v := n.agent.View(); m.Cluster == v.Cluster && m.From == from.ID {
		if _, member := v.Find(from.ID); member && n.received(from, m.Body) {
			return
		}
	}
	n.badFrames.Inc()
}

// received reports whether a member's message is valid on a pub/sub connection.
func (n *Node) received(from link.Peer, body bus.Body) bool {
	switch b := body.(type) {
	case *bus.SharedPart:
		return n.shared.replica.Load().Receive(from.ID, b)
	case *bus.Keyspace:
		return n.keyspace.received(from.ID, from.Serial, b)
	default:
		return n.fanout.Received(from.ID, from.Serial, body)
	}
}

// pubLinks are the bus' pub/sub connections as fanout sees them.
type pubLinks struct{ n *Node }

func (l pubLinks) Encode(b bus.Body) []byte {
	v := l.n.agent.View()
	codec := l.n.wire.codecs.Get().(*bus.Codec)
	defer l.n.wire.codecs.Put(codec)
	frame, err := codec.Append(nil, &bus.Msg{Header: bus.Header{Cluster: v.Cluster, From: v.Self}, Body: b})
	if err != nil {
		panic(fmt.Sprintf("node: a %v message could not be encoded: %v", b.Kind(), err)) // its size is bounded by fanout
	}
	return frame
}

func (l pubLinks) Send(to bus.NodeID, frame []byte) bool {
	return l.n.wire.net.Send(to, link.PubSub, frame)
}

func (l pubLinks) SendOver(serial uint64, to bus.NodeID, frame []byte) bool {
	return l.n.wire.net.SendAhead(serial, to, frame)
}

func (l pubLinks) Queue(to bus.NodeID, frames [][]byte) (queued, full bool) {
	return l.n.wire.net.Queue(to, frames)
}

func (l pubLinks) AwaitRoom(to bus.NodeID, ready func()) { l.n.wire.net.AwaitRoom(to, ready) }

func (l pubLinks) Busy(id bus.NodeID, within time.Duration) bool {
	return l.n.wire.net.Busy(id, within)
}

func (l pubLinks) Standing(id bus.NodeID) uint64 { return l.n.wire.net.Serial(id, link.ForPubSub) }
func (l pubLinks) Break(serial uint64, id bus.NodeID) {
	l.n.wire.net.Break(serial, id, link.ForPubSub)
}

// reroute notes that slots may have another owner. It is called on the agent's loop.
func (n *Node) reroute(old, now *topology.View) {
	n.disp.Rerouted()
	n.endpointRerouted(old, now)
	n.migration.lost.rerouted(old, now)
	logRoleChanges(n.log, old, now)
	n.workload.TopologyChanged()
	n.countFailover(old, now)
	select {
	case n.rerouted <- struct{}{}:
	default:
	}
}

// runShardChannels ends subscriptions to shard channels whose slots another shard serves, as soon
// as that is so, and tidies up behind the fan-out.
func (n *Node) runShardChannels() {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-n.quit:
			return
		case <-tick.C:
			n.fanout.Tidy()
			n.keyspace.Tidy()
			continue
		case <-n.rerouted:
		}
		n.disp.Fence(nowMs()) // a subscription made under an older view is in the registry now
		v := n.agent.View()
		n.disp.DropShardChannels(func(sl slot.Slot) bool { return !v.MyShardOwns(sl) && !v.Giving.Has(sl) })
	}
}

// infoFanout is what INFO tells of messages between nodes.
func (n *Node) infoFanout(s *stat.Section) {
	f := &n.fanout.Stats
	s.Counted("cluster_pubsub_sent", "published messages sent, per receiving node", &f.Sent)
	s.Counted("cluster_pubsub_spared", "published messages not sent to a node without subscribers", &f.Spared)
	s.Counted("cluster_pubsub_dropped", "published messages, or parts of long ones, dropped because a link was down", &f.Dropped)
	s.Counted("cluster_pubsub_throttled", "times that a publisher waited for another node", &f.Throttled)
	s.Int("cluster_pubsub_queued_bytes", "published messages queued for other nodes, per receiving node", stat.Gauge, n.wire.net.QueuedMessageBytes)
	s.Counted("cluster_keyspace_events_sent", "keyspace events sent for endpoint subscribers, per receiving node", &n.keyspace.Stats.Sent)
	s.Counted("cluster_keyspace_events_dropped", "keyspace events dropped because a link was down", &n.keyspace.Stats.Dropped)
	s.Counted("cluster_pubsub_received", "published messages received from other nodes", &f.Received)
	s.Counted("cluster_pubsub_unwanted", "messages received for channels without subscribers", &f.Unwanted)
	s.Counted("cluster_pubsub_torn", "fragmented messages that arrived incomplete", &f.Torn)
	s.Counted("cluster_pubsub_announced", "subscription updates sent to other nodes", &f.Announced)
	s.Counted("cluster_pubsub_waits", "subscriptions that waited for acknowledgement by other nodes", &f.Waits)
	s.Counted("cluster_pubsub_unanswered", "nodes that did not acknowledge a subscription in time", &f.Unanswered)
}

// events publishes keyspace events; see keyspaceevents.go.
type events struct{ n *Node }

// Wants implements dispatch.Broadcaster: without a channel, no event is published.
func (e events) Wants() command.EventClass {
	classes := e.n.cfg.Now().NotifyKeyspaceEvents
	if classes&(command.EventKeyspace|command.EventKeyevent|command.EventSubkeys) == 0 || e.n.channels.Clients() == 0 && !e.mayHaveRemoteSubscribers() {
		return 0
	}
	return classes
}

// Keyspace implements dispatch.Broadcaster.
func (e events) Keyspace(from any, _ command.EventClass, event string, db int, key []byte) {
	classes := e.n.cfg.Now().NotifyKeyspaceEvents
	var room [128]byte
	if classes&command.EventKeyspace != 0 {
		b := append(room[:0], "__keyspace@"...)
		b = strconv.AppendInt(b, int64(db), 10)
		b = append(b, "__:"...)
		e.publish(from, key, append(b, key...), []byte(event))
	}
	if classes&command.EventKeyevent != 0 {
		b := append(room[:0], "__keyevent@"...)
		b = strconv.AppendInt(b, int64(db), 10)
		b = append(b, "__:"...)
		e.publish(from, key, append(b, event...), key)
	}
}
