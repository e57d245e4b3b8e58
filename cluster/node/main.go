package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/cluster/agent"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/container"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/cluster/node/internal/remedy"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/filesys"
)

// Main runs a server with the arguments of redis-server and returns its exit code.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	if len(args) == 1 && (args[0] == "-v" || args[0] == "--version") {
		fmt.Fprintf(stdout, "Sextant server v=%s (speaks Redis %s) bits=%d go=%s\n", config.Version, ReportedVersion, strconv.IntSize, runtime.Version())
		return 0
	}
	if len(args) == 1 && args[0] == "--check-system" {
		return process.CheckSystem(process.ThisSystem(), stdout)
	}
	cwd, cwdErr := os.Getwd() // after an error, cwd is "" and Load leaves relative paths unresolved
	args = cloned(args)
	title := process.ClaimTitle()
	var given bytes.Buffer // what came from standard input: a daemon is told it again
	cfg, err := container.Load(args, cwd, io.TeeReader(stdin, &given))
	if err != nil {
		fmt.Fprint(stderr, err)
		advise(err, "", nil, stderr)
		return 1
	}
	if cfg.Sentinel && cfg.Now().Dir == "" { // a Sentinel stores no data, so any directory will do
		cfg.Change(func(v *config.Values) { v.Dir = filepath.Dir(cfg.File()) })
	}
	v := cfg.Now()
	if cwdErr != nil && (!filepath.IsAbs(v.Dir) || cfg.File() != "" && !filepath.IsAbs(cfg.File())) {
		fmt.Fprintf(stderr, "Can't find the working directory: %v. Use absolute paths for 'dir' and the configuration file.\n", cwdErr)
		return 1
	}
	if v.Daemonize && process.Supervisor(v) == "no" && config.AuditsToStdout(v) {
		const warning = "WARNING: audit-logfile is standard output, which daemonize discards. Name a file instead."
		cfg.Warnings = append(cfg.Warnings, warning)
		fmt.Fprintln(stderr, warning) // the server's log may be discarded too
	}
	if process.ShouldDaemonize(v) {
		return process.Daemonize(given.Bytes(), stderr)
	}
	if err := os.Chdir(v.Dir); err != nil {
		fmt.Fprintf(stderr, "Can't chdir to '%s': %s\n", v.Dir, config.Strerror(err))
		advise(err, v.Dir, nil, stderr)
		return 1
	}
	log, err := logging.Open(v, stdout)
	if err != nil {
		fmt.Fprintln(stderr, err)
		advise(err, v.Dir, nil, stderr)
		return 1
	}
	defer log.Flush()
	if cfg.Sentinel {
		log.SetSentinel()
	}
	// The collector, the snapshot writer and the bus must not stall the event loops, nor wait for those, which keep their
	// processor of the scheduler while they wait for a moment. Who sets GOMAXPROCS knows better.
	procs := processors
	if os.Getenv("GOMAXPROCS") == "" {
		cfg.Alone = true
		procs += loopCount(v)
	} else if exactLoops(v) == 0 && procs >= 4 {
		cfg.Alone = true // the default loops leave a quarter of the processors, and only the active ones keep theirs
	}
	runtime.GOMAXPROCS(max(procs, 2))
	if config.LogsToStdout(v) && v.LogLevel != config.LogNothing && sameFile(stdout, stderr) {
		stderr = io.Discard // the log has each error of a failed start, and the reader would see it twice
	}
	return run(cfg, log, title, given.Bytes(), stderr)
}

// sameFile reports whether two writers are the same terminal, pipe or file.
func sameFile(a, b io.Writer) bool {
	info := func(w io.Writer) (info fs.FileInfo) {
		if f, ok := w.(*os.File); ok {
			info, _ = f.Stat() // nil after an error, which equals nothing
		}
		return info
	}
	return os.SameFile(info(a), info(b))
}

