// Package cli implements `sextant cli`, a client with the output and exit codes of redis-cli.
//
// It owns the connection, the output formats, the prompt and the bulk modes. It does not parse
// flags, and it uses the command table only for completion, hints and help.
package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// maxRedirects ends a redirection loop between nodes that disagree about a slot.
const maxRedirects = 64

// Options configure a Session.
type Options struct {
	Network, Addr  string // "tcp" and host:port, or "unix" and a path
	TLS            *tls.Config
	Names          *client.Names // those that TLS accepts, or nil
	ConnectTimeout time.Duration // 0 leaves the limit to the operating system
	User, Password string
	SecondPassword string // if set, the session tries it when the server rejects Password
	Name           string
	DB             int
	RESP3          bool

	FollowRedirects bool
	FailOnError     bool          // an error reply fails Run
	Interval        time.Duration // between repetitions, and between the pages of Scan
	ShowPushes      bool
	Style           Style
}

// Session is a connection that is reopened on demand. One goroutine owns it. The text of each
// error that its methods return is a complete message for the user.
type Session struct {
	// opts describes the next connection. Redirections, SELECT, AUTH and HELLO update it.
	opts        Options
	out, errOut io.Writer

	conn         *client.Client // nil while disconnected
	inMulti      bool
	queuedDB     int  // the database after EXEC; valid while inMulti
	lostMulti    bool // the connection failed inside MULTI; commands are refused up to EXEC or DISCARD
	loginPending bool // the server refused the handshake until the user authenticates
	interactive  bool // commands come from standard input
	unreachable  bool // the last command or connection attempt failed
}

// NewSession returns a session that has not connected yet.
func NewSession(opts Options, out, errOut io.Writer) *Session {
	return &Session{opts: opts, out: out, errOut: errOut}
}

// Close closes the connection. The next command opens a new one.
func (s *Session) Close() {
	if s.conn != nil {
		_ = s.conn.Close() // no request is buffered
	}
	s.conn, s.inMulti, s.loginPending = nil, false, false
}

func (s *Session) connect(ctx context.Context) error {
	if s.conn != nil {
		return nil
	}
	opts := client.Options{
		Network: s.opts.Network, TLS: s.opts.TLS, Timeout: s.opts.ConnectTimeout,
		Limits: resp.ReadLimits{MaxBulk: math.MaxInt, MaxElems: math.MaxInt},
	}
	if opts.Timeout == 0 {
		opts.Timeout = time.Hour // longer than any TCP connection timeout
	}
	s.opts.Names.Add(s.opts.Addr) // after a redirection or CONNECT
	conn, err := client.Dial(ctx, s.opts.Addr, opts)
	if err != nil {
		return fmt.Errorf("Could not connect to Redis at %s: %s", s.opts.Addr, describe(err)) //nolint:staticcheck // scripts match redis-cli's text
	}
	s.conn = conn
	if err := s.handshake(ctx); err != nil {
		s.Close()
		return err
	}
	return nil
}

// handshake reports a rejected step and continues, so that a client with a password works with a
// server without one. A rejected SELECT is fatal: commands must not run in the wrong database.
func (s *Session) handshake(ctx context.Context) error {
	steps := []struct {
		needed, fatal bool
		label         string
		argv          []string
	}{
		{s.opts.User == "" && s.opts.Password != "", false, "AUTH", []string{"AUTH", s.opts.Password}},
		{s.opts.User != "", false, "AUTH", []string{"AUTH", s.opts.User, s.opts.Password}},
		{s.opts.DB != 0, true, fmt.Sprint("SELECT ", s.opts.DB), []string{"SELECT", strconv.Itoa(s.opts.DB)}},
		{s.opts.RESP3, false, "HELLO 3", []string{"HELLO", "3"}},
		{s.opts.Name != "", false, "CLIENT SETNAME", []string{"CLIENT", "SETNAME", s.opts.Name}},
	}
	for _, step := range steps {
		if !step.needed {
			continue
		}
		reply, err := s.conn.DoContext(ctx, step.argv...)
		if err == nil && step.label == "AUTH" && s.opts.SecondPassword != "" && strings.HasPrefix(reply.Text(), "WRONGPASS") {
			step.argv[len(step.argv)-1] = s.opts.SecondPassword
			reply, err = s.conn.DoContext(ctx, step.argv...)
		}
		if err != nil {
			return ioError(err)
		}
		if reply.Err() == nil {
			continue
		}
		err = fmt.Errorf("%s failed: %w", step.label, reply.Err())
		if step.fatal && !needsLogin(reply) {
			return err
		}
		fmt.Fprintln(s.errOut, err)
		s.loginPending = s.loginPending || needsLogin(reply)
	}
	return nil
}

