package node

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"runtime"
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/datadir"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/snapshot"
)

// replDeps is what replication needs.
func (n *node) replDeps() repl.Deps {
	pause := func() {
		n.log.Flush() // the log must show how far the stopped process has come
		process.Suspend()
	}
	if n.cfg.Embedded {
		pause = nil // it would stop the host program
	}
	d := repl.Deps{
		Listen: n.replEvent, Rand: rand.Reader, Now: nowMs, Pulse: n.pulse.Hear(),
		Storage: replStorage{n}, Replies: replReplies{n}, Target: n.replTarget(), Files: &n.syncFiles, Shipped: true,
		TLS: n.peerTLS(peers.Replication), Pause: pause, Follows: n.primaryChanged,
		DataBytes: n.store.UsedBytes, ClusterMode: n.cfg.Now().ClusterEnabled, Strict: n.newStrict(), Migration: n.migration.apply,
		ScanTypes: typeScanner(n.store),
		// The applier must leave a processor to all other goroutines.
		KeepsThread: n.cfg.Alone && runtime.GOMAXPROCS(0) >= n.loops+2,
	}
	if d.ClusterMode {
		m := shardMembership{func() *topology.View { return n.mode.View() }}
		d.Self, d.Leads, d.ShardPeers, d.PeerModes = m.self, m.leads, m.peers, m.modes
		d.Login = func(ctx context.Context, primary string) (string, string) { return n.mode.ReplicaLogin(ctx, primary) }
		d.Unleased = func() bool { return n.mode.Unleased() }
		d.PrimaryOffset = func() (int64, time.Duration) { return n.mode.PrimaryOffset() }
		d.SoleDatabase = host.SoleDatabase(n.cfg.Now(), n.store, m.view)
	}
	return d
}

// primaryChanged updates the configuration and the gates for a new primary; host is "" on promotion.
func (n *node) primaryChanged(host string, port int) {
	// CONFIG GET shows it and CONFIG REWRITE keeps it.
	n.cfg.Change(func(v *config.Values) { v.ReplicaOf = config.HostPort{Host: host, Port: port} })
	n.shard.Step(shard.Upstream{Addr: primaryAddr(host, port)})
	n.sampleReplication() // the new link is not up yet
	n.aof.Expedite()
}

// primaryAddr formats the address for client redirects, or returns "" if there is no primary.
func primaryAddr(host string, port int) string {
	if host == "" {
		return ""
	}
	return host + ":" + strconv.Itoa(port)
}

// replApplier implements repl.Applier.
type replApplier struct{ *dispatch.Applier }

func (a replApplier) Apply(argv [][]byte, ran func()) error { return a.ApplyWith(argv, ran) }

// replDispatcher implements repl.Dispatcher.
type replDispatcher struct{ n *node }

func (d replDispatcher) HoldWrites(on bool) { d.n.holdWrites(shard.HoldFailover, on) }

func (d replDispatcher) AwaitUnpaused(done <-chan struct{}) {
	d.n.source.AwaitRoom(done)
	d.n.disp.AwaitBacklog(done)
	d.n.awaitApplying(done)
}

func (replDispatcher) Detach(c *command.Ctx) (net.Conn, []byte, []byte, error) {
	d, err := dispatch.Detach(c)
	if err != nil {
		return nil, nil, nil, err
	}
	return d.Conn, d.Unread, d.Unsent, nil
}

func (replDispatcher) ExcludeScripts(c *command.Ctx) resp.Error { return dispatch.ExcludeScripts(c) }

func (d replDispatcher) CommandName(argv [][]byte) string {
	if cmd, _ := d.n.table.Find(argv); cmd != nil {
		return cmd.LowerName()
	}
	return "<unknown>"
}

// replStorage implements repl.Storage.
type replStorage struct{ n *node }

func (s replStorage) Exclusive(f func())     { s.n.exclusive(f) }
func (s replStorage) Fsynced() (int64, bool) { return s.n.aof.Fsynced() }
func (s replStorage) StreamAwaited()         { s.n.aof.Commit() }

// PromiseSettled sets the proof of appendfsync always, which fileSettingsNow has withheld.
func (s replStorage) PromiseSettled() {
	if s.n.commits.Fsync() {
		s.n.goes(s.n.files.MarkAlways)
	}
}

