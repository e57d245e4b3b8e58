package session

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

const (
	// QueryTimeout bounds a connection attempt, and a query that a healthy node answers at once.
	QueryTimeout = 5 * time.Second
	// ReplyTimeout bounds any other command. Those that wait for a quorum take longest.
	ReplyTimeout = 20 * time.Second
	// LoadTimeout allows for decoding the largest value that a node accepts.
	LoadTimeout = 5 * time.Minute
	// BusyTimeout bounds the retries at a node that replies LOADING or TRYAGAIN.
	BusyTimeout = 30 * time.Second
	// pipelineDepth is the number of commands sent before their replies are read.
	pipelineDepth = 64
)

// Remote is the client of one node. It connects on first use and again after a connection error.
// One goroutine uses it at a time.
type Remote struct {
	Addr string // host:port, as shown to the operator
	IP   string
	Port int
	Opts *Options
	// SilenceLimit, if positive, ends a connection on which the node's kernel has answered nothing for so long. A node that is only
	// busy is never silent. The caller must be able to repeat its commands.
	SilenceLimit time.Duration

	Conn   *client.Client         // nil while disconnected
	socket *timedSocket           // of Conn
	busy   atomic.Pointer[string] // why RetryWhileBusy is waiting; read by the progress reporter

	prefetched []prefetched // see Prefetch

	accepted   atomic.Pointer[string]     // the last result of Password that needed a login
	membership atomic.Pointer[membership] // as of the last Refresh; nil if unknown
}

// Endpoint is the resolved address.
func (r *Remote) Endpoint() string { return net.JoinHostPort(r.IP, strconv.Itoa(r.Port)) }

// SetAddr makes r the client of the node at addr. A host name is resolved at each connection.
func (r *Remote) SetAddr(addr string) error {
	host, port, err := splitAddr(addr)
	if err == nil && addr != r.Addr {
		r.Disconnect()
		r.Addr, r.IP, r.Port = addr, host, port
		r.membership.Store(nil)
	}
	return err
}

func (r *Remote) Connect(ctx context.Context) error { return r.ConnectWithin(ctx, QueryTimeout) }

// ConnectWithin connects and logs in, unless r is connected. timeout starts after the lookup of a host name.
func (r *Remote) ConnectWithin(ctx context.Context, timeout time.Duration) (err error) {
	if r.Conn != nil {
		return nil
	}
	opts := client.Options{Timeout: timeout, Username: r.Opts.User, TLS: r.Opts.TLS}
	r.Conn, opts.Password, err = r.login(ctx, opts)
	if Unsupported(err) {
		return resp.Error("ERR the server does not support AUTH") // its reply quotes the password
	}
	if errors.Is(err, resp.ErrNoPassword) {
		// A password from the environment may be meant for other servers.
		opts.Username, opts.Password = "", ""
		r.Conn, err = client.Dial(ctx, r.Endpoint(), opts)
	}
	if err == nil { // the client has read only the replies to its greeting
		r.socket = &timedSocket{Conn: r.Conn.Conn()}
		r.Conn = client.New(r.socket, opts)
		r.watch(r.socket)
	}
	return err
}

// login tries each password, and returns the last one that it has tried.
func (r *Remote) login(ctx context.Context, opts client.Options) (conn *client.Client, password string, err error) {
	for _, opts.Password = range r.Opts.passwords() {
		if conn, err = client.Dial(ctx, r.Endpoint(), opts); ErrorCode(err) != "WRONGPASS" {
			break
		}
	}
	return conn, opts.Password, err
}

// Password returns the password with which another node can log in to this one. It does not use r's connection, so any goroutine
// may call it.
func (r *Remote) Password(ctx context.Context) string {
	if passwords := r.Opts.passwords(); len(passwords) == 1 {
		return passwords[0]
	} else if known := r.accepted.Load(); known != nil && slices.Contains(passwords, *known) {
		return *known
	}
	conn, password, err := r.login(ctx, client.Options{Timeout: QueryTimeout, Username: r.Opts.User, TLS: r.Opts.TLS})
	if err == nil { // otherwise the other node reports the failure
		_ = conn.Close()
		r.accepted.Store(&password)
	}
	return password
}

