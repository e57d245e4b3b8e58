package node

import (
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/node/internal/clustermode"
	"github.com/sextantdb/sextant/cluster/node/internal/workload"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/sentinel/watch"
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

// families are the node's families, as newNode puts them into the table.
func (n *node) families(p clustermode.Parts) [][]command.Command {
	connections := n.connDeps(n.role)
	connections.Users = memberUsers{connections.Users, p.Tickets}
	all := families(n.strOptions(), n.genericOptions(p), connections, n.adminDeps(p), n.repl, p.Commands, n.collections(p), n.scriptDeps(p), n.userDeps())
	return append(all, diagnosticCommands(&n.workload))
}

// families are the families of a server.
func families(so str.Options, g generic.Options, c conn.Deps, a admin.Deps, r *repl.Engine, cl clustermode.Commands, more collections, sc script.Deps, us users.Deps) [][]command.Command {
	return append(append(more.commands(), cl.Families()...),
		str.Commands(so), generic.Commands(g), txn.Commands(), conn.Commands(c), cl.ShareCredentials(admin.Commands(a)), r.Commands(),
		script.Commands(sc), cl.ShareCredentials(users.Commands(us)),
	)
}

func diagnosticCommands(r *workload.Recorder) []command.Command {
	return []command.Command{r.HotKeysCommand(), r.SlotStatsCommand()}
}

// DocTable returns the combined command table of a server and a Sentinel, for documentation and tests. Its
// handlers must not be called.
func DocTable() (*command.Table, error) {
	all := families(str.Options{}, generic.Options{}, conn.Deps{}, admin.Deps{}, new(repl.Engine), clustermode.Commands{}, collections{}, script.Deps{}, users.Deps{})
	return command.New(nil, append(all, diagnosticCommands(new(workload.Recorder)), new(watch.Watcher).Commands())...)
}
func (n *node) strOptions() str.Options {
	return str.Options{
		MaxBulk:    n.maxBulk,
		LazyExpire: func() bool { return n.cfg.Now().LazyfreeLazyExpire },
	}
}

func (n *node) genericOptions(p clustermode.Parts) generic.Options {
	var firstWarning sync.Once // a migration sends one payload for each key
	return generic.Options{
		Cluster:       n.cfg.Now().ClusterEnabled && n.cfg.Now().Databases == 1,
		LFU:           func() bool { return clockPolicy(n.cfg.Now()).LFU() },
		Shared:        func() bool { v := n.cfg.Now(); return v.MaxMemory == 0 || !clockPolicy(v).Clocks() },
		Compress:      func() bool { return n.cfg.Now().RDBCompression },
		LazyExpire:    func() bool { return n.cfg.Now().LazyfreeLazyExpire },
		LazyServerDel: func() bool { return n.cfg.Now().LazyfreeLazyServerDel },
		Limits:        n.limits,
		SkipChecksum:  n.noChecksum.Load,
		AcceptNewer:   acceptsNewerRDB(n.cfg),
		Warn:          func(warning string) { firstWarning.Do(func() { n.log.Warning("RESTORE: %s", warning) }) },
		Busy:          n.stall.LongWork,
		ValkeyDialect: n.valkeyDialect,
		DiscardCopy:   p.DiscardCopy,
		Relink:        seriesOptions(n.cfg, n.store, nil).Relink,
		Validated:     n.payloadsValidated.Inc,
		Refused:       func(why error) { n.log.Warn("RESTORE refused a payload: {error}", zap.Error(why)) },
	}
}

// role returns the role that HELLO reports.
func (n *node) role() string {
	if n.repl.IsReplica() {
		return "replica"
	}
	return "master"
}

func (n *node) adminDeps(p clustermode.Parts) admin.Deps {
	v := n.cfg.Now()
	return admin.Deps{
		Table: func() *command.Table { return n.table }, Stats: &n.stats, Config: n.cfg, Saver: saver{n}, Flushed: n.search.Clear,
		Shutdown: shutdown{n}, Debug: debugger{n, p.Commands.Debugger()}, Memory: memoryAdmin{n}, Slowlog: n.slowlog, Latency: n.latency,
		LargeRequests: n.largeRequests, LargeReplies: n.largeReplies,
		Monitor:    func(c *command.Ctx) error { return n.disp.Monitor(c) },
		Commands:   func() *observe.Commands { return n.commands },
		NowMicros:  func() int64 { return time.Now().UnixMicro() },
		Loading:    n.shard.Filling,
		AllowDebug: v.EnableDebugCommand, AllowModule: v.EnableModuleCommand, ClusterMode: v.ClusterEnabled,
		Version: v.ReportedRedisVersion, SingleShard: p.SingleShard, EndpointInfo: p.EndpointInfo,
		LazyFlush: func() bool { return n.cfg.Now().LazyfreeLazyUserFlush },
	}
}
