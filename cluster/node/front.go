package node

import (
	"crypto/tls"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/node/internal/audit"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/node/internal/overlay"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/cluster/node/internal/stall"
	"github.com/sextantdb/sextant/cluster/node/internal/tlsconf"
	"github.com/sextantdb/sextant/cluster/node/internal/workload"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/conn"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/stat"
)

// front is the side of a process that its clients see, be it a Node or a Sentinel: who they are, what they may call, and what was
// counted of that.
type front struct {
	// Immutable once it serves.
	cfg      *config.Config
	log      *logging.Log
	modeName string // redis_mode
	runID    string
	started  time.Time
	loops    int

	stats    stat.Registry
	acl      *acl.List
	aclLog   *acl.Log
	audit    *audit.Log       // nil if audit-logfile is empty
	overlay  *overlay.Overlay // the shared users; nil outside cluster mode
	store    *store.Store     // a Sentinel's stays empty
	table    *command.Table
	commands *observe.Commands
	slowlog  *observe.Slowlog
	latency  *observe.Latency
	feed     *observe.Feed
	channels *channel.Registry
	disp     *dispatch.Dispatcher
	srv      *server.Server
	stall    *stall.Detector
	repl     *repl.Engine // nil in a Sentinel
	tls      *tlsconf.Provider
	title    *process.Title // nil: not ours to change. Set by run before Start

	stdinConfig []byte                    // the configuration that came from standard input. Set by run before Start
	findings    []func() []health.Finding // see reportFindings

	largeRequests, largeReplies *observe.Slowlog // of COMMANDLOG; they measure bytes instead of microseconds
	workload                    workload.Recorder

	// Atomics, any goroutine.
	payloadsValidated stat.Counter // by RESTORE
	attackTold        atomic.Int64 // Unix ms of the last warning about cross protocol scripting
}

// begin makes what needs nothing else.
func (f *front) begin(cfg *config.Config, log *logging.Log) {
	v := cfg.Now()
	f.cfg, f.log, f.modeName, f.runID, f.started, f.loops = cfg, log, cfg.Mode(), randomHex(20), time.Now(), loopCount(v)
	f.acl, f.aclLog, f.feed = acl.NewList(), acl.NewLog(aclLogMax(v)), new(observe.Feed)
	f.slowlog, f.latency = observe.NewSlowlog(v.SlowlogLogSlowerThan, v.SlowlogMaxLen), observe.NewLatency(v.LatencyMonitorThreshold)
	f.largeRequests = observe.NewSlowlog(v.CommandlogRequestLargerThan, v.CommandlogLargeRequestMaxLen)
	f.largeReplies = observe.NewSlowlog(v.CommandlogReplyLargerThan, v.CommandlogLargeReplyMaxLen)
	f.tls = tlsconf.New(log)
	config.WarnIgnored(cfg, func(name, problem string) {
		log.Emit(logging.Warning, name+" "+problem, append(logging.EventFields("config", "directive-ignored"), zap.String("directive", name))...)
	})
	f.acl.SetOpen(v.ACLPubsubDefault == config.ACLAllChannels)
	f.acl.RequirePass(v.RequirePass)
}

// face is what both kinds of process have.
func (f *front) face() *front { return f }

// connDeps is what the connection family needs. role is what HELLO tells.
func (f *front) connDeps(role func() string) conn.Deps {
	v := f.cfg.Now()
	return conn.Deps{
		Clients: clients{f}, Tracking: tracker{f}, Users: f.acl, Databases: int(v.Databases), ClusterMode: v.ClusterEnabled,
		ImportMode:        func() bool { return f.cfg.Now().ImportMode },
		Table:             func() *command.Table { return f.table },
		BeginImportStream: func(s *session.Session) { f.disp.BeginImportStream(s) },
		Node:              conn.Node{Version: v.ReportedRedisVersion, Mode: f.modeName, Role: role, Zone: func() string { return f.cfg.Now().AvailabilityZone }},
	}
}

// makeTable makes the table of these families, and what is counted of each command.
func (f *front) makeTable(families [][]command.Command) error {
	var err error
	f.table, err = command.New(f.cfg.Renames, families...)
	var rename *command.RenameError
	if errors.As(err, &rename) {
		return config.RenameError(f.cfg, rename.At, err)
	}
	if err != nil {
		return fmt.Errorf("building the command table: %w", err)
	}
	names := make([]string, f.table.Len())
	for _, c := range f.table.All() {
		names[c.ID()] = c.LowerName()
	}
	f.commands = observe.NewCommands(names, f.loops+1)
	f.commands.SetTracking(f.cfg.Now().LatencyTracking)
	f.commands.SetPercentiles(f.cfg.Now().LatencyTrackingInfoPercentiles)
	f.acl.SetCatalog(f.table.Catalog())
	return nil
}

// eachLink calls f for the connections that replication has taken over from dispatch.
func (f *front) eachLink(do func(*repl.Conn)) {
	if f.repl != nil {
		f.repl.EachConn(do)
	}
}

func (f *front) dropLink(id int64) bool { return f.repl != nil && f.repl.DropConn(id) }

// showTitle updates the process title if this server owns the process.
func (f *front) showTitle(v *config.Values) {
	if f.title != nil && v.SetProcTitle {
		f.title.Set(config.Title(f.cfg, v, f.title.Program))
	}
}

// peerTLS returns a source of the current TLS settings for p. It yields nil for plain text.
func (f *front) peerTLS(p peers.Purpose) func() *tls.Config {
	return func() *tls.Config {
		if host.PeerConfig(f.cfg.Now()).UsesTLS(p) {
			return f.tls.Dial()
		}
		return nil
	}
}
