// Package logging writes the server log through zap: Redis-format lines, logfmt or JSON, and optionally syslog.
package logging

import (
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"golang.org/x/term"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// Levels of the log in zap's scale, lowest first. Redis has four; zap's Debug stands for verbose.
const (
	levelDebug   = zapcore.DebugLevel - 1
	levelVerbose = zapcore.DebugLevel
	levelNotice  = zapcore.InfoLevel
	levelWarning = zapcore.WarnLevel
	levelNothing = zapcore.FatalLevel + 1
)

// logLevel translates the directive loglevel.
func logLevel(name string) zapcore.Level {
	switch name {
	case "debug":
		return levelDebug
	case "verbose":
		return levelVerbose
	case "warning":
		return levelWarning
	case "nothing":
		return levelNothing
	}
	return levelNotice
}

// Log is a node's log. It is safe for concurrent use.
type Log struct {
	z      *zap.Logger // replaced by AlsoTo before the log is shared
	level  zap.AtomicLevel
	core   *sink // writes to out
	out    *logFile
	layout layout
	queues []*queue // immutable once the log is shared
}

// logFile is the log destination. A named file is reopened for every write so that logrotate can move it.
type logFile struct {
	mu   sync.Mutex // serializes writes, and may be held indefinitely
	name string     // "" is standard output; immutable
	std  io.Writer  // standard output; immutable
	// crashes enables crash reports in the log. crashFile is the file registered with the
	// runtime, which changes when the log is rotated. Both are guarded by crashMu.
	crashMu   sync.Mutex
	crashes   bool
	crashFile os.FileInfo
}

func (f *logFile) Write(b []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.name == "" {
		return f.std.Write(b)
	}
	file, err := os.OpenFile(f.name, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return 0, fmt.Errorf("open log file: %w", err)
	}
	defer file.Close()
	f.redirectCrashes(file)
	return file.Write(b)
}

// redirectCrashes makes the runtime copy crash reports to file, if they are enabled.
func (f *logFile) redirectCrashes(file *os.File) {
	info, err := file.Stat()
	f.crashMu.Lock()
	defer f.crashMu.Unlock()
	if err != nil || !f.crashes || f.crashFile != nil && os.SameFile(info, f.crashFile) {
		return
	}
	if debug.SetCrashOutput(file, debug.CrashOptions{}) == nil { // which duplicates the descriptor
		f.crashFile = info
	}
}

func (f *logFile) Sync() error { return nil }

// New returns a log on std, or into file when that is not empty.
func New(std io.Writer, file, level string, json bool) *Log {
	l := &Log{level: zap.NewAtomicLevelAt(logLevel(level))}
	out := &logFile{name: file, std: std}
	l.out = out
	l.core = &sink{LevelEnabler: l.level, encode: l.layout.encode, write: func(next line) error {
		_, err := out.Write(next.text)
		return err
	}}
	l.SetReplica(false)
	var core zapcore.Core = l.core
	if json {
		enc := zapcore.EncoderConfig{
			TimeKey: "ts", LevelKey: "level", MessageKey: "msg", EncodeTime: zapcore.ISO8601TimeEncoder,
			EncodeLevel:    func(v zapcore.Level, e zapcore.PrimitiveArrayEncoder) { e.AppendString(levelName(v)) },
			EncodeDuration: zapcore.MillisDurationEncoder,
		}
		core = zapcore.NewCore(zapcore.NewJSONEncoder(enc), out, l.level).With([]zapcore.Field{zap.Int("pid", os.Getpid())})
	}
	l.z = zap.New(core)
	return l
}

// FromZap returns a log that sends messages at or above level to z.
func FromZap(z *zap.Logger, level string) *Log {
	l := New(io.Discard, "", level, false)
	l.z = z.WithOptions(zap.WithCaller(false)) // the caller would always be this package
	return l
}

// Check reports whether the log can be written, before the node starts.
func (l *Log) Check() error {
	f := l.out
	if f.name == "" {
		return nil
	}
	file, err := os.OpenFile(f.name, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("Can't open the log file: %w", config.Strerror(err))
	}
	return file.Close()
}

// KeepCrashes controls whether crash reports are copied to the log file, starting with the next line. A
// daemon's standard error is discarded, so they would otherwise be lost.
func (l *Log) KeepCrashes(on bool) {
	f := l.out
	f.crashMu.Lock()
	defer f.crashMu.Unlock()
	f.crashes = on && f.name != ""
	if !f.crashes && f.crashFile != nil {
		_ = debug.SetCrashOutput(nil, debug.CrashOptions{}) // only undoes what was done
		f.crashFile = nil
	}
}

// AlsoTo copies every line to another core. Call it before the log is shared.
func (l *Log) AlsoTo(other zapcore.Core) { l.z = zap.New(zapcore.NewTee(l.z.Core(), other)) }

// IsTerminal reports whether the log is written to a terminal.
func (l *Log) IsTerminal() bool {
	f, ok := l.out.std.(*os.File)
	return l.out.name == "" && ok && term.IsTerminal(int(f.Fd()))
}

// SetLevel changes the directive loglevel.
func (l *Log) SetLevel(name string) { l.level.SetLevel(logLevel(name)) }

// Format is the layout of log lines.
type Format struct {
	Lines      config.LogFormat
	Timestamps config.LogTimestampFormat
}

// FormatOf selects log-format and log-timestamp-format from v.
func FormatOf(v *config.Values) Format { return Format{v.LogFormat, v.LogTimestampFormat} }

// SetFormat changes the layout of the lines that follow.
func (l *Log) SetFormat(f Format) {
	l.layout.format.Store(uint32(f.Lines))
	l.layout.timestamps.Store(uint32(f.Timestamps))
}

// SetReplica changes the role letter.
func (l *Log) SetReplica(on bool) {
	letter := int32('M')
	if on {
		letter = 'S'
	}
	l.layout.role.Store(letter)
}

// SetSentinel sets the role letter to X.
func (l *Log) SetSentinel() { l.layout.role.Store('X') }

func (l *Log) Debug(format string, a ...any)   { l.log(levelDebug, format, a) }
func (l *Log) Verbose(format string, a ...any) { l.log(levelVerbose, format, a) }
func (l *Log) Notice(format string, a ...any)  { l.log(levelNotice, format, a) }
func (l *Log) Warning(format string, a ...any) { l.log(levelWarning, format, a) }

// log writes a formatted message as exactly one line, so that user text in an argument cannot forge another.
func (l *Log) log(level zapcore.Level, format string, a []any) {
	switch {
	case !l.level.Enabled(level):
	case len(a) == 0:
		l.logLines(level, format)
	default:
		l.z.Log(level, escape(fmt.Sprintf(strings.TrimRight(format, "\n"), a...)))
	}
}

// WarningLines logs each line of a trusted multi-line text, such as a stack dump.
func (l *Log) WarningLines(text string) { l.log(levelWarning, text, nil) }

func (l *Log) logLines(level zapcore.Level, text string) {
	for line := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n") {
		l.z.Log(level, escape(line))
	}
}

