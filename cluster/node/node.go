package node

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/console"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/cluster/node/internal/clustermode"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/datadir"
	"github.com/sextantdb/sextant/cluster/node/internal/diskhealth"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/info"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/cluster/node/internal/remedy"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/search"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/shard/commit"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/lua"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/aof"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/journal"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/snapshot"
	values "github.com/sextantdb/sextant/store/value"
)

// node is one running server.
type node struct {
	front
	secretFiles *secretFiles // immutable after newNode

	// Immutable after newNode.
	mode       mode // standalone until newNode has built the cluster, so earlier components must not bind its methods
	source     *snapshot.Source
	persist    *persist.Manager // owns saver, loader and aof
	saver      *persist.Saver
	loader     *persist.Loader
	aof        *persist.AOF
	markers    *host.Markers
	syncFiles  syncFiles
	diskWatch  diskWatch
	diskCalls  disk.Watch
	diskHealth *diskhealth.Monitor
	commits    *commit.Tracker
	aofNow     derived[persist.AOFSettings] // see aofSettings
	limitsNow  derived[values.Limits]       // see limits
	shard      *host.ShardDriver
	boot       shard.Config // the data files as they were before the load
	pulse      host.Pulse
	console    *console.Console // nil: http-port is 0
	mover      *migrate.Mover
	migration  migration
	search     *search.Service
	units      *dispatch.Units // of mover
	quit       chan struct{}   // closed when the node stops
	over       chan int        // takes the exit code once

	saveDelay    func() int64 // rdb-key-save-delay
	startupBytes int64

	// changed is notified when the role state, the configuration or the disk's health has changed, and when a snapshot, a save or
	// an AOF rewrite has ended. aofWrote is notified of all progress of the AOF writer.
	changed, aofWrote host.Notifier

	// Counters and small states; atomics, any goroutine.
	sample       sampler
	peak         memoryPeak
	info         *info.Node
	oomScore     process.OOMScore
	besides      atomic.Int64 // see weighBesides
	pacing       pacing
	weighedMs    atomic.Int64 // Unix time
	cronPaused   atomic.Bool
	noChecksum   atomic.Bool
	loadPatience time.Duration                   // loadingPatience, unless a test changes it before Start
	departure    atomic.Pointer[shard.Departure] // set by a clean shutdown, stored by release
	noAOF        atomic.Pointer[health.Finding]  // set by giveUpAOF
	files        datadir.Dir
	aofLock      aof.Lock
	commitMu     sync.Mutex // serializes commitFollows
	reloadMu     sync.Mutex // serializes DEBUG RELOAD and DEBUG LOADAOF
	libraries    libraries
	scripts      *lua.Engine // immutable
	ending       ending
	loadCtx      context.Context // of the load at the start; ended by endLoad
	endLoad      context.CancelCauseFunc
	background   sync.WaitGroup
	stopped      sync.Once

	// replayedSplitRule is set if the loaded AOF has had a compaction rule across slots, whose samples a cluster node does not compute.
	replayedSplitRule atomic.Bool
}

func randomHex(bytes int) string {
	b := make([]byte, bytes)
	_, _ = rand.Read(b) // never fails (crypto/rand)
	return hex.EncodeToString(b)
}

func nowMs() int64 { return time.Now().UnixMilli() }

