package clustermode

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/endpoint/replicas"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/journal"
)

// minDrainTime is how long a stopping node waits for forwarded requests if it does not wait for shutdown-timeout.
const minDrainTime = 2 * time.Second

// newEndpoint returns the entry side of the cluster endpoint. Every cluster node has one, whether or not it listens for clients.
func newEndpoint(
	e host.Env, a *clusterAgent, dialer memberDialer, mayForward func() bool, relay func() *relay, data endpoint.Data, copier *scriptCopier,
) *endpoint.Endpoint {
	return endpoint.New(endpoint.Deps{
		View:     func() *topology.View { return a.View() }, // the agent is not open yet
		Settings: func() endpoint.Settings { return endpointSettings(e.Config.Now()) },
		Connect: func(ctx context.Context, member *topology.Node) (endpoint.Transport, error) {
			if !mayForward() {
				return endpoint.Transport{}, errors.New("this node has not yet received the cluster's users")
			}
			return dialer.connectLink(ctx, member)
		},
		Absent: func(id bus.NodeID) bool {
			a.Ping(id)
			return a.absent(id)
		},
		Silence:       func(id bus.NodeID) (time.Duration, bool) { return a.Silence(id) },
		Ping:          func(id bus.NodeID) { a.Ping(id) },
		AwaitDelivery: func(ready func()) { relay().receipts.AwaitDelivery(ready) },
		FetchCounts: func(ready func()) {
			e.Spawn(func() {
				relay().census.Prepare(a.View().MyShardOwns)
				ready()
			})
		},
		Script: func(digest []byte) (string, bool) {
			if s := copier.scripts.Find(digest); s != nil {
				return s.Body, true
			}
			return "", false
		},
		CopyingScripts: copier.isCopying,
		Mono:           func() time.Duration { return time.Duration(agent.BootTime()) },
		Groups:         a.groups,
		Ports:          EndpointPorts(e.Config.Now()),
		Data:           data,
		NodeUser:       func() string { return e.Config.Now().MasterUser },
		Databases:      int(e.Config.Now().Databases),
		LinkFailed: func(node *topology.Node, err error) {
			e.Log.Warn("The endpoint cannot open a link to node {peer}: {error}", zap.Stringer("peer", node.ID), zap.Error(err))
		},
		OpenFailed: func(id bus.NodeID, took time.Duration) { dialer.failures.note(dialer, id, time.Now().Add(-took)) },
	})
}

// EndpointPorts returns the ports to listen on.
func EndpointPorts(v *config.Values) endpoint.Ports {
	if len(v.Bind) == 0 {
		return endpoint.Ports{}
	}
	return endpoint.Ports{
		Plain: int(v.ClusterEndpointPort), TLS: int(v.ClusterEndpointTLSPort),
		Reader: int(v.ClusterEndpointReaderPort), ReaderTLS: int(v.ClusterEndpointReaderTLSPort),
	}
}

// ownCopy implements endpoint.Data.
type ownCopy struct {
	cfg    *config.Config
	store  *store.Store
	stream *journal.Stream
	ready  func() bool
}

// servesReaders is the node's readiness, except that a replica with a quorum serves its shard while the cluster is down.
func (c *Mode) servesReaders() bool {
	if c.DataNotReady() != "" {
		return false
	}
	if v := c.agent.View(); v.State != topology.StateOK && !v.HasQuorum {
		return v.ReadsWhenDown
	}
	return c.notInSync() == ""
}

func (o *ownCopy) Ready() bool { return o.ready() }

func (o *ownCopy) Position() replicas.Position {
	history, offset, _ := o.stream.Position()
	return replicas.Position{History: history.ID, Offset: offset}
}

func (o *ownCopy) Groups() (epoch uint32, changing bool) {
	changing = o.store.HasOtherGroups() || o.store.MovingKeys()
	return o.store.GroupsEpoch(), changing
}

func (o *ownCopy) Ambiguous(key []byte) bool { return o.store.Ambiguous(key) }

func (o *ownCopy) ReplicaReads() bool { return allowsReplicaReads(o.cfg.Now()) }

// singleShard reports whether a unit of an endpoint client may use any keys. An export copies the effects on some slots only, so
// it cannot handle such a unit.
func (c *Mode) singleShard() bool {
	return c.agent.SingleShard() && !c.transfers.Exporting()
}

func endpointSettings(v *config.Values) endpoint.Settings {
	nodeTimeout := time.Duration(min(v.ClusterNodeTimeout, time.Hour.Milliseconds())) * time.Millisecond
	retryFor := time.Duration(v.ClusterEndpointRetryTimeout) * time.Millisecond
	if retryFor == 0 {
		retryFor = max(4*nodeTimeout, 10*time.Second)
	}
	return endpoint.Settings{
		Parallel: v.ClusterEndpointParallel, ParallelUsers: v.ClusterEndpointParallelUsers,
		RetryFor: retryFor, NodeTimeout: nodeTimeout, Strict: host.IsStrict(v),
		Split: v.ClusterCrossShardSplit, MaxBytes: v.ClusterCrossShardMaxSize,
	}
}

// endpointRerouted is called on the agent's loop when slots may have another owner.
func (c *Mode) endpointRerouted(old, now *topology.View) {
	c.endpoint.ViewChanged()
	if units := c.endpoint.Stats.MultiSlot.Load() + c.disp.Stats.MultiSlotScripts.Load(); units > 0 && old != nil && old.Size == 1 && now.Size > 1 {
		c.Log.Warn("The cluster now has several shards, and endpoint clients have used keys of several slots in one command, "+
			"transaction or script {units} times. Such scripts now fail, and other such requests fail or take longer.", zap.Int64("units", units))
	}
}

// Drain lets the requests in transit finish before the server stops. The links to this node close meanwhile, because two
// stopping nodes may each hold a request of the other.
func (c *Mode) Drain(ctx context.Context, timeout time.Duration) {
	if c.srv == nil { // node.New failed before Attach
		return
	}
	ctx, cancel := context.WithTimeout(ctx, max(timeout, minDrainTime))
	defer cancel()
	c.srv.StopAccepting()
	var links sync.WaitGroup
	links.Go(func() { c.disp.CloseLinks(ctx) })
	c.endpoint.Drain(ctx)
	links.Wait()
}
