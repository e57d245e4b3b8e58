// Package audit writes the audit log: one JSON object for each login, denial and administrative command. It owns the format of the
// records, the choice of the arguments that they may show, the counting of repeats and the file. It does not know which node must
// record a call, which the dispatcher decides.
package audit

import (
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
)

// Options configure a Log. Any goroutine may call the functions.
type Options struct {
	Path   string    // of the file; "" for Stream
	Stream io.Writer // standard output
	Users  []string  // whose every command is recorded

	Version     string
	Node        func() string
	Table       *command.Table
	IsMember    func(*acl.User) bool
	IsDirective func(name string) bool
	HideKeys    func() bool
	// CertName returns the user that a certificate asks for, or "".
	CertName func(*x509.Certificate) string
	// Failed is called when a write fails after one that has succeeded.
	Failed func(error)
}

// Log implements dispatch.Auditor. It is safe for concurrent use.
type Log struct {
	o       Options // immutable
	calls   describer
	queue   *queue
	repeats repeats

	quit    chan struct{}
	flusher sync.WaitGroup
}

// warnFor is how long the finding lasts after a dropped record.
const warnFor = 5 * time.Minute

// Open records the start. It fails if the file cannot be opened, unless the disk is full.
func Open(o Options) (*Log, error) {
	var to destination = &stream{to: o.Stream}
	if o.Path != "" {
		f, err := openFile(o.Path)
		if err != nil {
			return nil, fmt.Errorf("Can't open the audit log: %w", err)
		}
		to = f
	}
	l := &Log{o: o, queue: newQueue(to, o.Node, o.Failed), quit: make(chan struct{})}
	l.calls = describer{table: o.Table, isDirective: o.IsDirective, hideKeys: o.HideKeys}
	start := record{Event: "start", Outcome: outcomeOK, Version: o.Version}
	for _, user := range o.Users {
		start.addObject(user)
	}
	l.queue.addAndWait(start)
	l.flusher.Go(l.flushRepeats)
	return l, nil
}

func (l *Log) flushRepeats() {
	tick := time.NewTicker(repeatInterval)
	defer tick.Stop()
	for stopping := false; !stopping; {
		select {
		case <-tick.C:
		case <-l.quit:
			stopping = true
		}
		for _, r := range l.repeats.flush() {
			l.queue.add(r)
		}
	}
}

// Close records the stop, and waits a bounded time for the queued records. It returns how many records the log lacks without
// saying so.
func (l *Log) Close() (lost int64) {
	close(l.quit)
	l.flusher.Wait()
	l.queue.add(record{Event: "stop", Outcome: outcomeOK})
	return l.queue.close()
}

// Stats returns the counters. l may be nil.
func (l *Log) Stats() Stats {
	if l == nil {
		return Stats{}
	}
	return l.queue.snapshot()
}

// Findings warns of dropped records, and of records that wait for a blocked destination.
func (l *Log) Findings() []health.Finding {
	s := l.Stats()
	var summary string
	switch {
	case !s.LastDrop.IsZero() && time.Since(s.LastDrop) < warnFor:
		summary = fmt.Sprintf("has dropped %d audit records", s.Dropped)
	case !s.WritingSince.IsZero() && time.Since(s.WritingSince) > blockedAfter:
		summary = "cannot write its audit log, which does not answer"
	default:
		return nil
	}
	return []health.Finding{{Code: "audit-log-failing", Severity: health.Warning, Summary: summary,
		Advice: "Check the disk of audit-logfile, or the program that reads the standard output. Take busy applications out of audit-users."}}
}

// IsMember implements dispatch.Auditor.
func (l *Log) IsMember(u *acl.User) bool { return l.o.IsMember(u) }

// Watches implements dispatch.Auditor.
func (l *Log) Watches(user string) bool { return slices.Contains(l.o.Users, user) }

// Administers implements dispatch.Auditor.
func (l *Log) Administers(cmd *command.Command) bool {
	return administers(cmd) || cmd.Audit.Tool != nil
}

// Login implements dispatch.Auditor. REQUIRES: c.User is "" unless the user exists, because a mistyped password can take its place.
func (l *Log) Login(c dispatch.AuditedCall, method, refusal string) {
	if method == "certificate" && c.User == "" {
		c.User = l.o.CertName(c.Conn.PeerCertificate())
		if c.User == "" {
			return
		}
	}
	l.login(recordOf(c), method, refusal)
}

func (l *Log) login(r record, method, refusal string) {
	r.Event = "login"
	r.Method = method
	r.Reason = refusal
	r.Outcome = outcomeOK
	if refusal != "" {
		r.Outcome = outcomeDenied
	}
	if l.repeats.first(r) {
		l.queue.add(r)
	}
}