// ConfigText converts --directive arguments to configuration text. A server reads it from standard input if its last argument is
// "-", which keeps passwords out of the process list.
func ConfigText(directives []string) string { return config.OptionLines(directives) }

// SetProcessTitle replaces the command line that ps shows after the program's name, where the system allows it. It overwrites the
// original arguments, so the caller must have copied any that it still uses. It has an effect only once, and not after Main.
func SetProcessTitle(arguments string) {
	if title := process.ClaimTitle(); title != nil {
		title.Set(title.Program + " " + arguments)
	}
}

// cloned are the arguments in memory of their own: see process.ClaimTitle.
func cloned(args []string) []string {
	own := make([]string, len(args))
	for i, a := range args {
		own[i] = strings.Clone(a)
	}
	return own
}

// program is what a process runs: a Node or a Sentinel.
type program interface {
	face() *front
	Start() error
	Stop()
	Over() <-chan int
	obey(<-chan os.Signal)
}

func compose(cfg *config.Config, log *logging.Log) (program, error) {
	if cfg.Sentinel {
		return newSentinel(cfg, log)
	}
	return newNode(cfg, log)
}

// run is a program's life from construction to exit.
func run(cfg *config.Config, log *logging.Log, title *process.Title, stdinConfig []byte, stderr io.Writer) int {
	// Signals queue from before the first port or state file is opened.
	signals := make(chan os.Signal, 4)
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	v := cfg.Now()
	log.Notice("oO0OoO0OoO0Oo Sextant is starting oO0OoO0OoO0Oo")
	log.Info("Sextant version={version}, speaks Redis={redis_version}, bits={bits}, pid={process_id}, just started",
		zap.String("version", config.Version), zap.String("redis_version", v.ReportedRedisVersion), zap.Int("bits", strconv.IntSize), zap.Int("process_id", os.Getpid()))
	for _, w := range cfg.Warnings {
		log.Warning("%s", w)
	}
	if v.LogFormat == config.LogLegacy && (v.AlwaysShowLogo || log.IsTerminal() && !v.SyslogEnabled) {
		log.Raw(banner(config.Version, v.ReportedRedisVersion, cfg.Mode(), int(v.Port), os.Getpid()))
	} else {
		log.Info("Running mode={mode}, port={port}.", zap.String("mode", cfg.Mode()), zap.Int64("port", v.Port))
	}
	process.NotifyStarting(v, log)
	if !process.CapMaxClients(cfg, log, reservedFiles(v)) {
		return 1
	}
	if v.ClusterEndpointTLSPort != 0 && v.ClusterEndpointReaderPort != 0 {
		log.Warning("WARNING: The endpoint uses TLS, but the reader port takes passwords and data in plain text. " +
			"Replace cluster-endpoint-reader-port with cluster-endpoint-reader-tls-port.")
	}
	if w := process.ThisSystem().BacklogWarning(v.TCPBacklog); w != "" && v.Port != 0 {
		log.Warning("WARNING: %s", w)
	}

	exited := make(chan struct{})
	defer close(exited)
	go warnOfUnsyncedDirectories(exited, log)

	n, err := compose(cfg, log)
	if err != nil {
		explain(err, log, stderr)
		advise(err, v.Dir, log, stderr)
		return 1
	}
	n.face().title, n.face().stdinConfig = title, stdinConfig
	n.face().showTitle(v)
	if err := process.WritePIDFile(v); err != nil {
		log.Warn("{error}", zap.Error(err))
	}
	go n.obey(signals)
	if node, ok := n.(*node); ok {
		go node.paceCollector(node.pulse.Hear())
		go node.collapsePages(node.pulse.Hear())
	}
	if err := n.Start(); err != nil {
		log.Warn("{error}", zap.Error(err))
		fmt.Fprintln(stderr, err)
		advise(err, v.Dir, log, stderr)
		process.RemovePIDFile(v, log)
		return 1
	}
	if advice := remedy.Unwritable(v.Dir); advice != "" && len(v.Save) > 0 && !cfg.Sentinel {
		log.Warning("WARNING: Snapshots will fail, because the data directory is not writable. %s", advice)
	}
	process.NotifySystemd(v, process.ReadyStatus(v))

	code := <-n.Over()
	process.NotifySystemd(v, "STOPPING=1\n")
	process.RemovePIDFile(v, log)
	n.Stop()
	log.Notice("Sextant is now ready to exit, bye bye...")
	return code
}