func (r *Remote) Disconnect() {
	if r.Conn != nil {
		_ = r.Conn.Close()
		r.Conn = nil
	}
}

// Exchange sends commands and returns their replies, error replies included.
func (r *Remote) Exchange(ctx context.Context, timeout time.Duration, commands ...[]string) ([]resp.Value, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if reply, ok := r.takePrefetched(commands); ok {
		return []resp.Value{reply}, nil
	}
	if err := r.Connect(ctx); err != nil {
		return nil, err
	}
	conn := r.Conn
	conn.SetIOTimeout(0)
	r.socket.timeout.Store(int64(timeout))
	defer r.socket.timeout.Store(0)
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	replies, err := conn.Pipeline(commands)
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		r.Disconnect() // a late reply must not be taken for that of the next command
	}
	return replies, err
}

// Call runs one command. It returns an error reply as an error.
func (r *Remote) Call(ctx context.Context, timeout time.Duration, argv ...string) (resp.Value, error) {
	return r.CallIn(ctx, 0, timeout, argv...)
}

// Do runs a command whose reply matters only if it is an error.
func (r *Remote) Do(ctx context.Context, argv ...string) error {
	_, err := r.Call(ctx, ReplyTimeout, argv...)
	return err
}

// Pipeline runs commands and fails on the first error reply.
func (r *Remote) Pipeline(ctx context.Context, commands [][]string) ([]resp.Value, error) {
	return r.pipelineIn(ctx, 0, commands)
}

// pipelineIn is pipeline in a database; see ExchangeIn.
func (r *Remote) pipelineIn(ctx context.Context, db int, commands [][]string) (all []resp.Value, err error) {
	for batch := range slices.Chunk(commands, pipelineDepth) {
		replies, err := r.ExchangeIn(ctx, db, ReplyTimeout, batch...)
		if err != nil {
			return nil, err
		}
		for i, v := range replies {
			if err := v.Err(); err != nil {
				return nil, fmt.Errorf("%s: %s: %w", r.Addr, strings.Join(batch[i][:min(3, len(batch[i]))], " "), err)
			}
		}
		all = append(all, replies...)
	}
	return all, nil
}

// Info runs INFO or CLUSTER INFO and returns the fields.
func (r *Remote) Info(ctx context.Context, argv ...string) (map[string]string, error) {
	v, err := r.Call(ctx, QueryTimeout, argv...)
	if err != nil {
		return nil, err
	}
	return ParseInfo(v), nil
}

// ParseInfo returns the fields of a reply to INFO or CLUSTER INFO.
func ParseInfo(v resp.Value) Vitals { return resp.ParseInfo(v.Text()) }

// Status runs CLUSTER INFO.
func (r *Remote) Status(ctx context.Context) (manage.Status, error) {
	fields, err := r.Info(ctx, "CLUSTER", "INFO")
	return manage.ParseStatus(fields), err
}

// Nodes runs CLUSTER NODES.
func (r *Remote) Nodes(ctx context.Context) ([]nodelist.Node, error) {
	v, err := r.Call(ctx, QueryTimeout, "CLUSTER", "NODES")
	if err != nil {
		return nil, err
	}
	nodes, err := manage.ParseNodes(v.Text())
	for i := range nodes {
		r.Opts.Names.Add(nodes[i].Host)
		r.Opts.Names.Add(nodes[i].Name)
	}
	return nodes, err
}

// Setting returns the value of a directive, or "" if the node does not reveal it.
func (r *Remote) Setting(ctx context.Context, name string) string {
	v, err := r.Call(ctx, QueryTimeout, "CONFIG", "GET", name)
	if err != nil || len(v.Elems) != 2 {
		return ""
	}
	return v.Elems[1].Text()
}

