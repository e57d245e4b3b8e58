package clustermode

import (
	"sync/atomic"
	"time"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/bus/link"
	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/endpoint/gather"
	"github.com/sextantdb/sextant/cluster/endpoint/txn/crossshard"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/identity"
	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/overlay"
	"github.com/sextantdb/sextant/cluster/node/internal/reconcile"
	"github.com/sextantdb/sextant/cluster/node/internal/tlsconf"
	"github.com/sextantdb/sextant/cluster/recovery/feedserver"
	"github.com/sextantdb/sextant/cluster/recovery/standby/applier"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/search"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/cluster/shard/keygroup/registry"
	"github.com/sextantdb/sextant/cluster/shard/slots/transfer"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/lua"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/stat"
)

// Deps is all that cluster mode uses of the node. Every field is required.
type Deps struct {
	host.Env
	TLS     *tlsconf.Provider
	ACL     *acl.List
	Pulse   *host.Pulse
	Store   *store.Store
	Scripts *lua.Engine
	Search  *search.Service
	Repl    *repl.Engine
	Commits *commit.Tracker
	Shard   *host.ShardDriver
	Markers *host.Markers
	Files   transfer.Files
	AOF     *persist.AOF
	Slowlog *observe.Slowlog
	Disk    *disk.Watch

	// The files, as they were before the load.
	SavedShared SavedSharedState
	Recovery    shard.Recovery
	DataPresent bool

	NewScripts        func() *lua.Engine
	EnforceACL        func(acl.Change)
	OverheadBytes     func() int64 // memory that counts towards maxmemory beside the keyspace
	StalledFor        func() time.Duration
	DataNotReady      func() string
	SampleReplication func()
	TopologyChanged   func()             // called on the agent's loop
	UpdateTimeline    func([]core.Event) // called on the agent's loop
	Exit              func(code int)
}

// Mode is the mode of a cluster member. It builds the cluster's components, and passes the events of the node and of the
// agent on to them. The components know it only through callbacks.
type Mode struct {
	// Immutable.
	Deps
	agent      *clusterAgent
	wire       *wire
	tickets    *identity.Tickets
	shared     *sharedState
	endpoint   *endpoint.Endpoint // exists whether or not it listens for clients
	scriptCopy *scriptCopier
	dials      *dialFailures
	relay      *relay
	crossShard *crossshard.Service
	ledger     *migrate.Ledger
	lost       *lostSlots
	transfers  *transfer.Engine
	formation  *formationDriver
	shape      *reconcile.Reconciler
	backup     *backupMark
	groups     *registry.Service
	feed       *feedserver.Service
	standby    *applier.Service
	startedNew bool // see isNew

	requestPath // immutable after Attach

	failovers stat.Counter // promotions of this node within its shard

	lag            health.LagMeter // owned by Tick
	replicasBehind atomic.Bool     // see health.Report

	reportedGroups atomic.Uint32 // the store's GroupsEpoch at the last localReport
}

// requestPath is built from a mode's parts, so the mode receives it after its own construction.
type requestPath struct {
	table *command.Table
	disp  *dispatch.Dispatcher
	srv   *server.Server
}

