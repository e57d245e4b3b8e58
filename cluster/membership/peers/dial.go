package peers

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"github.com/sextantdb/sextant/resp/client"
)

// DefaultTimeout bounds the connection, the TLS handshake and the login together, unless the caller sets its own limit.
const DefaultTimeout = 5 * time.Second

// Endpoint says how to reach one server.
type Endpoint struct {
	Network    string // "tcp" if empty, or "unix"
	Addr       string
	SourceAddr string      // bind-source-addr; empty lets the system choose
	TLS        *tls.Config // nil for plain text
}

// HandshakeError is a failed TLS handshake.
type HandshakeError struct {
	Addr string
	Err  error
}

func (e *HandshakeError) Error() string { return fmt.Sprintf("dial %s: TLS: %v", e.Addr, e.Err) }
func (e *HandshakeError) Unwrap() error { return e.Err }

// Connect opens the connection and completes the TLS handshake. Only ctx limits the time that this takes.
func (e Endpoint) Connect(ctx context.Context) (net.Conn, error) {
	route, err := e.resolve(ctx)
	if err != nil {
		return nil, err
	}
	return e.connect(ctx, route)
}

// ConnectWithin is Connect with a timeout, which starts after the lookup of a host name.
func (e Endpoint) ConnectWithin(ctx context.Context, timeout time.Duration) (net.Conn, error) {
	route, err := e.resolve(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return e.connect(ctx, route)
}

func (e Endpoint) resolve(ctx context.Context) (client.Route, error) {
	return client.Resolve(ctx, cmp.Or(e.Network, "tcp"), e.Addr, e.SourceAddr)
}

func (e Endpoint) connect(ctx context.Context, route client.Route) (net.Conn, error) {
	conn, err := route.Dial(ctx, 0)
	if err != nil || e.TLS == nil {
		return conn, err
	}
	secure := tls.Client(conn, e.TLS)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, &HandshakeError{e.Addr, err}
	}
	return secure, nil
}

// Dial connects and logs in within timeout, which starts after the lookup of a host name. The connection outlives ctx. If the server
// refuses the credentials, the error wraps its resp.Error.
func (e Endpoint) Dial(ctx context.Context, user Credentials, timeout time.Duration) (*client.Client, error) {
	route, err := e.resolve(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := e.connect(ctx, route)
	if err != nil {
		return nil, err
	}
	c := client.New(conn, client.Options{})
	if user == (Credentials{}) {
		return c, nil
	}
	if err := Login(ctx, c, user); err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("greet %s: auth: %w", e.Addr, err)
	}
	return c, nil
}

// Login authenticates c, and returns a refusal as a resp.Error. It closes c if ctx ends first.
func Login(ctx context.Context, c *client.Client, user Credentials) error {
	reply, err := c.DoContext(ctx, user.Command()...)
	if err != nil {
		return err
	}
	return reply.Err()
}
