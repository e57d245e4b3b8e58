package node

import (
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/bus/link"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/cluster/node/internal/tlsconf"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
)

// bindConfig says what CONFIG SET of a directive does besides changing the value. Directives
// that are read where they are used need no line here.
func (n *Node) bindConfig() {
	c := n.cfg
	sockets := func(_, v *Values) error { return n.srv.Apply(serverSettings(v)) }
	c.OnChange(func(_, v *Values) error {
		if room := process.RaiseFileLimit(v.MaxClients, reservedFiles(v)); room < v.MaxClients {
			return fmt.Errorf("The operating system is not able to handle the specified number of clients, try with %d", max(room, 1))
		}
		return nil
	}, "maxclients")
	c.OnChange(sockets, "maxclients", "timeout", "tcp-keepalive", "proto-max-bulk-len", "client-query-buffer-limit",
		"client-output-buffer-limit", "hz", "maxmemory-clients", "maxmemory")
	replication := func(_, v *Values) error {
		if err := n.repl.Configure(replOptions(v)); err != nil {
			return err
		}
		n.refreshGates() // the next command must see it
		return nil
	}
	c.OnChange(replication, "repl-backlog-size", "repl-backlog-ttl", "repl-ping-replica-period", "repl-timeout",
		"repl-diskless-sync", "repl-diskless-sync-delay", "repl-diskless-sync-max-replicas", "dual-channel-replication-enabled",
		"repl-disable-tcp-nodelay", "tls-replication", "tls-port",
		"masteruser", "masterauth", "bind-source-addr", "replica-announce-ip", "replica-announce-port", "replica-announced",
		"replica-priority", "replica-serve-stale-data", "min-replicas-to-write", "min-replicas-max-lag", "cluster-strict-min-in-sync",
		"client-output-buffer-limit", "repl-diskless-load", "rdb-del-sync-files", "rdb-save-incremental-fsync", "save", "appendonly", "dir", "dbfilename")
	memory := func(_, v *Values) error {
		n.weighBesides()
		n.disp.SetMemory(memoryLimits(v))
		return nil
	}
	c.OnChange(func(_, v *Values) error { n.watchdog.set(v); return nil }, "watchdog-period")
	c.OnChange(func(_, v *Values) error { n.disp.SetScriptLimit(v.BusyReplyThreshold); return nil }, "busy-reply-threshold")
	c.OnChange(func(_, v *Values) error {
		n.disp.Tracking().SetMax(v.TrackingTableMaxKeys)
		n.disp.Tracking().Trim(nil) // the rest is housekeeping's
		return nil
	}, "tracking-table-max-keys")
	c.OnChange(func(_, v *Values) error { n.showTitle(v); return nil }, "proc-title-template", "port", "tls-port", "bind")
	c.OnChange(memory, "maxmemory", "maxmemory-policy", "maxmemory-samples", "maxmemory-eviction-tenacity", "lfu-log-factor", "lfu-decay-time",
		"replica-ignore-maxmemory")
	c.OnChange(func(_, v *Values) error { n.disp.SetExpireEffort(v.ActiveExpireEffort); return nil }, "active-expire-effort")
	c.OnChange(func(_, v *Values) error { n.log.KeepCrashes(v.CrashLogEnabled); return nil }, "crash-log-enabled")
	rebind := func(refusal string) func(_, v *Values) error {
		return func(_, v *Values) error {
			err := n.srv.Rebind(v.Bind, tcpPort(v), tlsPort(v))
			if err == nil {
				return nil
			}
			port := v.Port
			if bind := (*server.BindError)(nil); errors.As(err, &bind) {
				port = int64(bind.Port)
			}
			n.log.Warn("Failed listening on port {port}: {error}", zap.Int64("port", port), zap.Error(err))
			return errors.New(refusal)
		}
	}
	c.OnChange(func(old, v *Values) error {
		err := n.tls.Load(v)
		if err == nil && tlsconf.BusEnabled(old) != tlsconf.BusEnabled(v) {
			err = errors.New("tls-cluster cannot be changed on a running cluster node: set it in the configuration file and restart")
		}
		if err == nil {
			return nil
		}
		n.log.Warn("Failed to configure TLS: {error}", zap.Error(err))
		return errors.New("Unable to update TLS configuration. Check server logs.")
	}, "tls-port", "tls-cluster", "tls-replication", "tls-auth-clients", "tls-cert-file", "tls-key-file", "tls-key-file-pass", "tls-client-cert-file",
		"tls-client-key-file", "tls-client-key-file-pass", "tls-ca-cert-file", "tls-ca-cert-dir", "tls-protocols", "tls-ciphers", "tls-session-caching",
		"tls-auth-clients-user", "tls-auto-reload-interval")
	c.OnChange(rebind("Failed to bind to specified addresses."), "bind")
	c.OnChange(rebind("Unable to listen on this port. Check server logs."), "port", "tls-port")
	c.OnChange(func(_, _ *Values) error { n.refreshGates(); return nil }, "stop-writes-on-bgsave-error", "save")
	adjust := func(_, v *Values) error { return n.oomScore.Apply(v, n.repl.IsReplica()) }
	c.OnChange(adjust, "oom-score-adj", "oom-score-adj-values")
	c.OnChange(func(old, v *Values) error {
		if old.AppendOnly != v.AppendOnly {
			return n.switchAOF(v)
		}
		return nil
	}, "appendonly")
	c.OnChange(func(_, v *Values) error { return n.fsyncChanged(v) }, "appendfsync")
	c.OnChange(func(_, v *Values) error {
		if !v.AOFDisableAutoGC {
			n.aof.CollectHistory()
		}
		return nil
	}, "aof-disable-auto-gc")
	c.OnChange(func(_, v *Values) error { n.acl.RequirePass(v.RequirePass); return nil }, "requirepass")
	c.OnChange(func(_, v *Values) error { n.disp.SetGate(dispatch.GateProtected, v.ProtectedMode); return nil }, "protected-mode")
	c.OnChange(func(_, v *Values) error { n.acl.SetOpen(v.ACLPubsubDefault == ACLAllChannels); return nil }, "acl-pubsub-default")
	c.OnChange(func(_, v *Values) error { n.aclLog.SetMax(aclLogMax(v)); return nil }, "acllog-max-len")
	c.OnChange(func(_, v *Values) error { n.log.SetLevel(v.LogLevel.String()); return nil }, "loglevel")
	c.OnChange(func(_, v *Values) error { n.log.SetFormat(v); return nil }, "log-format", "log-timestamp-format")
	c.OnChange(func(_, v *Values) error { n.slowlog.SetSlower(v.SlowlogLogSlowerThan); return nil }, "slowlog-log-slower-than")
	c.OnChange(func(_, v *Values) error { n.slowlog.SetMaxLen(v.SlowlogMaxLen); return nil }, "slowlog-max-len")
	c.OnChange(func(_, v *Values) error { n.latency.SetThreshold(v.LatencyMonitorThreshold); return nil }, "latency-monitor-threshold")
	c.OnChange(func(_, v *Values) error { n.commands.SetTracking(v.LatencyTracking); return nil }, "latency-tracking")
	c.OnChange(func(_, v *Values) error { n.commands.SetPercentiles(v.LatencyTrackingInfoPercentiles); return nil }, "latency-tracking-info-percentiles")
	c.OnChange(func(_, v *Values) error { n.disp.SetImportMode(v.ImportMode); return nil }, "import-mode")
	c.OnChange(n.changeDir, "dir")
	c.OnChange(func(_, v *Values) error {
		n.disp.SetGate(dispatch.GateReadOnly, n.repl.IsReplica() && v.ReplicaReadOnly)
		n.disp.TrackOwnExpiry(n.repl.IsReplica() && !v.ReplicaReadOnly)
		return n.repl.Configure(replOptions(v))
	}, "replica-read-only")
	if n.agent != nil {
		c.OnChange(func(_, v *Values) error {
			n.wire.net.SetBudget(link.PubSub, int(v.ClusterLinkSendbufLimit))
			return nil
		}, "cluster-link-sendbuf-limit")
		c.OnChange(func(_, v *Values) error {
			n.agent.Reconfigure(coreConfig(v, 0), endpoint(v))
			n.wire.net.SetTimes(linkTimes(v))
			return nil
		}, "tls-port", "cluster-node-timeout", "cluster-announce-ip", "cluster-announce-port", "cluster-announce-tls-port", "cluster-announce-bus-port",
			"cluster-announce-client-ipv4", "cluster-announce-client-ipv6", "cluster-announce-client-port", "cluster-announce-client-tls-port",
			"availability-zone", "cluster-blacklist-ttl", "cluster-manual-failover-timeout",
			"cluster-announce-hostname", "cluster-announce-human-nodename", "cluster-replica-no-failover", "cluster-require-full-coverage",
			"cluster-allow-reads-when-down", "cluster-allow-replica-migration", "cluster-migration-barrier",
			"cluster-replica-validity-factor", "repl-ping-replica-period", "cluster-strict-ack-timeout", "cluster-preferred-endpoint-type")
	}
}