// RetryWhileBusy repeats try for up to limit while the node replies LOADING or TRYAGAIN.
func (r *Remote) RetryWhileBusy(ctx context.Context, limit time.Duration, try func() error) error {
	defer r.busy.Store(nil)
	err := try()
	for end := time.Now().Add(limit); IsBusy(err) && time.Now().Before(end); {
		r.busy.Store(new(Explain(err)))
		Pause(ctx)
		next := try()
		if next != nil && Expired(ctx) {
			break // keep the node's reason instead of our own deadline
		}
		err = next
	}
	return err
}

// ErrorCode returns the code of an error reply, or "" for any other error.
func ErrorCode(err error) string {
	if e, ok := errors.AsType[resp.Error](err); ok {
		return e.Code()
	}
	return ""
}

// Unsupported reports whether a server lacks a command or a subcommand. Redis has no code for that.
func Unsupported(err error) bool {
	reply, _ := errors.AsType[resp.Error](err)
	text := strings.ToLower(string(reply))
	return strings.HasPrefix(text, "err unknown command") || strings.HasPrefix(text, "err unknown subcommand")
}

func IsLoading(err error) bool { return ErrorCode(err) == resp.ErrLoading.Code() }

// LoginRejected reports whether a node has refused the credentials.
func LoginRejected(err error) bool {
	return ErrorCode(err) == "WRONGPASS" || ErrorCode(err) == "NOAUTH"
}

// Rejected reports whether err is an error reply that a retry would get too, until an operator removes its cause. Any other
// failure may pass: a redirection, a busy, full or read-only node, a cluster that is down, or a lost connection.
func Rejected(err error) bool {
	reply, _ := errors.AsType[resp.Error](err)
	switch ErrorCode(err) {
	case "ERR":
		return reply != resp.ErrMaxClients && reply != resp.ErrMaxClientsBus
	case resp.NoPerm, resp.ErrWrongType.Code():
		return true
	}
	return LoginRejected(err)
}

// RejectedCommand is Rejected without a rejected login, which concerns one node, and which a new password file can repair.
func RejectedCommand(err error) bool { return Rejected(err) && !LoginRejected(err) }

// IsBusy reports whether the node rejected a command that it may accept shortly.
func IsBusy(err error) bool { return IsLoading(err) || ErrorCode(err) == resp.ErrTryAgain.Code() }

// Explain describes an error without the names of system calls.
func Explain(err error) string {
	netErr, isNet := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, errDamaged):
		return "its data files are damaged"
	case IsLoading(err):
		return "it is still loading its data set"
	case IsBusy(err):
		return strings.TrimPrefix(err.Error(), resp.ErrTryAgain.Code()+" ")
	case ErrorCode(err) == "WRONGPASS":
		return "authentication failed (WRONGPASS): wrong user or password, or the user is disabled"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case isNet && netErr.Timeout():
		return "timed out"
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return "no route to host"
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		return "it closed the connection (does it require --tls?)"
	}
	return err.Error()
}

// Attribute returns one value of a list like "a=1,b=2" or "a=1 b=2".
func Attribute(list, name string) string {
	for item := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' || r == ' ' }) {
		if value, ok := strings.CutPrefix(item, name+"="); ok {
			return value
		}
	}
	return ""
}

// Clone returns another client of the same node.
func (r *Remote) Clone() *Remote {
	clone := &Remote{Addr: r.Addr, IP: r.IP, Port: r.Port, Opts: r.Opts, SilenceLimit: r.SilenceLimit}
	clone.membership.Store(r.membership.Load())
	return clone
}

func FirstError(replies []resp.Value) error {
	for _, v := range replies {
		if err := v.Err(); err != nil {
			return err
		}
	}
	return nil
}