// Denial implements dispatch.Auditor.
func (l *Log) Denial(c dispatch.AuditedCall, why acl.Reason) {
	r := recordOf(c)
	r.Event = "denied"
	r.Outcome = outcomeDenied
	r.Reason = why.String()
	if l.repeats.first(r) {
		l.calls.addObjects(&r, c.Cmd, c.Argv)
		l.queue.add(r)
	}
}

// Call implements dispatch.Auditor.
func (l *Log) Call(c dispatch.AuditedCall) (finish func(outcome string)) {
	l.noteTool(c)
	kind := kindOf(c.Cmd, c.Argv)
	watched := l.Watches(c.User) || c.LinkUser != "" && l.Watches(c.LinkUser)
	if kind == command.AuditOrdinary && !watched {
		return nil
	}
	r := recordOf(c)
	l.calls.addObjects(&r, c.Cmd, c.Argv)
	r.Event = "admin"
	r.Outcome = outcomeAllowed
	switch kind {
	case command.AuditChange:
		return l.begin(r)
	case command.AuditOrdinary:
		r.Event = eventCommand
		l.queue.add(r)
	case command.AuditRoutine:
		if l.repeats.first(r) {
			l.queue.add(r)
		}
	}
	return nil
}

// noteTool records the tool that a call announces, if any. Every user can send that call, so equal ones are counted.
func (l *Log) noteTool(c dispatch.AuditedCall) {
	if c.Cmd.Audit.Tool == nil || c.User == "" {
		return
	}
	name := c.Cmd.Audit.Tool(c.Argv)
	if name == "" {
		return
	}
	r := recordOf(c)
	r.Event = eventTool
	r.Outcome = outcomeAllowed
	r.Command = name
	r.DB = nil
	if l.repeats.first(r) {
		l.queue.add(r)
	}
}

// knownOutcome matches our own words, an HTTP status and an error's code. Some errors have no code, and begin with an ordinary word.
var knownOutcome = regexp.MustCompile(`^(ok|aborted|unknown|[0-9]{3}|[A-Z]+)$`)

// begin writes r before the change is made, so that a shutdown or a crash leaves a trace.
func (l *Log) begin(r record) (finish func(outcome string)) {
	r.Outcome = outcomeStarted
	l.queue.addAndWait(r)
	return func(outcome string) {
		r.Outcome = outcome
		if !knownOutcome.MatchString(outcome) {
			r.Outcome = "ERR"
		}
		l.queue.add(r)
	}
}

// Reloaded records that the node has applied a changed file of users or passwords.
func (l *Log) Reloaded(directive string) {
	l.queue.add(record{Event: "admin", Outcome: outcomeOK, Command: "reload", Objects: []string{directive}})
}

// ConsoleLogin records a login to the console, like Login.
func (l *Log) ConsoleLogin(user, addr, refusal string) {
	l.login(record{User: text(user), Addr: text(addr), Port: portConsole}, "password", refusal)
}

// ConsoleEdit records an action of the console's pages on keys or channels, and returns the function that records its outcome.
func (l *Log) ConsoleEdit(user, addr string, db int, action string, names ...[]byte) (finish func(outcome string)) {
	r := consoleRecord(user, addr, db, action)
	if !l.o.HideKeys() {
		for _, name := range names {
			r.addObject(string(name))
		}
	}
	return l.begin(r)
}

// ConsoleCommand is ConsoleEdit for a valid call of the console's command line.
func (l *Log) ConsoleCommand(user, addr string, db int, argv [][]byte) (finish func(outcome string)) {
	cmd, _ := l.o.Table.Find(argv)
	r := consoleRecord(user, addr, db, commandName(cmd, argv))
	l.calls.addObjects(&r, cmd, argv)
	return l.begin(r)
}

func consoleRecord(user, addr string, db int, action string) record {
	return record{Event: "console", User: text(user), Addr: text(addr), Port: portConsole, DB: &db, Command: text(action)}
}

func recordOf(c dispatch.AuditedCall) record {
	r := record{User: text(c.User), Addr: text(c.Addr), Port: portOf(c), Script: c.InScript}
	if c.Cmd != nil {
		r.Command = commandName(c.Cmd, c.Argv)
		r.DB = new(c.DB)
	}
	switch {
	case c.LinkUser != "":
		r.LinkUser = text(c.LinkUser)
		r.LinkAddr = text(c.Conn.Addr())
	case c.Conn != nil && !c.Link:
		r.ClientID = int64(c.Conn.ID())
	}
	return r
}

func commandName(cmd *command.Command, argv [][]byte) string {
	if isProbe(cmd, argv) {
		return probeCommand
	}
	return cmd.LowerName()
}

const portConsole = "console"

func portOf(c dispatch.AuditedCall) string {
	switch {
	case c.Conn == nil || c.Link:
		return "link"
	case c.Sess.ReaderOf.IsValid():
		return "reader"
	case c.Conn.Endpoint():
		return "endpoint"
	}
	return "client"
}

// hostOf removes the port from an address.
func hostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}