// newNode builds a node from the bottom up and opens what can be refused: the cluster state and
// the sockets. Nothing is served before Start.
func newNode(cfg *config.Config, log *logging.Log) (_ *node, err error) {
	v := cfg.Now()
	if err := notYet(v); err != nil {
		return nil, err
	}
	n := &node{quit: make(chan struct{}), over: make(chan int, 1), loadPatience: loadingPatience}
	n.ending.drain, n.ending.cancelDrain = context.WithCancel(context.Background())
	var savedShared clustermode.SavedSharedState
	if v.ClusterEnabled {
		if savedShared, err = clustermode.LoadSharedState(cfg, log, reservedFiles); err != nil {
			return nil, err
		}
	}
	if err := deriveDefaults(cfg, log); err != nil {
		return nil, err
	}
	v = cfg.Now()
	n.mode = standalone{}
	n.begin(cfg, log)
	defer func() {
		if err != nil {
			n.release()
		}
	}()
	if err := n.lockAOFAtStart(); err != nil {
		return nil, err
	}
	if err := n.tls.Load(v); err != nil {
		return nil, fmt.Errorf("Failed to configure TLS: %w", err)
	}
	n.stall = n.newStallDetector(host.PulseEvery, func() { n.mode.Poke() }) // the cluster protocol may have given the node up
	if err = n.pulse.Start(); err != nil {
		return nil, err
	}

	n.store, err = store.New(store.Options{
		Databases: int(v.Databases), Shadow: true, Stripes: stripeCount(n.loops, v.MaxMemory), HashSeed: [2]uint64{host.RandomUint64(), host.RandomUint64()}, RandSeed: host.RandomUint64(),
		PoolObjects: true, NoSlots: !v.ClusterEnabled,
	})
	if err != nil {
		return nil, err
	}
	n.source = snapshot.NewSource(n.store)
	n.source.Cut = func(took time.Duration) { observer{&n.front}.Worked(observe.EventSnapshotCut, took.Nanoseconds()) }
	n.source.Ended = n.changed.Notify
	n.saveDelay = func() int64 { return cfg.Now().RDBKeySaveDelay }
	n.scripts = n.newScripts()
	n.libraries = libraries{n.scripts, func() { n.mode.RestoreLibraries() }} // set first, because later components bind its methods
	n.loadCtx, n.endLoad = context.WithCancelCause(context.Background())

	n.repl, err = repl.New(n.replDeps(), replOptions(v))
	if err != nil {
		return nil, err
	}
	n.commits = n.repl.Commits()
	n.diskHealth = n.newDiskMonitor()
	n.buildPersistence()
	if err := n.chooseFiles(); err != nil {
		return nil, err
	}
	v = cfg.Now() // the AOF may have been given up
	n.boot = n.files.Inspect(shard.Config{Cluster: v.ClusterEnabled, Strict: host.IsStrict(v), ReadOnly: v.ReplicaReadOnly})
	n.markers.Init(n.boot.Files, v.AppendOnly)
	n.shard = host.NewShardDriver(n.boot, n.log, &n.changed)
	n.syncFiles = newSyncFiles(n)
	n.search = newSearch(n)
	if v.ClusterEnabled {
		cluster, err := clustermode.New(n.clusterDeps(v, savedShared))
		if err != nil {
			return nil, err
		}
		n.mode = cluster
	} else {
		n.mode = standalone{channel.New(nil), standaloneMetadata(n.search)}
	}
	parts := n.mode.Parts()
	n.channels, n.migration.metadata, n.workload.View = parts.Channels, parts.Metadata, parts.View
	n.mover = n.newMover(parts.Mover)
	if err := n.makeTable(n.families(parts)); err != nil {
		return nil, err
	}
	if err := n.openAuditLog(v, parts.View, parts.Tickets); err != nil {
		return nil, err
	}
	n.overlay = parts.Overlay
	n.secretFiles = newSecretFiles(&n.front)
	if err := n.loadUsers(v); err != nil {
		return nil, err
	}
	n.buildDispatch(v, parts.Keyspace)
	n.repl.Attach(replDispatcher{n}, replApplier{n.disp.NewApplier(session.Primary)})
	serverOptions := n.serverOptions(v)
	serverOptions.SpareFiles = n.spareFiles
	ports := clustermode.EndpointPorts(v)
	serverOptions.EndpointPort, serverOptions.EndpointTLSPort = ports.Plain, ports.TLS
	serverOptions.ReaderPort, serverOptions.ReaderTLSPort = ports.Reader, ports.ReaderTLS
	serverOptions.TrustedProxies = v.ClusterEndpointTrustedProxies
	if n.srv, err = server.New(serverOptions, n.disp); err != nil {
		return nil, err
	}
	if err := n.srv.Listen(); err != nil {
		return nil, err
	}
	if err := n.mode.Attach(n.table, n.disp, n.srv); err != nil {
		return nil, err
	}
	n.reportFindings(append(parts.Findings, n.search.Findings, n.diskWatch.findings, n.noAOFFindings, n.diskHealth.Findings)...)
	n.reportFindings(func() []health.Finding { return damageFindings(n.shard.State()) })
	n.registerInfo()
	n.bindConfig()
	if err := n.openConsole(v, parts); err != nil {
		return nil, err
	}
	if !cfg.Embedded { // the host's heap must not count towards maxmemory
		runtime.GC()
		n.startupBytes = goHeap()
	}
	return n, nil
}