func describe(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		text := errno.Error()
		return strings.ToUpper(text[:1]) + text[1:]
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "Server closed the connection"
	}
	return err.Error()
}

func ioError(err error) error {
	return errors.New("Error: " + describe(err))
}

// Run sends a command repeat times, or indefinitely if repeat is negative, and prints the replies.
// It never resends a command after a connection error, because the server may have executed it.
func (s *Session) Run(ctx context.Context, argv []string, repeat int) error {
	for i := 0; i != repeat; i++ {
		if i > 0 {
			if err := s.pause(ctx); err != nil {
				return err
			}
		}
		if err := s.execute(ctx, argv); err != nil {
			return err
		}
	}
	return nil
}

func (s *Session) pause(ctx context.Context) error {
	if s.opts.Interval > 0 {
		select {
		case <-time.After(s.opts.Interval):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// errLostMulti refuses the rest of a transaction, which a new connection would run command by command.
var errLostMulti = errors.New("(error) not sent: the connection was lost during this transaction, which EXEC or DISCARD ends")

func (s *Session) execute(ctx context.Context, argv []string) error {
	name := strings.ToLower(argv[0])
	if name == "sync" || name == "psync" {
		return errors.New("sextant cli does not support SYNC or PSYNC; use --rdb or sextant cluster backup")
	}
	endsMulti := name == "exec" || name == "discard" || name == "reset"
	if s.lostMulti {
		s.lostMulti = !endsMulti
		return errLostMulti
	}
	queuing := (s.inMulti || name == "multi") && !endsMulti
	reply, err := s.route(ctx, argv)
	if errors.Is(err, errShutDown) {
		return nil
	}
	if err != nil {
		s.lostMulti = queuing
		return err
	}
	if reply.Err() != nil && s.opts.FailOnError && !s.interactive {
		return reply.Err()
	}
	s.track(name, argv, reply)
	if isReport(argv) {
		return s.write(s.opts.Style.appendRaw(nil, reply))
	}
	if err := s.write(s.opts.Style.appendReply(nil, reply)); err != nil || reply.Err() != nil || s.inMulti {
		return err
	}
	switch name {
	case "subscribe", "psubscribe", "ssubscribe", "monitor":
		if s.opts.Style.Format == Standard && name != "monitor" {
			fmt.Fprintln(s.errOut, "Reading messages... (press Ctrl-C to quit)")
		}
		return s.printMessages(ctx, -1)
	case "unsubscribe", "punsubscribe", "sunsubscribe":
		return s.printMessages(ctx, max(len(argv)-2, 0)) // one confirmation per channel
	}
	return nil
}

func (s *Session) write(b []byte) error {
	if _, err := s.out.Write(b); err != nil {
		return fmt.Errorf("writing the output: %w", err)
	}
	return nil
}

// route sends a command and follows its redirections. It follows none inside MULTI, because the
// other node would execute the command outside the transaction.
func (s *Session) route(ctx context.Context, argv []string) (resp.Value, error) {
	reply, err := s.roundTrip(ctx, argv)
	for range maxRedirects {
		if err != nil || !s.opts.FollowRedirects || s.inMulti {
			break
		}
		r, ok := parseRedirect(reply, s.opts.Addr)
		if !ok {
			break
		}
		if s.interactive {
			fmt.Fprintf(s.out, "-> Redirected to slot [%s] located at %s\n", r.slot, r.addr)
		}
		s.Close()
		s.opts.Network, s.opts.Addr = "tcp", r.addr
		if r.ask {
			if _, err = s.roundTrip(ctx, []string{"ASKING"}); err != nil {
				break
			}
		}
		reply, err = s.roundTrip(ctx, argv)
	}
	return reply, err
}

type redirect struct {
	slot, addr string
	ask        bool
}

// parseRedirect reads a MOVED or ASK error. An empty host means the host of current.
func parseRedirect(reply resp.Value, current string) (redirect, bool) {
	if reply.Err() == nil {
		return redirect{}, false
	}
	words := strings.Fields(reply.Text())
	if len(words) != 3 || words[0] != "MOVED" && words[0] != "ASK" {
		return redirect{}, false
	}
	colon := strings.LastIndexByte(words[2], ':')
	if colon < 0 {
		return redirect{}, false
	}
	host := strings.Trim(words[2][:colon], "[]")
	if host == "" {
		host, _, _ = net.SplitHostPort(current) // empty for a Unix socket, which dials the local host
	}
	return redirect{slot: words[1], addr: net.JoinHostPort(host, words[2][colon+1:]), ask: words[0] == "ASK"}, true
}

// errShutDown means that the server closed the connection after SHUTDOWN, which is how it succeeds.
var errShutDown = errors.New("the server has shut down")

func (s *Session) roundTrip(ctx context.Context, argv []string) (resp.Value, error) {
	if err := s.connect(ctx); err != nil {
		return resp.Value{}, err
	}
	reply, err := s.conn.DoContext(ctx, argv...)
	for err == nil && isOutOfBand(reply, argv[0]) {
		if s.opts.ShowPushes {
			if err = s.write(s.opts.Style.appendPush(nil, reply)); err != nil {
				break
			}
		}
		reply, err = s.receive(ctx)
	}
	if err == nil {
		return reply, nil
	}
	s.Close()
	if strings.EqualFold(argv[0], "shutdown") && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)) {
		return reply, errShutDown
	}
	return reply, ioError(err)
}

// query is roundTrip for a command whose error reply is a failure.
func (s *Session) query(ctx context.Context, argv ...string) (resp.Value, error) {
	reply, err := s.roundTrip(ctx, argv)
	if err == nil && reply.Err() != nil {
		err = fmt.Errorf("%s failed: %w", argv[0], reply.Err())
	}
	return reply, err
}

// isOutOfBand reports whether v is a push other than the confirmation of a command such as SUBSCRIBE.
func isOutOfBand(v resp.Value, name string) bool {
	return v.Kind == resp.KindPush && (len(v.Elems) == 0 || !strings.EqualFold(v.Elems[0].Text(), name))
}

func (s *Session) receive(ctx context.Context) (resp.Value, error) {
	conn := s.conn
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	return conn.Receive()
}

// printMessages prints the next count messages, or all of them if count is negative.
func (s *Session) printMessages(ctx context.Context, count int) error {
	for i := 0; i != count; i++ {
		message, err := s.receive(ctx)
		if err != nil {
			s.Close()
			return ioError(err)
		}
		if err := s.write(s.opts.Style.appendReply(nil, message)); err != nil {
			return err
		}
	}
	return nil
}

// track records the connection state that a command changed, for the prompt and for reconnecting.
func (s *Session) track(name string, argv []string, reply resp.Value) {
	if name == "exec" || name == "discard" {
		if s.inMulti && name == "exec" && isAggregate(reply) {
			s.opts.DB = s.queuedDB
		}
		s.inMulti = false
	}
	if reply.Err() != nil {
		return
	}
	switch {
	case name == "multi":
		s.inMulti, s.queuedDB = true, s.opts.DB
	case name == "reset":
		s.inMulti, s.opts.DB, s.opts.RESP3 = false, 0, false
	case name == "select" && len(argv) == 2:
		if db, err := strconv.Atoi(argv[1]); err == nil && s.inMulti {
			s.queuedDB = db
		} else if err == nil {
			s.opts.DB = db
		}
	case name == "hello" && len(argv) > 1:
		s.opts.RESP3 = argv[1] == "3"
		if len(argv) >= 5 && strings.EqualFold(argv[2], "auth") {
			s.opts.User, s.opts.Password = argv[3], argv[4]
		}
	case name == "auth" && len(argv) == 2:
		s.opts.User, s.opts.Password = "", argv[1]
	case name == "auth" && len(argv) == 3:
		s.opts.User, s.opts.Password = argv[1], argv[2]
	}
	if s.loginPending && (name == "auth" || name == "hello") {
		s.Close() // the next command repeats the handshake with the new credentials
	}
}

func needsLogin(reply resp.Value) bool {
	return reply.Err() != nil && strings.HasPrefix(reply.Text(), "NOAUTH")
}
