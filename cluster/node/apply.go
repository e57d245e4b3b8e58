package node

import (
	"errors"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/cluster/node/internal/tlsconf"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
)

// bindConfig passes CONFIG SET on to the components that keep their own copy of a setting. A directive that is
// read from Config.Now where it is used needs nothing here.
//
// The listeners come before the other components, so that the node never announces a port that it could not open.
// Every component that can refuse a value comes before watchDispatch, because a rollback cannot undo all effects of the later ones:
// requirepass replaces the default user's passwords, and a lower maxmemory evicts keys.
func (n *node) bindConfig() {
	// First, so that it sees every rollback.
	config.Watch(n.cfg, func(v *config.Values) *config.Values { return v }, func(*config.Values) { n.changed.Notify() })
	n.watchListeners()
	n.watchReplication()
	n.watchPersistence()
	n.watchProcess()
	config.WatchTransition(n.cfg, host.IsStrict, func(_, v *config.Values) error { return switchConsistency(n, v) })
	n.watchDispatch()
	n.watchMonitoring()
	n.mode.WatchConfig()
}

func (n *node) watchListeners() {
	c := n.cfg
	type fileBudget struct{ clients, reserved int64 }
	config.WatchErr(c, func(v *config.Values) fileBudget { return fileBudget{v.MaxClients, reservedFiles(v)} }, func(b fileBudget) error {
		if room := process.RaiseFileLimit(b.clients, b.reserved); room < b.clients {
			return fmt.Errorf("The operating system is not able to handle the specified number of clients, try with %d", max(room, 1))
		}
		return nil
	})
	config.WatchErr(c, serverSettings, n.srv.Apply)

	busTLS := tlsconf.BusEnabled(c.Now())
	config.WatchErr(c, tlsconf.BusEnabled, func(on bool) error {
		if on == busTLS {
			return nil
		}
		return n.refuseTLS(errors.New("tls-cluster cannot be changed on a running cluster node: set it in the configuration file and restart"))
	})
	config.WatchTransition(c, tlsconf.SettingsOf, func(_, v *config.Values) error {
		if err := n.tls.Load(v); err != nil {
			return n.refuseTLS(err)
		}
		return nil
	})
	config.WatchTransition(c, listenersOf, func(old, v *config.Values) error { return n.rebind(listenersOf(old), listenersOf(v)) })
}

// refuseTLS logs the reason, which may name files, and returns the error for the client.
func (n *node) refuseTLS(reason error) error {
	n.log.Warn("Failed to configure TLS: {error}", zap.Error(reason))
	return errors.New("Unable to update TLS configuration. Check server logs.")
}

// listeners are the TCP addresses for clients.
type listeners struct {
	bind          []string
	port, tlsPort int
}

func listenersOf(v *config.Values) listeners { return listeners{v.Bind, tcpPort(v), tlsPort(v)} }

func (n *node) rebind(old, now listeners) error {
	err := n.srv.Rebind(now.bind, now.port, now.tlsPort)
	if err == nil {
		return nil
	}
	port := now.port
	if bind := (*server.BindError)(nil); errors.As(err, &bind) {
		port = bind.Port
	}
	n.log.Warn("Failed listening on port {port}: {error}", zap.Int("port", port), zap.Error(err))
	if !slices.Equal(old.bind, now.bind) {
		return errors.New("Failed to bind to specified addresses.")
	}
	return errors.New("Unable to listen on this port. Check server logs.")
}

