package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/internal/endpoint"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/dispatch"
)

// minDrainTime is how long a stopping node waits for forwarded requests if it does not wait for shutdown-timeout.
const minDrainTime = 2 * time.Second

// newEndpoint returns the entry side of the cluster endpoint. Every cluster node has one, whether or not it listens for clients.
func (n *Node) newEndpoint() *endpoint.Endpoint {
	return endpoint.New(endpoint.Deps{
		View: n.agent.View, Settings: n.endpointSettings, Connect: n.connectLink,
		Absent: func(id bus.NodeID) bool {
			n.agent.Ping(id)
			return n.absent(id)
		},
		NodeUser:  func() string { return n.cfg.Now().MasterUser },
		Databases: int(n.cfg.Now().Databases),
		LinkFailed: func(node *topology.Node, err error) {
			n.log.Warn("The endpoint cannot open a link to node {peer}: {error}", zap.Stringer("peer", node.ID), zap.Error(err))
		},
	})
}

func (n *Node) endpointHooks() *dispatch.Endpoint {
	return &dispatch.Endpoint{Open: n.endpoint.Open, SingleShard: n.singleShard, Offset: n.repl.Stream.Offset, Subscriptions: n.keyspace}
}

// singleShard reports whether a unit of an endpoint client may use any keys. An export copies the effects on some slots only, so
// it cannot handle such a unit.
func (n *Node) singleShard() bool {
	return n.agent != nil && n.agent.SingleShard() && !n.transfers.Exporting()
}

func (n *Node) endpointSettings() endpoint.Settings {
	v := n.cfg.Now()
	nodeTimeout := time.Duration(min(v.ClusterNodeTimeout, time.Hour.Milliseconds())) * time.Millisecond
	retryFor := time.Duration(v.ClusterEndpointRetryTimeout) * time.Millisecond
	if retryFor == 0 {
		retryFor = max(4*nodeTimeout, 10*time.Second)
	}
	return endpoint.Settings{Parallel: v.ClusterEndpointParallel, RetryFor: retryFor, NodeTimeout: nodeTimeout, Strict: n.strict != nil}
}

func (n *Node) connectLink(ctx context.Context, member *topology.Node) (endpoint.Transport, error) {
	if !n.shared.mayForward() {
		return endpoint.Transport{}, errors.New("this node has not yet received the cluster's users")
	}
	to, login, err := n.memberEndpoint(member)
	if err != nil {
		return endpoint.Transport{}, err
	}
	t := endpoint.Transport{TLS: to.TLS, Login: login}
	to.TLS = nil // the event loop's socket does the handshake
	t.Conn, err = to.Connect(ctx)
	return t, err
}

func (n *Node) shardSubscribers(channel []byte, f func(bus.NodeID)) {
	n.endpoint.ShardSubscribers(channel, f)
}

// endpointPorts returns the ports to listen on, 0 for none.
func endpointPorts(v *Values) (plain, tls int) {
	if len(v.Bind) == 0 {
		return 0, 0
	}
	return int(v.ClusterEndpointPort), int(v.ClusterEndpointTLSPort)
}

// endpointRerouted is called on the agent's loop when slots may have another owner.
func (n *Node) endpointRerouted(old, now *topology.View) {
	n.endpoint.ViewChanged()
	if units := n.endpoint.Stats.MultiSlot.Load() + n.disp.Stats.MultiSlotScripts.Load(); units > 0 && old != nil && old.Size == 1 && now.Size > 1 {
		n.log.Warn("The cluster now has several shards, and endpoint clients have used keys of several slots in one command, "+
			"transaction or script {units} times. Such scripts now fail, and other such requests fail or take longer.", zap.Int64("units", units))
	}
}

// drainEndpoint lets the requests in transit finish before the server stops. The links to this node close meanwhile, because two
// stopping nodes may each hold a request of the other.
func (n *Node) drainEndpoint() {
	ctx, cancel := context.WithTimeout(n.ending.drain, max(time.Duration(n.ending.patience.Load()), minDrainTime))
	defer cancel()
	n.srv.StopAccepting()
	var links sync.WaitGroup
	links.Go(func() { n.disp.CloseLinks(ctx) })
	n.endpoint.Drain(ctx)
	links.Wait()
}
