package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/console"
	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/node/internal/remedy"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/cluster/sentinel"
	"github.com/sextantdb/sextant/cluster/sentinel/watch"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/resp/command/conn"
	"github.com/sextantdb/sextant/resp/command/pubsub"
	"github.com/sextantdb/sextant/resp/command/users"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
)

// sentinelNode is a process in Sentinel mode: a front without data behind it, and a Watcher.
type sentinelNode struct {
	front
	watcher *watch.Watcher
	console *console.Console // nil if http-port is 0
	over    chan int         // takes the exit code once

	stopChecks func() // ends the stall detector and waits for it; set by Start
}

// newSentinel builds a Sentinel and opens its sockets. Nothing is served, and nobody watched, before Start.
func newSentinel(cfg *config.Config, log *logging.Log) (_ *sentinelNode, err error) {
	v := cfg.Now()
	if cfg.File() == "" {
		return nil, errors.New("Sentinel needs config file on disk to save state. Exiting...")
	}
	if err := syscall.Access(cfg.File(), 2); err != nil {
		return nil, fmt.Errorf("Sentinel config file %s is not writable: %w. Exiting...", cfg.File(),
			config.Strerror(&fs.PathError{Op: "access", Path: cfg.File(), Err: err}))
	}
	if err := notYet(v); err != nil {
		return nil, err
	}
	s := &sentinelNode{over: make(chan int, 1)}
	s.begin(cfg, log)
	s.stall = s.newStallDetector(0, func() {})
	log.SetSentinel()
	defer func() {
		if err != nil {
			s.Stop()
		}
	}()
	if err := s.tls.Load(v); err != nil {
		return nil, fmt.Errorf("Failed to configure TLS: %w", err)
	}
	s.channels = channel.New(nil)
	if s.store, err = store.New(store.Options{Databases: 1, Stripes: 1}); err != nil {
		return nil, err
	}
	var wrong *sentinel.StatementError
	if s.watcher, wrong = watch.New(s.watchOptions(v)); wrong != nil {
		return nil, config.StatementError(cfg, wrong.At, wrong)
	}
	if err := s.makeTable(s.families()); err != nil {
		return nil, err
	}
	if err := s.openAuditLog(v, nil, nil); err != nil {
		return nil, err
	}
	if err := s.loadUsers(v); err != nil {
		return nil, err
	}
	s.disp = dispatch.New(dispatch.Options{
		Table: s.table, Store: s.store, ACL: s.acl, Observer: observer{&s.front}, Loops: s.loops, Feed: s.feed, Channels: s.channels, Denied: s.denied,
		ProtectedReply: remedy.ProtectedMode(),
		CertUser:       s.certUser,
		Auditor:        s.auditor(),
	})
	s.disp.SetProtectedMode(v.ProtectedMode)
	if s.srv, err = server.New(s.serverOptions(v), s.disp); err != nil {
		return nil, err
	}
	if err := s.srv.Listen(); err != nil {
		return nil, err
	}
	s.registerInfo()
	if err := s.openConsole(v); err != nil {
		return nil, err
	}
	return s, nil
}

// watchOptions are what the directives mean to the Watcher.
func (s *sentinelNode) watchOptions(v *config.Values) watch.Options {
	o := watch.Options{
		Statements: s.cfg.Statements, Seed: host.RandomUint64(), ID: randomHex(20), Port: int(v.Port), Password: v.RequirePass,
		Now:  func() sentinel.Millis { return sentinel.Millis(time.Duration(agent.BootTime()).Milliseconds()) },
		Save: s.cfg.Keep,
		Publish: func(name, message string) {
			s.channels.Publish(nil, []byte(name), []byte(message))
		},
		Log:      s.logEvent,
		LogLevel: func() string { return s.cfg.Now().LogLevel.String() }, SetLogLevel: s.setLogLevel,
		TLS: s.peerTLS(peers.Replication), LocalAddr: v.BindSourceAddr,
		Exit: func(code int) {
			s.log.Flush()
			os.Exit(code)
		},
	}
	if v.TLSReplication && v.TLSPort != 0 {
		o.Port = int(v.TLSPort)
	}
	return o
}

