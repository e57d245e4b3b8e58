package node

import (
	"github.com/sextantdb/sextant/cluster/node/internal/info"
	"github.com/sextantdb/sextant/store/stat"
)

func (f *front) infoSources() info.Frontend {
	return info.Frontend{
		Config: f.cfg, RunID: f.runID, Started: f.started, Loops: f.loops,
		Server: f.srv, Dispatcher: f.disp, Channels: f.channels, Commands: f.commands, ACLLog: f.aclLog,
		LogDropped: f.log.Dropped, PayloadsValidated: &f.payloadsValidated,
	}
}

// registerInfo connects INFO to the node's components.
func (n *Node) registerInfo() {
	n.info = &info.Node{
		Frontend: n.infoSources(),
		Store:    n.store, Repl: n.repl, Snapshots: n.source, Persist: n.persist,
		Scripts: n.scripts, Mover: n.mover, Modules: n.table.Modules(),

		Memory:             n.memoryNow,
		ResetPeak:          func() { n.peak.n.Store(0) },
		GoHeap:             goHeap,
		DefragMoves:        n.moved,
		DefragKeyMoves:     func() int64 { return n.mem().Entries.Moves },
		StalePercent:       n.stalePercent,
		WatchedKeys:        func() int64 { return int64(n.mem().Watched) },
		BusConnections:     n.busConnections,
		BusMemory:          n.linkMemory,
		ShutdownDeadlineMs: n.ending.deadlineMs.Load,
		Loading:            n.loading,
		Stopping:           n.stopping,
		Go:                 n.goes,
	}
	cluster := n.info.Register(&n.stats)
	n.registerWorkload()
	if n.agent != nil {
		n.markers.register(n.stats.Section("replication", "Replication", stat.Default))
		n.infoStrict(cluster)
		n.migration.register(cluster)
		n.crossShard.Register(cluster)
		n.reportFindings(n.crossShardFindings)
		n.agent.Stats(n.stats.Section("cluster_bus", "Cluster_bus", stat.Everything))
		n.infoBus(n.stats.Section("cluster_links", "Cluster_links", stat.Everything))
		n.endpoint.Register(n.stats.Section("endpoint", "Endpoint", stat.Everything), &n.disp.Stats)
		n.backup.register(n.stats.Section("backup", "Backup", stat.Everything))
		n.shared.register(n.stats.Section("shared_state", "Shared_state", stat.Everything))
		n.infoFanout(n.stats.Section("cluster_pubsub", "Cluster_pubsub", stat.Everything))
	}
	n.registerHealth(n.healthFields)
}

func (s *Sentinel) registerInfo() {
	info.RegisterSentinel(&s.stats, s.infoSources())
	s.watcher.Register(s.stats.Section("sentinel", "Sentinel", stat.Default))
	s.reportFindings(s.primaryFindings)
	s.registerHealth(func(func(name, value string)) {})
}