// fileSettingsNow is fileSettings for the present state. A replica that was switched to appendfsync always may still have
// acknowledged writes that it has not applied. Its AOF must not count as complete without them. Nor does that of an async
// cluster node, which acknowledges writes before it has synced them, and may restart in strict mode.
func (n *node) fileSettingsNow() datadir.Settings {
	v := n.cfg.Now()
	settings := fileSettings(v)
	acksSynced := !v.ClusterEnabled || host.IsStrict(v) && n.shard != nil && n.shard.State().Strict
	settings.FsyncAlways = settings.FsyncAlways && acksSynced && n.repl.Promised() == 0
	return settings
}

// Supersede also excludes a save point that has passed its checks but has not started.
func (s replStorage) Supersede(rename func() error) error {
	s.n.syncFiles.autoSave.Lock()
	defer s.n.syncFiles.autoSave.Unlock()
	return s.n.saver.Supersede(rename)
}

// Save writes the snapshot for a full sync.
func (s replStorage) Save(ctx context.Context, w io.Writer, req repl.SaveRequest) error {
	n := s.n
	o := snapshot.Options{MaxPreImageBytes: preImageBound(n.cfg.Now()), Lockstep: persist.Lockstep()}
	resumeCheckpoints := n.saver.SuspendCheckpoints()
	defer resumeCheckpoints()
	var adopt func(rename func() error) error
	var migration []byte
	cut := req.Cut
	req.Cut = func() rdb.Replication {
		adopt = n.saver.PrepareAdopt()
		at := cut()
		migration = n.migration.Snapshot()
		return at
	}
	write := func(ctx context.Context, w io.Writer, snap *snapshot.Snapshot, in *snapshot.Stream, at rdb.Replication, req repl.SaveRequest) error {
		if req.Rename == nil { // this sync completes no checkpoint, and may drain to a slow replica long after its snapshot
			resumeCheckpoints()
		}
		info := rdb.Info{CreatedUnix: time.Now().Unix(), UsedMemory: n.memoryNow().Used, Replication: &at, Migration: string(migration)}
		info.ValkeyDialect = n.valkeyDialect() // the replica may restart from this file
		return n.writeRDB(ctx, w, snap, in, info, req)
	}
	err := repl.SaveFrom(n.source, o, nowMs, write)(ctx, w, req)
	if err != nil || req.Rename == nil {
		return err
	}
	return adopt(req.Rename)
}

// writeRDB encodes the snapshot for a full sync.
func (n *node) writeRDB(ctx context.Context, w io.Writer, snap *snapshot.Snapshot, in *snapshot.Stream, info rdb.Info, req repl.SaveRequest) error {
	v := n.cfg.Now()
	var libs [][]byte
	if !req.SkipFunctions {
		libs = n.libraries.all()
	}
	_, err := persist.WriteStream(ctx, w, snap, in, persist.StreamOptions{
		Libraries: libs, SkipData: req.SkipData, Valkey: req.Valkey,
		Compress: v.RDBCompression, Checksum: v.RDBChecksum, Policy: clockPolicy(v), Pace: n.savePace(),
		Info: info,
	})
	return err
}