// escape replaces unprintable characters other than tab, and invalid UTF-8, with Go escape sequences.
func escape(s string) string {
	var b strings.Builder
	for s != "" {
		r, size := utf8.DecodeRuneInString(s)
		char := s[:size]
		if r == utf8.RuneError || r != '\t' && !unicode.IsGraphic(r) {
			char = strings.Trim(strconv.Quote(char), `"`)
		}
		b.WriteString(char)
		s = s[size:]
	}
	return b.String()
}

// Raw writes text without a prefix.
func (l *Log) Raw(text string) { _ = l.core.send(line{levelNotice, []byte(text)}) }

func levelSign(v zapcore.Level) byte {
	switch {
	case v <= levelDebug:
		return '.'
	case v == levelVerbose:
		return '-'
	case v == levelNotice:
		return '*'
	}
	return '#'
}

func levelName(v zapcore.Level) string {
	return map[byte]string{'.': "debug", '-': "verbose", '*': "notice", '#': "warning"}[levelSign(v)]
}

// Open returns the log that v configures. It writes to stdout unless logfile is set. A blocked
// destination does not block callers; see Flush.
func Open(v *config.Values, stdout io.Writer) (*Log, error) {
	file := v.LogFile
	if config.LogsToStdout(v) {
		file = ""
	}
	l := New(stdout, file, v.LogLevel.String(), false)
	l.SetFormat(FormatOf(v))
	l.enqueue(l.core)
	if v.SyslogEnabled {
		l.AlsoTo(l.enqueue(newSyslog(v, l.level, "", "")))
	}
	l.KeepCrashes(v.CrashLogEnabled)
	return l, l.Check()
}

// EventFields identifies an event in structured logs.
func EventFields(component, event string) []zap.Field {
	return []zap.Field{zap.String("component", component), zap.String("event", event)}
}