func envOf(n *node) host.Env {
	return host.Env{Config: n.cfg, Log: n.log, Spawn: n.goes, Quit: n.quit}
}

func (n *node) clusterDeps(v *config.Values, savedShared clustermode.SavedSharedState) clustermode.Deps {
	return clustermode.Deps{
		Env: envOf(n),
		TLS: n.tls, ACL: n.acl, Pulse: &n.pulse, Store: n.store, Scripts: n.scripts, Search: n.search,
		Repl: n.repl, Commits: n.commits, Shard: n.shard, Markers: n.markers, Files: newDataFiles(n), AOF: n.aof, Slowlog: n.slowlog, Disk: &n.diskCalls,
		SavedShared: savedShared, Recovery: n.boot.Recovery, DataPresent: n.files.HasData(),
		NewScripts: n.newScripts, EnforceACL: func(change acl.Change) { n.enforce(nil, change) },
		OverheadBytes: n.besidesNow, StalledFor: n.stall.Duration, DataNotReady: n.dataNotReady, SampleReplication: n.sampleReplication,
		TopologyChanged: n.workload.TopologyChanged, UpdateTimeline: n.updateTimeline, Exit: n.finish,
	}
}

// notYet refuses what the configuration asks for and this version cannot do: nobody shall
// believe in a protection that is not there. A node that nobody can reach is refused too.
func notYet(v *config.Values) error {
	switch {
	case v.ClusterConsistency == config.ConsistencyStrict && !v.ClusterEnabled:
		return errStrictNeedsCluster
	case (v.ClusterEndpointPort != 0 || v.ClusterEndpointTLSPort != 0) && !v.ClusterEnabled:
		return errors.New("cluster-endpoint-port and cluster-endpoint-tls-port need cluster-enabled yes")
	case v.ClusterEndpointReaderPort+v.ClusterEndpointReaderTLSPort != 0 && v.ClusterEndpointPort+v.ClusterEndpointTLSPort == 0:
		return errors.New("the reader port needs cluster-endpoint-port or cluster-endpoint-tls-port")
	case v.ClusterEndpointReaderPort != 0 && v.ClusterEndpointReaderPort == v.ClusterEndpointPort,
		v.ClusterEndpointReaderTLSPort != 0 && v.ClusterEndpointReaderTLSPort == v.ClusterEndpointTLSPort:
		return errors.New("the reader port must differ from the endpoint's port")
	case len(v.ClusterSeeds) > 0 && !v.ClusterEnabled:
		return errors.New("cluster-seeds needs cluster-enabled yes")
	case tcpPort(v) == 0 && tlsPort(v) == 0 && v.UnixSocket == "":
		return errors.New("Configured to not listen anywhere, exiting.")
	}
	return nil
}

func (n *node) buildDispatch(v *config.Values, remote *clustermode.KeyspaceFanout) {
	o := dispatch.Options{
		Table: n.table, Store: n.store, ACL: n.acl, Sink: n.repl.Stream, Shipper: n.repl, Observer: observer{&n.front}, Loops: n.loops, Feed: n.feed,
		LazyExpire: func() bool { return n.cfg.Now().LazyfreeLazyExpire },
		LazyEvict:  func() bool { return n.cfg.Now().LazyfreeLazyEviction },
		OtherBytes: n.besidesNow, Recount: n.recountBesides, Channels: n.channels, Events: &events{n.cfg, n.channels, remote}, Denied: n.denied, Fill: n.source.Gaps.Fill,
		CertUser: n.certUser, Pace: n.awaitCollector, Auditor: n.auditor(), ReplicaEvicted: n.repl.NoteEviction,
		DropScript: scriptDropper{ending: &n.ending, source: n.source, shard: n.shard, repl: n.repl, view: n.mode.View, log: n.log}.drop,
		ScriptSlow: func(name string, ms int64) {
			n.log.Warn("Slow script detected: still in execution after {elapsed_ms} milliseconds. You can try killing the script using the SCRIPT KILL command. Script name is: {script}.",
				zap.Int64("elapsed_ms", ms), zap.String("script", name))
		},
	}
	if !n.cfg.Embedded { // the container's command does not configure an embedded node
		o.ProtectedReply = remedy.ProtectedMode()
	}
	n.mode.ExtendDispatch(&o)
	o.QueryBytes = n.search.QueryBytes
	n.disp = dispatch.New(o)
	n.disp.Budget().SetExempt(n.search.ExemptBytes)
	n.units = n.disp.NewUnits()
	n.disp.Tracking().SetMax(v.TrackingTableMaxKeys)
	n.disp.SetMemory(memoryLimits(v))
	n.disp.SetScriptLimit(v.BusyReplyThreshold)
	n.disp.SetExpireEffort(v.ActiveExpireEffort)
	n.disp.SetProtectedMode(v.ProtectedMode)
	n.disp.SetImportMode(v.ImportMode)
}

