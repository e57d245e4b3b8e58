package clustermode

import (
	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/endpoint/txn/crossshard"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/identity"
	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/cluster/node/internal/metrics"
	"github.com/sextantdb/sextant/cluster/node/internal/overlay"
	"github.com/sextantdb/sextant/cluster/node/internal/reconcile"
	"github.com/sextantdb/sextant/cluster/recovery/feedserver"
	"github.com/sextantdb/sextant/cluster/recovery/standby/applier"
	"github.com/sextantdb/sextant/cluster/shard/keygroup/registry"
	"github.com/sextantdb/sextant/cluster/shard/metadata"
	"github.com/sextantdb/sextant/cluster/shard/slots/transfer"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/pubsub"
)

// Parts are a mode's inputs to the node's other components. Those components accept nil for every field except Channels,
// Metadata and SingleShard.
type Parts struct {
	Channels       *channel.Registry
	Others         pubsub.Others
	EndpointOthers pubsub.EndpointOthers
	Keyspace       *KeyspaceFanout

	Tickets        *identity.Tickets
	Metadata       *metadata.Set
	Commands       Commands
	Mover          *migrate.Cluster
	SingleShard    func() bool
	DiscardCopy    func(c *command.Ctx, key []byte) bool
	ScriptsFlushed func()
	EndpointInfo   func(info []byte) []byte
	Overlay        *overlay.Overlay // the shared users

	View     func() *topology.View
	Metrics  []metrics.Source
	Findings []func() []health.Finding
}

// Commands are the receivers of the cluster's commands. Every table has those commands; with the zero value, they reply that
// cluster mode is disabled.
type Commands struct {
	agent      *agent.Agent
	transfers  *transfer.Engine
	crossShard *crossshard.Service
	endpoint   *endpoint.Endpoint
	local      *localState
	shared     *sharedState
	backup     *backupMark
	groups     *registry.Service
	feed       *feedserver.Service
	standby    *applier.Service
	shape      *reconcile.Reconciler
	wire       *wire // for DEBUG
}

// Debugger returns the DEBUG subcommands that act on the bus.
func (c Commands) Debugger() BusDebugger { return BusDebugger{c.wire} }

// Families returns the entries for the command table.
func (c Commands) Families() [][]command.Command {
	return [][]command.Command{
		agent.Commands(c.agent), transfer.Commands(c.transfers), crossshard.Commands(c.crossShard), endpoint.Commands(c.endpoint),
		{localStateCommand(c.local)}, sharedCommands(c.shared), backupCommands(c.backup), registry.Commands(c.groups),
		reconcile.Commands(c.shape), feedserver.Commands(c.feed), applier.Commands(c.standby),
	}
}

// Parts returns the cluster's inputs to the node's other components.
func (c *Mode) Parts() Parts {
	r := c.relay
	return Parts{
		Channels: r.channels, Others: r.fanout, EndpointOthers: endpointOthers{r.fanout, r.keyspace, r.census}, Keyspace: r.keyspace,
		Tickets:  c.tickets,
		Metadata: newMetadata(c.transfers, c.crossShard, c.groups, c.groups.MoveSection(), c.feed, c.standby, c.Search),
		Commands: Commands{
			agent: c.agent.Agent, transfers: c.transfers, crossShard: c.crossShard, endpoint: c.endpoint,
			local: &localState{agent: c.agent, store: c.Store, stream: c.Repl.Stream, channels: r.channels, groups: c.groups.Digest, scripts: c.Scripts,
				transfers: c.transfers, origin: c.Repl.Origin},
			shared: c.shared, backup: c.backup, wire: c.wire, groups: c.groups, shape: c.shape, feed: c.feed, standby: c.standby,
		},
		ScriptsFlushed: c.endpoint.FlushScripts,
		EndpointInfo:   c.endpoint.StandaloneInfo,
		Overlay:        c.shared.overlay,
		Mover:          c.moverCluster(), SingleShard: c.singleShard, DiscardCopy: c.transfers.DiscardCopy,
		View:     c.agent.View,
		Metrics:  []metrics.Source{metrics.Cluster{View: c.agent.View, Failovers: c.failovers.Load}},
		Findings: []func() []health.Finding{c.shared.findings, c.busFindings, c.formation.findings, c.shape.Findings, c.crossShardFindings, c.durabilityFindings, c.fsyncFindings, c.groups.Findings},
	}
}