// New builds the components and opens the cluster state file. It starts no goroutine.
func New(d Deps) (*Mode, error) {
	v, a := d.Config.Now(), &clusterAgent{groups: d.Store.Groups}
	c := &Mode{Deps: d, agent: a}
	c.wire = newWire(d.Log, a)
	c.tickets = identity.New(identityHost{d.Config, a, d.ACL, pubLinks{c.wire}, d.EnforceACL, d.SavedShared.overlay})
	c.dials = &dialFailures{Env: d.Env, view: c.View, since: map[bus.NodeID]time.Time{}}
	dialer := memberDialer{d.Config, d.TLS, c.tickets, c.dials}
	c.shared = newSharedState(d.Env, d.SavedShared, a, pubLinks{c.wire}, d.Shard.Filling)
	data := &ownCopy{d.Config, d.Store, d.Repl.Stream, c.servesReaders}
	c.scriptCopy = &scriptCopier{
		scripts: d.Scripts, view: a.nextView.Load, dial: dialer.dialMember,
		resume: func() { c.endpoint.ScriptsCopied() }, wake: make(chan struct{}, 1),
	}
	c.endpoint = newEndpoint(d.Env, a, dialer, c.shared.mayForward, func() *relay { return c.relay }, data, c.scriptCopy)
	c.relay = newRelay(a, pubLinks{c.wire}, d.Shard, c.endpoint, c.shared.receive, c.tickets)
	c.crossShard = crossshard.New(&crossShardNode{
		cfg: d.Config, agent: a, commits: d.Commits, scripts: d.Scripts, endpoint: c.endpoint,
		journal: d.Repl.Stream, aof: d.AOF,
	}, d.Store)
	c.ledger = migrate.NewLedger(func() string { return a.Self().String() }, func(e *journal.Effects) { d.Repl.Stream.Append(e) })
	c.lost = &lostSlots{spawn: d.Spawn, groups: d.Store.Groups}
	c.groups = c.newKeyGroups()
	c.feed = c.newFeed()
	c.standby = c.newStandby()
	c.shared.groups, c.shared.feed, c.shared.standby, c.shared.tickets = c.groups, c.feed, c.standby, c.tickets
	c.transfers = c.newTransfers(dialer)
	c.formation = &formationDriver{Env: d.Env, agent: a, store: d.Store, shard: d.Shard, tls: d.TLS}
	c.shape = newReconciler(c.formation, c.Markers, c.shared, c.transfers, dialer)
	c.formation.admit = c.shape.AdmitReplica
	c.backup = loadBackupMark(v.Path(v.ClusterConfigFile)+".lastbackup", d.Spawn)

	var err error
	if a.Agent, err = agent.Open(c.agentOptions()); err != nil { // last, because it passes the first view to the components
		return nil, err
	}
	c.startedNew = isNew(a.View())
	c.joinSearch()
	gather.Register(c.endpoint, a.View, c.Search.DropAll, c.groups.Commits)
	c.shared.handle(c.endpoint)
	crossSlot := crossSlotHandler{c.crossShard, d.ACL, c.relay.census, &c.groups.Advisor, d.Log, d.Slowlog}
	c.endpoint.HandleCrossSlot(crossSlot.serve)
	return c, nil
}

// ExtendDispatch adds routing, the endpoint and slot exports to the request path.
func (c *Mode) ExtendDispatch(o *dispatch.Options) {
	o.Router, o.Unconfirmed = c.agent.Agent, c.ledger.Unconfirmed
	o.Endpoint = &dispatch.Endpoint{Open: c.endpoint.Open, SingleShard: c.singleShard, Offset: c.Repl.Stream.Offset, Subscriptions: c.relay.keyspace}
	o.Endpoint.SoleDatabase = host.SoleDatabase(c.Config.Now(), c.Store, c.View)
	o.Endpoint.MemberUser = c.tickets.ExpectedUser
	o.Endpoint.ServedSlots, o.Endpoint.Report = c.endpoint.ServedSlots, c.endpoint.Report
	o.Endpoint.Script = c.endpoint.CachedScript
	o.Endpoint.Copied = c.transfers.Copied
	o.Endpoint.Advisor = &c.groups.Advisor
	o.Sink = &clusterSink{c.Repl.Stream, c.transfers, c.feed}
}

// Attach gives the components the request path, and opens the bus port.
func (c *Mode) Attach(table *command.Table, disp *dispatch.Dispatcher, srv *server.Server) error {
	c.requestPath, c.lost.disp = requestPath{table, disp, srv}, disp
	disp.SetFeatureLevel(c.agent.View().FeatureLevel)
	c.transfers.Attach(c.agent.Agent, disp)
	c.crossShard.Attach(disp)
	c.feed.Attach(disp)
	c.standby.Attach(disp)
	c.endpoint.Attach(disp, srv)
	if err := c.wire.open(c.Config.Now(), c.TLS, c.busGuard(), c.relay); err != nil {
		return err
	}
	c.shared.attach(disp, c.tickets.IsMember, overlay.Node{
		Table: table, Users: c.ACL, Scripts: c.Scripts, NewScripts: c.NewScripts, Loading: c.Shard.Filling, Enforce: c.EnforceACL,
		Level: func() bus.FeatureLevel { return c.agent.View().FeatureLevel },
		Exclusive: func(f func()) {
			var t store.Txn
			t.BeginAll(c.Store, time.Now().UnixMilli())
			defer t.End()
			f()
		},
	})
	c.tickets.Start() // after the shared users are applied
	c.groups.Attach(disp)
	return nil
}