func memoryLimits(v *config.Values) dispatch.Memory {
	scope := config.EvictionScope(v)
	return dispatch.Memory{
		MaxBytes: v.MaxMemory, Policy: scope.Policy, Caches: scope.Caches, Samples: int(v.MaxMemorySamples),
		EvictFor:     evictFor(v.MaxMemoryEvictionTenacity),
		LFULogFactor: int(v.LFULogFactor), LFUDecay: int(v.LFUDecayTime),
		Compression: v.ValueCompression,
		OnReplica:   !v.ReplicaIgnoreMaxMemory && v.ClusterConsistency != config.ConsistencyStrict,
	}
}

// clockPolicy returns the policy that defines the keys' access clocks.
func clockPolicy(v *config.Values) store.Policy { return config.EvictionScope(v).Policy }

// evictFor is what maxmemory-eviction-tenacity means: 50 µs a point up to 10, from there on 15 % more with each, and 100
// is without end.
func evictFor(tenacity int64) time.Duration {
	if tenacity == 100 {
		return math.MaxInt64
	}
	return time.Duration(50e3 * float64(min(tenacity, 10)) * math.Pow(1.15, float64(max(tenacity-10, 0))))
}

func (f *front) serverOptions(v *config.Values) server.Options {
	return server.Options{
		Bind: v.Bind, Port: tcpPort(v), TLSPort: tlsPort(v), TLS: f.tls.Clients(),
		UnixSocket: v.UnixSocket, UnixGroup: v.UnixSocketGroup, UnixPerm: fs.FileMode(v.UnixSocketPerm),
		Loops: f.loops, Adaptive: exactLoops(v) == 0, Brisk: f.cfg.Alone, OneByOne: !v.IOUring, Events: f.serverEvent, Settings: serverSettings(v),
	}
}

// tcpPort is the port to listen on, 0 for none: bind "" leaves only the unix socket.
func tcpPort(v *config.Values) int {
	if len(v.Bind) == 0 {
		return 0
	}
	return int(v.Port)
}

// tlsPort is tcpPort for clients that speak TLS.
func tlsPort(v *config.Values) int {
	if len(v.Bind) == 0 {
		return 0
	}
	return int(v.TLSPort)
}

func serverSettings(v *config.Values) server.Settings {
	s := server.DefaultSettings()
	s.MaxClients = int(v.MaxClients)
	if v.ClusterEnabled {
		s.MaxClientsText = resp.ErrMaxClientsBus
	}
	s.IdleTimeout = int(v.Timeout)
	s.TCPKeepAlive = int(v.TCPKeepalive)
	s.TCPBacklog = int(v.TCPBacklog)
	s.MaxBulk = int(v.ProtoMaxBulkLen)
	s.QueryBuffer = int(v.ClientQueryBufferLimit)
	s.ClientMemory = v.MaxMemoryClients
	if s.ClientMemory < 0 {
		s.ClientMemory = v.MaxMemory / 100 * -v.MaxMemoryClients // per cent
	}
	s.CountMemory = true
	s.PoolMemory = bufferPoolLimit(v.MaxMemory)
	s.Hz = int(v.Hz)
	limit := func(o config.OutputLimit) server.OutputLimit {
		return server.OutputLimit{Hard: o.HardBytes, Soft: o.SoftBytes, SoftSeconds: int(o.SoftSeconds)}
	}
	s.Output[server.ClassNormal] = limit(v.ClientOutputBufferLimit.Normal)
	s.Output[server.ClassReplica] = limit(v.ClientOutputBufferLimit.Replica)
	s.Output[server.ClassPubSub] = limit(v.ClientOutputBufferLimit.Pubsub)
	return s
}

