//go:build integration

package stress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

// session is a client that connects on demand, because the operator and the servers may close its connection. One goroutine owns it.
type session struct {
	*generator
	run     *run
	addr    string
	conn    *client.Client // nil while it is disconnected
	unwatch func() bool
}

// newSession must be called on the test's goroutine.
func (r *run) newSession(addr string) *session {
	return &session{generator: newGenerator(r.random.Uint64(), r.nodes), run: r, addr: addr}
}

// moveTo points the session at another node.
func (s *session) moveTo(n *proc.Node) *session {
	s.close()
	s.addr = n.Addr()
	return s
}

func (s *session) connect() bool {
	if s.conn != nil {
		return true
	}
	options := client.Options{Timeout: s.run.replyTimeout, IOTimeout: s.run.replyTimeout, OnPush: func(resp.Value) {}}
	conn, err := client.Dial(s.run.ctx, s.addr, options)
	if err != nil {
		s.run.fail(&nodeError{s.addr, fmt.Sprint("accepts no connection: ", err)})
		return false
	}
	s.conn, s.unwatch = conn, context.AfterFunc(s.run.ctx, func() { _ = conn.Close() })
	return s.send([][]string{{"READONLY"}, {"HELLO", pick(s.random, "2", "3")}}) != nil
}

func (s *session) close() {
	if s.conn != nil {
		s.unwatch()
		_ = s.conn.Close()
		s.conn = nil
	}
}

// broke ends the connection after an error. Anything but a disconnection fails the run.
func (s *session) broke(err error, pending [][]string) {
	s.close()
	_, network := errors.AsType[*net.OpError](err)
	switch calls := fmt.Sprintf("%.60q", pending[:min(8, len(pending))]); {
	case errors.Is(err, os.ErrDeadlineExceeded):
		s.run.fail(&nodeError{s.addr, fmt.Sprintf("gave no reply in %v to %s", s.run.replyTimeout, calls)})
	case !network && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
		s.run.fail(&nodeError{s.addr, fmt.Sprintf("gave a malformed reply to %s: %v", calls, err)})
	}
}

// send returns one reply for each call, or nil if the connection broke.
func (s *session) send(calls [][]string) []resp.Value {
	if !s.connect() {
		return nil
	}
	replies, err := s.conn.Pipeline(calls)
	if err != nil {
		s.broke(err, calls[len(replies):])
		return nil
	}
	for i, reply := range replies {
		s.remember(calls[i], reply)
	}
	s.run.tally.add(replies)
	return replies
}

// last sends calls, and returns the last reply or an error reply.
func (s *session) last(calls [][]string) resp.Value {
	if replies := s.send(calls); replies != nil {
		return replies[len(replies)-1]
	}
	return resp.Value{Kind: resp.KindError, Str: []byte("IOERR disconnected")}
}

// do sends a template, and returns the last reply as text.
func (s *session) do(template string) string { return proc.Text(s.last(s.pipeline(template))) }

// post sends calls without reading their replies, and reports whether the session is still connected.
func (s *session) post(calls [][]string) bool {
	if !s.connect() {
		return false
	}
	var err error
	for _, argv := range calls {
		err = errors.Join(err, s.conn.Send(argv...))
	}
	if err = errors.Join(err, s.conn.Flush()); err != nil {
		s.broke(err, calls)
	}
	return err == nil
}

func (s *session) isPrimary() bool { return proc.Field(s.do("INFO replication"), "role") == "master" }
