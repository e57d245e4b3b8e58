package node

import (
	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/internal/endpoint"
	"github.com/sextantdb/sextant/cluster/internal/endpoint/txn/crossshard"
	"github.com/sextantdb/sextant/cluster/internal/membership/health"
	"github.com/sextantdb/sextant/cluster/internal/membership/identity"
	"github.com/sextantdb/sextant/cluster/internal/recovery/feedserver"
	"github.com/sextantdb/sextant/cluster/internal/recovery/standby/applier"
	"github.com/sextantdb/sextant/cluster/internal/shard/keygroup/registry"
	"github.com/sextantdb/sextant/cluster/internal/shard/metadata"
	"github.com/sextantdb/sextant/cluster/internal/shard/slots/transfer"
	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/cluster/node/internal/metrics"
	"github.com/sextantdb/sextant/cluster/node/internal/reconcile"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/pubsub"
)

// modeParts are a mode's inputs to the node's other components. Those components accept nil for every field except channels,
// metadata and singleShard.
type modeParts struct {
	channels               *channel.Registry
	others, endpointOthers pubsub.Others
	keyspace               *keyspaceFanout

	tickets        *identity.Tickets
	metadata       *metadata.Set
	commands       clusterCommands
	mover          *migrate.Cluster
	singleShard    func() bool
	discardCopy    func(c *command.Ctx, key []byte) bool
	loadACL        func(file, text string) ([]acl.Change, error)
	scriptsFlushed func()
	sharedLogin    func() bool // whether the shared state defines the default user

	view     func() *topology.View
	metrics  []metrics.Source
	findings []func() []health.Finding
}

// clusterCommands are the receivers of the cluster's commands. Every table has those commands; with the zero value, they reply that
// cluster mode is disabled.
type clusterCommands struct {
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
func (c clusterCommands) Debugger() busDebugger { return busDebugger{c.wire} }

// families returns the entries for the command table.
func (c clusterCommands) families() [][]command.Command {
	return [][]command.Command{
		agent.Commands(c.agent), transfer.Commands(c.transfers), crossshard.Commands(c.crossShard), endpoint.Commands(c.endpoint),
		{localStateCommand(c.local)}, sharedCommands(c.shared), backupCommands(c.backup), registry.Commands(c.groups),
		reconcile.Commands(c.shape), feedserver.Commands(c.feed), applier.Commands(c.standby),
	}
}

// parts returns the cluster's inputs to the node's other components.
func (c *clusterMode) parts() modeParts {
	r := c.relay
	return modeParts{
		channels: r.channels, others: r.fanout, endpointOthers: endpointOthers{r.fanout, r.keyspace, r.census}, keyspace: r.keyspace,
		tickets:  c.tickets,
		metadata: newMetadata(c.transfers, c.crossShard, c.groups, c.groups.MoveSection(), c.feed, c.standby, c.search),
		commands: clusterCommands{
			agent: c.agent.Agent, transfers: c.transfers, crossShard: c.crossShard, endpoint: c.endpoint,
			local:  &localState{agent: c.agent, store: c.store, stream: c.repl.Stream, channels: r.channels, groups: c.groups.Digest},
			shared: c.shared, backup: c.backup, wire: c.wire, groups: c.groups, shape: c.shape, feed: c.feed, standby: c.standby,
		},
		scriptsFlushed: c.endpoint.FlushScripts,
		sharedLogin:    c.shared.overlay.SharesDefaultUser,
		mover:          c.moverCluster(), singleShard: c.singleShard, discardCopy: c.transfers.DiscardCopy, loadACL: c.shared.overlay.LoadUsers,
		view:     c.agent.View,
		metrics:  []metrics.Source{metrics.Cluster{View: c.agent.View, Failovers: c.failovers.Load}},
		findings: []func() []health.Finding{c.shared.findings, c.formation.findings, c.shape.Findings, c.crossShardFindings, c.durabilityFindings, c.fsyncFindings, c.groups.Findings},
	}
}