// warnOfUnsyncedDirectories logs once that the file system cannot sync a directory, if that happens before quit is closed.
func warnOfUnsyncedDirectories(quit <-chan struct{}, log *logging.Log) {
	if err := filesys.SyncUnsupported(quit); err != nil {
		log.Warn("The file system cannot sync directories ({error}). Saving continues, but a power failure may lose a file that "+
			"was just created or renamed.", zap.Error(err))
	}
}

// explain says why a node cannot start, in the words tools look for.
func explain(err error, log *logging.Log, stderr io.Writer) {
	var bind *server.BindError
	var used *agent.InUseError
	switch {
	case errors.As(err, &bind) && bind.Port == 0: // the unix socket
		log.Warn("Failed opening Unix socket: {error}", zap.Error(bind))
		fmt.Fprintf(stderr, "Failed opening Unix socket: %v\n", bind)
	case errors.As(err, &bind):
		log.Warn("Warning: Could not create server TCP listening socket {error}", zap.Error(bind))
		log.Warn("Failed listening on port {port} (tcp), aborting.", zap.Int("port", bind.Port))
		fmt.Fprintf(stderr, "Failed listening on port %d (tcp), aborting: %v\n", bind.Port, bind)
	case errors.As(err, &used):
		log.Warn("{error}", zap.Error(used))
		fmt.Fprintln(stderr, used)
	default:
		log.WarningLines(err.Error())
		fmt.Fprintln(stderr, err)
	}
}

// advise follows the report of a failed start with the remedy, if file permissions caused it. log is nil until it has been opened.
func advise(err error, dataDir string, log *logging.Log, stderr io.Writer) {
	if bind, ok := errors.AsType[*server.BindError](err); ok && bind.Port == 0 {
		err = &fs.PathError{Op: "bind", Path: bind.Addr, Err: bind.Err}
	}
	advice := remedy.For(err, dataDir)
	if advice == "" {
		return
	}
	if log != nil {
		log.Warning("%s", advice)
	}
	fmt.Fprintln(stderr, advice)
}

// stopServer sends what was answered and closes the connections, for at most a second. The callers of SHUTDOWN stay connected
// until dismiss, because they may then start a new server, which needs this one's ports and file locks. d may be nil.
func stopServer(s *server.Server, d *dispatch.Dispatcher) (dismiss func()) {
	var conns []*server.Conn
	if d != nil {
		d.Each(func(sess *session.Session, c *server.Conn) bool {
			if sess.LastCommand() == "shutdown" {
				conns = append(conns, c)
			}
			return true
		})
	}
	callers := make([]*server.Detached, len(conns))
	for i, c := range conns {
		c.Post(func() { callers[i], _ = c.Detach() }) // it fails if the client has left
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = s.Stop(ctx) // what is unsent after a second stays unsent
	return func() {
		deadline := time.Now().Add(time.Second)
		for _, c := range callers {
			if c != nil {
				_ = c.Conn.SetWriteDeadline(deadline)
				_, _ = c.Conn.Write(c.Unsent)
				_ = c.Conn.Close()
			}
		}
	}
}

// banner is printed at start. Tools look for " PID: " in it.
func banner(version, redisVersion, mode string, port, pid int) string {
	return fmt.Sprintf(`
       N
       |          Sextant %s, speaks Redis %s
   W --+-- E      Mode: %s
      /|\         Port: %d
     / S \        PID: %d

`, version, redisVersion, mode, port, pid)
}
