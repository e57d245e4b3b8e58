package dispatch

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/session"
)

// Local is an in-process client without a connection. Its requests are admitted, locked and propagated like those of a
// network client, but it cannot wait: a blocking command times out at once, and the dispatcher must not be pausing
// clients, loading or moving keys. One goroutine owns it.
type Local struct {
	client *client
	out    resp.Writer
}

// NewLocal returns a client that is authenticated as the default user.
func (d *Dispatcher) NewLocal(id int64, flags session.Flags) *Local {
	l := &Local{}
	p := localPolicy
	p.seesExpired = flags&(session.Primary|session.InReplay) != 0
	l.client = d.newInternalClient(p, &l.out)
	l.client.sess.Init(id, d.acl.Default(), flags)
	return l
}

// Do runs one request at Unix time nowMs and returns the reply, which is valid until the next call.
func (l *Local) Do(argv [][]byte, nowMs int64) []byte {
	c, w := l.client, l.client.w
	l.out.Truncate(0)
	l.out.Proto = c.sess.Proto()
	w.nowMs, w.ended = nowMs, 0
	w.serve(c, argv)
	w.endRound()
	w.tally()
	return l.out.Bytes()
}

// Session returns the client's session.
func (l *Local) Session() *session.Session { return &l.client.sess }

// Close discards the client's open transaction and its watches.
func (l *Local) Close() { l.client.w.discard(l.client) }

// timedOut is the ticket of a Local client.
type timedOut struct{}

func (timedOut) Finish(func(*resp.Writer)) bool { return false }