func (s *sentinelNode) logEvent(l sentinel.Level, text string) {
	level := map[sentinel.Level]zapcore.Level{
		sentinel.Debug: logging.Debug, sentinel.Verbose: logging.Verbose, sentinel.Notice: logging.Notice, sentinel.Warning: logging.Warning,
	}[l]
	event := "message"
	if strings.IndexAny(text, "+-") == 0 { // the name of the Pub/Sub channel, such as +switch-master
		event, _, _ = strings.Cut(text, " ")
	}
	s.log.Emit(level, text, logging.EventFields("sentinel", event)...)
}

func (s *sentinelNode) setLogLevel(level string) bool {
	if err := s.cfg.Set([]admin.Param{{Name: "loglevel", Value: level}}, false, true); err != "" {
		return false
	}
	s.log.SetLevel(s.cfg.Now().LogLevel.String())
	return true
}

// families are those of a server that exist in Sentinel mode, and the Watcher's.
func (s *sentinelNode) families() [][]command.Command {
	return inSentinel(map[string]func(*command.Ctx){"PUBLISH": s.watcher.Publish, "ROLE": s.watcher.Role},
		conn.Commands(s.connDeps(func() string { return "master" })),
		users.Commands(s.userDeps()),
		pubsub.Commands(pubsub.Deps{
			Channels:   func() *channel.Registry { return s.channels },
			Subscriber: func(c *command.Ctx) *channel.Subscriber { return s.disp.Subscriber(c) },
			Origin:     dispatch.Origin,
		}),
		admin.Commands(admin.Deps{
			Table: func() *command.Table { return s.table }, Stats: &s.stats, Shutdown: end{s.over},
			Commands: func() *observe.Commands { return s.commands }, Version: s.cfg.Now().ReportedRedisVersion,
		}),
		new(repl.Engine).Commands(),
		s.watcher.Commands(),
	)
}

// inSentinel are the entries that exist in Sentinel mode. own runs those that mean something else there.
func inSentinel(own map[string]func(*command.Ctx), families ...[]command.Command) (all [][]command.Command) {
	for _, family := range families {
		all = append(all, only(family, func(c *command.Command) bool { return c.Flags&command.InSentinel != 0 }))
	}
	for _, family := range all {
		for i := range family {
			if run := own[family[i].Name]; run != nil {
				family[i].Run = run
			}
		}
	}
	return all
}

// only are the entries of a family, and their subcommands, that are wanted.
func only(family []command.Command, wanted func(*command.Command) bool) (kept []command.Command) {
	for _, c := range family {
		if wanted(&c) {
			c.Sub = only(c.Sub, wanted)
			kept = append(kept, c)
		}
	}
	return kept
}

// end is SHUTDOWN where there is nothing to save and nobody to wait for.
type end struct{ over chan<- int }

func (e end) Begin(admin.ShutdownOptions, func(resp.Error)) {
	select {
	case e.over <- 0:
	default: // it ends already
	}
}

func (e end) Abort() bool { return false }

// Start serves and begins to watch.
func (s *sentinelNode) Start() error {
	s.srv.Start()
	var checks sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	checks.Go(func() { s.stall.Run(ctx.Done()) })
	s.stopChecks = func() { cancel(); checks.Wait() }
	if err := s.watcher.Start(); err != nil {
		return err
	}
	s.ready(s.cfg.Now())
	return nil
}

// Over returns the channel that takes the exit code when the Sentinel has ended.
func (s *sentinelNode) Over() <-chan int { return s.over }

// Stop ends everything.
func (s *sentinelNode) Stop() {
	if s.stopChecks != nil {
		s.stopChecks()
	}
	if s.console != nil {
		s.console.Close()
	}
	if s.srv != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = s.srv.Stop(ctx) // what is unsent after a second stays unsent
	}
	s.closeAuditLog()
	s.tls.Close()
	if s.watcher != nil {
		s.watcher.Stop()
	}
	if s.store != nil {
		s.store.Close()
	}
}

// obey ends the Sentinel at the first signal.
func (s *sentinelNode) obey(signals <-chan os.Signal) {
	for sig := range signals {
		s.log.Info("Received {signal}, shutting down...", zap.String("signal", map[bool]string{true: "SIGINT", false: "SIGTERM"}[sig == syscall.SIGINT]))
		end{s.over}.Begin(admin.ShutdownOptions{}, nil)
	}
}
