package repl

import (
	"sync"
	"time"

	"github.com/sextantdb/sextant/bus/wire"
	"github.com/sextantdb/sextant/resp"
)

// maxReplicaRequest bounds what a replica may send as one request.
const maxReplicaRequest = 64 << 10

// replicaInput parses and applies the requests of one replica, most of which are acknowledgements. An event loop calls Poll while it is
// the only busy one, which saves waking a thread. Otherwise the goroutine of Replica.read does.
type replicaInput struct {
	*wire.Socket          // nil if only that goroutine can read; immutable
	r            *Replica // immutable

	mu sync.Mutex
	// Guarded by mu.
	chunk  [4 << 10]byte
	rest   []byte // an incomplete request
	parser resp.Parser
	argv   [][]byte
	ended  bool
}

// read takes the replica's requests, beginning with unread, until the connection ends.
func (r *Replica) read(unread []byte) {
	defer func() {
		if !r.stays() {
			r.e.lost(r)
		}
	}()
	in := &replicaInput{Socket: r.wire, r: r}
	replies, listening := r.e.deps.Replies, true
	send := func(f func()) { f() }
	if replies != nil {
		send = replies.SendReplies
	}
	take := func() { listening = in.take(unread) }
	send(take)
	if in.Socket == nil {
		for listening {
			n, err := r.conn.Read(in.chunk[:])
			r.e.Counters.InputBytes.Add(int64(n))
			if err != nil {
				return
			}
			unread = in.chunk[:n]
			send(take)
		}
		return
	}
	if listening && replies != nil {
		defer replies.ShareInput(in)()
	}
	poll := func() { listening = in.Poll() }
	for listening && in.AwaitInput() == nil {
		send(poll)
	}
}

// Poll implements server.Input.
func (in *replicaInput) Poll() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.ended {
		return false
	}
	n, err := in.TryRead(in.chunk[:])
	in.r.e.Counters.InputBytes.Add(int64(n))
	if err != nil || !in.take(in.chunk[:n]) {
		in.ended = true
		_ = in.SetReadDeadline(time.Unix(1, 0)) // ends AwaitInput, as a closed socket already has
	}
	return !in.ended
}

// take applies the requests that p completes, and reports whether to go on listening. REQUIRES: mu, once the input is shared.
func (in *replicaInput) take(p []byte) bool {
	in.rest = append(in.rest, p...)
	for buf := in.rest; ; {
		args, n, bad := in.parser.Next(buf, in.argv, resp.Limits{MaxBulk: maxReplicaRequest})
		if bad != "" || len(buf) > maxReplicaRequest {
			return false
		}
		if n == 0 {
			in.rest = append(in.rest[:0], buf...)
			return true
		}
		in.argv, buf = args, buf[n:]
		if !in.r.said(args) {
			return false
		}
	}
}