// Register adds the INFO fields.
func (c *Mode) Register(r *stat.Registry, cluster *stat.Section) {
	c.Markers.Register(r.Section("replication", "Replication", stat.Default))
	c.infoStrict(cluster)
	cluster.Int("migrate_unconfirmed_keys", "keys that a migration target may hold a stale copy of", stat.Gauge, c.ledger.Len)
	c.transfers.Register(cluster)
	c.crossShard.Register(cluster)
	c.shape.Register(cluster)
	c.agent.Stats(r.Section("cluster_bus", "Cluster_bus", stat.Everything))
	links := r.Section("cluster_links", "Cluster_links", stat.Everything)
	c.wire.register(links)
	links.Int("cluster_login_tickets", "logins that members have announced to this node in the last ten seconds", stat.Gauge, c.tickets.Len)
	c.endpoint.Register(r.Section("endpoint", "Endpoint", stat.Everything), &c.disp.Stats)
	c.groups.Register(r.Section("key_groups", "Key_groups", stat.Everything), cluster)
	c.backup.register(r.Section("backup", "Backup", stat.Everything))
	c.feed.Register(r.Section("archive", "Archive", stat.Everything))
	c.standby.Register(r.Section("standby", "Standby", stat.Everything))
	c.shared.register(r.Section("shared_state", "Shared_state", stat.Everything))
	c.relay.register(r.Section("cluster_pubsub", "Cluster_pubsub", stat.Everything))
}

// WatchConfig passes CONFIG SET on to the agent and the bus.
func (c *Mode) WatchConfig() {
	config.Watch(c.Config, func(v *config.Values) int { return int(v.ClusterLinkSendbufLimit) }, func(bytes int) { c.wire.net.SetBudget(link.PubSub, bytes) })

	type membership struct {
		core     core.Config
		endpoint agent.Endpoint
	}
	// The bus keeps listening where it started, even if its port was derived from a client port that changes.
	openBusPort := int64(busPort(c.Config.Now()))
	config.Watch(c.Config, func(v *config.Values) membership {
		pinned := *v
		pinned.ClusterPort = openBusPort
		return membership{coreConfig(&pinned, 0), preferredEndpoint(v)}
	}, func(m membership) { c.agent.Reconfigure(m.core, m.endpoint) })

	type linkTiming struct{ heartbeat, deadAfter time.Duration }
	config.Watch(c.Config, func(v *config.Values) (t linkTiming) {
		t.heartbeat, t.deadAfter = linkTimes(v)
		return t
	}, func(t linkTiming) { c.wire.net.SetTimes(t.heartbeat, t.deadAfter) })
}

// BeforeServing runs before the server accepts clients.
func (c *Mode) BeforeServing() { c.endpoint.Start() }

// Start joins the bus before the data is loaded, so that a loading node votes and its shard knows that it is coming.
func (c *Mode) Start() {
	c.Pulse.Call(c.wire.net.Pulse)
	c.agent.Start(c.wire)
	c.wire.serve()
	c.Spawn(c.shared.replicate)
	c.Spawn(func() { c.scriptCopy.run(c.Quit) })
	c.Spawn(func() { c.relay.census.Run(c.Quit) })
}

// Loaded starts the work that needs the data and the node's role.
func (c *Mode) Loaded() {
	c.Spawn(func() { c.relay.run(c.disp, c.Quit) })
	c.groups.Start()
	c.Spawn(c.transfers.ClaimLoaded)
	c.Spawn(c.warnOfRulesAcrossSlots)
	c.Spawn(c.formation.run)
	c.Spawn(func() { c.shape.Run(c.Quit) })
}

// Tick runs ten times a second.
func (c *Mode) Tick() {
	c.transfers.Tick()
	c.feed.Tick()
	c.endpoint.Tick()
	c.sampleLag()
}

// CloseRequests ends the components that run client requests, after the server has stopped. Like Close, it also follows a failed
// node.New, so Attach and Start may not have run.
func (c *Mode) CloseRequests() {
	c.feed.Close()
	c.standby.Close()
	c.groups.Close()
	c.crossShard.Close()
	c.endpoint.Close()
}

// Close ends the other components, when no request can use them any more.
func (c *Mode) Close() {
	c.transfers.Close()
	c.agent.Close()
	c.wire.close()
}

// RestoreLibraries follows each load of a data set.
func (c *Mode) RestoreLibraries() {
	c.endpoint.DataReplaced()
	c.shared.restoreLibraries()
}
