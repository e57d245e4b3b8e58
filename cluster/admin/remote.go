package admin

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

	"github.com/sextantdb/sextant/cluster/internal/membership/health"
	"github.com/sextantdb/sextant/cluster/manage"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

const (
	// queryTimeout bounds a connection attempt, and a query that a healthy node answers at once.
	queryTimeout = 5 * time.Second
	// replyTimeout bounds any other command. Those that wait for a quorum take longest.
	replyTimeout = 20 * time.Second
	// busyTimeout bounds the retries at a node that replies LOADING or TRYAGAIN.
	busyTimeout = 30 * time.Second
	// pipelineDepth is the number of commands sent before their replies are read.
	pipelineDepth = 64
)

// remote is the client of one node. It connects on first use and again after a connection error.
// One goroutine uses it at a time.
type remote struct {
	addr string // host:port, as shown to the operator
	ip   string
	port int
	opts *Options

	conn *client.Client         // nil while disconnected
	busy atomic.Pointer[string] // why retryWhileBusy is waiting; read by the progress reporter
}

// endpoint is the resolved address.
func (r *remote) endpoint() string { return net.JoinHostPort(r.ip, strconv.Itoa(r.port)) }

func (r *remote) connect(ctx context.Context) (err error) {
	if r.conn != nil {
		return nil
	}
	opts := client.Options{Timeout: queryTimeout, Username: r.opts.User, Password: r.opts.Password, TLS: r.opts.TLS}
	r.conn, err = client.Dial(ctx, r.endpoint(), opts)
	if errorCode(err) == "ERR" && strings.Contains(err.Error(), "unknown command") {
		return resp.Error("ERR the server does not support AUTH") // its reply quotes the password
	}
	if err != nil && strings.Contains(err.Error(), "without any password configured") {
		// A password from the environment may be meant for other servers.
		opts.Username, opts.Password = "", ""
		r.conn, err = client.Dial(ctx, r.endpoint(), opts)
	}
	return err
}

func (r *remote) disconnect() {
	if r.conn != nil {
		_ = r.conn.Close()
		r.conn = nil
	}
}

// exchange sends commands and returns their replies, error replies included.
func (r *remote) exchange(ctx context.Context, timeout time.Duration, commands ...[]string) ([]resp.Value, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := r.connect(ctx); err != nil {
		return nil, err
	}
	conn := r.conn
	conn.SetIOTimeout(timeout)
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	replies, err := conn.Pipeline(commands)
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		r.disconnect() // a late reply must not be taken for that of the next command
	}
	return replies, err
}

// call runs one command. It returns an error reply as an error.
func (r *remote) call(ctx context.Context, timeout time.Duration, argv ...string) (resp.Value, error) {
	return r.callIn(ctx, 0, timeout, argv...)
}

// do runs a command whose reply matters only if it is an error.
func (r *remote) do(ctx context.Context, argv ...string) error {
	_, err := r.call(ctx, replyTimeout, argv...)
	return err
}

// pipeline runs commands and fails on the first error reply.
func (r *remote) pipeline(ctx context.Context, commands [][]string) ([]resp.Value, error) {
	return r.pipelineIn(ctx, 0, commands)
}

// pipelineIn is pipeline in a database; see exchangeIn.
func (r *remote) pipelineIn(ctx context.Context, db int, commands [][]string) (all []resp.Value, err error) {
	for batch := range slices.Chunk(commands, pipelineDepth) {
		replies, err := r.exchangeIn(ctx, db, replyTimeout, batch...)
		if err != nil {
			return nil, err
		}
		for i, v := range replies {
			if err := v.Err(); err != nil {
				return nil, fmt.Errorf("%s: %s: %w", r.addr, strings.Join(batch[i][:min(3, len(batch[i]))], " "), err)
			}
		}
		all = append(all, replies...)
	}
	return all, nil
}

// info runs INFO or CLUSTER INFO and returns the fields.
func (r *remote) info(ctx context.Context, argv ...string) (map[string]string, error) {
	v, err := r.call(ctx, queryTimeout, argv...)
	if err != nil {
		return nil, err
	}
	return health.ParseFields(v.Text()), nil
}

// status runs CLUSTER INFO.
func (r *remote) status(ctx context.Context) (manage.Status, error) {
	fields, err := r.info(ctx, "CLUSTER", "INFO")
	return manage.ParseStatus(fields), err
}

// nodes runs CLUSTER NODES.
func (r *remote) nodes(ctx context.Context) ([]manage.Node, error) {
	v, err := r.call(ctx, queryTimeout, "CLUSTER", "NODES")
	if err != nil {
		return nil, err
	}
	return manage.ParseNodes(v.Text())
}

// setting returns the value of a directive, or "" if the node does not reveal it.
func (r *remote) setting(ctx context.Context, name string) string {
	v, err := r.call(ctx, queryTimeout, "CONFIG", "GET", name)
	if err != nil || len(v.Elems) != 2 {
		return ""
	}
	return v.Elems[1].Text()
}

// retryWhileBusy repeats try for up to limit while the node replies LOADING or TRYAGAIN.
func (r *remote) retryWhileBusy(ctx context.Context, limit time.Duration, try func() error) error {
	defer r.busy.Store(nil)
	err := try()
	for end := time.Now().Add(limit); isBusy(err) && time.Now().Before(end); {
		r.busy.Store(new(explain(err)))
		pause(ctx)
		next := try()
		if next != nil && expired(ctx) {
			break // keep the node's reason instead of our own deadline
		}
		err = next
	}
	return err
}

// errorCode returns the code of an error reply, or "" for any other error.
func errorCode(err error) string {
	if e, ok := errors.AsType[resp.Error](err); ok {
		return e.Code()
	}
	return ""
}

func isLoading(err error) bool { return errorCode(err) == resp.ErrLoading.Code() }

// isBusy reports whether the node rejected a command that it may accept shortly.
func isBusy(err error) bool { return isLoading(err) || errorCode(err) == resp.ErrTryAgain.Code() }

// explain describes an error without the names of system calls.
func explain(err error) string {
	var netErr net.Error
	switch {
	case isLoading(err):
		return "it is still loading its data set"
	case isBusy(err):
		return strings.TrimPrefix(err.Error(), resp.ErrTryAgain.Code()+" ")
	case errorCode(err) == "WRONGPASS":
		return "authentication failed (WRONGPASS): wrong user or password, or the user is disabled"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.As(err, &netErr) && netErr.Timeout():
		return "timed out"
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return "no route to host"
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		return "it closed the connection (does it require --tls?)"
	}
	return err.Error()
}
