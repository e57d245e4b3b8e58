package node

import (
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/internal/endpoint"
	"github.com/sextantdb/sextant/cluster/internal/slots/transfer"
	"github.com/sextantdb/sextant/cluster/internal/txn/service"
	"github.com/sextantdb/sextant/cluster/node/internal/workload"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/watch"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/resp/command/conn"
	"github.com/sextantdb/sextant/resp/command/generic"
	"github.com/sextantdb/sextant/resp/command/script"
	"github.com/sextantdb/sextant/resp/command/str"
	"github.com/sextantdb/sextant/resp/command/txn"
	"github.com/sextantdb/sextant/resp/command/users"
	"github.com/sextantdb/sextant/resp/observe"
)

// families are the node's families, as New puts them into the table.
func (n *Node) families() [][]command.Command {
	all := withWorkloadCommands(&n.workload,
		families(n.strOptions(), n.genericOptions(), n.connDeps(n.role), n.adminDeps(), n.repl, n.agent, n.collections(), n.scriptDeps(), n.userDeps()))
	return append(withLocalState(n, all), sharedCommands(n.shared), backupCommands(n.backup))
}

// families are the families of a server.
func families(so str.Options, g generic.Options, c conn.Deps, a admin.Deps, r *repl.Engine, ag *agent.Agent, more collections, sc script.Deps, us users.Deps) [][]command.Command {
	return append(more.commands(),
		str.Commands(so), generic.Commands(g), txn.Commands(), conn.Commands(c), admin.Commands(a), r.Commands(), endpoint.Extend(service.Extend(transfer.Extend(agent.Commands(ag), more.transfers), more.crossShard), more.endpoint),
		script.Commands(sc), users.Commands(us),
	)
}

// DocTable returns the combined command table of a server and a Sentinel, for documentation and tests. Its
// handlers must not be called.
func DocTable() (*command.Table, error) {
	all := withWorkloadCommands(new(workload.Recorder),
		families(str.Options{}, generic.Options{}, conn.Deps{}, admin.Deps{}, new(repl.Engine), nil, collections{}, script.Deps{}, users.Deps{}))
	return command.New(nil, append(withLocalState(nil, all), sharedCommands(nil), backupCommands(nil), new(watch.Watcher).Commands())...)
}
func (n *Node) strOptions() str.Options {
	return str.Options{
		MaxBulk:    n.maxBulk,
		LazyExpire: func() bool { return n.cfg.Now().LazyfreeLazyExpire },
	}
}

func (n *Node) genericOptions() generic.Options {
	return generic.Options{
		Cluster:       n.cfg.Now().ClusterEnabled && n.cfg.Now().Databases == 1,
		LFU:           func() bool { return n.cfg.Now().MaxMemoryPolicy.LFU() },
		Shared:        func() bool { v := n.cfg.Now(); return v.MaxMemory == 0 || !v.MaxMemoryPolicy.Clocks() },
		Compress:      func() bool { return n.cfg.Now().RDBCompression },
		LazyExpire:    func() bool { return n.cfg.Now().LazyfreeLazyExpire },
		LazyServerDel: func() bool { return n.cfg.Now().LazyfreeLazyServerDel },
		Limits:        n.limits,
		SkipChecksum:  n.noChecksum.Load,
		Busy:          n.stall.LongWork,
		ValkeyDialect: n.valkeyDialect,
		DiscardCopy:   n.migration.discardCopy,
		Validated:     n.payloadsValidated.Inc,
		Refused:       func(why error) { n.log.Warn("RESTORE refused a payload: {error}", zap.Error(why)) },
	}
}

// role returns the role that HELLO reports.
func (n *Node) role() string {
	if n.repl.IsReplica() {
		return "replica"
	}
	return "master"
}

func (n *Node) adminDeps() admin.Deps {
	v := n.cfg.Now()
	return admin.Deps{
		Table: func() *command.Table { return n.table }, Stats: &n.stats, Config: n.cfg, Saver: saver{n},
		Shutdown: shutdown{n}, Debug: debugger{n}, Memory: memoryAdmin{n}, Slowlog: n.slowlog, Latency: n.latency,
		LargeRequests: n.largeRequests, LargeReplies: n.largeReplies,
		Monitor:    func(c *command.Ctx) error { return n.disp.Monitor(c) },
		Commands:   func() *observe.Commands { return n.commands },
		NowMicros:  func() int64 { return time.Now().UnixMicro() },
		Loading:    n.filling,
		AllowDebug: v.EnableDebugCommand, AllowModule: v.EnableModuleCommand, ClusterMode: v.ClusterEnabled,
		Version: CompatVersion, SingleShard: n.singleShard, EndpointInfo: endpoint.StandaloneInfo,
		LazyFlush: func() bool { return n.cfg.Now().LazyfreeLazyUserFlush },
	}
}