// loadingPatience is how long clients wait for the data set to be loaded before they are told LOADING. Whoever starts a
// server or makes it a replica does not expect that error when there is next to nothing to load; Redis looks at its clients
// for the first time after 2 MB.
const loadingPatience = 500 * time.Millisecond

// Start serves, which means at first that clients wait or are told LOADING, and loads the data set; then replication and the
// cluster begin. An error means the node cannot run.
func (n *node) Start() error {
	n.log.Notice("Server initialized")
	if err := n.aof.Bad(); err != nil && !n.canReplace(err) {
		return fmt.Errorf("*** FATAL AOF MANIFEST FILE ERROR *** %w", err)
	}
	if !n.files.HasData() { // nothing is loaded, so clients wait for the first AOF however slow the disk is
		n.disp.SetAdmission(dispatchAdmission(n.shard.State().Admission, math.MaxInt64))
	}
	n.shard.Enforce(n.admit)
	n.search.Start()
	n.mode.BeforeServing()
	n.srv.Start()
	beat := n.pulse.Hear()
	n.pulse.Call(n.srv.Probe)
	n.pulse.Call(n.stall.Pulse)
	n.pulse.Call(n.diskHealth.Tick)
	n.mode.Start()
	n.goes(n.pulse.Run)
	loaded, err := n.loadOrAwaitCopy()
	if context.Cause(n.loadCtx) != nil {
		return nil // asked to end meanwhile: Over tells
	}
	if err == nil {
		err = n.mode.CheckLoaded(loaded, n.replayedSplitRule.Load())
	}
	n.files.Loaded()
	n.mode.RestoreLibraries() // the AOF may have replaced them
	// A restore must survive a restart until the cluster has decided it.
	if err == nil && n.boot.Cluster && (!n.shard.State().Restoring || loaded.Truncated) {
		err = n.files.DropDeparture()
	}
	if err == nil {
		err = n.startAOF(n.cfg.Now())
	}
	if context.Cause(n.loadCtx) != nil {
		return nil // a shutdown may have interrupted the first base
	}
	if err == nil && n.shard.State().Strict {
		n.commitFollows(n.cfg.Now())
	}
	if err == nil {
		err = n.files.RenewProof()
	}
	if err != nil {
		return err
	}
	v := n.cfg.Now()
	n.search.Reserve()
	loaded.Changes = n.store.Stats().Changes
	n.shard.Step(loaded)
	n.performTasks() // starts replication, applies the role and admits clients
	n.goes(func() { n.secretFiles.run(n.quit) })
	n.goes(func() { n.files.SeparateBase(n.quit) })
	n.goes(func() { n.diskWatch.run(n.quit, n.log, n.cfg.Now, n.store, n.persist, n.acceptBackup) })
	n.goes(n.runRoleWorker)
	n.goes(func() { n.runCron(beat) })
	n.goes(func() { n.stall.Run(n.quit) })
	n.mode.Loaded()
	n.ready(v)
	return nil
}

func (n *node) goes(f func()) {
	n.background.Add(1)
	go func() {
		defer n.background.Done()
		f()
	}()
}

