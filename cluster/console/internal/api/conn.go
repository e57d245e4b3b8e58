package api

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"

	"github.com/sextantdb/sextant/cluster/membership/peers"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

const (
	maxConns        = 32
	maxConnsPerNode = 4 // so that a hung node cannot occupy all of maxConns
	maxReplyBytes   = 16 << 20
	maxReplyElems   = 1 << 18
)

var (
	errTooLarge    = errors.New("the reply exceeds the console's limit of 16 MiB")
	errTimeout     = errors.New("timed out")
	errUnreachable = errors.New("unreachable on the cluster bus")
	errNoTLS       = errors.New("it accepts only TLS, which the console's node has not configured")
)

// connLimiter bounds the outgoing connections.
type connLimiter struct {
	live atomic.Int32 // the connections of live pages

	mu       sync.Mutex // guards the fields below
	total    int
	byNode   map[string]int
	released chan struct{} // closed and replaced by each release
}

func (l *connLimiter) acquire(ctx context.Context, node string) error {
	for {
		l.mu.Lock()
		if l.byNode == nil {
			l.byNode, l.released = map[string]int{}, make(chan struct{})
		}
		if l.total < maxConns && l.byNode[node] < maxConnsPerNode {
			l.total++
			l.byNode[node]++
			l.mu.Unlock()
			return nil
		}
		released := l.released
		l.mu.Unlock()
		select {
		case <-released:
		case <-ctx.Done():
			return errTimeout
		}
	}
}

func (l *connLimiter) release(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	l.byNode[node]--
	if l.byNode[node] == 0 {
		delete(l.byNode, node)
	}
	close(l.released)
	l.released = make(chan struct{})
}

// cappedConn fails after maxReplyBytes.
type cappedConn struct {
	net.Conn
	read int
}

func (c *cappedConn) Read(p []byte) (int, error) {
	if c.read >= maxReplyBytes {
		return 0, errTooLarge
	}
	n, err := c.Conn.Read(p[:min(len(p), maxReplyBytes-c.read)])
	c.read += n
	return n, err
}

// conn is an authenticated connection to a member.
type conn struct {
	client   *client.Client
	asking   bool           // send ASKING before each command
	observed *[]observation // if set, do records its calls here
}

// pipeline returns error replies as values.
func (c *conn) pipeline(commands ...[]string) ([]resp.Value, error) {
	if !c.asking {
		return c.client.Pipeline(commands)
	}
	var all [][]string
	for _, argv := range commands {
		all = append(all, []string{"ASKING"}, argv)
	}
	replies, err := c.client.Pipeline(all)
	for i := range len(replies) / 2 {
		replies[i] = replies[2*i+1]
	}
	return replies[:len(replies)/2], err
}

// do returns an error reply as an error.
func (c *conn) do(argv ...string) (resp.Value, error) {
	replies, err := c.pipeline(argv)
	if err != nil {
		return resp.Value{}, err
	}
	if c.observed != nil {
		*c.observed = append(*c.observed, observation{argv, replies[0]})
	}
	return replies[0], replies[0].Err()
}

// endpoint says how to dial a member. It refuses one without a bus link, because its address may
// belong to another program by now, which must not receive the password.
func endpoint(m member, set Settings) (peers.Endpoint, error) {
	if m.Me {
		self := peers.Endpoint{Network: set.Network, Addr: set.Addr}
		if set.SelfTLS {
			self.TLS = set.TLS
			if self.TLS == nil {
				return peers.Endpoint{}, errNoTLS
			}
		}
		return self, nil
	}
	if n := m.node; n.Health != topology.Online || !n.Linked || n.NoAddr || n.IP == "" {
		return peers.Endpoint{}, errUnreachable
	}
	d := peers.Dialer{TLS: set.TLS, SourceAddr: set.SourceAddr}
	if set.PreferTLS {
		d.Mode = peers.PreferTLS
	}
	e, err := d.Endpoint(m.node)
	if errors.Is(err, peers.ErrNoTLS) {
		err = errNoTLS
	}
	return e, err
}

// visit runs work on a new connection to m.
func visit[T any](ctx context.Context, s *server, user credentials, m member, work func(*conn) (T, error)) (result T, err error) {
	target, err := endpoint(m, s.Settings())
	if err != nil {
		return result, err
	}
	if err := s.limiter.acquire(ctx, m.ID); err != nil {
		return result, err
	}
	defer s.limiter.release(m.ID)
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = errTimeout
		}
	}()
	c, socket, err := s.connect(ctx, target, user)
	if err != nil {
		return result, err
	}
	hangUp := func() { _ = socket.Close() }
	defer hangUp()
	defer context.AfterFunc(ctx, hangUp)()
	return work(c)
}

// connect returns a connection that is logged in. The caller must close socket.
func (s *server) connect(ctx context.Context, target peers.Endpoint, user credentials) (*conn, net.Conn, error) {
	dialed, err := target.Dial(ctx, peers.Credentials{}, peers.DefaultTimeout) // the login follows, under the reply limits
	if err != nil {
		return nil, nil, err
	}
	socket := s.own.track(dialed.Conn())
	c := &conn{client: client.New(&cappedConn{Conn: socket}, client.Options{Limits: resp.ReadLimits{MaxElems: maxReplyElems}})}
	defer context.AfterFunc(ctx, func() { _ = c.client.Close() })()
	if err := c.logIn(ctx, user); err != nil {
		_ = socket.Close()
		return nil, nil, err
	}
	return c, socket, nil
}

// logIn names the connection with HELLO, which needs no permission. It authenticates even without a password, because the node's
// certificate may have selected another user.
func (c *conn) logIn(ctx context.Context, user credentials) error {
	_, err := c.do("HELLO", "2", "AUTH", user.User, user.Password, "SETNAME", clientName(ctx))
	if errorCode(err) == "ERR" { // rename-command can remove HELLO
		return peers.Login(ctx, c.client, peers.Credentials{User: user.User, Password: user.Password})
	}
	return err
}

// nodeResult is one member's part of a reply.
type nodeResult[T any] struct {
	ID          string `json:"id"`
	Addr        string `json:"addr"`
	Error       string `json:"error,omitempty"`
	Unreachable bool   `json:"unreachable,omitempty"` // the error is not a reply
	Data        *T     `json:"data,omitempty"`
}

// gather visits members concurrently. A failure affects only that member's result.
func gather[T any](ctx context.Context, s *server, user credentials, members []member, work func(*conn, member) (T, error)) []nodeResult[T] {
	results := make([]nodeResult[T], len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			results[i] = nodeResult[T]{ID: m.ID, Addr: m.Addr}
			if data, err := visit(ctx, s, user, m, func(c *conn) (T, error) { return work(c, m) }); err != nil {
				results[i].Error, results[i].Unreachable = err.Error(), errorCode(err) == ""
			} else {
				results[i].Data = &data
			}
		})
	}
	wg.Wait()
	return results
}
