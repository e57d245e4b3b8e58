package clustermode

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
)

// This file has the cluster's part of the probes and of INFO health.

// View returns the current topology. A standalone node has none, and returns nil.
func (c *Mode) View() *topology.View { return c.agent.View() }

func (c *Mode) BusConnections() int64 { return c.wire.connections() }
func (c *Mode) BusMemory() int64      { return c.wire.memory() }

// CatchingUp reports whether the shared state has yet to be fetched from a quorum.
func (c *Mode) CatchingUp() bool { return c.shared.status().CatchingUp }

// NotReady returns why the node is not a working member of its cluster, or "".
func (c *Mode) NotReady() string {
	return cmp.Or(c.formation.status().Reason, c.notRouting(), c.notServing(), c.notInSync())
}

// notRouting returns why the node cannot lead clients to the owners of their keys, or "".
func (c *Mode) notRouting() string {
	switch v := c.agent.View(); {
	case v.Nodes[v.Me].Endpoint && c.endpoint.Removed():
		return "this node has been removed from its cluster"
	case c.agent.MapOverdue():
		return "the disk is stalled, so this node cannot adopt the current slot map"
	}
	return ""
}

// notServing returns why the cluster keeps this node from serving its shard's slots, or "". A node that has not joined a cluster
// counts as serving, so that tools can reach it.
func (c *Mode) notServing() string {
	v := c.agent.View()
	if v.VoterVer == 0 {
		return ""
	}
	if v.Primary < 0 || v.Nodes[v.Primary].SlotCount == 0 {
		if cutOff := !v.HasQuorum && v.State != topology.StateOK && !v.ReadsWhenDown; cutOff && v.Nodes[v.Me].Endpoint {
			return "the cluster is down: " + v.Reason
		}
		return ""
	}
	if v.Role == topology.RolePrimary && !v.Serving {
		return v.NotServing
	}
	if v.State != topology.StateOK && v.Nodes[v.Me].Endpoint && health.FailingOver(v, c.agent.Silence, NodeTimeout(c.Config.Now())) {
		return "" // the endpoint holds requests until the election ends
	}
	read := command.RouteQuery{Slot: v.Nodes[v.Primary].Ranges[0].First, ReadOnly: true, Mono: int64(agent.BootTime())}
	if err := c.agent.Route(read).Err; err.Code() == resp.ErrClusterDown.Code() {
		return "the cluster is down: " + cmp.Or(v.Reason, "this primary has no lease")
	}
	return ""
}

// notInSync returns why this node is a stale cluster replica, or "".
func (c *Mode) notInSync() string {
	v, contact := c.agent.View(), health.Contact{Replicating: c.Repl.Status().LinkUp}
	contact.BusSilence, contact.BusClosed = c.agent.Silence(v.Nodes[v.Me].Primary)
	return health.StaleReplica(v, contact, NodeTimeout(c.Config.Now()))
}

// minLagLimit allows for replicas that acknowledge only once a second.
const minLagLimit = 2 * time.Second

// sampleLag updates replicasBehind. Other findings cover a shard that has no eligible replica.
func (c *Mode) sampleLag() {
	v, cfg := c.agent.View(), c.Config.Now()
	own, best := c.Repl.Stream.Offset(), int64(-1)
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Primary == v.Self && n.InSync && !n.NoFail && n.Health == topology.Online {
			best = max(best, n.Offset, c.Commits.Applied(n.ID.String()))
		}
	}
	if best < 0 || v.Nodes[v.Me].SlotCount == 0 {
		best = own
	}
	limit := max(time.Duration(cfg.ClusterManualFailoverTimeout)*time.Millisecond, minLagLimit)
	c.replicasBehind.Store(c.lag.Sample(own, best, limit, time.Now()) > NodeTimeout(cfg))
}

// cannotReach returns the ids of the members whose bus port or client port has not answered for a node timeout.
func (c *Mode) cannotReach(v *topology.View) (ids []string) {
	for i := range v.Nodes {
		n := &v.Nodes[i]
		silence, _ := c.agent.Silence(n.ID)
		if max(silence, c.dials.duration(n.ID)) > NodeTimeout(c.Config.Now()) {
			ids = append(ids, n.ID.String())
		}
	}
	return ids
}

// HealthFields emits the inputs of the health model that only a cluster has.
func (c *Mode) HealthFields(emit func(name, value string)) {
	v := c.agent.View()
	emit(health.FieldOpenSlots, strconv.Itoa(len(v.OpenSlots)))
	emit(health.FieldCannotReach, strings.Join(c.cannotReach(v), ","))
	if v.Nodes[v.Me].Endpoint {
		emit(health.FieldEndpoint, "1")
	}
	if c.replicasBehind.Load() {
		emit(health.FieldReplicasBehind, "1")
	}
	if v.Nodes[v.Me].Witness { // it serves no client, so its users and settings may differ
		return
	}
	emit(health.FieldUsers, health.DigestUsers(health.ParseUsers(c.ACL.Lines())))
	for _, name := range health.ComparedSettings {
		emit(name, c.Config.Get([][]byte{[]byte(name)})[0].Value)
	}
}

// fsyncFindings warns that after a power failure, the shards' AOFs end at different times.
func (c *Mode) fsyncFindings() []health.Finding {
	if v := c.Config.Now(); !v.AppendOnly || v.AppendFsync == config.FsyncAlways || !c.crossShard.MayHaveMovedValue() {
		return nil
	}
	return []health.Finding{{
		Code: health.WritesWithoutFsync.Code, Severity: health.WritesWithoutFsync.Severity, ClusterWide: true,
		Summary: "cross-shard writes run without appendfsync always, so a power failure of a whole shard can leave a transaction half applied, and a moved value in both keys",
		Advice:  "Keep the keys of such writes on one shard with a key group, which KEYGROUP PROPOSALS names, or run CONFIG SET appendfsync always on the endpoint.",
	}}
}