// load reads the append only file when it is on, else the RDB file, when there is one. Redis starts
// empty when the append only file was switched on in the configuration and there is none yet; here the RDB file
// becomes its base, because whoever switches on more safety does not mean to lose everything.
func (n *node) load() (shard.Loaded, error) {
	v := n.cfg.Now()
	replica := v.ReplicaOf.Host != "" || n.isReplicaInView()
	if v.AppendOnly {
		if err := n.files.RewriteLostPages(); err != nil {
			return shard.Loaded{}, err
		}
		got, err := n.loadAOF(n.loadCtx)
		if err == nil {
			n.resumeFromAOF(v, got.Replication, got.Failed == 0, replica)
		}
		if !errors.Is(err, persist.ErrNoAOF) {
			return shard.Loaded{At: datadir.PositionOf(got.Replication), Truncated: got.Truncated}, err
		}
	}
	var libs collector
	var dead journal.Effects
	got, err := n.loader.File(n.loadCtx, v.Path(v.DBFilename), persist.LoadOptions{
		KeepExpired: replica, SkipChecksum: !v.RDBChecksum || n.noChecksum.Load(), Policy: clockPolicy(v), AtStart: true,
		Pace: n.loadPace(), Library: libs.add, Migration: n.migration.load, Limits: limitsOf(v),
		// The rest of the archive may extend the life of a standby's keys. The file has the role, before its keys.
		KeepExpiredIf: func() bool { return n.shard.State().Admission.Standby },
		Expired:       func(db int, key []byte) { dead.Append(db, []byte("DEL"), key) },
	})
	if errors.Is(err, fs.ErrNotExist) {
		return shard.Loaded{}, nil
	}
	if err != nil {
		n.log.Warning("Terminating server after rdb file reading failure.")
		return shard.Loaded{}, fmt.Errorf("Fatal error loading the DB: %w. Exiting.", err)
	}
	n.saver.MarkClean()
	if err := n.libraries.replace(libs.code); err != nil {
		return shard.Loaded{}, fmt.Errorf("Fatal error loading the DB: %w. Exiting.", err)
	}
	if got.Replication != nil {
		if err := n.repl.Resume(*got.Replication, replica); err != nil {
			n.log.Warn("Cannot resume replication from the offset in the RDB file: {error}", zap.Error(err))
		} else if !replica && !dead.Empty() {
			// Replicas that continue from here have what was not loaded.
			dead.Apart = true
			n.repl.Stream.Append(&dead)
		}
	}
	return shard.Loaded{At: datadir.PositionOf(got.Replication)}, nil
}

// loadPace is key-load-delay, as it stands at each key.
func (n *node) loadPace() persist.Pace {
	return persist.Pace{Micros: func() int64 { return n.cfg.Now().KeyLoadDelay }}
}

// savePace is rdb-key-save-delay in the same way.
func (n *node) savePace() persist.Pace {
	return persist.Pace{Micros: n.saveDelay}
}

// isReplicaInView reports whether the cluster sees this node as a replica.
func (n *node) isReplicaInView() bool {
	view := n.mode.View()
	return view != nil && view.Primary >= 0 && view.Primary != view.Me
}

func (f *front) ready(v *config.Values) {
	if v.Port != 0 {
		f.log.Notice("Ready to accept connections tcp")
	}
	if v.TLSPort != 0 {
		f.log.Notice("Ready to accept connections tls")
	}
	if v.UnixSocket != "" {
		f.log.Notice("Ready to accept connections unix")
	}
}

// runCron does what happens some times a second: save points, gates that depend on time, rates.
func (n *node) runCron(beat <-chan time.Time) {
	for round := 0; ; round++ {
		select {
		case <-n.quit:
			return
		case <-n.aof.LimitReached():
			n.autoSave()
			continue
		case <-beat:
		}
		if n.cronPaused.Load() {
			continue
		}
		n.refreshGates()
		n.weighBesides()
		n.store.SurveyCaches(nowMs())
		n.search.TrimCursors()
		n.info.SampleRates()
		n.mode.Tick()
		n.autoSave()
		n.dropIdleCode(round)
		if round%10 == 0 {
			n.sampleMemory()
		}
	}
}

// Stop ends everything in the reverse order of Start. It does not save.
func (n *node) Stop() { n.stopped.Do(n.release) }

// release gives up whatever newNode and Start have made, in an order in which nobody calls what is
// gone already: first the clients, who begin everything else.
func (n *node) release() {
	close(n.quit)
	if n.console != nil {
		n.console.Close()
	}
	if n.srv != nil {
		n.mode.Drain(n.ending.drain, time.Duration(n.ending.patience.Load()))
		defer stopServer(n.srv, n.disp)()
	}
	if n.search != nil {
		n.search.Close()
	}
	n.mode.CloseRequests()
	if n.mover != nil {
		n.mover.Close()
	}
	n.mode.Close()
	if n.repl != nil {
		n.repl.Close()
	}
	if n.persist != nil {
		_ = n.persist.Close() // failures are logged
	}
	if d := n.departure.Load(); d != nil {
		n.files.RecordDeparture(*d)
	}
	n.pulse.Close()
	n.background.Wait()
	if n.diskHealth != nil {
		n.diskHealth.Close()
	}
	n.closeAuditLog()
	n.aofLock.Release()
	n.tls.Close()
	if n.store != nil {
		n.store.Close()
	}
}

// Over returns the channel that takes the exit code when the node has ended.
func (n *node) Over() <-chan int { return n.over }