func (n *node) watchDispatch() {
	c := n.cfg
	config.Watch(c, memoryLimits, func(m dispatch.Memory) {
		n.weighBesides()
		n.disp.SetMemory(m)
	})
	warnOfLoopMemory(n.log, n.loops, c.Now().MaxMemory)
	config.Watch(c, func(v *config.Values) int64 { return v.MaxMemory }, func(limit int64) { warnOfLoopMemory(n.log, n.loops, limit) })
	config.Watch(c, func(v *config.Values) int64 { return v.BusyReplyThreshold }, n.disp.SetScriptLimit)
	config.Watch(c, func(v *config.Values) int64 { return v.TrackingTableMaxKeys }, func(keys int64) {
		n.disp.Tracking().SetMax(keys)
		n.disp.Tracking().Trim(nil) // housekeeping trims the rest
	})
	config.Watch(c, func(v *config.Values) int64 { return v.ActiveExpireEffort }, n.disp.SetExpireEffort)
	config.Watch(c, func(v *config.Values) bool { return v.ImportMode }, n.disp.SetImportMode)
	config.Watch(c, func(v *config.Values) bool { return v.ProtectedMode }, n.disp.SetProtectedMode)
	config.Watch(c, func(v *config.Values) string { return v.RequirePass }, n.acl.RequirePass)
	config.Watch(c, func(v *config.Values) bool { return v.ACLPubsubDefault == config.ACLAllChannels }, n.acl.SetOpen)
}

func (n *node) watchReplication() {
	config.WatchErr(n.cfg, replOptions, func(o repl.Options) error {
		if err := n.repl.Configure(o); err != nil {
			return err
		}
		n.refreshGates() // the next command must see the effect
		return nil
	})
	config.Watch(n.cfg, func(v *config.Values) shard.ReadOnly { return shard.ReadOnly(v.ReplicaReadOnly) },
		func(in shard.ReadOnly) { n.shard.Step(in) })
}

// stopsWritesOnSaveError reports whether the node refuses writes after a failed snapshot.
func stopsWritesOnSaveError(v *config.Values) bool {
	return v.StopWritesOnBgsaveError && len(v.Save) > 0
}

func (n *node) watchPersistence() {
	c := n.cfg
	config.Watch(c, stopsWritesOnSaveError, func(bool) { n.refreshGates() })
	config.WatchTransition(c, func(v *config.Values) bool { return v.AppendOnly }, func(_, v *config.Values) error { return n.switchAOF(v) })
	config.Watch(c, func(v *config.Values) string { return v.DBFilename }, func(string) {
		if n.aof.Complete() {
			n.files.OwnAOF() // the next start may have either name
		}
	})
	config.WatchTransition(c, func(v *config.Values) config.AppendFsync { return v.AppendFsync },
		func(_, v *config.Values) error { return n.fsyncChanged(v) })
	config.Watch(c, func(v *config.Values) bool { return v.AOFDisableAutoGC }, func(keep bool) {
		if !keep {
			n.aof.CollectHistory()
		}
	})
	config.WatchTransition(c, func(v *config.Values) string { return v.Dir }, n.changeDir)
}

func (n *node) watchProcess() {
	c := n.cfg
	config.Watch(c, func(v *config.Values) string { return config.Title(c, v, "") }, func(string) { n.showTitle(c.Now()) })
	config.WatchTransition(c, process.OOMPolicyOf, func(_, v *config.Values) error { return n.oomScore.Apply(v, n.repl.IsReplica()) })
}

func (n *node) watchMonitoring() {
	c := n.cfg
	config.Watch(c, func(v *config.Values) string { return v.LogLevel.String() }, n.log.SetLevel)
	config.Watch(c, logging.FormatOf, n.log.SetFormat)
	config.Watch(c, func(v *config.Values) bool { return v.CrashLogEnabled }, n.log.KeepCrashes)
	config.Watch(c, aclLogMax, n.aclLog.SetMax)
	config.Watch(c, func(v *config.Values) int64 { return v.SlowlogLogSlowerThan }, n.slowlog.SetSlower)
	config.Watch(c, func(v *config.Values) int64 { return v.SlowlogMaxLen }, n.slowlog.SetMaxLen)
	config.Watch(c, func(v *config.Values) int64 { return v.LatencyMonitorThreshold }, n.latency.SetThreshold)
	config.Watch(c, func(v *config.Values) bool { return v.LatencyTracking }, n.commands.SetTracking)
	config.Watch(c, func(v *config.Values) []float64 { return v.LatencyTrackingInfoPercentiles }, n.commands.SetPercentiles)
}
