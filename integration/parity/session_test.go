//go:build integration

package parity

import (
	"errors"
	"fmt"
	"iter"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/client"
)

type faultKind string

const (
	refused      faultKind = "error"
	disconnected faultKind = "disconnection"
	missing      faultKind = "missing or wrong reply or message"
	waited       faultKind = "wait"
)

// fault is a class of harm to a client. Only an error has a command and a code.
type fault struct {
	kind          faultKind
	command, code string
}

func (f fault) String() string {
	return strings.TrimSpace(fmt.Sprint(f.kind, " ", f.command, " ", f.code))
}

// outcome is what one actor got from one server.
type outcome struct {
	replies int
	faults  map[fault]string // with the details of one occurrence
	// Neither wait includes the delays of the actor's own host. The net wait also excludes stalls of the machine.
	longestWait, longestNetWait time.Duration
}

func (o outcome) String() string {
	return fmt.Sprintf("%d replies, %d kinds of fault, longest wait %v", o.replies, len(o.faults), o.longestWait.Round(time.Millisecond))
}

// session is an actor's connection, and records its outcome. The actor's goroutine owns it. After the connection has failed,
// every reply is the zero Value, and no further fault is recorded.
type session struct {
	outcome
	stalls *stallMeter
	link   link
	client *client.Client // nil after a failure
	// onPush, if set, takes the push messages that arrive among replies.
	onPush func(resp.Value)
}

func connect(t *testing.T, addr string, a *actor, stalls *stallMeter) *session {
	conn, err := dial(addr)
	require.NoError(t, err)
	s := &session{outcome: outcome{faults: map[fault]string{}}, stalls: stalls, link: link{Conn: conn, host: a.host}}
	s.client = client.New(&s.link, client.Options{})
	t.Cleanup(s.close)
	if a.resp3 {
		s.do("HELLO", "3")
	}
	return s
}

func (s *session) connected() bool { return s.client != nil }

func (s *session) close() {
	if s.connected() {
		_ = s.client.Close()
		s.client = nil
	}
}

func (s *session) fail(err error) {
	kind := disconnected
	if errors.Is(err, os.ErrDeadlineExceeded) {
		kind = missing
	}
	s.faults[fault{kind: kind}] = fmt.Sprintf("after %v: %v", time.Since(s.link.start).Round(time.Millisecond), err)
	s.close()
}

// expect records a wrong reply unless ok is true.
func (s *session) expect(ok bool, details string) {
	if f := (fault{kind: missing}); !ok && s.connected() && s.faults[f] == "" {
		s.faults[f] = details
	}
}

// every yields 0, 1, 2 and so on at multiples of period, until runTime has passed. It skips the times that the actor has missed.
// All actors use the same clock, so their requests collide although they are few.
func (s *session) every(period time.Duration) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := 0; s.connected() && yield(i); i++ {
			next := time.Since(s.link.start).Truncate(period) + period
			if next >= runTime {
				return
			}
			time.Sleep(time.Until(s.link.start.Add(next)))
		}
	}
}

// stopwatch holds the clocks at the beginning of a wait.
type stopwatch struct {
	began       time.Time
	slept, lost time.Duration
}

func (s *session) startWait() stopwatch { return stopwatch{time.Now(), s.link.slept, s.stalls.lost()} }

func (s *session) endWait(w stopwatch, what string) {
	wait := time.Since(w.began) - (s.link.slept - w.slept)
	s.longestWait = max(s.longestWait, wait)
	if net := wait - (s.stalls.lost() - w.lost); net > s.longestNetWait {
		s.longestNetWait = net
		if net > longWait {
			s.faults[fault{kind: waited}] = fmt.Sprintf("%v for %s", net.Round(time.Millisecond), what)
		}
	}
}

func (s *session) do(words ...string) resp.Value { return s.pipeline(words)[0] }

// pipeline sends all requests before it reads a reply, as most client libraries do.
func (s *session) pipeline(requests ...[]string) []resp.Value {
	replies := make([]resp.Value, len(requests))
	if !s.connected() {
		return replies
	}
	defer s.endWait(s.startWait(), requests[0][0])
	for _, request := range requests {
		if err := s.client.Send(request...); err != nil {
			s.fail(err)
			return replies
		}
	}
	if err := s.client.Flush(); err != nil {
		s.fail(err)
	}
	for i, request := range requests {
		for replies[i] = s.receive(); replies[i].Kind == resp.KindPush && s.onPush != nil; replies[i] = s.receive() {
			s.onPush(replies[i])
		}
		s.recordErrors(request[0], replies[i])
	}
	return replies
}

func (s *session) receive() resp.Value {
	if !s.connected() {
		return resp.Value{}
	}
	reply, err := s.client.Receive()
	if err != nil {
		s.fail(err)
		return resp.Value{}
	}
	s.replies++
	return reply
}

func (s *session) recordErrors(command string, reply resp.Value) {
	if reply.Err() != nil {
		code, _, _ := strings.Cut(reply.Text(), " ")
		s.faults[fault{refused, command, code}] = reply.Text()
	}
	for _, element := range reply.Elems {
		s.recordErrors(command, element)
	}
}

// expectValue requires a string of the given size. The key may have been evicted, and an error is already recorded.
func (s *session) expectValue(reply resp.Value, size int) {
	if !reply.IsNull() && reply.Err() == nil && len(reply.Str) != size {
		s.expect(false, fmt.Sprintf("%.40q instead of a value of %d bytes", reply.Text(), size))
	}
}