func replOptions(v *config.Values) repl.Options {
	o := repl.DefaultOptions()
	o.BacklogBytes = v.ReplBacklogSize
	o.BacklogTTL = time.Duration(v.ReplBacklogTTL) * time.Second
	o.PingPeriod = time.Duration(v.ReplPingReplicaPeriod) * time.Second
	o.Timeout = time.Duration(v.ReplTimeout) * time.Second
	o.IncrementalSync = v.RDBSaveIncrementalFsync
	o.DisklessSync = v.ReplDisklessSync
	o.DualChannel = v.DualChannelReplicationEnabled
	o.DisklessSyncDelay = time.Duration(v.ReplDisklessSyncDelay) * time.Second
	if v.ClusterEnabled {
		// Replicas of a cluster come one by one and their shard is at risk until they are there.
		o.DisklessSyncDelay = 0
	}
	o.DisklessSyncMaxReplicas = int(v.ReplDisklessSyncMaxReplicas)
	o.DisklessLoad = loadModes()[v.ReplDisklessLoad]
	o.DisableTCPNoDelay = v.ReplDisableTCPNodelay
	o.MasterUser, o.MasterAuth = v.MasterUser, v.MasterAuth
	if v.ClusterEnabled {
		o.MasterAuth, o.AuthOptional = host.PeerConfig(v).NodeCredentials().Password, v.MasterAuth == ""
	}
	o.BindSource = v.BindSourceAddr
	o.ListenPort = int(v.Port)
	if v.TLSReplication {
		o.ListenPort = int(v.TLSPort)
	}
	o.AnnounceIP, o.AnnouncePort = v.ReplicaAnnounceIP, int(v.ReplicaAnnouncePort)
	o.Announced = v.ReplicaAnnounced
	o.Priority = int(v.ReplicaPriority)
	o.ReadOnly, o.ServeStale = v.ReplicaReadOnly, v.ReplicaServeStaleData
	o.MinReplicas = int(v.MinReplicasToWrite)
	o.MinCopies = int(v.ClusterStrictMinInSync)
	o.MinReplicasMaxLag = time.Duration(v.MinReplicasMaxLag) * time.Second
	l := v.ClientOutputBufferLimit.Replica
	o.HardLimit, o.SoftLimit, o.SoftTime = l.HardBytes, l.SoftBytes, time.Duration(l.SoftSeconds)*time.Second
	o.TempDir = v.Dir
	o.SavePoints = len(v.Save) > 0
	// A limit that the operator has changed keeps the meaning that it has in Redis.
	usual := repl.DefaultOptions()
	o.Tail = repl.TailOptions{
		Lagging:  v.ReplTail && o.HardLimit == usual.HardLimit && o.SoftLimit == usual.SoftLimit && o.SoftTime == usual.SoftTime,
		Absent:   v.ReplTail && (o.BacklogBytes == usual.BacklogBytes && (o.SavePoints || v.AppendOnly) || v.ReplTailSize > 0),
		Brief:    v.ReplTail && o.BacklogBytes == usual.BacklogBytes,
		MaxBytes: v.ReplTailSize,
		Persists: o.SavePoints || v.AppendOnly || !o.DisklessSync,
	}
	if o.SavePoints || v.AppendOnly || !v.RDBDelSyncFiles {
		o.RDBPath = v.Path(v.DBFilename)
	}
	return o
}

// shardMembership tells replication where this node stands in the current view.
type shardMembership struct{ view func() *topology.View }

func (s shardMembership) self() repl.Member {
	v := s.view()
	return repl.Member{Node: v.Self.String(), Incarnation: v.Incarnation}
}

// leads answers a replica that asks whether this node is the member it must follow.
func (s shardMembership) leads(m repl.Member) string {
	v := s.view()
	switch self := v.Self.String(); {
	case m.Node != self:
		return "this is node " + self
	case m.Incarnation != v.Incarnation:
		return fmt.Sprintf("this node is in incarnation %d, not %d", v.Incarnation, m.Incarnation)
	case !v.Leading:
		return "this node is not the primary of its shard"
	}
	return ""
}

// peers implements repl.Deps.ShardPeers.
func (s shardMembership) peers() (ids []string) {
	for peer := range s.dataPeers {
		ids = append(ids, peer.ID.String())
	}
	return ids
}

// modes implements repl.Deps.PeerModes.
func (s shardMembership) modes() (modes repl.PeerModes) {
	for peer := range s.dataPeers {
		switch {
		case peer.Health == topology.Failed:
		case peer.Role == topology.RolePrimary:
			modes.StrictPrimary = modes.StrictPrimary || peer.Strict
		case !peer.Strict:
			modes.AsyncReplica = true
		}
	}
	return modes
}

// dataPeers yields the other nodes of the shard, except witnesses.
func (s shardMembership) dataPeers(yield func(*topology.Node) bool) {
	view := s.view()
	for i := range view.Nodes {
		peer := &view.Nodes[i]
		if peer.Shard == view.Shard && !peer.Myself && !peer.Handshake && !peer.Witness && !yield(peer) {
			return
		}
	}
}
