package node

import (
	"github.com/sextantdb/sextant/cluster/node/internal/info"
	"github.com/sextantdb/sextant/store/stat"
)

func (f *front) infoSources() info.Frontend {
	return info.Frontend{
		Config: f.cfg, RunID: f.runID, Started: f.started, Loops: f.loops,
		Server: f.srv, Dispatcher: f.disp, Channels: f.channels, Commands: f.commands, ACLLog: f.aclLog,
		LogDropped: f.log.Dropped, Audit: f.audit, PayloadsValidated: &f.payloadsValidated,
	}
}

// registerInfo connects INFO to the node's components.
func (n *node) registerInfo() {
	n.info = &info.Node{
		Frontend: n.infoSources(),
		Store:    n.store, Repl: n.repl, Snapshots: n.source, Persist: n.persist, Disk: &n.diskCalls,
		Scripts: n.scripts, Mover: n.mover, Modules: n.table.Modules(),

		Memory:             n.memoryNow,
		MemoryWaiters:      func() int64 { return n.disp.Budget().Waiting() + n.search.Waiters() },
		ResetPeak:          func() { n.peak.n.Store(0) },
		GoHeap:             goHeap,
		DefragMoves:        n.moved,
		DefragKeyMoves:     func() int64 { return n.mem().Entries.Moves },
		StalePercent:       n.stalePercent,
		WatchedKeys:        func() int64 { return int64(n.mem().Watched) },
		BusConnections:     n.mode.BusConnections,
		BusMemory:          n.mode.BusMemory,
		ShutdownDeadlineMs: n.ending.deadlineMs.Load,
		Loading:            n.loading,
		Stopping:           n.stopping,
		Go:                 n.goes,
	}
	cluster := n.info.Register(&n.stats)
	n.registerWorkload()
	n.search.Register(n.stats.Section("search", "Search", stat.Everything))
	n.mode.Register(&n.stats, cluster)
	n.registerHealth(n.healthFields)
}

func (s *sentinelNode) registerInfo() {
	info.RegisterSentinel(&s.stats, s.infoSources())
	s.watcher.Register(s.stats.Section("sentinel", "Sentinel", stat.Default))
	s.reportFindings(s.primaryFindings)
	s.registerHealth(func(func(name, value string)) {})
}
